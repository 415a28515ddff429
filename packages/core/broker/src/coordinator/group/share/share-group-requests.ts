// Handles ShareGroupHeartbeat, ShareGroupDescribe and the admin requests for share group offsets.
//
// If a heartbeat finds uninitialized partitions, the handler initializes them at the share coordinator and
// marks them as initialized in the group. It then repeats the heartbeat before it responds, so a joining
// member gets its assignment in the first response.
import {
  type AlterShareGroupOffsetsRequest,
  type AlterShareGroupOffsetsResponse,
  newAlterShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/alter-share-group-offsets';
import {
  type DeleteShareGroupOffsetsRequest,
  type DeleteShareGroupOffsetsResponse,
  newDeleteShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/delete-share-group-offsets';
import {
  type DescribeShareGroupOffsetsRequest,
  type DescribeShareGroupOffsetsRequestGroup,
  type DescribeShareGroupOffsetsResponse,
  type DescribeShareGroupOffsetsResponseGroup,
  type DescribeShareGroupOffsetsResponsePartition,
  newDescribeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsResponseGroup,
  newDescribeShareGroupOffsetsResponsePartition,
} from '@moldau/protocol/messages/describe-share-group-offsets';
import { ErrorCode, type ErrorName, uuidFromString, ZERO_UUID } from '@moldau/protocol';
import {
  type DescribedGroup,
  newDescribedGroup,
  newMember,
  newShareGroupDescribeResponse,
  type ShareGroupDescribeRequest,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/messages/share-group-describe';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import { toKafkaError } from '../../runtime/coordinator-error.ts';
import { respondWith } from '../../runtime/coordinator-runtime.ts';
import type { ClientContext } from '../classic/classic-requests.ts';
import { LEAVE_GROUP_MEMBER_EPOCH } from '../consumer/consumer-member.ts';
import { groupError, type GroupError, isGroupError } from '../group-error.ts';
import { ZERO_UNLESS_INITIALIZED } from '../../share/share-coordinator-shard.ts';
import type { GroupMetadataManager } from '../group-metadata-manager.ts';
import { describeGroupsByShard, type GroupShards } from '../group-shards.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import type { Persister } from './persister.ts';
import {
  decideDeleteStateEnd,
  decideDeleteStateStart,
  decideInitialized,
  decideOffsetReset,
  decideShareHeartbeat,
  decideShareLeave,
  isOtherGroupType,
  type OffsetReset,
  type ShareHeartbeatResult,
} from './share-group-decisions.ts';
import {
  getShareGroupState,
  newShareGroup,
  type ShareGroup,
  type ShareMember,
  type ShareTopics,
} from './share-group.ts';
import type { ShareHeartbeat } from './share-membership.ts';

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
    if (memberEpoch === LEAVE_GROUP_MEMBER_EPOCH) {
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
  await shards.decide<void>(groupId, (state, context) =>
    decideInitialized(state, context, groupId, initialized),
  );
  const repeated = await submit({ ...request, memberEpoch: result.memberEpoch, subscribedTopics: undefined });
  return isGroupError(repeated) ? repeated : { ...repeated, assigned: repeated.assigned ?? result.assigned };
}

/**
 * Asks the share coordinator to initialize the partitions, and returns the topics in which all succeeded. The
 * others are retried as a whole on the next heartbeat, which would otherwise take the failed partitions of a
 * new topic for added ones.
 */
async function initializePartitions(
  persister: Persister,
  groupId: string,
  {
    uninitialized,
    initialized: known,
    groupEpoch: stateEpoch,
  }: Pick<ShareHeartbeatResult, 'uninitialized' | 'initialized' | 'groupEpoch'>,
): Promise<ShareTopics> {
  const initialized = new Map(uninitialized);
  const initializations = [...uninitialized].flatMap(([topicId, { partitions }]) =>
    [...partitions].map(async (partition) => {
      // A partition that was added to a known topic has only new records, which `latest` would skip
      // (KAFKA-20742). For other partitions, -1 applies share.auto.offset.reset at the first fetch.
      const isAdded = known.has(topicId);
      const error = await persister.initializeState({
        groupId,
        topicId,
        partition,
        stateEpoch,
        startOffset: isAdded ? ZERO_UNLESS_INITIALIZED : -1,
      });
      if (error !== ErrorCode.NONE) initialized.delete(topicId);
    }),
  );
  await Promise.all(initializations);
  return initialized;
}

/** Validates the fields that do not depend on the group's state. */
function validateHeartbeatRequest(message: ShareGroupHeartbeatRequest): GroupError | undefined {
  const { groupId, memberId, memberEpoch, rackId, subscribedTopicNames } = message;
  const invalid = (text: string): GroupError => groupError('INVALID_REQUEST', text);
  if (memberId.trim() === '') return invalid("MemberId can't be empty.");
  if (groupId.trim() === '') return invalid("GroupId can't be empty.");
  if (rackId?.trim() === '') return invalid("RackId can't be empty.");
  if (memberEpoch < LEAVE_GROUP_MEMBER_EPOCH) return invalid('MemberEpoch is invalid.');
  if (memberEpoch === 0 && (subscribedTopicNames === null || subscribedTopicNames.length === 0))
    return invalid('SubscribedTopicNames must be set in first request.');
  return undefined;
}

const errorResponse = (error: ErrorName, text: string): ShareGroupHeartbeatResponse =>
  newShareGroupHeartbeatResponse({ errorCode: ErrorCode[error], errorMessage: text === '' ? null : text });

const toTopicPartitions = (
  assigned: ShareMember['assigned'],
): { topicId: Uint8Array; partitions: number[] }[] =>
  [...assigned].map(([topicId, partitions]) => ({
    topicId: uuidFromString(topicId),
    partitions: [...partitions],
  }));

const toHeartbeatResponse = ({
  memberId,
  memberEpoch,
  heartbeatIntervalMs,
  assigned,
}: ShareHeartbeatResult) =>
  newShareGroupHeartbeatResponse({
    memberId,
    memberEpoch,
    heartbeatIntervalMs,
    assignment:
      assigned === undefined ? null : newAssignment({ topicPartitions: toTopicPartitions(assigned) }),
  });

export async function handleShareGroupDescribe(
  shards: GroupShards,
  message: ShareGroupDescribeRequest,
): Promise<ShareGroupDescribeResponse> {
  const groups = await describeGroupsByShard(shards, message.groupIds, describeShareGroup, newDescribedGroup);
  return newShareGroupDescribeResponse({ groups });
}

function describeShareGroup(state: GroupMetadataManager, groupId: string): DescribedGroup {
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

const UNKNOWN_PARTITION_MESSAGE = 'This server does not host this topic-partition.';

export async function handleDescribeShareGroupOffsets(
  shards: GroupShards,
  persister: Persister,
  topics: TopicCatalog,
  message: DescribeShareGroupOffsetsRequest,
): Promise<DescribeShareGroupOffsetsResponse> {
  const groups = await Promise.all(
    message.groups.map((requested) => describeGroupOffsets(shards, persister, topics, requested)),
  );
  return newDescribeShareGroupOffsetsResponse({ groups });
}

async function describeGroupOffsets(
  shards: GroupShards,
  persister: Persister,
  topics: TopicCatalog,
  { groupId, topics: requested }: DescribeShareGroupOffsetsRequestGroup,
): Promise<DescribeShareGroupOffsetsResponseGroup> {
  const failed = (errorCode: ErrorCode, errorMessage: string | null = null) =>
    newDescribeShareGroupOffsetsResponseGroup({ groupId, errorCode, errorMessage });
  let group: ShareGroup | undefined;
  try {
    group = await shards.decide(groupId, (state, context) => {
      // Treat an unknown group as a share group without offsets. A group of another type is an error only if
      // the request asks for all topics.
      const fallbackGroup =
        requested === null && isOtherGroupType(state, groupId) ? undefined : newShareGroup(groupId);
      return respondWith(context, state.shareGroups.get(groupId) ?? fallbackGroup);
    });
  } catch (error) {
    return failed(ErrorCode[toKafkaError(error)]);
  }
  if (group === undefined)
    return failed(ErrorCode.GROUP_ID_NOT_FOUND, `Group ${groupId} is not a share group.`);
  const targets =
    requested?.map(({ topicName, partitions }) => ({
      topicName,
      partitions,
      id: topics.topic(topicName)?.id,
    })) ??
    [...group.initialized]
      .filter(([id]) => topics.isDeleted?.(id) !== true)
      .map(([id, { name, partitions }]) => ({
        topicName: name,
        partitions: [...partitions].toSorted((a, b) => a - b),
        id,
      }));
  const described = targets.map(async ({ topicName, partitions, id }) => ({
    topicName,
    topicId: id === undefined ? ZERO_UUID : uuidFromString(id),
    partitions: await Promise.all(
      partitions.map(async (partition) =>
        id === undefined
          ? newDescribeShareGroupOffsetsResponsePartition({ partitionIndex: partition, startOffset: -1 })
          : describePartition(persister, { groupId, topicId: id, partition }),
      ),
    ),
  }));
  return newDescribeShareGroupOffsetsResponseGroup({ groupId, topics: await Promise.all(described) });
}

async function describePartition(
  persister: Persister,
  id: Parameters<Persister['readSummary']>[0],
): Promise<DescribeShareGroupOffsetsResponsePartition> {
  const [{ errorCode, startOffset, leaderEpoch, deliveryCompleteCount }, end] = await Promise.all([
    persister.readSummary(id),
    persister.getEndOffset(id.topicId, id.partition),
  ]);
  // Kafka stores no start offset before the first acknowledgement, and reports -1. Moldau stores the start
  // offset at the first fetch, so that a restart skips no records. To match Kafka, Moldau also reports -1
  // before the first acknowledgement. The exception is a partition with lag, which an operator needs to see.
  const hidesStartOffset = deliveryCompleteCount < 0 && end !== undefined && end <= startOffset;
  const isLagKnown = end !== undefined && startOffset >= 0 && !hidesStartOffset;
  return newDescribeShareGroupOffsetsResponsePartition({
    partitionIndex: id.partition,
    startOffset: hidesStartOffset ? -1 : startOffset,
    leaderEpoch,
    lag: isLagKnown ? Math.max(0, end - startOffset - Math.max(0, deliveryCompleteCount)) : -1,
    errorCode,
  });
}

export async function handleAlterShareGroupOffsets(
  shards: GroupShards,
  persister: Persister,
  topics: TopicCatalog,
  { groupId, topics: requested }: AlterShareGroupOffsetsRequest,
): Promise<AlterShareGroupOffsetsResponse> {
  const topicNames = requested.map(({ topicName }) => topicName);
  const reset = await catchCoordinatorError(() =>
    shards.decideConfirmed<GroupError | OffsetReset>(groupId, (state, context) =>
      decideOffsetReset(state, context, groupId, topicNames),
    ),
  );
  if (isGroupError(reset))
    return newAlterShareGroupOffsetsResponse({
      errorCode: ErrorCode[reset.error],
      errorMessage: reset.message,
    });
  const { stateEpoch, newTopics } = reset;
  // Every partition of a new topic gets its state now. The first heartbeat would otherwise take the
  // partitions that are not altered for added ones, and start them at offset 0.
  const prepared = await initializePartitions(persister, groupId, {
    uninitialized: newTopics,
    initialized: new Map(),
    groupEpoch: stateEpoch,
  });
  if (prepared.size < newTopics.size)
    return newAlterShareGroupOffsetsResponse({ errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE });
  const initialized = new Map<string, { name: string; partitions: Set<number> }>();
  const altered = requested.map(async ({ topicName, partitions }) => {
    const topic = topics.topic(topicName);
    const results = partitions.map(async ({ partitionIndex, startOffset }) => {
      const exists = topic !== undefined && partitionIndex >= 0 && partitionIndex < topic.partitions;
      const errorCode = exists
        ? await persister.initializeState({
            groupId,
            topicId: topic.id,
            partition: partitionIndex,
            startOffset,
            stateEpoch,
          })
        : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      if (topic !== undefined && errorCode === ErrorCode.NONE) {
        const topicState = initialized.get(topic.id) ?? { name: topicName, partitions: new Set() };
        topicState.partitions.add(partitionIndex);
        initialized.set(topic.id, topicState);
      }
      return { partitionIndex, errorCode, errorMessage: exists ? null : UNKNOWN_PARTITION_MESSAGE };
    });
    const topicId = topic === undefined ? ZERO_UUID : uuidFromString(topic.id);
    return { topicName, topicId, partitions: await Promise.all(results) };
  });
  const responses = await Promise.all(altered);
  const writeError = await catchCoordinatorError(() =>
    shards.decide<undefined>(groupId, (state, context) =>
      decideInitialized(state, context, groupId, initialized),
    ),
  );
  if (writeError !== undefined)
    return newAlterShareGroupOffsetsResponse({ errorCode: ErrorCode[writeError.error] });
  return newAlterShareGroupOffsetsResponse({ responses });
}

export async function handleDeleteShareGroupOffsets(
  shards: GroupShards,
  persister: Persister,
  topics: TopicCatalog,
  { groupId, topics: requested }: DeleteShareGroupOffsetsRequest,
): Promise<DeleteShareGroupOffsetsResponse> {
  const ids = new Map(requested.map(({ topicName }) => [topicName, topics.topic(topicName)?.id]));
  const topicIds = new Set([...ids.values()].filter((id) => id !== undefined));
  const deletions = await deleteShareState(shards, persister, groupId, topicIds);
  if (isGroupError(deletions))
    return newDeleteShareGroupOffsetsResponse({
      errorCode: ErrorCode[deletions.error],
      errorMessage: deletions.message,
    });
  const responses = [...ids].map(([topicName, id]) => {
    const errorCode = deletions.get(id ?? '') ?? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
    return {
      topicName,
      topicId: id === undefined ? ZERO_UUID : uuidFromString(id),
      errorCode,
      errorMessage: errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION ? UNKNOWN_PARTITION_MESSAGE : null,
    };
  });
  return newDeleteShareGroupOffsetsResponse({ responses });
}

/**
 * Deletes the share state that an empty group has for the topics in `topicIds`, or for all of its topics if
 * `topicIds` is undefined. Returns an error code for each of those topics that had state, or one GroupError
 * if the whole operation failed.
 */
export async function deleteShareState(
  shards: GroupShards,
  persister: Persister,
  groupId: string,
  topicIds?: ReadonlySet<string>,
): Promise<GroupError | ReadonlyMap<string, ErrorCode>> {
  const deleted = await catchCoordinatorError(() =>
    shards.decideConfirmed<GroupError | ShareTopics>(groupId, (state, context) =>
      decideDeleteStateStart(state, context, groupId, topicIds),
    ),
  );
  if (isGroupError(deleted)) return deleted;
  const outcomes = new Map([...deleted.keys()].map((topicId) => [topicId, ErrorCode.NONE as ErrorCode]));
  const deletions = [...deleted].flatMap(([topicId, { partitions }]) =>
    [...partitions].map(async (partition) => {
      const error = await persister.deleteState({ groupId, topicId, partition });
      if (error !== ErrorCode.NONE) outcomes.set(topicId, error);
    }),
  );
  await Promise.all(deletions);
  if (deleted.size === 0) return outcomes;
  const done = [...deleted.keys()].filter((id) => outcomes.get(id) === ErrorCode.NONE);
  const writeError = await catchCoordinatorError(() =>
    shards.decide<undefined>(groupId, (state, context) =>
      decideDeleteStateEnd(state, context, groupId, done),
    ),
  );
  return writeError ?? outcomes;
}

/**
 * Returns the result of `submit`. If `submit` throws a CoordinatorError, returns the corresponding GroupError
 * instead.
 */
async function catchCoordinatorError<Response>(
  submit: () => Promise<Response>,
): Promise<Response | GroupError> {
  try {
    return await submit();
  } catch (error) {
    const result: { error: ErrorName; message: string } = { error: toKafkaError(error), message: '' };
    return result;
  }
}
