// Expires committed offsets after `offsets.retention.minutes` (KIP-211). The start of the retention period
// depends on the group:
//
//   classic, Empty                    when the group became empty
//   classic, never had members        the commit time
//   classic, Stable, type "consumer"  the commit time, for unsubscribed topics only
//   consumer or streams group         the commit time, for unsubscribed topics only
//   any other                         offsets do not expire
//
// Unless the operator has chosen that retention, offsets are kept: a stopped group that had read everything
// can still get records later. They then expire only while the coordinator is more than half full, and the
// longest-idle ones expire first.
//
// An offset does not expire while a transaction has a pending offset for its partition. In a classic group,
// an explicit expiry time (from clients before 2.1) replaces the retention period. An empty group is deleted
// with its last offset, unless it has pending offsets.
import type { CoordinatorRecord } from '../../runtime/coordinator-log.ts';
import { type ClassicGroup, CONSUMER_PROTOCOL_TYPE, isSubscribedTo } from '../classic/classic-group.ts';
import type { GroupCoordinatorConfig } from '../group-coordinator-config.ts';
import { groupTombstone, offsetTombstone } from '../group-records.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { type CommittedOffsets, isRetainedName, type OffsetAndMetadata } from './committed-offsets.ts';
import type { OffsetGroup } from './offset-group.ts';
import type { TransactionalOffsets } from './transactional-offsets.ts';

/** The part of the memory limit, or of the limit on groups, above which idle offsets expire by default. */
const PRESSURE_THRESHOLD = 0.5;
/** The multiples of the retention that are tried under pressure, until one frees enough. */
const IDLE_PERIODS = [52, 26, 13, 4, 2];
/** Enough is one tombstone for this many groups. */
const GROUPS_PER_TOMBSTONE = 10;

export interface ExpirableOffsets {
  readonly groupCount: number;
  readonly availableStoredBytes: number;
  readonly config: GroupCoordinatorConfig;
  readonly topics: TopicCatalog;
  readonly offsets: CommittedOffsets;
  readonly pendingOffsets: TransactionalOffsets;
  classicGroups(): Iterable<ClassicGroup>;
  offsetGroups(): Iterable<OffsetGroup>;
}

/**
 * Returns tombstones for the offsets and groups that have expired by `nowMs`. The tombstones need not be
 * written atomically.
 */
export function expireOffsets(state: ExpirableOffsets, nowMs: number): CoordinatorRecord[] {
  const { keepsIdleOffsets, offsetsRetentionMs, maxStoredBytes, maxGroupsPerPartition } = state.config;
  if (keepsIdleOffsets !== true) return expireAfter(state, nowMs, offsetsRetentionMs);
  const isUnderPressure =
    maxStoredBytes - state.availableStoredBytes > maxStoredBytes * PRESSURE_THRESHOLD ||
    state.groupCount > maxGroupsPerPartition * PRESSURE_THRESHOLD;
  if (!isUnderPressure) return expireAfter(state, nowMs, Infinity);
  for (const periods of IDLE_PERIODS) {
    const records = expireAfter(state, nowMs, periods * offsetsRetentionMs);
    if (records.length * GROUPS_PER_TOMBSTONE >= state.groupCount) return records;
  }
  return expireAfter(state, nowMs, offsetsRetentionMs);
}

function expireAfter(state: ExpirableOffsets, nowMs: number, retentionMs: number): CoordinatorRecord[] {
  const records: CoordinatorRecord[] = [];
  for (const group of state.classicGroups()) {
    const expires = (topic: string, offset: OffsetAndMetadata): boolean =>
      !isSubscribedTo(group, topic) && isExpired(group, offset, nowMs, retentionMs);
    const allExpired = expireGroupOffsets(state, group.groupId, expires, records);
    if (allExpired && group.state === 'Empty' && group.pendingJoin.size === 0)
      records.push(groupTombstone(group.groupId));
  }
  for (const group of state.offsetGroups()) {
    const expires = (topic: string, { commitTimestampMs }: OffsetAndMetadata): boolean =>
      nowMs - commitTimestampMs >= retentionMs && !group.isSubscribedTo(topic);
    const allExpired = expireGroupOffsets(state, group.groupId, expires, records);
    if (allExpired && group.isEmpty) records.push(...group.tombstones());
  }
  return records;
}

/**
 * Adds tombstones for the group's expired offsets to `records`. Returns true if all of the group's committed
 * offsets have expired and the group has no pending offsets.
 */
function expireGroupOffsets(
  state: ExpirableOffsets,
  groupId: string,
  expires: (topic: string, offset: OffsetAndMetadata) => boolean,
  records: CoordinatorRecord[],
): boolean {
  let allExpired = !state.pendingOffsets.hasOffsets(groupId);
  for (const [topic, partitions] of state.offsets.withRetained(groupId)) {
    for (const [partition, offset] of partitions) {
      const isDue = isRetainedName(topic) ? isPurged(state.topics, offset) : expires(topic, offset);
      if (isDue && !state.pendingOffsets.has(groupId, topic, partition)) {
        records.push(offsetTombstone(groupId, topic, partition));
      } else allExpired = false;
    }
  }
  return allExpired;
}

function isPurged(topics: TopicCatalog, { topicId = '' }: OffsetAndMetadata): boolean {
  return (
    topics.isDeleted?.(topicId) !== true && topics.isRegrouping?.(topics.topicName(topicId) ?? '') !== true
  );
}

function isExpired(
  group: ClassicGroup,
  offset: OffsetAndMetadata,
  nowMs: number,
  retentionMs: number,
): boolean {
  const since = retentionStartMs(group, offset);
  if (since === undefined) return false;
  return offset.expireTimestampMs === -1 ? nowMs - since >= retentionMs : nowMs >= offset.expireTimestampMs;
}

function retentionStartMs(group: ClassicGroup, offset: OffsetAndMetadata): number | undefined {
  if (group.protocolType === null) return offset.commitTimestampMs;
  if (group.state === 'Empty')
    return group.stateTimestampMs === -1 ? offset.commitTimestampMs : group.stateTimestampMs;
  const knowsTopics = group.protocolType === CONSUMER_PROTOCOL_TYPE && group.subscribedTopics !== undefined;
  return group.state === 'Stable' && knowsTopics ? offset.commitTimestampMs : undefined;
}
