// The `admin.groups` API.

import type { TopicPartition } from '../../record.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import type { OneOrMany, Results } from '../core/results.ts';
import { alterOffsets, type OffsetToSet } from './alter-offsets.ts';
import { committedOffsets, type CommittedOffset, type CommittedOffsetsOptions } from './committed-offsets.ts';
import { deleteGroups } from './delete-groups.ts';
import { deleteOffsets } from './delete-offsets.ts';
import { describeGroups, type DescribeGroupsOptions, type GroupDescription } from './describe-groups.ts';
import { groupLag, type GroupLag, type LagOptions } from './group-lag.ts';
import { listGroups, type ListedGroup, type ListGroupsOptions } from './list-groups.ts';
import { removeMembers, type MemberRef } from './remove-members.ts';
import { seekGroup, type SeekOptions, type SeekStep, type SeekTarget } from './seek-group.ts';

/** The committed offsets of a group in a serializable form. Restore them with `seek(group, { offsets })`. */
export interface ExportedOffsets {
  readonly group: string;
  readonly offsets: readonly CommittedOffset[];
}

export interface GroupsAdmin {
  /** Lists the groups on all coordinators. */
  list(options?: ListGroupsOptions): Promise<readonly ListedGroup[]>;
  /**
   * Describes the state, members and assignments of groups of any type.
   *
   * Per-group errors: GROUP_ID_NOT_FOUND, GROUP_AUTHORIZATION_FAILED, INVALID_GROUP_ID.
   */
  readonly describe: OneOrMany<string, GroupDescription, DescribeGroupsOptions>;
  /**
   * Deletes empty groups and their committed offsets.
   *
   * Per-group errors: NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, GROUP_AUTHORIZATION_FAILED, and from Kafka 4.4
   * GROUP_DELETION_FAILED, whose message gives the cause.
   */
  readonly delete: OneOrMany<string, void, CallOptions>;
  /**
   * Returns the committed offsets. Partitions without one are omitted, and an unknown group has none.
   *
   * Per-group errors: GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND (not a consumer group),
   * UNSTABLE_OFFSET_COMMIT (after the timeout).
   */
  readonly committed: OneOrMany<string, readonly CommittedOffset[], CommittedOffsetsOptions>;
  /**
   * Returns the consumer lag of each partition. An unknown group fails with GROUP_ID_NOT_FOUND. Other errors
   * are the same as for `committed`.
   */
  readonly lag: OneOrMany<string, GroupLag, LagOptions>;
  /**
   * Resets the offsets of an empty group and returns the change for each partition. With `dryRun`, nothing is
   * committed.
   */
  seek(group: string, target: SeekTarget, options?: SeekOptions): Promise<readonly SeekStep[]>;
  /**
   * Sets the committed offsets of an empty group.
   *
   * Per-partition errors: UNKNOWN_MEMBER_ID or REBALANCE_IN_PROGRESS (the group has members),
   * UNKNOWN_TOPIC_OR_PARTITION, OFFSET_METADATA_TOO_LARGE, GROUP_AUTHORIZATION_FAILED.
   */
  alterOffsets(
    group: string,
    offsets: readonly OffsetToSet[],
    options?: CallOptions,
  ): Promise<Results<TopicPartition, void>>;
  /**
   * Deletes the committed offsets of topics that the group is not subscribed to (KIP-496).
   *
   * Per-partition errors: GROUP_SUBSCRIBED_TO_TOPIC, UNKNOWN_TOPIC_OR_PARTITION, GROUP_ID_NOT_FOUND,
   * GROUP_AUTHORIZATION_FAILED.
   */
  deleteOffsets(
    group: string,
    partitions: readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<Results<TopicPartition, void>>;
  /** Removes members from a group (KIP-345). Members that are still running will rejoin. */
  removeMembers(
    group: string,
    members: 'all' | readonly MemberRef[],
    options?: CallOptions & { readonly reason?: string },
  ): Promise<Results<MemberRef, void>>;
  /** Exports the committed offsets in the form that `seek` accepts. */
  export(group: string, options?: CommittedOffsetsOptions): Promise<ExportedOffsets>;
}

export function groupsAdmin(context: AdminContext): GroupsAdmin {
  const committed = committedOffsets(context);
  return {
    list: (options) => listGroups(context, options),
    describe: describeGroups(context),
    delete: deleteGroups(context),
    committed,
    lag: groupLag(context),
    seek: (group, target, options) => seekGroup(context, group, target, options),
    alterOffsets: (group, offsets, options) => alterOffsets(context, group, offsets, options),
    deleteOffsets: (group, partitions, options) => deleteOffsets(context, group, partitions, options),
    removeMembers: (group, members, options) => removeMembers(context, group, members, options),
    export: async (group, options) => ({ group, offsets: await committed(group, options) }),
  };
}
