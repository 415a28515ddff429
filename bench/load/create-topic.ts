// Creates the topic of a load, with a replica on every broker.
import { connect } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';

/** Kafka can need minutes to create thousands of partitions. */
const LEADERS_TIMEOUT_MS = 300_000;

export async function createTopic(address: string, topic: string, partitions: number): Promise<void> {
  await using kafka = connect({ brokers: [address] });
  const replicationFactor = (await kafka.admin.cluster.describe()).brokers.length;
  await kafka.admin.topics.create({ topic, partitions, replicationFactor });
  // Wait for every leader. If Kafka rejects a producer's first batch while the leader starts, it may
  // accept the second one, and then rejects every retry of the first as out of order.
  const ends = Array.from(
    { length: partitions },
    (_, partition) => ({ topic, partition, at: 'latest' }) as const,
  );
  await eventually(async () => (await kafka.admin.offsets.list(ends)).orThrow(), {
    timeoutMs: LEADERS_TIMEOUT_MS,
  });
}
