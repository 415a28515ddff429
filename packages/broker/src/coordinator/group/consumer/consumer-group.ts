// A consumer group of the new protocol (KIP-848): the coordinator itself decides who reads what, and tells each member with its heartbeats.
//
//   a member joins, leaves, subscribes otherwise; topics change    -> group epoch + 1
//   the coordinator assigns all partitions anew (the target)       -> assignment epoch = group epoch
//   each member moves towards its part of the target, by itself    -> member epoch = assignment epoch, once it has let go of what is not its own any more
//
//      EMPTY             no members
//      ASSIGNING         the target is older than the group epoch
//      RECONCILING       some member is not where the target wants it
//      STABLE            all are
//
// Each of these is a record, so that a change costs what it changes and not the size of the group; hence the maps over the UndoLog.
//
// Must stay true: a partition has one owner at most: who has it assigned, or has been told to give it up and has not said that it did.
import { UndoMap, type UndoLog } from '../../undo-log.ts';
import { AWAY_EPOCH, isReconciledTo, type ConsumerMember } from './consumer-member.ts';
import { consumerMemberBytes, partitionBytes, patternBytes } from './consumer-memory.ts';
import {
  eachPartition,
  NO_PARTITIONS,
  type OwnedPartitions,
  type TargetPartitions,
} from './member-partitions.ts';

/** What the group's own records say. */
export interface GroupEpochs {
  readonly groupEpoch: number;
  /** Of all topics subscribed to, as they were at that epoch (topic-hashes.ts). */
  readonly metadataHash: bigint;
  readonly assignmentEpoch: number;
  /** When the target was decided on, milliseconds since 1970; 0 for never. */
  readonly assignedAtMs: number;
  /** Kafka before 4.1 has left a record of the topics here, which is to be deleted. */
  readonly hasTopicsRecord: boolean;
}

/** The topics that a regular expression matched. */
export interface ResolvedPattern {
  readonly topics: readonly string[];
  /** Version of the metadata that it was matched with. */
  readonly version: number;
  readonly resolvedAtMs: number;
}

export type ConsumerGroupState = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable';

export const NEW_GROUP: GroupEpochs = {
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
  /** By regular expression. */
  readonly patterns: UndoMap<string, ResolvedPattern>;
  readonly #epochs: UndoMap<'epochs', GroupEpochs>;
  /** Which member owns a partition: by topic id, then partition. */
  readonly #owners = new Map<string, Map<number, string>>();
  /** Member ids by instance id. */
  readonly #instances = new Map<string, string>();

  /** @param grown told of every change of its members and of what they take in memory, for sums over all groups */
  constructor(groupId: string, undo: UndoLog, grown?: (members: number, bytes: number) => void) {
    this.groupId = groupId;
    this.members = new UndoMap(undo, (before, after) => {
      this.#index(before, after);
      const members = (after === undefined ? 0 : 1) - (before === undefined ? 0 : 1);
      grown?.(members, consumerMemberBytes(after) - consumerMemberBytes(before));
    });
    this.targets = new UndoMap(undo, (before, after) =>
      grown?.(0, partitionBytes(after) - partitionBytes(before)),
    );
    this.patterns = new UndoMap(undo, (before, after) =>
      grown?.(0, patternBytes(after) - patternBytes(before)),
    );
    this.#epochs = new UndoMap(undo);
  }

  get epochs(): GroupEpochs {
    return this.#epochs.get('epochs') ?? NEW_GROUP;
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

  /** Whose partition it is. */
  ownerOf(topicId: string, partition: number): string | undefined {
    return this.#owners.get(topicId)?.get(partition);
  }

  /** The static member of the instance id. */
  ofInstance(groupInstanceId: string): ConsumerMember | undefined {
    const memberId = this.#instances.get(groupInstanceId);
    return memberId === undefined ? undefined : this.members.get(memberId);
  }

  /** Whether any member subscribes to the topic. */
  isSubscribedTo(topic: string): boolean {
    for (const { topics } of this.patterns.values()) if (topics.includes(topic)) return true;
    for (const { subscribedTopics } of this.members.values())
      if (subscribedTopics.includes(topic)) return true;
    return false;
  }

  #index(before: ConsumerMember | undefined, after: ConsumerMember | undefined): void {
    if (before !== undefined) {
      if (before.assigned !== after?.assigned) this.#release(before.memberId, before.assigned);
      if (before.revoking !== after?.revoking) this.#release(before.memberId, before.revoking);
      if (before.groupInstanceId !== null && this.#instances.get(before.groupInstanceId) === before.memberId)
        this.#instances.delete(before.groupInstanceId);
    }
    if (after === undefined) return;
    this.#own(after.memberId, after.assigned);
    this.#own(after.memberId, after.revoking);
    if (after.groupInstanceId !== null) this.#instances.set(after.groupInstanceId, after.memberId);
  }

  #own(memberId: string, partitions: OwnedPartitions): void {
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
      // Somebody else has it already, when records come in another order than the changes that they tell of.
      if (owners?.get(partition) !== memberId) continue;
      owners.delete(partition);
      if (owners.size === 0) this.#owners.delete(topicId);
    }
  }
}

/** Whether the member is a static one that has said that it will be back. */
export const isAway = (member: ConsumerMember): boolean => member.memberEpoch === AWAY_EPOCH;
