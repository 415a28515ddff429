// The state of a consumer group (KIP-848). The coordinator computes the assignment and delivers it in
// heartbeat responses.
//
// - The group epoch increases when the membership, a subscription or topic metadata changes.
// - The assignment epoch is set to the group epoch when the coordinator computes a new target assignment.
// - A member's epoch is set to the assignment epoch once it has revoked the partitions that are not in its
//   target.
//
//   Empty         no members
//   Assigning     the target assignment is older than the group epoch
//   Reconciling   some member has not reached its target
//   Stable        all members have reached their targets
//
// Each piece of state has its own record and its own entry in an UndoMap (a map that supports rollback). The
// cost of a change is therefore independent of the group size.
//
// Invariant: a partition has at most one owner. A member owns its assigned partitions and those whose
// revocation it has not yet acknowledged.
import { type UndoLog, UndoMap } from '../../runtime/undo-log.ts';
import {
  eachPartition,
  NO_PARTITIONS,
  type OwnedPartitions,
  type TargetPartitions,
} from '../member-partitions.ts';
import {
  type ConsumerMember,
  consumerMemberBytes,
  isReconciledTo,
  partitionBytes,
  patternBytes,
} from './consumer-member.ts';

/** The fields of the group-level records. */
export interface GroupEpochs {
  readonly groupEpoch: number;
  /** Hash of the subscribed topics' metadata, as of `groupEpoch`. */
  readonly metadataHash: bigint;
  readonly assignmentEpoch: number;
  /**
   * When the target assignment was computed, in milliseconds since the Unix epoch. 0 for a new, emptied or
   * upgraded group, whose next assignment does not wait for the assignment interval.
   */
  readonly assignedAtMs: number;
  /**
   * True if the log contains this group's ConsumerGroupPartitionMetadata record, an obsolete record type that
   * Kafka wrote before version 4.1. The record is deleted at the next group epoch bump.
   */
  readonly hasTopicsRecord: boolean;
}

/** The topics that a regular expression matched. */
export interface ResolvedPattern {
  readonly topics: readonly string[];
  /** The version of the metadata image that the regular expression was matched against. */
  readonly version: number;
  readonly resolvedAtMs: number;
}

export type ConsumerGroupState = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable';

const INITIAL_EPOCHS: GroupEpochs = {
  groupEpoch: 1,
  metadataHash: 0n,
  assignmentEpoch: 1,
  assignedAtMs: 0,
  hasTopicsRecord: false,
};

export class ConsumerGroup {
  readonly groupId: string;
  readonly members: UndoMap<string, ConsumerMember>;
  readonly targets: UndoMap<string, TargetPartitions>;
  /** The matching topics, keyed by regular expression. */
  readonly patterns: UndoMap<string, ResolvedPattern>;
  readonly #epochs: UndoMap<'epochs', GroupEpochs>;
  /** The owning member's ID, by topic ID and partition. */
  readonly #owners = new Map<string, Map<number, string>>();
  /** Member ids by instance id. */
  readonly #instances = new Map<string, string>();

  /**
   * @param onResize called with the change in member count and in bytes whenever either may have changed, so
   *   that the caller can keep totals over all groups
   */
  constructor(groupId: string, undo: UndoLog, onResize?: (members: number, bytes: number) => void) {
    this.groupId = groupId;
    this.members = new UndoMap(undo, (before, after) => {
      this.#reindex(before, after);
      const members = (after === undefined ? 0 : 1) - (before === undefined ? 0 : 1);
      onResize?.(members, consumerMemberBytes(after) - consumerMemberBytes(before));
    });
    this.targets = new UndoMap(undo, (before, after) =>
      onResize?.(0, partitionBytes(after) - partitionBytes(before)),
    );
    this.patterns = new UndoMap(undo, (before, after) =>
      onResize?.(0, patternBytes(after) - patternBytes(before)),
    );
    this.#epochs = new UndoMap(undo);
  }

  get epochs(): GroupEpochs {
    return this.#epochs.get('epochs') ?? INITIAL_EPOCHS;
  }

  set epochs(epochs: GroupEpochs) {
    this.#epochs.set('epochs', epochs);
  }

  get state(): ConsumerGroupState {
    const { groupEpoch, assignmentEpoch } = this.epochs;
    if (this.members.size === 0) return 'Empty';
    if (groupEpoch > assignmentEpoch) return 'Assigning';
    for (const member of this.members.values())
      if (!isReconciledTo(member, assignmentEpoch)) return 'Reconciling';
    return 'Stable';
  }

  /** Returns the ID of the member that owns the partition, if any. */
  findOwner(topicId: string, partition: number): string | undefined {
    return this.#owners.get(topicId)?.get(partition);
  }

  /** Returns the static member with this instance ID. */
  getByInstanceId(groupInstanceId: string): ConsumerMember | undefined {
    const memberId = this.#instances.get(groupInstanceId);
    return memberId === undefined ? undefined : this.members.get(memberId);
  }

  /** Lists the topics that the members subscribe to, by name or by regular expression. Names can repeat. */
  *subscribedTopics(): Generator<string> {
    for (const { topics } of this.patterns.values()) yield* topics;
    for (const { subscribedTopics } of this.members.values()) yield* subscribedTopics;
  }

  /** Whether any member subscribes to the topic, by name or by regular expression. */
  isSubscribedTo(topic: string): boolean {
    for (const { topics } of this.patterns.values()) if (topics.includes(topic)) return true;
    for (const { subscribedTopics } of this.members.values())
      if (subscribedTopics.includes(topic)) return true;
    return false;
  }

  #reindex(before: ConsumerMember | undefined, after: ConsumerMember | undefined): void {
    if (before !== undefined) {
      if (before.assigned !== after?.assigned) this.#release(before.memberId, before.assigned);
      if (before.revoking !== after?.revoking) this.#release(before.memberId, before.revoking);
      if (before.groupInstanceId !== null && this.#instances.get(before.groupInstanceId) === before.memberId)
        this.#instances.delete(before.groupInstanceId);
    }
    if (after === undefined) return;
    this.#acquire(after.memberId, after.assigned);
    this.#acquire(after.memberId, after.revoking);
    if (after.groupInstanceId !== null) this.#instances.set(after.groupInstanceId, after.memberId);
  }

  #acquire(memberId: string, partitions: OwnedPartitions): void {
    if (partitions === NO_PARTITIONS) return;
    for (const [topicId, partition] of eachPartition(partitions)) {
      let owners = this.#owners.get(topicId);
      if (owners === undefined) this.#owners.set(topicId, (owners = new Map()));
      owners.set(partition, memberId);
    }
  }

  #release(memberId: string, partitions: OwnedPartitions): void {
    for (const [topicId, partition] of eachPartition(partitions)) {
      const owners = this.#owners.get(topicId);
      // Another member might already own the partition, because the order of the records in the log can
      // differ from the order of the changes.
      if (owners?.get(partition) !== memberId) continue;
      owners.delete(partition);
      if (owners.size === 0) this.#owners.delete(topicId);
    }
  }
}
