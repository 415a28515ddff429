// The state machine of one `__consumer_offsets` partition, run by CoordinatorRuntime. It holds the groups
// that hash to the partition and their committed offsets.
//
// Invariants:
// - Only `apply` changes persisted state. Only `applyChange` changes in-memory state, such as pending
//   requests and deadlines.
// - A classic group that is Empty or Stable matches its last record, except for unselected protocols and
//   pending member IDs.
// - Every committed offset belongs to a group, even if that is an Empty group that no member has joined.
import assert from 'node:assert/strict';
import type { CoordinatorRecord, TransactionalProducer } from '../coordinator-log.ts';
import type { CoordinatorState, DecisionContext } from '../coordinator-shard.ts';
import { UndoMap } from '../undo-log.ts';
import type { UndoLog } from '../undo-log.ts';
import { emptyGroup } from './classic-group.ts';
import type { ClassicGroup } from './classic-group.ts';
import type { TopicCatalog } from './commit-partitions.ts';
import { CommittedOffsets } from './committed-offsets.ts';
import { expireMembers } from './consumer/remove-members.ts';
import { ConsumerGroups } from './consumer/consumer-groups.ts';
import { readConsumerRecord } from './consumer/consumer-records.ts';
import { GroupDeadlines } from './group-deadlines.ts';
import { decisionOf, type GroupChange, type GroupDecision } from './group-decision.ts';
import { readGroupRecord } from './group-records.ts';
import type { OffsetRecord } from './group-records.ts';
import type { GroupSettings } from './group-settings.ts';
import { GroupTransition } from './group-transition.ts';
import { hasRoomFor, memoryOfClassic, type Growth, type MemberMemory } from './member-memory.ts';
import { expireOffsets } from './offset-expiration.ts';
import { offsetsOfConsumers, offsetsOfStreams, type OffsetGroup } from './offset-group.ts';
import { awaitJoins, expireDeadlines, prepareRebalance } from './rebalance.ts';
import { expireShareMembers } from './share/share-group-decisions.ts';
import { newShareGroups, shareTimersOf, type ShareGroups } from './share/share-groups.ts';
import { expireStreamsTimers } from './streams/streams-decisions.ts';
import { newStreamsGroups, streamsTimersOf, type StreamsGroups } from './streams/streams-groups.ts';
import { TransactionVerifications } from './transaction-verifications.ts';
import { TransactionalOffsets } from './transactional-offsets.ts';

export { answered, decisionOf } from './group-decision.ts';
export type { GroupChange, GroupDecision } from './group-decision.ts';

export class GroupState implements CoordinatorState<GroupChange> {
  readonly settings: GroupSettings;
  readonly topics: TopicCatalog;
  /** A group ID belongs to at most one group type: consumer, share, streams or classic. */
  readonly consumers: ConsumerGroups;
  readonly shares: ShareGroups;
  readonly streams: StreamsGroups;
  readonly offsets: CommittedOffsets;
  /** Offsets committed in open transactions. */
  readonly pending: TransactionalOffsets;
  readonly verifications = new TransactionVerifications();
  readonly #groups: UndoMap<string, ClassicGroup>;
  readonly #deadlines = new GroupDeadlines();
  #nextOffsetsCheckMs = Infinity;
  #memberBytes = 0;
  #memberCount = 0;
  #idBytes = 0;
  readonly #storedInAll: () => number;
  readonly #membersInAll: () => MemberMemory;

  /**
   * @param deps `totalStoredBytes` and `totalMemberMemory` sum over all shards. They default to this shard's
   *   values.
   */
  constructor(
    settings: GroupSettings,
    undo: UndoLog,
    outside: {
      readonly topics?: TopicCatalog;
      readonly storedInAll?: () => number;
      readonly membersInAll?: () => MemberMemory;
    } = {},
  ) {
    this.settings = settings;
    this.topics = outside.topics ?? NO_TOPICS;
    this.#storedInAll = outside.storedInAll ?? (() => this.storedBytes);
    this.#membersInAll = outside.membersInAll ?? (() => this.memberMemory);
    this.consumers = new ConsumerGroups(undo);
    this.shares = newShareGroups(undo);
    this.streams = newStreamsGroups(undo);
    this.offsets = new CommittedOffsets(undo);
    this.pending = new TransactionalOffsets(undo);
    this.#groups = new UndoMap(undo, (before, after) => {
      const [was, is] = [memoryOfClassic(before), memoryOfClassic(after)];
      this.#memberBytes += is.bytes - was.bytes;
      this.#memberCount += is.members - was.members;
      this.#idBytes += idBytes(after) - idBytes(before);
    });
  }

  get memberMemory(): MemberMemory {
    return {
      members:
        this.#memberCount + this.consumers.memberCount + this.shares.memberCount + this.streams.memberCount,
      bytes: this.#memberBytes + this.consumers.memberBytes + this.shares.bytes + this.streams.bytes,
    };
  }

  /** Whether the member memory limit allows the growth. A change that adds no bytes is always allowed. */
  hasRoomFor(growth: Growth): boolean {
    return growth.bytes <= 0 || hasRoomFor(growth, this.#membersInAll(), this.settings.maxMembersBytes);
  }

  /** Estimated memory used by groups (excluding members) and by committed and pending offsets. */
  get storedBytes(): number {
    const ids = this.#idBytes + this.consumers.idBytes + this.shares.idBytes + this.streams.idBytes;
    return this.groupCount * GROUP_BYTES + ids + this.offsets.bytes + this.pending.bytes;
  }

  /** Bytes remaining before `maxStoredBytes` is reached. */
  get room(): number {
    return this.settings.maxStoredBytes - this.#storedInAll();
  }

  get groupCount(): number {
    return this.#groups.size + this.consumers.size + this.shares.size + this.streams.size;
  }

  group(groupId: string): ClassicGroup | undefined {
    return this.#groups.get(groupId);
  }

  groups(): Iterable<ClassicGroup> {
    return this.#groups.values();
  }

  /** Whether the ID belongs to a consumer, share or streams group. */
  isOfNewKind(groupId: string): boolean {
    return [this.consumers, this.shares, this.streams].some((kind) => kind.get(groupId) !== undefined);
  }

  /** Returns the group if it is a consumer or streams group. Share groups do not commit offsets. */
  offsetGroup(groupId: string): OffsetGroup | undefined {
    const consumers = this.consumers.get(groupId);
    if (consumers !== undefined) return offsetsOfConsumers(consumers);
    const streams = this.streams.get(groupId);
    return streams === undefined ? undefined : offsetsOfStreams(streams);
  }

  *offsetGroups(): Generator<OffsetGroup, undefined> {
    for (const group of this.consumers.values()) yield offsetsOfConsumers(group);
    for (const group of this.streams.values()) yield offsetsOfStreams(group);
  }

  apply(record: CoordinatorRecord, recordOffset: number, producer?: TransactionalProducer): void {
    const read = readGroupRecord(record);
    switch (read.kind) {
      case 'group':
        if (read.group !== undefined) this.#groups.set(read.groupId, read.group);
        else {
          this.#groups.delete(read.groupId);
          this.#deadlines.forget(read.groupId);
        }
        return;
      case 'offset':
        this.#applyOffset(read, recordOffset, producer);
        return;
      case 'other':
        this.#applyToNewKinds(record);
    }
  }

  #applyToNewKinds(record: CoordinatorRecord): void {
    const read = readConsumerRecord(record);
    const made =
      read === undefined
        ? (this.shares.apply(record) ?? this.streams.apply(record))
        : this.consumers.apply(read)
          ? read.groupId
          : undefined;
    // The new group replaces a classic group that existed only to hold offsets.
    if (made !== undefined) this.#groups.delete(made);
  }

  #applyOffset(
    { groupId, topic, partition, offset }: OffsetRecord,
    recordOffset: number,
    producer: TransactionalProducer | undefined,
  ): void {
    if (offset === undefined) {
      // Pending transactional offsets precede the tombstone in the log, so it deletes them too.
      this.offsets.delete(groupId, topic, partition);
      this.pending.delete(groupId, topic, partition);
      return;
    }
    if (!this.#groups.has(groupId) && !this.isOfNewKind(groupId))
      this.#groups.set(groupId, emptyGroup(groupId, offset.commitTimestampMs));
    const committed = { ...offset, recordOffset };
    if (producer === undefined) this.offsets.set(groupId, topic, partition, committed);
    else this.pending.set(producer, groupId, topic, partition, committed);
  }

  applyMarker(producerId: number, committed: boolean): void {
    this.verifications.ended(producerId);
    const ended = this.pending.end(producerId);
    if (ended === undefined || !committed) return;
    for (const { groupId, topic, partition, offset } of ended.all()) {
      // The commit with the higher log offset wins. This matches compaction, which keeps the last record of a
      // key.
      const other = this.offsets.get(groupId, topic, partition);
      if (other === undefined || other.recordOffset < offset.recordOffset)
        this.offsets.set(groupId, topic, partition, offset);
    }
  }

  applyChange(change: GroupChange): void {
    if (change.kind === 'offsets-checked') {
      this.#nextOffsetsCheckMs = change.nextCheckMs;
      return;
    }
    if (change.kind === 'consumer') {
      this.consumers.applyChange(change);
      return;
    }
    if (change.kind === 'share') {
      this.shares.applyChange(change);
      return;
    }
    if (change.kind === 'streams') {
      this.streams.applyChange(change);
      return;
    }
    const { groupId, group, sessions, nowMs } = change;
    if (group !== undefined) this.#groups.set(groupId, group);
    this.#deadlines.startSessions(groupId, sessions, nowMs);
    const current = this.#groups.get(groupId);
    if (current === undefined) this.#deadlines.forget(groupId);
    else if (change.settled) this.#deadlines.settle(current, nowMs);
    else if (group !== undefined) this.#deadlines.changed(group);
  }

  /**
   * Gives every loaded member a full session timeout. Resumes rebalances that were in progress, and
   * rebalances groups that exceed the current `maxGroupSize`.
   */
  loaded(context: DecisionContext): GroupDecision {
    const parts = [...this.groups()].map((group) => {
      const transition = new GroupTransition(group, context, this.settings);
      for (const member of group.members.values())
        transition.startSession(member.memberId, member.sessionTimeoutMs);
      if (group.state === 'PreparingRebalance') awaitJoins(transition);
      else if (group.members.size > this.settings.maxGroupSize) prepareRebalance(transition);
      return decisionOf(transition, group);
    });
    this.#restoreTimers(context.monotonicMs);
    const check: GroupChange = {
      kind: 'offsets-checked',
      nextCheckMs: context.monotonicMs + this.settings.offsetsRetentionCheckIntervalMs,
    };
    return {
      records: parts.flatMap((part) => part.records),
      changes: [...parts.flatMap((part) => part.changes), check],
      replies: parts.flatMap((part) => part.replies),
      splittable: true,
    };
  }

  rolledBack(monotonicMs: number): void {
    for (const group of this.groups()) this.#deadlines.restore(group, monotonicMs);
    this.#restoreTimers(monotonicMs);
  }

  #restoreTimers(nowMs: number): void {
    const { consumer, share, streams } = this.settings;
    this.consumers.restoreTimers(nowMs, consumer);
    this.shares.restoreTimers(nowMs, shareTimersOf(share));
    this.streams.restoreTimers(nowMs, streamsTimersOf(streams));
  }

  nextDeadline(): number | undefined {
    const next = Math.min(
      this.#deadlines.earliest()?.atMs ?? Infinity,
      this.consumers.timers.earliest()?.atMs ?? Infinity,
      this.shares.timers.earliest()?.atMs ?? Infinity,
      this.streams.timers.earliest()?.atMs ?? Infinity,
      this.#nextOffsetsCheckMs,
    );
    return next === Infinity ? undefined : next;
  }

  /** Checks the group types in the same order as `expire`. */
  putOff({ monotonicMs }: DecisionContext): boolean {
    const kinds = [this.consumers.timers, this.shares.timers, this.streams.timers, this.#deadlines];
    return kinds.some((timers) => timers.putOff(monotonicMs));
  }

  expire(context: DecisionContext): GroupDecision {
    if (this.#nextOffsetsCheckMs <= context.monotonicMs) {
      const nextCheckMs = context.monotonicMs + this.settings.offsetsRetentionCheckIntervalMs;
      return {
        records: expireOffsets(this, context.nowMs - (context.expiryLagMs ?? 0)),
        changes: [{ kind: 'offsets-checked', nextCheckMs }],
        replies: [],
        splittable: true,
      };
    }
    const dueConsumers = this.consumers.timers.earliest();
    if (dueConsumers !== undefined && dueConsumers.atMs <= context.monotonicMs)
      return expireMembers(this, context, dueConsumers.key);
    const dueShares = this.shares.timers.earliest();
    if (dueShares !== undefined && dueShares.atMs <= context.monotonicMs)
      return expireShareMembers(this, context, dueShares.key);
    const dueStreams = this.streams.timers.earliest();
    if (dueStreams !== undefined && dueStreams.atMs <= context.monotonicMs)
      return expireStreamsTimers(this, context, dueStreams.key);
    const due = this.#deadlines.earliest();
    assert(due !== undefined && due.atMs <= context.monotonicMs, 'expire() was called with no deadline due');
    const group = this.group(due.key);
    // A rollback removed the group, so only its deadlines remain to be cleared.
    if (group === undefined) return { records: [], changes: [forgotten(due.key, context)], replies: [] };
    const transition = new GroupTransition(group, context, this.settings);
    expireDeadlines(transition, this.#deadlines.endedSessions(group.groupId, context.monotonicMs));
    return decisionOf(transition, group, true);
  }
}

const GROUP_BYTES = 1000;

const NO_TOPICS: TopicCatalog = {
  topic: () => undefined,
  topicName: () => undefined,
  names: () => [],
  namesVersion: 0,
  version: {},
  imageVersion: 0,
  hash: () => undefined,
};

const idBytes = (group: ClassicGroup | undefined): number =>
  group === undefined ? 0 : group.groupId.length + (group.protocolType?.length ?? 0);

const forgotten = (groupId: string, context: DecisionContext): GroupChange => ({
  kind: 'group',
  groupId,
  group: undefined,
  sessions: [],
  nowMs: context.monotonicMs,
  settled: true,
});
