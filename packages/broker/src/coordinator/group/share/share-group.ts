// The immutable state of a share group (KIP-932): its members and their assignments. Several members can
// consume the same partition. The partition leader decides which member gets which records.
//
//   members, subscriptions or topics change, or partitions are initialized   -> group epoch + 1
//   the coordinator computes a new assignment                 -> assignment epoch = group epoch
//   a member's next heartbeat (there is no revocation step)   -> member epoch = assignment epoch
//
// Invariant: a partition is assigned only after the share coordinator has initialized its state.
import type { TargetPartitions } from '../consumer/member-partitions.ts';
import { NEW_MODERN_GROUP, type ModernGroup } from '../member-group.ts';

export interface ShareMember {
  readonly memberId: string;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  /** Sorted and without duplicates. */
  readonly subscribedTopics: readonly string[];
  readonly memberEpoch: number;
  /** The member may still send this epoch if a response was lost. */
  readonly previousMemberEpoch: number;
  readonly assigned: TargetPartitions;
}

/** Topic names and partitions, by topic ID. */
export type ShareTopics = ReadonlyMap<
  string,
  { readonly name: string; readonly partitions: ReadonlySet<number> }
>;

export interface ShareGroup extends ModernGroup<ShareMember> {
  /** Partitions whose initialization was requested. The share coordinator may already have state for them. */
  readonly initializing: ShareTopics;
  readonly initialized: ShareTopics;
  /** The names of the topics whose state is being deleted, by topic ID. */
  readonly deleting: ReadonlyMap<string, string>;
}

export const newShareGroup = (groupId: string): ShareGroup => ({
  ...NEW_MODERN_GROUP,
  groupId,
  initializing: new Map(),
  initialized: new Map(),
  deleting: new Map(),
});

export type ShareGroupState = 'Empty' | 'Stable';

export const getShareGroupState = ({ members }: ShareGroup): ShareGroupState =>
  members.size === 0 ? 'Empty' : 'Stable';

export function withTopics(topics: ShareTopics, added: ShareTopics): ShareTopics {
  const all = new Map(topics);
  for (const [id, { name, partitions }] of added)
    all.set(id, { name, partitions: new Set([...(all.get(id)?.partitions ?? []), ...partitions]) });
  return all;
}

export function withoutTopics(topics: ShareTopics, removed: ShareTopics): ShareTopics {
  const remaining = new Map(topics);
  for (const [id, { partitions: removedPartitions }] of removed) {
    const topic = remaining.get(id);
    if (topic === undefined) continue;
    const partitions = new Set([...topic.partitions].filter((partition) => !removedPartitions.has(partition)));
    if (partitions.size === 0) remaining.delete(id);
    else remaining.set(id, { ...topic, partitions });
  }
  return remaining;
}
