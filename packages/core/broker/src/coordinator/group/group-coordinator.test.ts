// Tests the group coordinator from request to response, with an in-memory log and a simulated clock.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import { newHeartbeatRequest } from '@moldau/protocol/messages/heartbeat';
import { newOffsetCommitRequest } from '@moldau/protocol/messages/offset-commit';
import { newOffsetFetchRequest } from '@moldau/protocol/messages/offset-fetch';
import { newSyncGroupRequest } from '@moldau/protocol/messages/sync-group';
import { MemoryCoordinatorLog } from '../../../test-support/coordinator/memory-coordinator-log.ts';
import {
  GroupCoordinatorFixture,
  bytes,
} from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { GroupTranscript } from '../../../test-support/coordinator/group/classic-transcript.ts';

void test('a consumer joins, gets its assignment, commits, and finds its offsets after a restart', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const joined = await fixture.joinFirstMember('g');
  assert.equal(joined.errorCode, ErrorCode.NONE);
  assert.equal(joined.generationId, 1);
  assert.equal(joined.leader, joined.memberId);
  assert.deepEqual(
    joined.members.map(({ memberId }) => memberId),
    [joined.memberId],
  );

  const { memberId, generationId } = joined;
  const names = { protocolType: 'consumer', protocolName: 'range' };
  const synced = await fixture.flushAndAwait(
    fixture.coordinator.syncGroup(
      newSyncGroupRequest({
        groupId: 'g',
        memberId,
        generationId,
        ...names,
        assignments: [{ memberId, assignment: bytes('all') }],
      }),
      fixture.client(5),
    ),
  );
  assert.equal(synced.errorCode, ErrorCode.NONE);
  assert.deepEqual(synced.assignment, bytes('all'));

  const heartbeat = await fixture.coordinator.heartbeat(
    newHeartbeatRequest({ groupId: 'g', memberId, generationId }),
    fixture.client(4),
  );
  assert.equal(heartbeat.errorCode, ErrorCode.NONE);

  const committed = await fixture.flushAndAwait(
    fixture.coordinator.offsetCommit(
      newOffsetCommitRequest({
        groupId: 'g',
        memberId,
        generationIdOrMemberEpoch: generationId,
        topics: [
          {
            name: 'orders',
            topicId: new Uint8Array(16),
            partitions: [
              { partitionIndex: 1, committedOffset: 42, committedLeaderEpoch: 3, committedMetadata: 'm' },
              { partitionIndex: 9, committedOffset: 42, committedLeaderEpoch: 3, committedMetadata: 'm' },
            ],
          },
        ],
      }),
      fixture.client(9),
    ),
  );
  assert.deepEqual(
    committed.topics[0]?.partitions.map(({ errorCode }) => errorCode),
    [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION],
  );

  await fixture.restart();
  const fetched = await fixture.coordinator.offsetFetch(
    newOffsetFetchRequest({ groups: [{ groupId: 'g', memberId: null, memberEpoch: -1, topics: null }] }),
    fixture.client(9),
  );
  assert.deepEqual(fetched.groups[0]?.topics[0]?.partitions, [
    { partitionIndex: 1, committedOffset: 42, committedLeaderEpoch: 3, metadata: 'm', errorCode: 0 },
  ]);
  const secondHeartbeat = await fixture.coordinator.heartbeat(
    newHeartbeatRequest({ groupId: 'g', memberId, generationId }),
    fixture.client(4),
  );
  assert.equal(secondHeartbeat.errorCode, ErrorCode.NONE, 'members keep their generation after a restart');
});

/** Sets up members a (the leader) and b in generation 1. The leader's SyncGroup is not yet durable. */
async function setUpPendingSync(fixture: GroupCoordinatorFixture): Promise<GroupTranscript> {
  const transcript = new GroupTranscript(fixture.classicEnv());
  for (const name of ['a', 'a', 'b', 'b']) await transcript.join(name);
  await transcript.advance(3_000);
  await transcript.sync('b');
  fixture.autoFlush = false;
  await transcript.sync('a', { a: 'p0', b: 'p1' });
  return transcript;
}

void test('holds assignments and all later responses until the assignment record is durable', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = await setUpPendingSync(fixture);
  await transcript.heartbeat('b');
  transcript.read();
  fixture.log.flush();
  await fixture.tick();
  assert.equal(transcript.read(), ['  a is assigned: p0', '  b is assigned: p1', '  b: NONE'].join('\n'));
});

void test('if the assignment record is discarded, the leader must retry and followers keep waiting', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = await setUpPendingSync(fixture);
  await transcript.heartbeat('b');
  transcript.read();
  fixture.log.discard();
  await fixture.tick();
  assert.equal(
    transcript.read(),
    ['  a synced: COORDINATOR_NOT_AVAILABLE', '  b: COORDINATOR_NOT_AVAILABLE'].join('\n'),
  );
  fixture.autoFlush = true;
  await transcript.sync('a', { a: 'p2', b: 'p3' });
  assert.equal(transcript.read(), ['a syncs', '  a is assigned: p2', '  b is assigned: p3'].join('\n'));
});

void test('rejects commits while the disk is full and accepts them afterwards', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  fixture.log.appendError = new Error('no space');
  await transcript.commit(undefined, 1);
  await transcript.fetch();
  fixture.log.appendError = undefined;
  await transcript.commit(undefined, 2);
  await transcript.fetch();
  assert.equal(
    transcript.read(),
    [
      'someone commits 1',
      '  committed: COORDINATOR_NOT_AVAILABLE',
      'fetch',
      '  offsets: ',
      'someone commits 2',
      '  committed: NONE',
      'fetch',
      '  offsets: orders-0=2',
    ].join('\n'),
  );
});

void test('members get a full session timeout after a restart and are removed if they miss it', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  for (const name of ['a', 'a', 'b', 'b']) await transcript.join(name);
  await transcript.advance(3_000);
  await transcript.sync('a', { a: 'p0', b: 'p1' });
  await transcript.sync('b');
  await transcript.advance(9_000);
  await fixture.restart();
  transcript.read();
  await transcript.advance(9_000);
  await transcript.heartbeat('a');
  await transcript.advance(2_000);
  await transcript.heartbeat('a');
  await transcript.join('a');
  assert.equal(
    transcript.read(),
    [
      '9000 ms',
      'a beats',
      '  a: NONE',
      '2000 ms',
      'a beats',
      '  a: REBALANCE_IN_PROGRESS',
      'a joins',
      '  a joined: generation 2 of consumer, range, leader a, members a(orders)',
    ].join('\n'),
  );
});

void test('a rebalance that resumes after a restart does not wait for a member that left', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  for (const name of ['a', 'a', 'b', 'b', 'c', 'c']) await transcript.join(name);
  await transcript.advance(3_000);
  await transcript.sync('a', { a: 'p0', b: 'p1', c: 'p2' });
  await transcript.leave('a');
  await fixture.restart();
  transcript.read();
  await transcript.heartbeat('b');
  await transcript.join('b');
  await transcript.join('c');
  assert.equal(
    transcript.read(),
    [
      'b beats',
      '  b: REBALANCE_IN_PROGRESS',
      'b joins',
      'c joins',
      '  b joined: generation 2 of consumer, range, leader b, members b(orders) c(orders)',
      '  c joined: generation 2 of consumer, range, leader b',
    ].join('\n'),
  );
});

void test('rebalances a group that exceeds the maximum size after a restart and rejects the last member to join', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  for (const name of ['a', 'a', 'b', 'b']) await transcript.join(name);
  await transcript.advance(3_000);
  await transcript.sync('a', { a: 'p0', b: 'p1' });
  await fixture.restart({ maxGroupSize: 1 });
  transcript.read();
  for (const name of ['b', 'a']) await transcript.join(name);
  assert.equal(
    transcript.read(),
    ['b joins', 'a joins', '  a joined: GROUP_MAX_SIZE_REACHED', ''].join('\n').trimEnd(),
  );
});

void test('a pending SyncGroup fails with UNKNOWN_MEMBER_ID when its member is removed', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  for (const name of ['a', 'a', 'b', 'b']) await transcript.join(name);
  await transcript.advance(3_000);
  await transcript.sync('b');
  transcript.read();
  await transcript.leave('b');
  assert.equal(transcript.read(), ['b leave', '  NONE, b NONE', '  b synced: UNKNOWN_MEMBER_ID'].join('\n'));
});

void test('deleting a topic removes its offsets but not those of a new topic with the same name', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  const id = fixture.topics.get('orders')?.id ?? '';
  await transcript.commit(undefined, 5);
  await transcript.commit(undefined, 6, { topic: 'payments' });
  fixture.topics.set('orders', { id: 'AAAAAAAAAAAAAAAAAAAACQ', partitions: 3 });
  transcript.read();
  await transcript.fetch();
  assert.equal(
    transcript.read(),
    'fetch\n  offsets: payments-0=6',
    'an offset of the old topic is not fetched for the new one',
  );
  await transcript.commit(undefined, 1);
  await fixture.flushAndAwait(fixture.coordinator.onTopicsDeleted([{ name: 'orders', id }]));
  await fixture.restart();
  transcript.read();
  await transcript.fetch();
  assert.equal(transcript.read(), 'fetch\n  offsets: orders-0=1 payments-0=6');
  const deleted = fixture.coordinator.onTopicsDeleted([
    { name: 'payments', id: fixture.topics.get('payments')?.id ?? '' },
  ]);
  await fixture.flushAndAwait(deleted);
  await transcript.fetch();
  assert.equal(transcript.read(), 'fetch\n  offsets: orders-0=1');
});

void test('OffsetCommit and OffsetFetch v10 resolve topics by ID', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const { coordinator } = fixture.classicEnv();
  const known = uuidFromString(fixture.topics.get('orders')?.id ?? '');
  const unknown = uuidFromString('BBBBBBBBBBBBBBBBBBBBBA');
  const partitions = [
    { partitionIndex: 0, committedOffset: 9, committedLeaderEpoch: 2, committedMetadata: null },
  ];
  const topics = [known, unknown].map((topicId) => ({ name: '', topicId, partitions }));
  const committed = await fixture.flushAndAwait(
    coordinator.offsetCommit(newOffsetCommitRequest({ groupId: 'g', topics }), fixture.client(10)),
  );
  assert.deepEqual(
    committed.topics.map(({ partitions: [partition] }) => partition?.errorCode),
    [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID],
  );
  const wanted = [unknown, known].map((topicId) => ({ name: '', topicId, partitionIndexes: [0] }));
  const groups = [wanted, null].map((requested) => ({
    groupId: 'g',
    memberId: null,
    memberEpoch: -1,
    topics: requested,
  }));
  const fetched = await coordinator.offsetFetch(newOffsetFetchRequest({ groups }), fixture.client(10));
  assert.deepEqual(
    fetched.groups.map((group) =>
      group.topics.map(({ topicId, partitions: [partition] }) => [
        topicId[0] === unknown[0],
        partition?.committedOffset,
        partition?.errorCode,
      ]),
    ),
    [
      [
        [false, 9, ErrorCode.NONE],
        [true, -1, ErrorCode.UNKNOWN_TOPIC_ID],
      ],
      [[false, 9, ErrorCode.NONE]],
    ],
  );
});

void test('every API returns NOT_COORDINATOR after the broker resigns', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  fixture.coordinator.onResignation(0);
  const transcript = new GroupTranscript(fixture.classicEnv());
  await transcript.join('a');
  await transcript.sync('a');
  await transcript.heartbeat('a');
  await transcript.leave('a');
  await transcript.commit(undefined, 1);
  await transcript.fetch();
  await transcript.deleteOffsets('orders');
  await transcript.describe();
  await transcript.deleteGroup();
  await transcript.list();
  const responses = transcript
    .read()
    .split('\n')
    .filter((line) => line.startsWith(' '));
  assert.deepEqual(
    responses.slice(0, -1).filter((line) => !line.includes('NOT_COORDINATOR')),
    [],
  );
  assert.equal(responses.at(-1), '  NONE', 'ListGroups succeeds with no groups');
  const old = newOffsetFetchRequest({ groupId: 'g', topics: [{ name: 'orders', partitionIndexes: [0] }] });
  const v1 = await fixture.classicEnv().coordinator.offsetFetch(old, fixture.client(1));
  assert.equal(
    v1.topics[0]?.partitions[0]?.errorCode,
    ErrorCode.NOT_COORDINATOR,
    'version 1 has no top-level error code',
  );
});

void test('during loading, heartbeats succeed and other requests fail with COORDINATOR_LOAD_IN_PROGRESS', async () => {
  const fixture = await GroupCoordinatorFixture.start({ loadWaitMs: 0 });
  let loaded = (): void => {};
  const log = new MemoryCoordinatorLog();
  log.load = () => new Promise((resolve) => (loaded = resolve));
  const loading = fixture.coordinator.onElection(0, 99, log);
  const transcript = new GroupTranscript(fixture.classicEnv());
  await transcript.heartbeat('a');
  await transcript.join('a');
  await transcript.list();
  assert.equal(
    transcript.read(),
    [
      'a beats',
      '  a: NONE',
      'a joins',
      '  a joined: COORDINATOR_LOAD_IN_PROGRESS',
      'list ',
      '  COORDINATOR_LOAD_IN_PROGRESS',
    ].join('\n'),
  );
  loaded();
  await loading;
  await transcript.list();
  assert.equal(transcript.read(), 'list \n  NONE');
});

void test('rejects oversized member metadata and oversized commits with specific errors', async () => {
  const fixture = await GroupCoordinatorFixture.start({ maxMemberMetadataBytes: 100 });
  const transcript = new GroupTranscript(fixture.classicEnv());
  await transcript.join('a', { protocols: [`range:${'x'.repeat(100)}`] });
  fixture.log.maxBatchBytes = 100;
  await transcript.commit(undefined, 1);
  assert.equal(
    transcript.read(),
    [
      'a joins',
      '  a joined: MESSAGE_TOO_LARGE',
      'someone commits 1',
      '  committed: INVALID_COMMIT_OFFSET_SIZE',
    ].join('\n'),
  );
});

void test('at maxStoredBytes, rejects new offsets but still accepts updates to existing ones', async () => {
  const fixture = await GroupCoordinatorFixture.start({ maxStoredBytes: 2_000 });
  const env = fixture.classicEnv();
  const first = new GroupTranscript(env, 'first');
  const second = new GroupTranscript(env, 'second-'.padEnd(1_000, 'x'));
  const third = new GroupTranscript(env, 'third');
  await first.commit(undefined, 1);
  await second.commit(undefined, 1);
  await third.commit(undefined, 1);
  await first.commit(undefined, 2);
  assert.equal(third.read(), ['someone commits 1', '  committed: POLICY_VIOLATION'].join('\n'));
  assert.equal(
    first.read(),
    ['someone commits 1', '  committed: NONE', 'someone commits 2', '  committed: NONE'].join('\n'),
  );
});

void test('rejects new groups beyond maxGroupsPerPartition', async () => {
  const fixture = await GroupCoordinatorFixture.start({ maxGroupsPerPartition: 1 });
  const env = fixture.classicEnv();
  await new GroupTranscript(env, 'first').commit(undefined, 1);
  const second = new GroupTranscript(env, 'second');
  await second.commit(undefined, 1);
  await second.join('a');
  assert.equal(
    second.read(),
    [
      'someone commits 1',
      '  committed: POLICY_VIOLATION',
      'a joins',
      '  a joined: GROUP_MAX_SIZE_REACHED',
    ].join('\n'),
  );
});
