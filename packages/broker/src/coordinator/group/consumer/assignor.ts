// The server-side partition assignors of consumer groups: `uniform` (the default) and `range`.
//
// As in Kafka 4.3, they are not rack-aware. A rack change still triggers a new assignment, because it changes
// the topic hash.
import { assignRanges } from './range-assignor.ts';
import type { TargetPartitions } from './member-partitions.ts';
import { assignUniformly } from './uniform-assignor.ts';

/** The assignor's view of a member. */
export interface MemberSubscription {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  /** IDs of the subscribed topics that exist. */
  readonly topicIds: ReadonlySet<string>;
  /** The member's previous target assignment. */
  readonly current: TargetPartitions;
}

/** Returns the target assignment by member ID. Every partition of every subscribed topic is assigned. */
export type Assignor = (
  members: readonly MemberSubscription[],
  partitionCount: (topicId: string) => number,
) => ReadonlyMap<string, TargetPartitions>;

export type AssignorName = 'uniform' | 'range';

export const ASSIGNORS: Readonly<Record<AssignorName, Assignor>> = {
  uniform: assignUniformly,
  range: assignRanges,
};
