// Tests server-side resolution of regex subscriptions.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
  newConsumerGroupHeartbeatRequest,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { errorName, uuidToString } from '@moldau/protocol';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';

async function heartbeat(
  fixture: GroupCoordinatorFixture,
  overrides: Partial<ConsumerGroupHeartbeatRequest>,
  mayDescribe: (topic: string) => boolean = () => true,
): Promise<ConsumerGroupHeartbeatResponse> {
  const request = newConsumerGroupHeartbeatRequest({ groupId: 'g', memberId: 'a', ...overrides });
  const client = { ...fixture.client(1), mayDescribe, yieldIfNeeded: () => undefined };
  const response = fixture.coordinator.consumerGroupHeartbeat(request, client);
  // Let the regular expressions resolve before flushing.
  await fixture.tick();
  return fixture.flushAndAwait(response);
}

const joining = (subscribedTopicRegex: string): Partial<ConsumerGroupHeartbeatRequest> => ({
  memberEpoch: 0,
  rebalanceTimeoutMs: 10_000,
  subscribedTopicRegex,
  topicPartitions: [],
});

const assignedTopics = (
  fixture: GroupCoordinatorFixture,
  { assignment }: ConsumerGroupHeartbeatResponse,
): string[] =>
  (assignment?.topicPartitions ?? [])
    .map(({ topicId }) => [...fixture.topics].find(([, { id }]) => id === uuidToString(topicId))?.[0] ?? '?')
    .toSorted();

test('assigns matching topics in the join response and picks up topics created later', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const joined = await heartbeat(fixture, joining('ord.*'));
  assert.deepEqual(assignedTopics(fixture, joined), ['orders']);
  fixture.topics.set('orders-2', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 1 });
  await fixture.advance(5_000);
  const soon = await heartbeat(fixture, { memberEpoch: joined.memberEpoch, topicPartitions: [] });
  assert.equal(soon.assignment, null);
  await fixture.advance(6_000);
  const later = await heartbeat(fixture, { memberEpoch: joined.memberEpoch, topicPartitions: [] });
  assert.deepEqual(assignedTopics(fixture, later), ['orders', 'orders-2']);
});

test('picks up a new topic after the wall clock has jumped back', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const { memberEpoch } = await heartbeat(fixture, joining('ord.*'));
  fixture.clock.jump(-3_600_000);
  fixture.topics.set('orders-2', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 1 });
  await fixture.advance(11_000);
  const later = await heartbeat(fixture, { memberEpoch, topicPartitions: [] });
  assert.deepEqual(assignedTopics(fixture, later), ['orders', 'orders-2']);
});

test('assigns topics subscribed by name first, and regex matches shortly after', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const assignments: string[][] = [];
  const record = (response: ConsumerGroupHeartbeatResponse): number => {
    if (response.assignment !== null) assignments.push(assignedTopics(fixture, response));
    assert.equal(response.heartbeatIntervalMs, assignments.length < 3 ? 500 : 5_000);
    return response.memberEpoch;
  };
  // The assignment interval of one second also delays the named topics. A second member is needed because the
  // first member of an empty group is assigned immediately.
  await heartbeat(fixture, { ...joining(''), memberId: 'other', subscribedTopicNames: ['unknown'] });
  let memberEpoch = record(
    await heartbeat(fixture, { ...joining('ord.*'), subscribedTopicNames: ['payments'] }),
  );
  for (let round = 0; round < 6; round++) {
    await fixture.advance(500);
    memberEpoch = record(await heartbeat(fixture, { memberEpoch, topicPartitions: [] }));
  }
  assert.deepEqual(assignments, [[], ['payments'], ['orders', 'payments']]);
});

test('a regex does not match topics that the member is not authorized to describe', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const joined = await heartbeat(fixture, joining('.*'), (topic) => topic === 'payments');
  assert.deepEqual(assignedTopics(fixture, joined), ['payments']);
});

test('rejects an invalid regular expression', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  assert.equal(errorName((await heartbeat(fixture, joining('('))).errorCode), 'INVALID_REGULAR_EXPRESSION');
});

test('a resolved regex survives a restart and is removed with its last subscriber', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const { memberEpoch } = await heartbeat(fixture, joining('pay.*'));
  await fixture.restart();
  assert.equal((await heartbeat(fixture, { memberEpoch, topicPartitions: [] })).errorCode, 0);
  await heartbeat(fixture, { memberEpoch: -1 });
  // Wait out the assignment interval.
  await fixture.advance(1_000);
  const joined = await heartbeat(fixture, joining('ord.*'));
  assert.deepEqual(assignedTopics(fixture, joined), ['orders']);
});

test('does not bump the epoch for a pattern until it matches a topic', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  assert.equal((await heartbeat(fixture, joining('later.*'))).memberEpoch, 1);
  await fixture.restart();
  fixture.topics.set('later', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 1 });
  await fixture.advance(11_000);
  const response = await heartbeat(fixture, { memberEpoch: 1, topicPartitions: [] });
  assert.deepEqual([response.memberEpoch, assignedTopics(fixture, response)], [2, ['later']]);
});

test('resolves a regex again after ten minutes, and so notices a changed ACL', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  let response = await heartbeat(fixture, joining('ord.*'), () => false);
  let elapsedMs = 0;
  while (assignedTopics(fixture, response).length === 0 && elapsedMs < 700_000) {
    await fixture.advance(30_000);
    elapsedMs += 30_000;
    response = await heartbeat(fixture, { memberEpoch: response.memberEpoch, topicPartitions: [] });
  }
  assert.equal(elapsedMs, 630_000);
});
