// Handles ShareGroupHeartbeat, ShareGroupDescribe and the admin requests for share group offsets.
//
// If a heartbeat finds uninitialized partitions, the handler initializes them at the share coordinator,
// records that, and repeats the heartbeat before it responds. A joining member therefore gets its assignment
// in the first response.
import { ErrorCode, type ErrorName } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  newMember,
  newShareGroupDescribeResponse,
  type DescribedGroup,
  type ShareGroupDescribeRequest,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/generated/share-group-describe.ts';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import { toKafkaError } from '../../unanswered.ts';
import { isGroupError, groupError, type GroupError } from '../consumer/consumer-answer.ts';
import { describeGroupsByShard } from '../describe-each.ts';
import type { GroupShards } from '../group-shards.ts';
import { type GroupMetadataManager } from '../group-state.ts';
import type { ClientContext } from '../membership-requests.ts';
import { getShareGroupState, type ShareTopics, type ShareMember } from './share-group.ts';
import {
  decideInitialized,
  decideShareHeartbeat,
  decideShareLeave,
  isOtherGroupType,
  type ShareHeartbeatResult,
} from './share-group-decisions.ts';
import type { ShareHeartbeat } from './share-membership.ts';
import type { Persister } from './share-states.ts';

const LEAVE_EPOCH = -1;
const ASSIGNOR = 'simple';

export async function handleShareGroupHeartbeat(
  shards: GroupShards,
  persister: Persister,
  message: ShareGroupHeartbeatRequest,
  client: ClientContext,
): Promise<ShareGroupHeartbeatResponse> {
  const { groupId, memberId, memberEpoch } = message;
  const invalid = validateHeartbeatRequest(message);
  if (invalid !== undefined) return errorResponse(invalid.error, invalid.message);
  try {
    if (memberEpoch === LEAVE_EPOCH) {
      const error = await shards.decide<GroupError | undefined>(groupId, (state, context) =>
        decideShareLeave(state, context, groupId, memberId),
      );
      return error === undefined
        ? newShareGroupHeartbeatResponse({ memberId, memberEpoch })
        : errorResponse(error.error, error.message);
    }
    const result = await runHeartbeat(shards, persister, groupId, {
      memberId,
      memberEpoch,
      rackId: message.rackId ?? undefined,
      clientId: client.clientId,
      clientHost: client.clientHost,
      subscribedTopics:
        message.subscribedTopicNames === null
          ? undefined
          : [...new Set(message.subscribedTopicNames)].toSorted(),
    });
    return isGroupError(result) ? errorResponse(result.error, result.message) : toHeartbeatResponse(result);
  } catch (error) {
    return errorResponse(toKafkaError(error), '');
  }
}

async function runHeartbeat(
  shards: GroupShards,
  persister: Persister,
  groupId: string,
  request: ShareHeartbeat,
): Promise<ShareHeartbeatResult | GroupError> {
  const submit = (heartbeat: ShareHeartbeat): Promise<ShareHeartbeatResult | GroupError> =>
    shards.decide(groupId, (state, context) => decideShareHeartbeat(state, context, groupId, heartbeat));
  const result = await submit(request);
  if (isGroupError(result) || result.uninitialized.size === 0) return result;
  const initialized = await initializePartitions(persister, groupId, result);
  if (initialized.size === 0) return result;
  await shards.decide<void>(groupId, (state, context) => decideInitialized(state, context, groupId, initialized));
  const repeated = await submit({ ...request, memberEpoch: result.memberEpoch, subscribedTopics: undefined });
  return isGroupError(repeated) ? repeated : { ...repeated, assigned: repeated.assigned ?? result.assigned };
}

/**
 * Returns the partitions that the share coordinator initialized. The others are retried on the next
 * heartbeat.
 */
async function initializePartitions(
  persister: Persister,
  groupId: string,
  { uninitialized, groupEpoch: stateEpoch }: ShareHeartbeatResult,
): Promise<ShareTopics> {
  const initialized = new Map<string, { name: string; partitions: Set<number> }>();
  const all = [...uninitialized].flatMap(([topicId, { name, partitions }]) =>
    [...partitions].map(async (partition) => {
      const error = await persister.initializeState({ groupId, topicId, partition, stateEpoch, startOffset: -1 });
      if (error !== ErrorCode.NONE) return;
      const topic = initialized.get(topicId) ?? { name, partitions: new Set() };
      topic.partitions.add(partition);
      initialized.set(topicId, topic);
    }),
  );
  await Promise.all(all);
  return initialized;
}

/** Validates the fields that do not depend on the group's state. */
function validateHeartbeatRequest(message: ShareGroupHeartbeatRequest): GroupError | undefined {
  const { groupId, memberId, memberEpoch, rackId, subscribedTopicNames } = message;
  const invalid = (text: string): GroupError => groupError('INVALID_REQUEST', text);
  if (memberId.trim() === '') return invalid("MemberId can't be empty.");
  if (groupId.trim() === '') return invalid("GroupId can't be empty.");
  if (rackId?.trim() === '') return invalid("RackId can't be empty.");
  if (memberEpoch < LEAVE_EPOCH) return invalid('MemberEpoch is invalid.');
  if (memberEpoch === 0 && (subscribedTopicNames === null || subscribedTopicNames.length === 0))
    return invalid('SubscribedTopicNames must be set in first request.');
  return undefined;
}

const errorResponse = (error: ErrorName, text: string): ShareGroupHeartbeatResponse =>
  newShareGroupHeartbeatResponse({ errorCode: ErrorCode[error], errorMessage: text === '' ? null : text });

const toTopicPartitions = (assigned: ShareMember['assigned']): { topicId: Uint8Array; partitions: number[] }[] =>
  [...assigned].map(([topicId, partitions]) => ({
    topicId: uuidFromString(topicId),
    partitions: [...partitions],
  }));

const toHeartbeatResponse = ({ memberId, memberEpoch, heartbeatIntervalMs, assigned }: ShareHeartbeatResult) =>
  newShareGroupHeartbeatResponse({
    memberId,
    memberEpoch,
    heartbeatIntervalMs,
    assignment: assigned === undefined ? null : newAssignment({ topicPartitions: toTopicPartitions(assigned) }),
  });

export async function handleShareGroupDescribe(
  shards: GroupShards,
  message: ShareGroupDescribeRequest,
): Promise<ShareGroupDescribeResponse> {
  const groups = await describeGroupsByShard(shards, message.groupIds, describe, newDescribedGroup);
  return newShareGroupDescribeResponse({ groups });
}

function describe(state: GroupMetadataManager, groupId: string): DescribedGroup {
  const group = state.shareGroups.get(groupId);
  if (group === undefined)
    return newDescribedGroup({
      groupId,
      errorCode: ErrorCode.GROUP_ID_NOT_FOUND,
      errorMessage: `Group ${groupId} ${isOtherGroupType(state, groupId) ? 'is not a share group' : 'not found'}.`,
    });
  const { groupEpoch, assignmentEpoch, members } = group;
  return newDescribedGroup({
    groupId,
    groupState: getShareGroupState(group),
    groupEpoch,
    assignmentEpoch,
    assignorName: ASSIGNOR,
    members: [...members.values()].map(({ assigned, subscribedTopics, ...member }) =>
      newMember({
        memberId: member.memberId,
        rackId: member.rackId,
        memberEpoch: member.memberEpoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: [...subscribedTopics],
        assignment: {
          // Omit deleted topics.
          topicPartitions: toTopicPartitions(assigned).flatMap((topic, at) => {
            const topicName = state.topics.topicName([...assigned.keys()][at] ?? '');
            return topicName === undefined ? [] : [{ ...topic, topicName }];
          }),
        },
      }),
    ),
  });
}
