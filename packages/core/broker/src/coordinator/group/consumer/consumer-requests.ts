// Handles ConsumerGroupHeartbeat and ConsumerGroupDescribe. Validates requests and converts between wire and
// internal types.
import {
  type ConsumerGroupDescribeRequest,
  type ConsumerGroupDescribeResponse,
  type DescribedGroup,
  type Member,
  newConsumerGroupDescribeResponse,
  newDescribedGroup,
  newMember,
  type TopicPartitions,
} from '@moldau/protocol/messages/consumer-group-describe';
import {
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
  newAssignment,
  newConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { ErrorCode, uuidFromString, uuidToString } from '@moldau/protocol';
import { toKafkaError } from '../../runtime/coordinator-error.ts';
import type { ClientContext } from '../classic/classic-requests.ts';
import { newUuid } from '../classic/join-group.ts';
import { groupError, type GroupError, type HeartbeatResult, isGroupError } from '../group-error.ts';
import type { GroupMetadataManager } from '../group-metadata-manager.ts';
import { describeGroupsByShard, type GroupShards } from '../group-shards.ts';
import { mergeOwned } from '../member-partitions.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { decideConsumerHeartbeat, decideConsumerLeave } from './consumer-decisions.ts';
import type { ConsumerHeartbeat } from './consumer-heartbeat.ts';
import {
  type ConsumerMember,
  LEAVE_GROUP_MEMBER_EPOCH,
  LEAVE_GROUP_STATIC_MEMBER_EPOCH,
} from './consumer-member.ts';
import type { PatternClient, RegexResolver } from './regex-resolver.ts';
import { preferredAssignor } from './target-assignment.ts';

/** From this version on, clients generate their own member IDs. */
const CLIENT_MEMBER_ID_VERSION = 1;

/** The client that sent a consumer group request. */
export interface ConsumerClient extends ClientContext, PatternClient {}

export async function handleConsumerGroupHeartbeat(
  shards: GroupShards,
  regexResolver: RegexResolver,
  message: ConsumerGroupHeartbeatRequest,
  client: ConsumerClient,
): Promise<ConsumerGroupHeartbeatResponse> {
  const { groupId, memberEpoch } = message;
  const invalid = validateHeartbeatRequest(message, client.apiVersion, shards.config.consumer.assignors);
  if (invalid !== undefined) return toHeartbeatResponse(invalid);
  try {
    if (memberEpoch < 0) {
      const leaving = {
        memberId: message.memberId,
        memberEpoch,
        groupInstanceId: message.instanceId ?? undefined,
      };
      return toHeartbeatResponse(
        await shards.decide<HeartbeatResult>(groupId, (state, context) =>
          decideConsumerLeave(state, context, groupId, leaving),
        ),
      );
    }
    const matched = await regexResolver.resolveFor(shards.latestState(groupId), message, client);
    if (isGroupError(matched)) return toHeartbeatResponse(matched);
    return toHeartbeatResponse(
      await shards.decide<HeartbeatResult>(groupId, (state, context) => {
        const memberId = message.memberId === '' ? newUuid(context.random) : message.memberId;
        const request = { ...toConsumerHeartbeat(message, client), memberId, matched };
        return decideConsumerHeartbeat(state, context, groupId, request);
      }),
    );
  } catch (error) {
    return toHeartbeatResponse(groupError(toKafkaError(error), ''));
  }
}

const toConsumerHeartbeat = (
  message: ConsumerGroupHeartbeatRequest,
  client: ConsumerClient,
): Omit<ConsumerHeartbeat, 'memberId' | 'matched'> => ({
  memberEpoch: message.memberEpoch,
  groupInstanceId: message.instanceId ?? undefined,
  rackId: message.rackId ?? undefined,
  clientId: client.clientId,
  clientHost: client.clientHost,
  rebalanceTimeoutMs: message.rebalanceTimeoutMs === -1 ? undefined : message.rebalanceTimeoutMs,
  subscribedTopics:
    message.subscribedTopicNames === null ? undefined : [...new Set(message.subscribedTopicNames)].toSorted(),
  subscribedPattern: message.subscribedTopicRegex ?? undefined,
  serverAssignor: message.serverAssignor ?? undefined,
  reported:
    message.topicPartitions === null
      ? undefined
      : new Map(
          message.topicPartitions.map(({ topicId, partitions }) => [
            uuidToString(topicId),
            new Set(partitions),
          ]),
        ),
});

/** Validates the fields that do not depend on the group's state. */
function validateHeartbeatRequest(
  message: ConsumerGroupHeartbeatRequest,
  apiVersion: number,
  assignors: readonly string[],
): GroupError | undefined {
  const { memberEpoch, serverAssignor } = message;
  const invalid = (text: string): GroupError => groupError('INVALID_REQUEST', text);
  const needsId =
    apiVersion >= CLIENT_MEMBER_ID_VERSION || memberEpoch > 0 || memberEpoch === LEAVE_GROUP_MEMBER_EPOCH;
  if (needsId && isBlank(message.memberId)) return invalid("MemberId can't be empty.");
  if (isBlank(message.groupId)) return invalid("GroupId can't be empty.");
  if (isBlank(message.instanceId)) return invalid("InstanceId can't be empty.");
  if (isBlank(message.rackId)) return invalid("RackId can't be empty.");
  if (memberEpoch === 0) {
    if (message.rebalanceTimeoutMs === -1)
      return invalid('RebalanceTimeoutMs must be provided in first request.');
    if (message.topicPartitions === null || message.topicPartitions.length > 0)
      return invalid('TopicPartitions must be empty when (re-)joining.');
    if (message.subscribedTopicNames === null && message.subscribedTopicRegex === null)
      return invalid(
        'Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.',
      );
  } else if (memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH) {
    if (message.instanceId === null) return invalid("InstanceId can't be null.");
  } else if (memberEpoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH) return invalid('MemberEpoch is invalid.');
  return serverAssignor === null || assignors.includes(serverAssignor)
    ? undefined
    : groupError(
        'UNSUPPORTED_ASSIGNOR',
        `ServerAssignor ${serverAssignor} is not supported. Supported assignors: ${assignors.join(', ')}.`,
      );
}

const isBlank = (text: string | null): boolean => text?.trim() === '';

function toHeartbeatResponse(result: HeartbeatResult): ConsumerGroupHeartbeatResponse {
  if (isGroupError(result))
    return newConsumerGroupHeartbeatResponse({
      errorCode: ErrorCode[result.error],
      errorMessage: result.message === '' ? null : result.message,
    });
  const { memberId, memberEpoch, heartbeatIntervalMs, assigned } = result;
  return newConsumerGroupHeartbeatResponse({
    memberId,
    memberEpoch,
    heartbeatIntervalMs,
    assignment:
      assigned === undefined
        ? null
        : newAssignment({
            topicPartitions: [...assigned].map(([topicId, partitions]) => ({
              topicId: uuidFromString(topicId),
              partitions: [...partitions.keys()],
            })),
          }),
  });
}

export async function handleConsumerGroupDescribe(
  shards: GroupShards,
  message: ConsumerGroupDescribeRequest,
): Promise<ConsumerGroupDescribeResponse> {
  const groups = await describeGroupsByShard(shards, message.groupIds, describe, newDescribedGroup);
  return newConsumerGroupDescribeResponse({ groups });
}

function describe(state: GroupMetadataManager, groupId: string): DescribedGroup {
  const group = state.consumerGroups.get(groupId);
  if (group === undefined)
    return newDescribedGroup({
      groupId,
      errorCode: ErrorCode.GROUP_ID_NOT_FOUND,
      errorMessage:
        state.classicGroup(groupId) === undefined
          ? `Group ${groupId} not found.`
          : `Group ${groupId} is not a consumer group.`,
    });
  const { groupEpoch, assignmentEpoch } = group.epochs;
  return newDescribedGroup({
    groupId,
    groupState: group.state,
    groupEpoch,
    assignmentEpoch,
    assignorName: preferredAssignor({ members: () => group.members.values(), config: state.config }),
    members: [...group.members.values()].map((member) =>
      describeMember(state.topics, member, group.targets.get(member.memberId)),
    ),
  });
}

const describeMember = (
  topics: TopicCatalog,
  member: ConsumerMember,
  target: Parameters<typeof namedPartitions>[1] = new Map(),
): Member =>
  newMember({
    memberId: member.memberId,
    instanceId: member.groupInstanceId,
    rackId: member.rackId,
    memberEpoch: member.memberEpoch,
    clientId: member.clientId,
    clientHost: member.clientHost,
    subscribedTopicNames: [...member.subscribedTopics],
    subscribedTopicRegex: member.subscribedPattern,
    // Partitions pending revocation still belong to the member.
    assignment: { topicPartitions: namedPartitions(topics, mergeOwned(member.assigned, member.revoking)) },
    targetAssignment: { topicPartitions: namedPartitions(topics, target) },
    memberType: member.classic === undefined ? 1 : 0,
  });

/** Adds the topic name to each topic's partitions. Omits deleted topics. */
function namedPartitions(
  topics: TopicCatalog,
  partitions: ReadonlyMap<string, { keys(): Iterable<number> }>,
): TopicPartitions[] {
  return [...partitions].flatMap(([topicId, topicPartitions]) => {
    const topicName = topics.topicName(topicId);
    return topicName === undefined
      ? []
      : [{ topicId: uuidFromString(topicId), topicName, partitions: [...topicPartitions.keys()] }];
  });
}
