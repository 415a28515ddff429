// The immutable state of a share group (KIP-932): its members and their assignments. Several members can
// consume the same partition. The partition leader decides which member gets which records.
//
//   members, subscriptions or topics change, or partitions are initialized   -> group epoch + 1
//   the coordinator computes a new assignment                 -> assignment epoch = group epoch
//   a member's next heartbeat (there is no revocation step)   -> member epoch = assignment epoch
//
// Invariant: a partition is assigned only after the share coordinator has initialized its state.
import type { TargetPartitions } from '../consumer/member-partitions.ts';
import { NEW_MEMBER_GROUP, type MemberGroup } from '../member-group.ts';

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
export type SharedTopics = ReadonlyMap<
  string,
  { readonly name: string; readonly partitions: ReadonlySet<number> }
>;

export interface ShareGroup extends MemberGroup<ShareMember> {
  /** Partitions whose initialization was requested. The share coordinator may already have state for them. */
  readonly initializing: SharedTopics;
  readonly initialized: SharedTopics;
  /** The names of the topics whose state is being deleted, by topic ID. */
  readonly deleting: ReadonlyMap<string, string>;
}

export const newShareGroup = (groupId: string): ShareGroup => ({
  ...NEW_MEMBER_GROUP,
  groupId,
  initializing: new Map(),
  initialized: new Map(),
  deleting: new Map(),
});

export type ShareGroupState = 'Empty' | 'Stable';

export const stateOf = ({ members }: ShareGroup): ShareGroupState =>
  members.size === 0 ? 'Empty' : 'Stable';

export function withTopics(topics: SharedTopics, more: SharedTopics): SharedTopics {
  const all = new Map(topics);
  for (const [id, { name, partitions }] of more)
    all.set(id, { name, partitions: new Set([...(all.get(id)?.partitions ?? []), ...partitions]) });
  return all;
}

export function withoutTopics(topics: SharedTopics, less: SharedTopics): SharedTopics {
  const left = new Map(topics);
  for (const [id, { partitions: gone }] of less) {
    const topic = left.get(id);
    if (topic === undefined) continue;
    const partitions = new Set([...topic.partitions].filter((partition) => !gone.has(partition)));
    if (partitions.size === 0) left.delete(id);
    else left.set(id, { ...topic, partitions });
  }
  return left;
}
