// DeleteGroups removes empty groups and all their offsets, including pending transactional offsets.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { groupTombstone, offsetTombstone } from './group-records.ts';
import type { GroupDecision, GroupMetadataManager } from './group-state.ts';
import { SHARE_GROUP_SERDE } from './share/share-group-records.ts';

/** One error per group, in request order. */
export type DeleteGroupsResult = readonly ErrorName[];

/** @param groupIds must not contain duplicates */
export function deleteGroups(
  state: GroupMetadataManager,
  context: DecisionContext,
  groupIds: readonly string[],
): GroupDecision {
  const records: CoordinatorRecord[] = [];
  const response = groupIds.map((groupId): ErrorName => {
    const shareGroup = state.shareGroups.get(groupId);
    if (shareGroup !== undefined) {
      if (shareGroup.members.size > 0) return 'NON_EMPTY_GROUP';
      records.push(...SHARE_GROUP_SERDE.diff(groupId, shareGroup, undefined));
      return 'NONE';
    }
    const modernGroup = state.offsetGroup(groupId);
    const group = state.classicGroup(groupId);
    if (modernGroup === undefined && group === undefined) return 'GROUP_ID_NOT_FOUND';
    if (modernGroup === undefined ? group?.state !== 'Empty' : !modernGroup.isEmpty) return 'NON_EMPTY_GROUP';
    for (const [topic, partitions] of state.offsets.forGroup(groupId)) {
      for (const [partition] of partitions) records.push(offsetTombstone(groupId, topic, partition));
    }
    for (const { topic, partition } of state.pendingOffsets.forGroup(groupId)) {
      if (state.offsets.get(groupId, topic, partition) === undefined)
        records.push(offsetTombstone(groupId, topic, partition));
    }
    records.push(...(modernGroup?.tombstones() ?? [groupTombstone(groupId)]));
    return 'NONE';
  });
  return { records, changes: [], replies: [{ to: context.reply, response }] };
}
