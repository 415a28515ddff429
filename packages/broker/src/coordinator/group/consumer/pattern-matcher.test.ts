// Tests server-side resolution of regex subscriptions.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { errorName } from '@moldau/protocol/generated/errors.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import { CoordinatorWorld } from '../coordinator-world.ts';

async function beat(
  world: CoordinatorWorld,
  more: Partial<ConsumerGroupHeartbeatRequest>,
  mayDescribe: (topic: string) => boolean = () => true,
): Promise<ConsumerGroupHeartbeatResponse> {
  const request = newConsumerGroupHeartbeatRequest({ groupId: 'g', memberId: 'a', ...more });
  const client = { ...world.client(1), mayDescribe, pause: () => undefined };
  const answer = world.coordinator.consumerGroupHeartbeat(request, client);
  // Let the regular expressions resolve before flushing.
  await world.settle();
  return world.durably(answer);
}

const joining = (subscribedTopicRegex: string): Partial<ConsumerGroupHeartbeatRequest> => ({
  memberEpoch: 0,
  rebalanceTimeoutMs: 10_000,
  subscribedTopicRegex,
  topicPartitions: [],
});

const topicsOf = (world: CoordinatorWorld, { assignment }: ConsumerGroupHeartbeatResponse): string[] =>
  (assignment?.topicPartitions ?? [])
    .map(({ topicId }) => [...world.topics].find(([, { id }]) => id === uuidToString(topicId))?.[0] ?? '?')
    .toSorted();

test('assigns matching topics in the join response and picks up topics created later', async () => {
  const world = await CoordinatorWorld.start();
  const joined = await beat(world, joining('ord.*'));
  assert.deepEqual(topicsOf(world, joined), ['orders']);
  world.topics.set('orders-2', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 1 });
  await world.advance(5_000);
  const soon = await beat(world, { memberEpoch: joined.memberEpoch, topicPartitions: [] });
  assert.equal(soon.assignment, null);
  await world.advance(6_000);
  const later = await beat(world, { memberEpoch: joined.memberEpoch, topicPartitions: [] });
  assert.deepEqual(topicsOf(world, later), ['orders', 'orders-2']);
});

test('assigns topics subscribed by name first, and regex matches shortly after', async () => {
  const world = await CoordinatorWorld.start();
  const given: string[][] = [];
  const note = (answer: ConsumerGroupHeartbeatResponse): number => {
    if (answer.assignment !== null) given.push(topicsOf(world, answer));
    assert.equal(answer.heartbeatIntervalMs, given.length < 3 ? 500 : 5_000);
    return answer.memberEpoch;
  };
  // The assignment interval of one second also delays the named topics. A second member is needed because the
  // first member of an empty group is assigned immediately.
  await beat(world, { ...joining(''), memberId: 'other', subscribedTopicNames: ['unknown'] });
  let memberEpoch = note(await beat(world, { ...joining('ord.*'), subscribedTopicNames: ['payments'] }));
  for (let beats = 0; beats < 6; beats++) {
    await world.advance(500);
    memberEpoch = note(await beat(world, { memberEpoch, topicPartitions: [] }));
  }
  assert.deepEqual(given, [[], ['payments'], ['orders', 'payments']]);
});

test('a regex does not match topics that the member is not authorized to describe', async () => {
  const world = await CoordinatorWorld.start();
  const joined = await beat(world, joining('.*'), (topic) => topic === 'payments');
  assert.deepEqual(topicsOf(world, joined), ['payments']);
});

test('rejects an invalid regular expression', async () => {
  const world = await CoordinatorWorld.start();
  assert.equal(errorName((await beat(world, joining('('))).errorCode), 'INVALID_REGULAR_EXPRESSION');
});

test('a resolved regex survives a restart and is removed with its last subscriber', async () => {
  const world = await CoordinatorWorld.start();
  const { memberEpoch } = await beat(world, joining('pay.*'));
  await world.restart();
  assert.equal((await beat(world, { memberEpoch, topicPartitions: [] })).errorCode, 0);
  await beat(world, { memberEpoch: -1 });
  // Wait out the assignment interval.
  await world.advance(1_000);
  const joined = await beat(world, joining('ord.*'));
  assert.deepEqual(topicsOf(world, joined), ['orders']);
});

test('does not bump the epoch for a pattern until it matches a topic', async () => {
  const world = await CoordinatorWorld.start();
  assert.equal((await beat(world, joining('later.*'))).memberEpoch, 1);
  await world.restart();
  world.topics.set('later', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 1 });
  await world.advance(11_000);
  const response = await beat(world, { memberEpoch: 1, topicPartitions: [] });
  assert.deepEqual([response.memberEpoch, topicsOf(world, response)], [2, ['later']]);
});
