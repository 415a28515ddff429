// Accumulates the effects of one request or timeout on a consumer group. The protocol functions update an
// overlay on the stored group, and collect the records to write, the replies to send and the timers to start.
// The coordinator's state changes only later, when it applies the finished transition.
import type { CoordinatorRecord } from '../../runtime/coordinator-log.ts';
import type { DecisionContext, Reply } from '../../runtime/coordinator-runtime.ts';
import type { GroupCoordinatorConfig } from '../group-coordinator-config.ts';
import { type MemoryGrowth, NO_GROWTH } from '../member-memory.ts';
import {
  eachPartition,
  NO_PARTITIONS,
  type OwnedPartitions,
  samePartitions,
  type TargetPartitions,
} from '../member-partitions.ts';
import type { TimerStart } from '../member-timers.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import type { ConsumerGroup, GroupEpochs, ResolvedPattern } from './consumer-group.ts';
import {
  type ConsumerMember,
  consumerMemberBytes,
  partitionBytes,
  patternBytes,
  sameAssignment,
  sameMetadata,
} from './consumer-member.ts';
import {
  assignmentRecord,
  epochRecord,
  groupRecordTombstone,
  memberMetadataRecord,
  memberRecordTombstone,
  patternRecord,
  patternTombstone,
  targetEpochRecord,
  targetRecord,
} from './consumer-records.ts';

export class ConsumerGroupTransition {
  readonly groupId: string;
  readonly context: DecisionContext;
  readonly config: GroupCoordinatorConfig;
  readonly topics: TopicCatalog;
  readonly records: CoordinatorRecord[] = [];
  readonly replies: Reply[] = [];
  readonly timers: TimerStart[] = [];
  /** The stored group, without this transition's changes. */
  readonly before: ConsumerGroup;
  /**
   * The changed members, by member ID. Here and in `#targets` and `#patterns`, an undefined value marks a
   * removed entry.
   */
  readonly #members = new Map<string, ConsumerMember | undefined>();
  readonly #targets = new Map<string, TargetPartitions | undefined>();
  readonly #patterns = new Map<string, ResolvedPattern | undefined>();
  /**
   * The new owner's member ID for each partition whose owner changed, keyed by topic ID and partition. An
   * undefined value means that the partition has no owner.
   */
  readonly #owners = new Map<string, string | undefined>();
  #epochs: GroupEpochs;
  #size: number;

  constructor(
    group: ConsumerGroup,
    context: DecisionContext,
    { config, topics }: { readonly config: GroupCoordinatorConfig; readonly topics: TopicCatalog },
  ) {
    this.groupId = group.groupId;
    this.before = group;
    this.#epochs = group.epochs;
    this.#size = group.members.size;
    this.context = context;
    this.config = config;
    this.topics = topics;
  }

  get epochs(): GroupEpochs {
    return this.#epochs;
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the additional memory that this transition's changes need. */
  growth(): MemoryGrowth {
    if (this.records.length === 0) return NO_GROWTH;
    const { members, targets, patterns } = this.before;
    let bytes = 0;
    let bytesPerMember = 0;
    const addGrowth = (before: number, after: number): void => {
      bytes += after - before;
      if (after > before) bytesPerMember = Math.max(bytesPerMember, after);
    };
    for (const id of new Set([...this.#members.keys(), ...this.#targets.keys()]))
      addGrowth(
        consumerMemberBytes(members.get(id)) + partitionBytes(targets.get(id)),
        consumerMemberBytes(this.member(id)) + partitionBytes(this.target(id)),
      );
    for (const [pattern, resolved] of this.#patterns)
      addGrowth(patternBytes(patterns.get(pattern)), patternBytes(resolved));
    return { bytes, bytesPerMember, addsMember: this.#size > members.size };
  }

  member(memberId: string): ConsumerMember | undefined {
    return this.#members.has(memberId) ? this.#members.get(memberId) : this.before.members.get(memberId);
  }

  /** Returns the static member with this instance ID. */
  getByInstanceId(groupInstanceId: string): ConsumerMember | undefined {
    for (const member of this.#members.values())
      if (member?.groupInstanceId === groupInstanceId) return member;
    const before = this.before.getByInstanceId(groupInstanceId);
    return before === undefined ? undefined : this.member(before.memberId);
  }

  *members(): Generator<ConsumerMember, undefined> {
    for (const before of this.before.members.values()) {
      const member = this.member(before.memberId);
      if (member !== undefined) yield member;
    }
    for (const member of this.#members.values())
      if (member !== undefined && !this.before.members.has(member.memberId)) yield member;
  }

  target(memberId: string): TargetPartitions {
    const target = this.#targets.has(memberId)
      ? this.#targets.get(memberId)
      : this.before.targets.get(memberId);
    return target ?? NO_PARTITIONS;
  }

  pattern(pattern: string): ResolvedPattern | undefined {
    return this.#patterns.has(pattern) ? this.#patterns.get(pattern) : this.before.patterns.get(pattern);
  }

  findOwner(topicId: string, partition: number): string | undefined {
    const key = `${topicId}${partition}`;
    return this.#owners.has(key) ? this.#owners.get(key) : this.before.findOwner(topicId, partition);
  }

  /** Updates the member, and adds a member metadata record if its metadata changed. */
  putMetadata(member: ConsumerMember): void {
    const before = this.member(member.memberId);
    if (before === undefined || !sameMetadata(before, member))
      this.records.push(memberMetadataRecord(this.groupId, member));
    this.#put(before, member);
  }

  /**
   * If the member's assignment changed, updates the member, adds a record of its assignment and returns true.
   * Otherwise does nothing and returns false.
   */
  putAssignment(member: ConsumerMember): boolean {
    const before = this.member(member.memberId);
    if (before !== undefined && sameAssignment(before, member)) return false;
    this.storeAssignment(member);
    return true;
  }

  /** Updates the member and adds a record of its assignment, even if the assignment is unchanged. */
  storeAssignment(member: ConsumerMember): void {
    this.records.push(assignmentRecord(this.groupId, member));
    this.#put(this.member(member.memberId), member);
  }

  removeMember(member: ConsumerMember): void {
    const { groupId, records } = this;
    const { memberId } = member;
    for (const kind of ['assignment', 'target', 'member-metadata'] as const)
      records.push(memberRecordTombstone(kind, groupId, memberId));
    this.#setOwner(memberId, member.assigned, undefined);
    this.#setOwner(memberId, member.revoking, undefined);
    this.#members.set(memberId, undefined);
    this.#targets.set(memberId, undefined);
    this.#size--;
  }

  putTarget(memberId: string, target: TargetPartitions): void {
    const before = this.#targets.get(memberId) ?? this.before.targets.get(memberId);
    if (before !== undefined && samePartitions(before, target)) return;
    this.records.push(targetRecord(this.groupId, memberId, target));
    this.#targets.set(memberId, target);
  }

  putPattern(pattern: string, resolved: ResolvedPattern): void {
    this.records.push(patternRecord(this.groupId, pattern, resolved));
    this.#patterns.set(pattern, resolved);
  }

  removePattern(pattern: string): void {
    this.records.push(patternTombstone(this.groupId, pattern));
    this.#patterns.set(pattern, undefined);
  }

  /** Sets the epochs of a group that is converted from the classic protocol. */
  adoptEpochs(epochs: GroupEpochs): void {
    this.#epochs = epochs;
  }

  /** Increments the group epoch, which makes the target assignment stale. */
  bumpEpoch(metadataHash: bigint): void {
    this.#epochs = { ...this.#epochs, groupEpoch: this.#epochs.groupEpoch + 1, metadataHash };
    this.storeEpoch();
    if (!this.#epochs.hasTopicsRecord) return;
    this.#epochs = { ...this.#epochs, hasTopicsRecord: false };
    this.records.push(groupRecordTombstone('topics', this.groupId));
  }

  /**
   * Marks the target assignment as up to date for the current group epoch.
   *
   * @param assignedAtMs when the assignment was computed. Pass 0 so that the next assignment does not have to
   *   wait for `group.consumer.assignment.interval.ms`.
   */
  markTargetCurrent(assignedAtMs = this.context.nowMs): void {
    const { groupEpoch: assignmentEpoch } = this.#epochs;
    this.#epochs = { ...this.#epochs, assignmentEpoch, assignedAtMs };
    this.storeTargetEpoch();
  }

  storeEpoch(): void {
    this.records.push(epochRecord(this.groupId, this.#epochs));
  }

  storeTargetEpoch(): void {
    this.records.push(targetEpochRecord(this.groupId, this.#epochs));
  }

  startTimer(timer: TimerStart): void {
    this.timers.push(timer);
  }

  reply(response: unknown): void {
    this.replies.push({ to: this.context.reply, response });
  }

  #put(before: ConsumerMember | undefined, member: ConsumerMember): void {
    const { memberId, assigned, revoking } = member;
    if (before === undefined) this.#size++;
    if (before?.assigned !== assigned || before.revoking !== revoking) {
      if (before !== undefined) {
        this.#setOwner(memberId, before.assigned, undefined);
        this.#setOwner(memberId, before.revoking, undefined);
      }
      this.#setOwner(memberId, assigned, memberId);
      this.#setOwner(memberId, revoking, memberId);
    }
    this.#members.set(memberId, member);
  }

  #setOwner(memberId: string, partitions: OwnedPartitions, owner: string | undefined): void {
    for (const [topicId, partition] of eachPartition(partitions))
      if (owner !== undefined || this.findOwner(topicId, partition) === memberId)
        this.#owners.set(`${topicId}${partition}`, owner);
  }
}
