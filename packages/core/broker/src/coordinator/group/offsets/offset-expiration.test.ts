import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { UndoLog } from '../../runtime/undo-log.ts';
import { type ClassicGroup, emptyGroup } from '../classic/classic-group.ts';
import { PackedNames } from '../classic/packed-names.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';
import { GroupMetadataManager } from '../group-metadata-manager.ts';
import { groupTombstone, offsetRecord, readGroupRecord } from '../group-records.ts';
import { expireOffsets } from './offset-expiration.ts';
import type { OffsetGroup } from './offset-group.ts';

const RETENTION_MS = DEFAULT_GROUP_COORDINATOR_CONFIG.offsetsRetentionMs;
const COMMITTED = 1_000;

/** Commits to `orders` and `payments` in the given group, and returns what has expired `afterMs` later. */
function findExpired(afterMs: number, group: Partial<ClassicGroup>, expireTimestampMs = -1): string[] {
  const state = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, new UndoLog());
  const offset = {
    offset: 1,
    leaderEpoch: -1,
    metadata: '',
    commitTimestampMs: COMMITTED,
    expireTimestampMs,
    topicId: undefined,
  };
  for (const [at, topic] of ['orders', 'payments'].entries())
    state.apply(offsetRecord('g', topic, 0, offset), at);
  const fullGroup = { ...emptyGroup('g', COMMITTED), ...group };
  state.applyChange({
    kind: 'group',
    groupId: 'g',
    group: fullGroup,
    sessions: [],
    nowMs: 0,
    deadlinesHandled: false,
  });
  return expireOffsets(state, COMMITTED + afterMs).map((record) => {
    assert.equal(record.value, null);
    const read = readGroupRecord(record);
    return read.kind === 'offset' ? read.topic : read.kind;
  });
}

const ALL = ['orders', 'payments', 'group'];
const stable = {
  state: 'Stable',
  protocolType: 'consumer',
  subscribedTopics: new PackedNames(new Set(['orders'])),
} as const;

void test('offsets of a group that never had members expire by commit time, and the group is deleted', () => {
  assert.deepEqual(findExpired(RETENTION_MS - 1, {}), []);
  assert.deepEqual(findExpired(RETENTION_MS, {}), ALL);
});

void test('offsets of an empty group expire by the time at which it became empty', () => {
  const emptied = {
    protocolType: 'consumer',
    stateTimestampMs: COMMITTED + 500,
    subscribedTopics: new PackedNames(new Set<string>()),
  };
  assert.deepEqual(findExpired(RETENTION_MS, emptied), []);
  assert.deepEqual(findExpired(RETENTION_MS + 500, emptied), ALL);
  assert.deepEqual(
    findExpired(RETENTION_MS, { ...emptied, stateTimestampMs: -1 }),
    ALL,
    'an old record has no state timestamp',
  );
});

void test('a stable consumer group expires only the offsets of unsubscribed topics', () => {
  assert.deepEqual(findExpired(RETENTION_MS, stable), ['payments']);
  assert.deepEqual(
    findExpired(RETENTION_MS, { ...stable, subscribedTopics: undefined }),
    [],
    'no offset expires if the subscriptions are unknown',
  );
});

void test('offsets do not expire during a rebalance or in a group with another protocol type', () => {
  assert.deepEqual(findExpired(RETENTION_MS, { ...stable, state: 'PreparingRebalance' }), []);
  assert.deepEqual(
    findExpired(RETENTION_MS, { ...stable, protocolType: 'connect', subscribedTopics: undefined }),
    [],
  );
});

void test('an explicit expiry overrides the retention', () => {
  assert.deepEqual(findExpired(99, {}, COMMITTED + 100), []);
  assert.deepEqual(findExpired(100, {}, COMMITTED + 100), ALL);
  assert.deepEqual(findExpired(RETENTION_MS, {}, COMMITTED + 2 * RETENTION_MS), []);
});

void test('a group with a pending member is not deleted', () => {
  assert.deepEqual(findExpired(RETENTION_MS, { pendingJoin: new Set(['m']) }), ['orders', 'payments']);
});

void test('the expiration check runs periodically', () => {
  const state = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, new UndoLog());
  const context = { nowMs: COMMITTED, monotonicMs: 5, random: new SeededRandom(1), reply: 1 };
  for (const change of state.onLoaded(context).changes) state.applyChange(change);
  const checkMs = 5 + DEFAULT_GROUP_COORDINATOR_CONFIG.offsetsRetentionCheckIntervalMs;
  assert.equal(state.nextDeadline(), checkMs);
  const offset = {
    offset: 1,
    leaderEpoch: -1,
    metadata: '',
    commitTimestampMs: COMMITTED,
    expireTimestampMs: -1,
    topicId: undefined,
  };
  state.apply(offsetRecord('g', 'orders', 0, offset), 0);
  const decision = state.expire({ ...context, nowMs: COMMITTED + RETENTION_MS, monotonicMs: checkMs });
  assert.equal(decision.records.length, 2);
  for (const change of decision.changes) state.applyChange(change);
  assert.equal(
    state.nextDeadline(),
    checkMs + DEFAULT_GROUP_COORDINATOR_CONFIG.offsetsRetentionCheckIntervalMs,
  );
});

function withCommittedOffset(): GroupMetadataManager {
  const state = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, new UndoLog());
  const offset = { offset: 1, leaderEpoch: -1, metadata: '', expireTimestampMs: -1, topicId: undefined };
  state.apply(offsetRecord('g', 'orders', 0, { ...offset, commitTimestampMs: COMMITTED }), 0);
  return state;
}

void test('a consumer or streams group keeps subscribed offsets, and is deleted only if empty', () => {
  const { config, topics, offsets, pendingOffsets } = withCommittedOffset();
  const findExpiredKinds = (afterMs: number, isEmpty: boolean, isSubscribed: boolean): string[] => {
    const group: OffsetGroup = {
      groupId: 'g',
      isEmpty,
      isSubscribedTo: () => isSubscribed,
      member: () => undefined,
      tombstones: () => [groupTombstone('g')],
    };
    const state = {
      config,
      topics,
      offsets,
      pendingOffsets,
      groupCount: 1,
      availableStoredBytes: config.maxStoredBytes,
      classicGroups: () => [],
      offsetGroups: () => [group],
    };
    return expireOffsets(state, COMMITTED + afterMs).map((record) => readGroupRecord(record).kind);
  };
  assert.deepEqual(findExpiredKinds(RETENTION_MS, false, true), []);
  assert.deepEqual(findExpiredKinds(RETENTION_MS, false, false), ['offset']);
  assert.deepEqual(findExpiredKinds(RETENTION_MS - 1, true, false), []);
  assert.deepEqual(findExpiredKinds(RETENTION_MS, true, false), ['offset', 'group']);
});

void test('a forward jump of the clock expires no offset', () => {
  const state = withCommittedOffset();
  const context = { nowMs: COMMITTED, monotonicMs: 0, random: new SeededRandom(1), reply: 1 };
  for (const change of state.onLoaded(context).changes) state.applyChange(change);
  const due = { ...context, nowMs: COMMITTED + RETENTION_MS, monotonicMs: state.nextDeadline()! };
  assert.equal(state.expire({ ...due, expiryLagMs: RETENTION_MS }).records.length, 0);
  assert.equal(state.expire(due).records.length, 2);
});

/** Returns the groups whose offsets expire by default. Each group is named after its idle weeks. */
function findEvicted(limits: { maxStoredBytes?: number; maxGroupsPerPartition?: number }, weeks: number[]) {
  const config = { ...DEFAULT_GROUP_COORDINATOR_CONFIG, keepsIdleOffsets: true, ...limits };
  const state = new GroupMetadataManager(config, new UndoLog());
  const nowMs = 100 * RETENTION_MS;
  for (const [at, idle] of weeks.entries()) {
    const commitTimestampMs = nowMs - idle * RETENTION_MS;
    const offset = { offset: 1, leaderEpoch: -1, metadata: '', expireTimestampMs: -1, topicId: undefined };
    state.apply(offsetRecord(String(idle), 'orders', 0, { ...offset, commitTimestampMs }), at);
  }
  return expireOffsets(state, nowMs)
    .map((record) => readGroupRecord(record))
    .flatMap((read) => (read.kind === 'offset' ? [Number(read.groupId)] : []));
}

void test('without a chosen retention, offsets stay while the coordinator has room', () => {
  assert.deepEqual(findEvicted({}, [0, 1, 60]), []);
});

for (const limits of [{ maxStoredBytes: 1_000 }, { maxGroupsPerPartition: 3 }])
  void test(`near ${Object.keys(limits).join()}, the longest-idle offsets expire first`, () => {
    assert.deepEqual(findEvicted(limits, [0, 1, 60]), [60]);
    assert.deepEqual(findEvicted(limits, [0, 1]), [1]);
    assert.deepEqual(findEvicted(limits, [0, 0.9]), []);
  });
