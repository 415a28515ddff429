import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/messages/consumer-group-heartbeat';
import { ErrorCode } from '@moldau/protocol';
import { newJoinGroupRequest } from '@moldau/protocol/messages/join-group';
import { newLeaveGroupRequest } from '@moldau/protocol/messages/leave-group';
import { newShareGroupHeartbeatRequest } from '@moldau/protocol/messages/share-group-heartbeat';
import {
  newCopartitionGroup,
  newStreamsGroupHeartbeatRequest,
  newSubtopology,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import { newSyncGroupRequest } from '@moldau/protocol/messages/sync-group';
import { GroupCoordinatorFixture } from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { GroupTranscript } from '../../../test-support/coordinator/group/classic-transcript.ts';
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
  const fixture = await GroupCoordinatorFixture.start({ maxMembersBytes: 120_000 });
  const env = fixture.classicEnv();
  const groups = ['a', 'b', 'c', 'd'].map((name) => new GroupTranscript(env, name));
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

async function awaitResponse<Response>(
  fixture: GroupCoordinatorFixture,
  response: Promise<Response>,
): Promise<Response> {
  await fixture.shareEnv().waitUntilIdle();
  return response;
}

async function consumerHeartbeat(fixture: GroupCoordinatorFixture, groupId: string, overrides: object) {
  const fields = { groupId, memberId: 'm', rebalanceTimeoutMs: 1000, topicPartitions: [], ...overrides };
  const client = { ...fixture.client(1), mayDescribe: () => true, yieldIfNeeded: () => undefined };
  return awaitResponse(
    fixture,
    fixture.coordinator.consumerGroupHeartbeat(newConsumerGroupHeartbeatRequest(fields), client),
  );
}

async function shareHeartbeat(fixture: GroupCoordinatorFixture, groupId: string, overrides: object) {
  const request = newShareGroupHeartbeatRequest({ groupId, memberId: 'm', ...overrides });
  return awaitResponse(fixture, fixture.coordinator.shareGroupHeartbeat(request, fixture.client(1)));
}

async function streamsHeartbeat(
  fixture: GroupCoordinatorFixture,
  groupId: string,
  subtopologyId: string,
  topic: string,
  overrides: object = {},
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
      subtopologies: [newSubtopology({ subtopologyId, sourceTopics: [topic], ...overrides })],
    },
  });
  return (await awaitResponse(fixture, fixture.coordinator.streamsGroupHeartbeat(request, fixture.client(0))))
    .response;
}

async function classicJoin(
  fixture: GroupCoordinatorFixture,
  apiVersion: number,
  clientId: string,
  overrides: object,
) {
  const protocols = [{ name: 'range', metadata: new Uint8Array(0) }];
  const fields = {
    sessionTimeoutMs: 600_000,
    rebalanceTimeoutMs: 600_000,
    protocolType: 'p',
    protocols,
    ...overrides,
  };
  return awaitResponse(
    fixture,
    fixture.coordinator.joinGroup(newJoinGroupRequest(fields), fixture.client(apiVersion, clientId)),
  );
}

/** Each function creates one group that uses at least 8 KB. */
const LARGE_GROUP_FACTORIES: Record<
  string,
  (fixture: GroupCoordinatorFixture, groupId: string) => Promise<{ errorCode: number }>
> = {
  'pending member IDs': (fixture, groupId) => classicJoin(fixture, 4, LONG, { groupId }),
  'client IDs': (fixture, groupId) => classicJoin(fixture, 3, LONG, { groupId }),
  'assignments sent by the leader': async (fixture, groupId) => {
    const { memberId, generationId } = await classicJoin(fixture, 3, 'c', { groupId });
    const assignments = [{ memberId, assignment: new Uint8Array(30_000) }];
    const request = newSyncGroupRequest({ groupId, memberId, generationId, assignments });
    return awaitResponse(fixture, fixture.coordinator.syncGroup(request, fixture.client(3)));
  },
  'protocol types of empty groups': async (fixture, groupId) => {
    const joined = await classicJoin(fixture, 3, 'c', { groupId, protocolType: LONG });
    const request = newLeaveGroupRequest({ groupId, memberId: joined.memberId });
    await awaitResponse(fixture, fixture.coordinator.leaveGroup(request, fixture.client(1)));
    return joined;
  },
  'partitions assigned to consumers': (fixture, groupId) =>
    consumerHeartbeat(fixture, groupId, { subscribedTopicNames: ['wide'] }),
  'fields added by later heartbeats': async (fixture, groupId) => {
    const { memberEpoch } = await consumerHeartbeat(fixture, groupId, { subscribedTopicNames: [] });
    return consumerHeartbeat(fixture, groupId, { memberEpoch, rackId: LONG });
  },
  'initialized partitions of empty share groups': async (fixture, groupId) => {
    const joined = await shareHeartbeat(fixture, groupId, { subscribedTopicNames: ['wide'] });
    await shareHeartbeat(fixture, groupId, { memberEpoch: -1 });
    return joined;
  },
  'share group IDs': (fixture, groupId) =>
    shareHeartbeat(fixture, groupId + LONG, { subscribedTopicNames: ['none'] }),
  topologies: (fixture, groupId) => streamsHeartbeat(fixture, groupId, LONG.slice(0, 5_000), 'orders'),
  'empty lists in topologies': (fixture, groupId) =>
    streamsHeartbeat(fixture, groupId, 's', 'orders', {
      copartitionGroups: Array.from({ length: 60 }, () => newCopartitionGroup()),
    }),
  'tasks that are assigned later': async (fixture, groupId) => {
    await streamsHeartbeat(fixture, groupId, 's', 'wide');
    await fixture.advance(3_000);
    return streamsHeartbeat(fixture, groupId, 's', 'wide');
  },
};

for (const [label, makeGroup] of Object.entries(LARGE_GROUP_FACTORIES))
  test(`the memory limit stops groups created by small requests: ${label}`, async () => {
    const limits = { maxMembersBytes: 80_000, maxStoredBytes: 80_000 };
    const fixture = await GroupCoordinatorFixture.start({ ...limits, initialRebalanceDelayMs: 0 });
    fixture.topics.set('wide', { id: 'AAAAAAAAAAAAAAAAAAAAAw', partitions: 300 });
    const rejected: boolean[] = [];
    for (let i = 0; i < 14; i++)
      rejected.push((await makeGroup(fixture, `g${i}`)).errorCode === ErrorCode.GROUP_MAX_SIZE_REACHED);
    assert.deepEqual([rejected[0], rejected.at(-1)], [false, true]);
    assert.deepEqual(fixture.errors, []);
  });

test('an existing group can rebalance after a flood of small members reaches the memory limit', async () => {
  const fixture = await GroupCoordinatorFixture.start({
    maxMembersBytes: 80_000,
    initialRebalanceDelayMs: 0,
  });
  const groupId = 'bystander';
  const { memberId } = await classicJoin(fixture, 3, 'c', { groupId });
  let flood = 0;
  while ((await classicJoin(fixture, 3, 'c', { groupId: `g${flood}` })).errorCode === ErrorCode.NONE)
    flood += 1;
  const protocols = [{ name: 'range', metadata: new Uint8Array(500) }];
  const { errorCode, generationId } = await classicJoin(fixture, 3, 'c', { groupId, memberId, protocols });
  assert.equal(errorCode, ErrorCode.NONE);
  const assignments = [{ memberId, assignment: new Uint8Array(500) }];
  const request = newSyncGroupRequest({ groupId, memberId, generationId, assignments });
  const synced = await awaitResponse(fixture, fixture.coordinator.syncGroup(request, fixture.client(3)));
  assert.equal(synced.errorCode, ErrorCode.NONE);
});

test('subscribed topics computed by a timer use little more memory than the join reserved', async () => {
  const fixture = await GroupCoordinatorFixture.start({
    maxMembersBytes: 100_000,
    initialRebalanceDelayMs: 3_000,
  });
  const names = Array.from({ length: 2_000 }, (_, index) => `\0\x03${index.toString(36).padStart(3)}`);
  const metadata = Buffer.concat([Uint8Array.of(0, 0, 0, 0, 0x07, 0xd0), Buffer.from(names.join(''))]);
  const join = async (groupId: string, overrides: object): Promise<number> => {
    const joined = classicJoin(fixture, 3, 'c', { groupId, protocolType: 'consumer', ...overrides });
    await fixture.advance(3_000);
    return (await joined).errorCode;
  };
  assert.equal(await join('many', { protocols: [{ name: 'range', metadata }] }), ErrorCode.NONE);
  const protocols = [{ name: 'range', metadata: new Uint8Array(55_000) }];
  assert.equal(await join('next', { protocols }), ErrorCode.NONE);
});
