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
import { getControllerId } from './metadata.ts';
import { defineApi, type Services } from './services.ts';

const METADATA_PARTITION = 0;
const FETCH_TIMESTAMPS_VERSION = 1;
const QUORUM_NODES_VERSION = 2;
const NOT_HOSTED = 'This server does not host this topic-partition.';

export const describeQuorum = defineApi<DescribeQuorumRequest, DescribeQuorumResponse>({
  request: describeQuorumRequest,
  response: describeQuorumResponse,
guard: describeQuorumGuard,
  async handle(services, { apiVersion, connection }, { topics: requested }) {
    const message = apiVersion >= QUORUM_NODES_VERSION ? { errorMessage: '' } : {};
    // As in Kafka, a request for anything but the metadata partition fails for all partitions.
    const [only] = requested;
    const metadataOnly =
      requested.length === 1 &&
      only?.topicName === METADATA_TOPIC &&
      only.partitions.length === 1 &&
      only.partitions[0]?.partitionIndex === METADATA_PARTITION;
    const topics: DescribeQuorumResponseTopicData[] = [];
    const partitionResponse = (partitionIndex: number) =>
      metadataOnly
        ? newDescribeQuorumResponsePartitionData({ ...message, ...describeQuorumState(services, apiVersion) })
        : newDescribeQuorumResponsePartitionData({
            ...(apiVersion >= QUORUM_NODES_VERSION ? { errorMessage: NOT_HOSTED } : {}),
            partitionIndex,
            errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
          });
    for (const { topicName, partitions } of requested) {
      const topic = newDescribeQuorumResponseTopicData({ topicName, partitions: [] });
      topics.push(topic);
      await services.scheduler.yieldIfNeeded(connection);
      await services.scheduler.forEach(connection, partitions, ({ partitionIndex }) =>
        topic.partitions.push(partitionResponse(partitionIndex)),
      );
    }
    return newDescribeQuorumResponse({
      ...message,
      topics,
      nodes: metadataOnly && apiVersion >= QUORUM_NODES_VERSION ? getVoterNodes(services.metadata.image) : [],
    });
  },
});

function describeQuorumState({ metadata: { image }, clock }: Services, apiVersion: number) {
  const now = clock.now();
  const times =
    apiVersion >= FETCH_TIMESTAMPS_VERSION ? { lastFetchTimestamp: now, lastCaughtUpTimestamp: now } : {};
  const toReplicaState = (replicaId: number) =>
    newReplicaState({ replicaId, logEndOffset: image.version, ...times });
  const leaderId = getControllerId(image);
  return {
    partitionIndex: METADATA_PARTITION,
    leaderId,
    leaderEpoch: image.runs,
    highWatermark: image.version,
    currentVoters: [toReplicaState(leaderId)],
    observers: [...image.brokers.keys()].filter((id) => id !== leaderId).map(toReplicaState),
  };
}

/** Returns the voter with its broker address, because there is no controller listener. */
function getVoterNodes(image: MetadataImage) {
  const leader = image.brokers.get(getControllerId(image));
  if (leader === undefined) return [];
  const { id, host, port } = leader;
  return [newNode({ nodeId: id, listeners: [newListener({ name: 'PLAINTEXT', host, port })] })];
}
