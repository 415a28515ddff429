import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { newJoinGroupRequest } from '@moldau/protocol/generated/join-group.ts';
import { newLeaveGroupRequest } from '@moldau/protocol/generated/leave-group.ts';
import { newShareGroupHeartbeatRequest } from '@moldau/protocol/generated/share-group-heartbeat.ts';
import {
  newCopartitionGroup,
  newStreamsGroupHeartbeatRequest,
  newSubtopology,
} from '@moldau/protocol/generated/streams-group-heartbeat.ts';
import { newSyncGroupRequest } from '@moldau/protocol/generated/sync-group.ts';
import { CoordinatorWorld } from './coordinator-world.ts';
import { GroupTranscript } from './group-transcript.ts';
import { memberBytes, textBytes } from './member-memory.ts';

const large = { protocols: [`range:${'x'.repeat(50_000)}`] };

test('memberBytes counts the heap overhead of protocols that are tiny on the wire', () => {
  const protocols = Array.from({ length: 1000 }, () => ({ name: '', metadata: new Uint8Array(0) }));
  assert.ok(memberBytes({ protocols }) > 300_000);
});

test('textBytes counts strings in fields, arrays and nested objects', () => {
  const clientTags = Array.from({ length: 1000 }, () => ({ key: '', value: 'x'.repeat(100) }));
  assert.ok(textBytes({ memberEpoch: 0, clientTags }) > 200_000);
  assert.ok(textBytes({ subscribedTopicNames: Array.from({ length: 1000 }, () => 'x') }) > 50_000);
  assert.equal(textBytes({ rackId: 'x'.repeat(30_000), topology: null }), 30_000);
});

test('at the member memory limit, rejects large members in any group but admits ordinary ones', async () => {
  const world = await CoordinatorWorld.start({ maxMembersBytes: 120_000 });
  const stage = world.stage();
  const groups = ['a', 'b', 'c', 'd'].map((name) => new GroupTranscript(stage, name));
  const [first, second, third, fourth] = groups as [
    GroupTranscript,
    GroupTranscript,
    GroupTranscript,
    GroupTranscript,
  ];
  // The first join gets a member ID and the second one uses it.
  for (let i = 0; i < 2; i++) {
    await first.join('a', large);
    await second.join('b', large);
    await third.join('c', large);
    await fourth.join('d');
  }
  assert.match(third.read(), /GROUP_MAX_SIZE_REACHED/);
  for (const group of [first, second, fourth]) assert.doesNotMatch(group.read(), /GROUP_MAX_SIZE_REACHED/);
});

const LONG = 'x'.repeat(30_000);

async function answerTo<Response>(world: CoordinatorWorld, response: Promise<Response>): Promise<Response> {
  await world.shareStage().quiet();
  return response;
}

async function consumerBeat(world: CoordinatorWorld, groupId: string, more: object) {
  const joins = { groupId, memberId: 'm', rebalanceTimeoutMs: 1000, topicPartitions: [], ...more };
  const client = { ...world.client(1), mayDescribe: () => true, pause: () => undefined };
  return answerTo(
    world,
    world.coordinator.consumerGroupHeartbeat(newConsumerGroupHeartbeatRequest(joins), client),
  );
}

async function shareBeat(world: CoordinatorWorld, groupId: string, more: object) {
  const request = newShareGroupHeartbeatRequest({ groupId, memberId: 'm', ...more });
  return answerTo(world, world.coordinator.shareGroupHeartbeat(request, world.client(1)));
}

async function streamsBeat(
  world: CoordinatorWorld,
  groupId: string,
  subtopologyId: string,
  topic: string,
  more: object = {},
) {
  const request = newStreamsGroupHeartbeatRequest({
    groupId,
    memberId: 'm',
    rebalanceTimeoutMs: 1000,
    activeTasks: [],
    standbyTasks: [],
    warmupTasks: [],
    topology: {
      epoch: 0,
      subtopologies: [newSubtopology({ subtopologyId, sourceTopics: [topic], ...more })],
    },
  });
  return (await answerTo(world, world.coordinator.streamsGroupHeartbeat(request, world.client(0)))).response;
}

async function classicJoin(world: CoordinatorWorld, apiVersion: number, clientId: string, more: object) {
  const protocols = [{ name: 'range', metadata: new Uint8Array(0) }];
  const joins = {
    sessionTimeoutMs: 600_000,
    rebalanceTimeoutMs: 600_000,
    protocolType: 'p',
    protocols,
    ...more,
  };
  return answerTo(
    world,
    world.coordinator.joinGroup(newJoinGroupRequest(joins), world.client(apiVersion, clientId)),
  );
}

/** Each function creates one group that uses at least 8 KB. */
const GREEDY: Record<string, (world: CoordinatorWorld, groupId: string) => Promise<{ errorCode: number }>> = {
  'pending member IDs': (world, groupId) => classicJoin(world, 4, LONG, { groupId }),
  'client IDs': (world, groupId) => classicJoin(world, 3, LONG, { groupId }),
  'assignments sent by the leader': async (world, groupId) => {
    const { memberId, generationId } = await classicJoin(world, 3, 'c', { groupId });
    const assignments = [{ memberId, assignment: new Uint8Array(30_000) }];
    const request = newSyncGroupRequest({ groupId, memberId, generationId, assignments });
    return answerTo(world, world.coordinator.syncGroup(request, world.client(3)));
  },
  'protocol types of empty groups': async (world, groupId) => {
    const joined = await classicJoin(world, 3, 'c', { groupId, protocolType: LONG });
    const request = newLeaveGroupRequest({ groupId, memberId: joined.memberId });
    await answerTo(world, world.coordinator.leaveGroup(request, world.client(1)));
    return joined;
  },
  'partitions assigned to consumers': (world, groupId) =>
    consumerBeat(world, groupId, { subscribedTopicNames: ['wide'] }),
  'fields added by later heartbeats': async (world, groupId) => {
    const { memberEpoch } = await consumerBeat(world, groupId, { subscribedTopicNames: [] });
    return consumerBeat(world, groupId, { memberEpoch, rackId: LONG });
  },
  'initialized partitions of empty share groups': async (world, groupId) => {
    const joined = await shareBeat(world, groupId, { subscribedTopicNames: ['wide'] });
    await shareBeat(world, groupId, { memberEpoch: -1 });
    return joined;
  },
  'share group IDs': (world, groupId) =>
    shareBeat(world, groupId + LONG, { subscribedTopicNames: ['none'] }),
  topologies: (world, groupId) => streamsBeat(world, groupId, LONG.slice(0, 5_000), 'orders'),
  'empty lists in topologies': (world, groupId) =>
    streamsBeat(world, groupId, 's', 'orders', {
      copartitionGroups: Array.from({ length: 60 }, () => newCopartitionGroup()),
    }),
  'tasks that are assigned later': async (world, groupId) => {
    await streamsBeat(world, groupId, 's', 'wide');
    await world.advance(3_000);
    return streamsBeat(world, groupId, 's', 'wide');
  },
};

for (const [what, makeGroup] of Object.entries(GREEDY))
  test(`the memory limit stops groups created by small requests: ${what}`, async () => {
    const limits = { maxMembersBytes: 80_000, maxStoredBytes: 80_000 };
    const world = await CoordinatorWorld.start({ ...limits, initialRebalanceDelayMs: 0 });
    world.topics.set('wide', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 300 });
    const refused: boolean[] = [];
    for (let i = 0; i < 14; i++)
      refused.push((await makeGroup(world, `g${i}`)).errorCode === ErrorCode.GROUP_MAX_SIZE_REACHED);
    assert.deepEqual([refused[0], refused.at(-1)], [false, true]);
    assert.deepEqual(world.errors, []);
  });

test('an existing group can rebalance after a flood of small members reaches the memory limit', async () => {
  const world = await CoordinatorWorld.start({ maxMembersBytes: 80_000, initialRebalanceDelayMs: 0 });
  const groupId = 'bystander';
  const { memberId } = await classicJoin(world, 3, 'c', { groupId });
  let flood = 0;
  while ((await classicJoin(world, 3, 'c', { groupId: `g${flood}` })).errorCode === ErrorCode.NONE)
    flood += 1;
  const protocols = [{ name: 'range', metadata: new Uint8Array(500) }];
  const { errorCode, generationId } = await classicJoin(world, 3, 'c', { groupId, memberId, protocols });
  assert.equal(errorCode, ErrorCode.NONE);
  const assignments = [{ memberId, assignment: new Uint8Array(500) }];
  const request = newSyncGroupRequest({ groupId, memberId, generationId, assignments });
  const synced = await answerTo(world, world.coordinator.syncGroup(request, world.client(3)));
  assert.equal(synced.errorCode, ErrorCode.NONE);
});

test('subscribed topics computed by a timer use little more memory than the join reserved', async () => {
  const world = await CoordinatorWorld.start({ maxMembersBytes: 100_000, initialRebalanceDelayMs: 3_000 });
  const names = Array.from({ length: 2_000 }, (_, index) => `\0\x03${index.toString(36).padStart(3)}`);
  const metadata = Buffer.concat([Uint8Array.of(0, 0, 0, 0, 0x07, 0xd0), Buffer.from(names.join(''))]);
  const join = async (groupId: string, more: object): Promise<number> => {
    const joined = classicJoin(world, 3, 'c', { groupId, protocolType: 'consumer', ...more });
    await world.advance(3_000);
    return (await joined).errorCode;
  };
  assert.equal(await join('many', { protocols: [{ name: 'range', metadata }] }), ErrorCode.NONE);
  const protocols = [{ name: 'range', metadata: new Uint8Array(55_000) }];
  assert.equal(await join('next', { protocols }), ErrorCode.NONE);
});
