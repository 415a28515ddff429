// Handles DescribeGroups, ListGroups and DeleteGroups.
import {
  newDescribedGroup,
  newDescribedGroupMember,
  newDescribeGroupsResponse,
} from '@moldau/protocol/generated/describe-groups.ts';
import type {
  DescribedGroup,
  DescribeGroupsRequest,
  DescribeGroupsResponse,
} from '@moldau/protocol/generated/describe-groups.ts';
import {
  newDeletableGroupResult,
  newDeleteGroupsResponse,
} from '@moldau/protocol/generated/delete-groups.ts';
import type {
  DeletableGroupResult,
  DeleteGroupsRequest,
  DeleteGroupsResponse,
} from '@moldau/protocol/generated/delete-groups.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { newListGroupsResponse } from '@moldau/protocol/generated/list-groups.ts';
import type {
  ListedGroup,
  ListGroupsRequest,
  ListGroupsResponse,
} from '@moldau/protocol/generated/list-groups.ts';
import { memberMetadata } from './classic-group.ts';
import type { ClassicGroup, ClassicMember } from './classic-group.ts';
import { CONSUMER_PROTOCOL_TYPE } from './consumer-subscription.ts';
import { deleteGroups } from './delete-groups.ts';
import type { DeleteGroupsAnswer } from './delete-groups.ts';
import { unanswered } from '../unanswered.ts';
import type { GroupShards } from './group-shards.ts';
import { answered } from './group-state.ts';
import type { GroupState } from './group-state.ts';
import type { ClientContext } from './membership-requests.ts';
import { stateOf } from './share/share-group.ts';
import { forget } from './share/share-offset-requests.ts';
import type { ShareStates } from './share/share-states.ts';
import { streamsStateOf } from './streams/streams-group.ts';

/** From this version on, an unknown group returns GROUP_ID_NOT_FOUND in addition to the `Dead` state. */
const DESCRIBE_NOT_FOUND_VERSION = 6;
const CLASSIC_TYPE = 'classic';
/** Used as both the group type and the protocol type. */
const SHARE_TYPE = 'share';
const STREAMS_TYPE = 'streams';
const CONSUMER_TYPE = 'consumer';

export async function handleDescribeGroups(
  shards: GroupShards,
  message: DescribeGroupsRequest,
  client: ClientContext,
): Promise<DescribeGroupsResponse> {
  const parts = [...shards.byPartition(message.groups)].map(async ([partition, groupIds]) => {
    try {
      return await shards.decideIn<DescribedGroup[]>(partition, (state, context) =>
        answered(
          context,
          groupIds.map((groupId) => describe(state, groupId, client)),
        ),
      );
    } catch (error) {
      const errorCode = ErrorCode[unanswered(error)];
      return groupIds.map((groupId) => newDescribedGroup({ groupId, errorCode }));
    }
  });
  const described = new Map((await Promise.all(parts)).flat().map((group) => [group.groupId, group]));
  return newDescribeGroupsResponse({ groups: [...described.values()] });
}

function describe(state: GroupState, groupId: string, client: ClientContext): DescribedGroup {
  const group = state.group(groupId);
  if (group === undefined) {
    const problem = state.isOfNewKind(groupId) ? 'is not a classic group' : 'not found';
    if (client.apiVersion < DESCRIBE_NOT_FOUND_VERSION)
      return newDescribedGroup({ groupId, groupState: 'Dead' });
    return newDescribedGroup({
      groupId,
      groupState: 'Dead',
      errorCode: ErrorCode.GROUP_ID_NOT_FOUND,
      errorMessage: `Group ${groupId} ${problem}.`,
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
    // A protocol is selected only while the group is Stable, so other states have no member metadata.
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
  const parts = await shards.decideInAll<ListedGroup[]>((state, context) =>
    answered(context, [...listedGroups(state)].filter(matches)),
  );
  const groups: ListedGroup[] = [];
  for (const part of parts) {
    // Avoid `push(...)`, because the array may exceed the limit on call arguments.
    if (part.status === 'fulfilled') for (const group of part.value) groups.push(group);
    else {
      const error = unanswered(part.reason);
      // If the shard has moved, its new coordinator lists those groups.
      if (error !== 'NOT_COORDINATOR') return newListGroupsResponse({ errorCode: ErrorCode[error] });
    }
  }
  return newListGroupsResponse({ groups });
}

function* listedGroups(state: GroupState): Generator<ListedGroup> {
  for (const { groupId, protocolType, state: groupState } of state.groups())
    yield { groupId, protocolType: protocolType ?? '', groupState, groupType: CLASSIC_TYPE };
  for (const { groupId, state: groupState } of state.consumers.values())
    yield { groupId, protocolType: CONSUMER_PROTOCOL_TYPE, groupState, groupType: CONSUMER_TYPE };
  for (const group of state.shares.values())
    yield {
      groupId: group.groupId,
      protocolType: SHARE_TYPE,
      groupState: stateOf(group),
      groupType: SHARE_TYPE,
    };
  for (const group of state.streams.values())
    yield {
      groupId: group.groupId,
      protocolType: STREAMS_TYPE,
      groupState: streamsStateOf(group),
      groupType: STREAMS_TYPE,
    };
}

/** Reads the latest state, which may not be durable. The delete decision checks the group type again. */
const shareGroupsOf = (shards: GroupShards, groupIds: readonly string[]): string[] =>
  groupIds.filter((groupId) => shards.stateOf(groupId).shares.get(groupId) !== undefined);

export async function handleDeleteGroups(
  shards: GroupShards,
  states: ShareStates,
  message: DeleteGroupsRequest,
): Promise<DeleteGroupsResponse> {
  const parts = [...shards.byPartition(message.groupsNames)].map(
    async ([partition, groupIds]): Promise<DeletableGroupResult[]> => {
      try {
        // If deleting the share state fails, it is orphaned. Nothing reads it, and it is removed with the
        // topic.
        await Promise.all(shareGroupsOf(shards, groupIds).map((groupId) => forget(shards, states, groupId)));
        const errors = await shards.decideIn<DeleteGroupsAnswer>(partition, (state, context) =>
          deleteGroups(state, context, groupIds),
        );
        return groupIds.map((groupId, at) =>
          newDeletableGroupResult({ groupId, errorCode: ErrorCode[errors[at] ?? 'NONE'] }),
        );
      } catch (error) {
        const errorCode = ErrorCode[unanswered(error)];
        return groupIds.map((groupId) => newDeletableGroupResult({ groupId, errorCode }));
      }
    },
  );
  return newDeleteGroupsResponse({ results: (await Promise.all(parts)).flat() });
}
