// DescribeProducers (KIP-664): returns the active producers of a partition.
//
// Any replica of the partition can serve this request, because `kafka-transactions.sh find-hanging
// --broker-id N` asks broker N about all partitions that it replicates. In cluster mode, only the leader has
// the producer state, so a follower forwards the request to the leader.
// Invariants: a request from another broker is never forwarded, so stale metadata cannot cause a loop.
import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
  newDescribeProducersResponse,
  newPartitionResponse,
  newProducerState,
  newTopicResponse,
  type DescribeProducersRequest,
  type DescribeProducersResponse,
  type PartitionResponse,
  type TopicResponse,
} from '@moldau/protocol/messages/describe-producers';
import { AclOperation } from '@moldau/protocol/acls';
import { PeerError } from '../../peers/peers.ts';
import { BROKER_PRINCIPAL } from '../../security/acls/access-control.ts';
import { defineApi } from '../define-api.ts';
import { advertisedReplicas } from '../fetch/follower-fetch.ts';
import type { BrokerContext, RequestContext } from '../context.ts';
import { splitByAccess, TOPIC_DENIAL } from '../guard.ts';

const API = { request: describeProducersRequest, response: describeProducersResponse };
const NO_LEADER = -1;

export const describeProducers = defineApi<DescribeProducersRequest, DescribeProducersResponse>({
  ...API,
  guard(acl, request) {
    const { allowed, denied } = splitByAccess(request.topics, ({ name }) =>
      acl.allowsTopic(AclOperation.READ, name),
    );
    const denials = denied.map(({ name, partitionIndexes }) =>
      newTopicResponse({
        name,
        partitions: partitionIndexes.map((partitionIndex) =>
          newPartitionResponse({ ...TOPIC_DENIAL, partitionIndex }),
        ),
      }),
    );
    return {
      allowed: { ...request, topics: allowed },
      finish: ({ topics }) => void topics.push(...denials),
    };
  },
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
      { requestField: 'partitionIndexes', responseField: 'partitions', keyFields: [] },
    ],
    size: 100,
  },
  async handle(broker, context, request) {
    const topics: TopicResponse[] = [];
    for (const { name, partitionIndexes } of request.topics) {
      const partitions = partitionIndexes.map((index) => describePartitionProducers(broker, name, index));
      if (context.principal !== BROKER_PRINCIPAL)
        await completeFromLeaders(broker, context, name, partitions);
      topics.push(newTopicResponse({ name, partitions }));
    }
    return newDescribeProducersResponse({ topics });
  },
});

/**
 * For each entry of `partitions` that has the error NOT_LEADER_OR_FOLLOWER although this broker is a replica,
 * queries the partition's leader and overwrites the entry with the leader's response.
 */
async function completeFromLeaders(
  broker: BrokerContext,
  context: RequestContext,
  name: string,
  partitions: readonly PartitionResponse[],
): Promise<void> {
  const { brokerId, metadata, peers } = broker;
  const images = metadata.image.topics.get(name)?.partitions;
  const byLeader = Map.groupBy(partitions, ({ partitionIndex, errorCode }) => {
    const image = images?.[partitionIndex];
    const isFollower =
      errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER &&
      image !== undefined &&
      [...image.replicas, ...advertisedReplicas(broker, context, name, image).replicaNodes].includes(
        brokerId,
      );
    return isFollower ? image.leader : NO_LEADER;
  });
  const forwards = [...byLeader].map(async ([leader, forwardedPartitions]) => {
    if (leader === NO_LEADER || leader === brokerId) return;
    const partitionIndexes = forwardedPartitions.map(({ partitionIndex }) => partitionIndex);
    try {
      const { topics } = await peers.send(leader, API, { topics: [{ name, partitionIndexes }] });
      const described = new Map(
        topics[0]?.partitions.map((partition) => [partition.partitionIndex, partition]),
      );
      for (const partition of forwardedPartitions)
        Object.assign(partition, described.get(partition.partitionIndex));
    } catch (error) {
      // The leader could not be reached, so these partitions keep the retriable error NOT_LEADER_OR_FOLLOWER.
      if (!(error instanceof PeerError)) throw error;
    }
  });
  await Promise.all(forwards);
}

function describePartitionProducers(
  broker: BrokerContext,
  name: string,
  partitionIndex: number,
): PartitionResponse {
  const topic = broker.metadata.image.topics.get(name);
  const image = topic?.partitions[partitionIndex];
  if (topic === undefined || image === undefined)
    return newPartitionResponse({ partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION });
  const partition = broker.partitions.get(topic.id, partitionIndex);
  if (!image.replicas.includes(broker.brokerId) || partition === undefined)
    return newPartitionResponse({ partitionIndex, errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
  if (partition.log.offlineError !== undefined)
    return newPartitionResponse({ partitionIndex, errorCode: ErrorCode.KAFKA_STORAGE_ERROR });
  const activeProducers = [...partition.producers.entries()].map(([producerId, entry]) =>
    newProducerState({
      producerId,
      producerEpoch: entry.epoch,
      lastSequence: entry.batches.at(-1)?.lastSequence ?? -1,
      lastTimestamp: entry.lastTimestamp,
      coordinatorEpoch: entry.coordinatorEpoch,
      currentTxnStartOffset: entry.transactionFirstOffset,
    }),
  );
  return newPartitionResponse({ partitionIndex, activeProducers });
}
