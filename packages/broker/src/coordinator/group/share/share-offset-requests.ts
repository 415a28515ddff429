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
import { unanswered } from '../../unanswered.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { isRefusal, type Refusal } from '../consumer/consumer-answer.ts';
import type { GroupShards } from '../group-shards.ts';
import { answered } from '../group-state.ts';
import { newShareGroup, withTopics, type SharedTopics, type ShareGroup } from './share-group.ts';
import {
  decideBegun,
  decideForgetting,
  decideForgotten,
  decideNewStart,
  isOther,
} from './share-group-decisions.ts';
import type { ShareStates } from './share-states.ts';

const UNKNOWN_PARTITION = 'This server does not host this topic-partition.';

export async function handleDescribeShareGroupOffsets(
  shards: GroupShards,
  states: ShareStates,
  topics: TopicCatalog,
  message: DescribeShareGroupOffsetsRequest,
): Promise<DescribeShareGroupOffsetsResponse> {
  const groups = await Promise.all(
    message.groups.map((asked) => describeGroup(shards, states, topics, asked)),
  );
  return newDescribeShareGroupOffsetsResponse({ groups });
}

async function describeGroup(
  shards: GroupShards,
  states: ShareStates,
  topics: TopicCatalog,
  { groupId, topics: asked }: DescribeShareGroupOffsetsRequestGroup,
): Promise<DescribeShareGroupOffsetsResponseGroup> {
  const failed = (errorCode: ErrorCode, errorMessage: string | null = null) =>
    newDescribeShareGroupOffsetsResponseGroup({ groupId, errorCode, errorMessage });
  let group: ShareGroup | undefined;
  try {
    group = await shards.decide(groupId, (state, context) => {
      // Treat an unknown group as one without state. Do the same for another group type if the request names
      // topics.
      const unknown = asked === null && isOther(state, groupId) ? undefined : newShareGroup(groupId);
      return answered(context, state.shares.get(groupId) ?? unknown);
    });
  } catch (error) {
    return failed(ErrorCode[unanswered(error)]);
  }
  if (group === undefined)
    return failed(ErrorCode.GROUP_ID_NOT_FOUND, `Group ${groupId} is not a share group.`);
  const wanted =
    asked?.map(({ topicName, partitions }) => ({ topicName, partitions, id: topics.topic(topicName)?.id })) ??
    [...withTopics(group.initialized, new Map())].map(([id, { name, partitions }]) => ({
      topicName: name,
      partitions: [...partitions].toSorted((one, other) => one - other),
      id,
    }));
  const described = wanted.map(async ({ topicName, partitions, id }) => ({
    topicName,
    topicId: id === undefined ? ZERO_UUID : uuidFromString(id),
    partitions: await Promise.all(
      partitions.map(async (partition) =>
        id === undefined
          ? newDescribeShareGroupOffsetsResponsePartition({ partitionIndex: partition, startOffset: -1 })
          : describePartition(states, { groupId, topicId: id, partition }),
      ),
    ),
  }));
  return newDescribeShareGroupOffsetsResponseGroup({ groupId, topics: await Promise.all(described) });
}

async function describePartition(
  states: ShareStates,
  id: Parameters<ShareStates['summarize']>[0],
): Promise<DescribeShareGroupOffsetsResponsePartition> {
  const [{ errorCode, startOffset, leaderEpoch, deliveryCompleteCount }, end] = await Promise.all([
    states.summarize(id),
    states.endOffsetOf(id.topicId, id.partition),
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
  states: ShareStates,
  topics: TopicCatalog,
  { groupId, topics: asked }: AlterShareGroupOffsetsRequest,
): Promise<AlterShareGroupOffsetsResponse> {
  const start = await outcome(() =>
    shards.decide<Refusal | { readonly stateEpoch: number }>(groupId, (state, context) =>
      decideNewStart(state, context, groupId),
    ),
  );
  if (isRefusal(start))
    return newAlterShareGroupOffsetsResponse({
      errorCode: ErrorCode[start.error],
      errorMessage: start.message,
    });
  const begun = new Map<string, { name: string; partitions: Set<number> }>();
  const altered = asked.map(async ({ topicName, partitions }) => {
    const topic = topics.topic(topicName);
    const results = partitions.map(async ({ partitionIndex, startOffset }) => {
      const isThere = topic !== undefined && partitionIndex >= 0 && partitionIndex < topic.partitions;
      const errorCode = isThere
        ? await states.begin({ groupId, topicId: topic.id, partition: partitionIndex, startOffset, ...start })
        : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      if (topic !== undefined && errorCode === ErrorCode.NONE) {
        const of = begun.get(topic.id) ?? { name: topicName, partitions: new Set() };
        of.partitions.add(partitionIndex);
        begun.set(topic.id, of);
      }
      return { partitionIndex, errorCode, errorMessage: isThere ? null : UNKNOWN_PARTITION };
    });
    const topicId = topic === undefined ? ZERO_UUID : uuidFromString(topic.id);
    return { topicName, topicId, partitions: await Promise.all(results) };
  });
  const responses = await Promise.all(altered);
  const noted = await outcome(() =>
    shards.decide<undefined>(groupId, (state, context) => decideBegun(state, context, groupId, begun)),
  );
  if (noted !== undefined) return newAlterShareGroupOffsetsResponse({ errorCode: ErrorCode[noted.error] });
  return newAlterShareGroupOffsetsResponse({ responses });
}

export async function handleDeleteShareGroupOffsets(
  shards: GroupShards,
  states: ShareStates,
  topics: TopicCatalog,
  { groupId, topics: asked }: DeleteShareGroupOffsetsRequest,
): Promise<DeleteShareGroupOffsetsResponse> {
  const ids = new Map(asked.map(({ topicName }) => [topicName, topics.topic(topicName)?.id]));
  const topicIds = new Set([...ids.values()].filter((id) => id !== undefined));
  const forgotten = await forget(shards, states, groupId, topicIds);
  if (isRefusal(forgotten))
    return newDeleteShareGroupOffsetsResponse({
      errorCode: ErrorCode[forgotten.error],
      errorMessage: forgotten.message,
    });
  const responses = [...ids].map(([topicName, id]) => {
    const errorCode = forgotten.get(id ?? '') ?? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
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
export async function forget(
  shards: GroupShards,
  states: ShareStates,
  groupId: string,
  topicIds?: ReadonlySet<string>,
): Promise<Refusal | ReadonlyMap<string, ErrorCode>> {
  const gone = await outcome(() =>
    shards.decide<Refusal | SharedTopics>(groupId, (state, context) =>
      decideForgetting(state, context, groupId, topicIds),
    ),
  );
  if (isRefusal(gone)) return gone;
  const outcomes = new Map([...gone.keys()].map((topicId) => [topicId, ErrorCode.NONE as ErrorCode]));
  const forgotten = [...gone].flatMap(([topicId, { partitions }]) =>
    [...partitions].map(async (partition) => {
      const error = await states.forget({ groupId, topicId, partition });
      if (error !== ErrorCode.NONE) outcomes.set(topicId, error);
    }),
  );
  await Promise.all(forgotten);
  if (gone.size === 0) return outcomes;
  const done = [...gone.keys()].filter((id) => outcomes.get(id) === ErrorCode.NONE);
  const noted = await outcome(() =>
    shards.decide<undefined>(groupId, (state, context) => decideForgotten(state, context, groupId, done)),
  );
  return noted ?? outcomes;
}

/** Converts a CoordinatorError from `submit` to a GroupError. */
async function outcome<Answer>(ask: () => Promise<Answer>): Promise<Answer | Refusal> {
  try {
    return await ask();
  } catch (error) {
    const refusal: { error: ErrorName; message: string } = { error: unanswered(error), message: '' };
    return refusal;
  }
}
