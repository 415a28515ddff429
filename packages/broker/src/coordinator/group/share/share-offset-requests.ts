// Handles DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.
import {
  newAlterShareGroupOffsetsResponse,
  type AlterShareGroupOffsetsRequest,
  type AlterShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/alter-share-group-offsets.ts';
import {
  newDeleteShareGroupOffsetsResponse,
  type DeleteShareGroupOffsetsRequest,
  type DeleteShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/delete-share-group-offsets.ts';
import {
  newDescribeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsResponseGroup,
  newDescribeShareGroupOffsetsResponsePartition,
  type DescribeShareGroupOffsetsRequest,
  type DescribeShareGroupOffsetsRequestGroup,
  type DescribeShareGroupOffsetsResponse,
  type DescribeShareGroupOffsetsResponseGroup,
  type DescribeShareGroupOffsetsResponsePartition,
} from '@moldau/protocol/generated/describe-share-group-offsets.ts';
import { ErrorCode, type ErrorName } from '@moldau/protocol/generated/errors.ts';
import { uuidFromString, ZERO_UUID } from '@moldau/protocol/uuid.ts';
import { toKafkaError } from '../../unanswered.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { isGroupError, type GroupError } from '../consumer/consumer-answer.ts';
import type { GroupShards } from '../group-shards.ts';
import { respondWith } from '../group-state.ts';
import { newShareGroup, withTopics, type ShareTopics, type ShareGroup } from './share-group.ts';
import {
  decideInitialized,
  decideDeleteStateStart,
  decideDeleteStateEnd,
  decideOffsetReset,
  isOtherGroupType,
} from './share-group-decisions.ts';
import type { Persister } from './share-states.ts';

const UNKNOWN_PARTITION = 'This server does not host this topic-partition.';

export async function handleDescribeShareGroupOffsets(
  shards: GroupShards,
  persister: Persister,
  topics: TopicCatalog,
  message: DescribeShareGroupOffsetsRequest,
): Promise<DescribeShareGroupOffsetsResponse> {
  const groups = await Promise.all(
    message.groups.map((requested) => describeGroup(shards, persister, topics, requested)),
  );
  return newDescribeShareGroupOffsetsResponse({ groups });
}

async function describeGroup(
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
      // Treat an unknown group as one without state. Do the same for another group type if the request names
      // topics.
      const unknown = requested === null && isOtherGroupType(state, groupId) ? undefined : newShareGroup(groupId);
      return respondWith(context, state.shareGroups.get(groupId) ?? unknown);
    });
  } catch (error) {
    return failed(ErrorCode[toKafkaError(error)]);
  }
  if (group === undefined)
    return failed(ErrorCode.GROUP_ID_NOT_FOUND, `Group ${groupId} is not a share group.`);
  const targets =
    requested?.map(({ topicName, partitions }) => ({ topicName, partitions, id: topics.topic(topicName)?.id })) ??
    [...withTopics(group.initialized, new Map())].map(([id, { name, partitions }]) => ({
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
  // Kafka stores no start offset before the first acknowledgement, and reports -1. We store it at the first
  // fetch, so that a restart skips no records. We report it once there is lag that an operator should see.
  const isUnused = deliveryCompleteCount < 0 && end !== undefined && end <= startOffset;
  const isKnown = end !== undefined && startOffset >= 0 && !isUnused;
  return newDescribeShareGroupOffsetsResponsePartition({
    partitionIndex: id.partition,
    startOffset: isUnused ? -1 : startOffset,
    leaderEpoch,
    lag: isKnown ? Math.max(0, end - startOffset - Math.max(0, deliveryCompleteCount)) : -1,
    errorCode,
  });
}

export async function handleAlterShareGroupOffsets(
  shards: GroupShards,
  persister: Persister,
  topics: TopicCatalog,
  { groupId, topics: requested }: AlterShareGroupOffsetsRequest,
): Promise<AlterShareGroupOffsetsResponse> {
  const start = await catchCoordinatorError(() =>
    shards.decide<GroupError | { readonly stateEpoch: number }>(groupId, (state, context) =>
      decideOffsetReset(state, context, groupId),
    ),
  );
  if (isGroupError(start))
    return newAlterShareGroupOffsetsResponse({
      errorCode: ErrorCode[start.error],
      errorMessage: start.message,
    });
  const initialized = new Map<string, { name: string; partitions: Set<number> }>();
  const altered = requested.map(async ({ topicName, partitions }) => {
    const topic = topics.topic(topicName);
    const results = partitions.map(async ({ partitionIndex, startOffset }) => {
      const exists = topic !== undefined && partitionIndex >= 0 && partitionIndex < topic.partitions;
      const errorCode = exists
        ? await persister.initializeState({ groupId, topicId: topic.id, partition: partitionIndex, startOffset, ...start })
        : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      if (topic !== undefined && errorCode === ErrorCode.NONE) {
        const topicState = initialized.get(topic.id) ?? { name: topicName, partitions: new Set() };
        topicState.partitions.add(partitionIndex);
        initialized.set(topic.id, topicState);
      }
      return { partitionIndex, errorCode, errorMessage: exists ? null : UNKNOWN_PARTITION };
    });
    const topicId = topic === undefined ? ZERO_UUID : uuidFromString(topic.id);
    return { topicName, topicId, partitions: await Promise.all(results) };
  });
  const responses = await Promise.all(altered);
  const recordError = await catchCoordinatorError(() =>
    shards.decide<undefined>(groupId, (state, context) => decideInitialized(state, context, groupId, initialized)),
  );
  if (recordError !== undefined) return newAlterShareGroupOffsetsResponse({ errorCode: ErrorCode[recordError.error] });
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
      errorMessage: errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION ? UNKNOWN_PARTITION : null,
    };
  });
  return newDeleteShareGroupOffsetsResponse({ responses });
}

/**
 * Deletes the share state of an empty group's topics, or of all topics if `topicIds` is undefined. Returns
 * the result for each topic that the group had state for.
 */
export async function deleteShareState(
  shards: GroupShards,
  persister: Persister,
  groupId: string,
  topicIds?: ReadonlySet<string>,
): Promise<GroupError | ReadonlyMap<string, ErrorCode>> {
  const deleted = await catchCoordinatorError(() =>
    shards.decide<GroupError | ShareTopics>(groupId, (state, context) =>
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
  const recordError = await catchCoordinatorError(() =>
    shards.decide<undefined>(groupId, (state, context) => decideDeleteStateEnd(state, context, groupId, done)),
  );
  return recordError ?? outcomes;
}

/** Converts a CoordinatorError from `submit` to a GroupError. */
async function catchCoordinatorError<Response>(submit: () => Promise<Response>): Promise<Response | GroupError> {
  try {
    return await submit();
  } catch (error) {
    const result: { error: ErrorName; message: string } = { error: toKafkaError(error), message: '' };
    return result;
  }
}
