// Forces leader and coordinator changes by moving each partition to the next broker.
import type { Kafka } from '@moldau/client';
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsRequest,
  newReassignablePartition,
  newReassignableTopic,
} from '@moldau/protocol/generated/alter-partition-reassignments.ts';

/** Returns the number of partitions that were moved. Rejects if a request fails. */
export async function movePartitions(kafka: Kafka, topics: readonly string[]): Promise<number> {
  const { cluster } = kafka;
  const known = await cluster.topics(topics, { allowMissing: true });
  const brokers = [...cluster.image.brokers.keys()].sort((a, b) => a - b);
  if (brokers.length < 2) return 0;
  const moves = [...known.values()].map(({ name, partitions }) =>
    newReassignableTopic({
      name,
      partitions: partitions.map(({ partition, leader }) => {
        const next = brokers[(brokers.indexOf(leader) + 1) % brokers.length] as number;
        return newReassignablePartition({ partitionIndex: partition, replicas: [next] });
      }),
    }),
  );
  const { message } = await cluster.request(
    'controller',
    { request: alterPartitionReassignmentsRequest, response: alterPartitionReassignmentsResponse },
    newAlterPartitionReassignmentsRequest({
      topics: moves,
      timeoutMs: 5000,
      allowReplicationFactorChange: true,
    }),
    { timeout: 5000 },
  );
  return message.responses.flatMap(({ partitions }) => partitions).filter(({ errorCode }) => errorCode === 0)
    .length;
}
