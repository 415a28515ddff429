// Handles DescribeGroups, ListGroups and DeleteGroups. A shard is the coordinator state of one partition of
// `__consumer_offsets`.
import {
  type DeletableGroupResult,
  type DeleteGroupsRequest,
  type DeleteGroupsResponse,
  newDeletableGroupResult,
  newDeleteGroupsResponse,
} from '@moldau/protocol/messages/delete-groups';
import {
  type DescribedGroup,
  type DescribeGroupsRequest,
  type DescribeGroupsResponse,
  newDescribedGroup,
  newDescribedGroupMember,
  newDescribeGroupsResponse,
} from '@moldau/protocol/messages/describe-groups';
import { ErrorCode, type ErrorName } from '@moldau/protocol';
import {
  type ListedGroup,
  type ListGroupsRequest,
  type ListGroupsResponse,
  newListGroupsResponse,
} from '@moldau/protocol/messages/list-groups';
import { toKafkaError } from '../runtime/coordinator-error.ts';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import { type DecisionContext, respondWith } from '../runtime/coordinator-runtime.ts';
import { type ClassicGroup, type ClassicMember, memberMetadata } from './classic/classic-group.ts';
import type { ClientContext } from './classic/classic-requests.ts';
import type { GroupDecision } from './group-decision.ts';
import type { GroupMetadataManager } from './group-metadata-manager.ts';
import { groupTombstone, offsetTombstone } from './group-records.ts';
import { describeGroupsByShard, type GroupShards } from './group-shards.ts';
import { summarizeGroups } from './group-summaries.ts';
import type { Persister } from './share/persister.ts';
import { deleteShareState } from './share/share-group-requests.ts';
import { SHARE_GROUP_SERDE } from './share/share-group.ts';

/** One error name per group, in the order of the group IDs. NONE means that the group was deleted. */
type DeleteGroupsResult = readonly ErrorName[];

/**
 * From this version on, an unknown group is reported with GROUP_ID_NOT_FOUND in addition to the `Dead` state.
 */
const DESCRIBE_NOT_FOUND_VERSION = 6;

export async function handleDescribeGroups(
  shards: GroupShards,
  message: DescribeGroupsRequest,
  client: ClientContext,
): Promise<DescribeGroupsResponse> {
  const groups = await describeGroupsByShard(
    shards,
    message.groups,
    (state, groupId) => describe(state, groupId, client),
    newDescribedGroup,
  );
  return newDescribeGroupsResponse({ groups });
}

/**
 * Returns the tombstones that delete the groups, and the result for each group.
 *
 * Only an empty group can be deleted. All its offsets are removed, including pending transactional offsets.
 *
 * @param groupIds must not contain duplicates
 */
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
    const consumerOrStreamsGroup = state.offsetGroup(groupId);
    const classicGroup = state.classicGroup(groupId);
    if (consumerOrStreamsGroup === undefined && classicGroup === undefined) return 'GROUP_ID_NOT_FOUND';
    if (
      consumerOrStreamsGroup === undefined ? classicGroup?.state !== 'Empty' : !consumerOrStreamsGroup.isEmpty
    )
      return 'NON_EMPTY_GROUP';
    for (const [topic, partitions] of state.offsets.withRetained(groupId)) {
      for (const [partition] of partitions) records.push(offsetTombstone(groupId, topic, partition));
    }
    for (const { topic, partition } of state.pendingOffsets.forGroup(groupId)) {
      if (state.offsets.get(groupId, topic, partition) === undefined)
        records.push(offsetTombstone(groupId, topic, partition));
    }
    records.push(...(consumerOrStreamsGroup?.tombstones() ?? [groupTombstone(groupId)]));
    return 'NONE';
  });
  return respondWith(context, response, records);
}

function describe(state: GroupMetadataManager, groupId: string, client: ClientContext): DescribedGroup {
  const group = state.classicGroup(groupId);
  if (group === undefined) {
    const reason = state.isModernGroup(groupId) ? 'is not a classic group' : 'not found';
    if (client.apiVersion < DESCRIBE_NOT_FOUND_VERSION)
      return newDescribedGroup({ groupId, groupState: 'Dead' });
    return newDescribedGroup({
      groupId,
      groupState: 'Dead',
      errorCode: ErrorCode.GROUP_ID_NOT_FOUND,
      errorMessage: `Group ${groupId} ${reason}.`,
    });
  }
  return newDescribedGroup({
    groupId,
    groupState: group.state,
    protocolType: group.protocolType ?? '',
    protocolData: group.state === 'Stable' ? (group.protocolName ?? '') : '',
    members: [...group.members.values()].map((member) => describeMember(group, member)),
  });
}

const describeMember = (group: ClassicGroup, member: ClassicMember): DescribedGroup['members'][number] =>
  newDescribedGroupMember({
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    memberAssignment: member.assignment,
    // Member metadata belongs to the selected protocol, so it is reported only while the group is Stable.
    ...(group.state === 'Stable' ? { memberMetadata: memberMetadata(member, group.protocolName) } : {}),
  });

export async function handleListGroups(
  shards: GroupShards,
  message: ListGroupsRequest,
): Promise<ListGroupsResponse> {
  const states = new Set(message.statesFilter.map((state) => state.trim().toLowerCase()));
  const types = new Set(message.typesFilter.map((type) => type.trim().toLowerCase()));
  const matches = ({ groupState, groupType }: ListedGroup): boolean =>
    (types.size === 0 || types.has(groupType)) && (states.size === 0 || states.has(groupState.toLowerCase()));
  const shardResults = await shards.decideInAll<ListedGroup[]>((state, context) =>
    respondWith(context, [...listedGroups(state)].filter(matches)),
  );
  const groups: ListedGroup[] = [];
  for (const result of shardResults) {
    // Avoid `push(...)`, because the array may exceed the limit on call arguments.
    if (result.status === 'fulfilled') for (const group of result.value) groups.push(group);
    else {
      const error = toKafkaError(result.reason);
      // NOT_COORDINATOR means that the shard has moved to another broker, which then lists the shard's
      // groups.
      if (error !== 'NOT_COORDINATOR') return newListGroupsResponse({ errorCode: ErrorCode[error] });
    }
  }
  return newListGroupsResponse({ groups });
}

function* listedGroups(shard: GroupMetadataManager): Generator<ListedGroup> {
  for (const { groupId, protocolType, state, type } of summarizeGroups(shard))
    yield { groupId, protocolType, groupState: state, groupType: type };
}

/**
 * Returns those of the IDs that belong to share groups. This reads the shard's latest state, which might not
 * be durable yet, so `deleteGroups` checks the group type again.
 */
const filterShareGroups = (shards: GroupShards, groupIds: readonly string[]): string[] =>
  groupIds.filter((groupId) => shards.latestState(groupId).shareGroups.get(groupId) !== undefined);

export async function handleDeleteGroups(
  shards: GroupShards,
  persister: Persister,
  message: DeleteGroupsRequest,
): Promise<DeleteGroupsResponse> {
  const shardResults = [...shards.byPartition(message.groupsNames)].map(
    async ([partition, groupIds]): Promise<DeletableGroupResult[]> => {
      try {
        // A share group's partition state is deleted first. If that fails, the group is deleted anyway and
        // the state is orphaned. Orphaned state is never read, and is removed when its topic is deleted.
        await Promise.all(
          filterShareGroups(shards, groupIds).map((groupId) => deleteShareState(shards, persister, groupId)),
        );
        const errors = await shards.decideConfirmedIn<DeleteGroupsResult>(partition, (state, context) =>
          deleteGroups(state, context, groupIds),
        );
        return groupIds.map((groupId, index) =>
          newDeletableGroupResult({ groupId, errorCode: ErrorCode[errors[index] ?? 'NONE'] }),
        );
      } catch (error) {
        const errorCode = ErrorCode[toKafkaError(error)];
        return groupIds.map((groupId) => newDeletableGroupResult({ groupId, errorCode }));
      }
    },
  );
  return newDeleteGroupsResponse({ results: (await Promise.all(shardResults)).flat() });
}
