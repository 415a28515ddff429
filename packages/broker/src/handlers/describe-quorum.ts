// DescribeQuorum (KIP-595). Moldau has no quorum, so the first broker is reported as the leader and only
// voter, and the others as observers. They share one metadata image and are always caught up.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  describeQuorumRequest,
  describeQuorumResponse,
  newDescribeQuorumResponse,
  newDescribeQuorumResponsePartitionData,
  newDescribeQuorumResponseTopicData,
  newListener,
  newNode,
  newReplicaState,
  type DescribeQuorumRequest,
  type DescribeQuorumResponse,
  type DescribeQuorumResponseTopicData,
} from '@moldau/protocol/generated/describe-quorum.ts';
import type { MetadataImage } from '../image/image.ts';
import { METADATA_TOPIC } from '../settings/internal-topics.ts';
import { describeQuorumGuard } from './access/cluster-guards.ts';
import { controllerOf } from './metadata.ts';
import { defineApi, type Services } from './services.ts';

const METADATA_PARTITION = 0;
const FIRST_WITH_FETCH_TIMES = 1;
const FIRST_WITH_NODES = 2;
const NOT_HOSTED = 'This server does not host this topic-partition.';

export const describeQuorum = defineApi<DescribeQuorumRequest, DescribeQuorumResponse>({
  request: describeQuorumRequest,
  response: describeQuorumResponse,
guard: describeQuorumGuard,
  async handle(services, { apiVersion, connection }, { topics: asked }) {
    const message = apiVersion >= FIRST_WITH_NODES ? { errorMessage: '' } : {};
    // As in Kafka, a request for anything but the metadata partition fails for all partitions.
    const [only] = asked;
    const metadataOnly =
      asked.length === 1 &&
      only?.topicName === METADATA_TOPIC &&
      only.partitions.length === 1 &&
      only.partitions[0]?.partitionIndex === METADATA_PARTITION;
    const topics: DescribeQuorumResponseTopicData[] = [];
    const answerOf = (partitionIndex: number) =>
      metadataOnly
        ? newDescribeQuorumResponsePartitionData({ ...message, ...quorumOf(services, apiVersion) })
        : newDescribeQuorumResponsePartitionData({
            ...(apiVersion >= FIRST_WITH_NODES ? { errorMessage: NOT_HOSTED } : {}),
            partitionIndex,
            errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
          });
    for (const { topicName, partitions } of asked) {
      const topic = newDescribeQuorumResponseTopicData({ topicName, partitions: [] });
      topics.push(topic);
      await services.turns.pause(connection);
      await services.turns.each(connection, partitions, ({ partitionIndex }) =>
        topic.partitions.push(answerOf(partitionIndex)),
      );
    }
    return newDescribeQuorumResponse({
      ...message,
      topics,
      nodes: metadataOnly && apiVersion >= FIRST_WITH_NODES ? nodesOf(services.metadata.image) : [],
    });
  },
});

function quorumOf({ metadata: { image }, clock }: Services, apiVersion: number) {
  const now = clock.now();
  const times =
    apiVersion >= FIRST_WITH_FETCH_TIMES ? { lastFetchTimestamp: now, lastCaughtUpTimestamp: now } : {};
  const stateOf = (replicaId: number) =>
    newReplicaState({ replicaId, logEndOffset: image.version, ...times });
  const leaderId = controllerOf(image);
  return {
    partitionIndex: METADATA_PARTITION,
    leaderId,
    leaderEpoch: image.runs,
    highWatermark: image.version,
    currentVoters: [stateOf(leaderId)],
    observers: [...image.brokers.keys()].filter((id) => id !== leaderId).map(stateOf),
  };
}

/** Returns the voter with its broker address, because there is no controller listener. */
function nodesOf(image: MetadataImage) {
  const leader = image.brokers.get(controllerOf(image));
  if (leader === undefined) return [];
  const { id, host, port } = leader;
  return [newNode({ nodeId: id, listeners: [newListener({ name: 'PLAINTEXT', host, port })] })];
}
