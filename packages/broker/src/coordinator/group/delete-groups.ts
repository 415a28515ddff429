// DeleteGroups removes empty groups and all their offsets, including pending transactional offsets.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { groupTombstone, offsetTombstone } from './group-records.ts';
import type { GroupDecision, GroupState } from './group-state.ts';
import { SHARE_GROUP_FORMAT } from './share/share-group-records.ts';

/** One error per group, in request order. */
export type DeleteGroupsAnswer = readonly ErrorName[];

/** @param groupIds must not contain duplicates */
export function deleteGroups(
  state: GroupState,
  context: DecisionContext,
  groupIds: readonly string[],
): GroupDecision {
  const records: CoordinatorRecord[] = [];
  const answer = groupIds.map((groupId): ErrorName => {
    const shares = state.shares.get(groupId);
    if (shares !== undefined) {
      if (shares.members.size > 0) return 'NON_EMPTY_GROUP';
      records.push(...SHARE_GROUP_FORMAT.changes(groupId, shares, undefined));
      return 'NONE';
    }
    const members = state.offsetGroup(groupId);
    const group = state.group(groupId);
    if (members === undefined && group === undefined) return 'GROUP_ID_NOT_FOUND';
    if (members === undefined ? group?.state !== 'Empty' : !members.isEmpty) return 'NON_EMPTY_GROUP';
    for (const [topic, partitions] of state.offsets.of(groupId)) {
      for (const [partition] of partitions) records.push(offsetTombstone(groupId, topic, partition));
    }
    for (const { topic, partition } of state.pending.of(groupId)) {
      if (state.offsets.get(groupId, topic, partition) === undefined)
        records.push(offsetTombstone(groupId, topic, partition));
    }
    records.push(...(members?.tombstones() ?? [groupTombstone(groupId)]));
    return 'NONE';
  });
  return { records, changes: [], replies: [{ to: context.reply, answer }] };
}
