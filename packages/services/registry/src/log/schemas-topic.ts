// Creates the schemas topic, or verifies that the existing one cannot lose or reorder schemas.

import type { Kafka } from '@moldau/client';
import { ensureStateTopic } from '@moldau/client/service';
import { SCHEMAS_MAX_BATCH_BYTES } from '@moldau/protocol';
import { LogUnavailableError } from './schema-log.ts';

export const DEFAULT_SCHEMAS_TOPIC = '_schemas';
const MAX_REPLICATION_FACTOR = 3;

/**
 * @param timeout the time limit of each request, in milliseconds
 * @throws LogUnavailableError if the topic is unsuitable, or KafkaError
 */
export async function ensureSchemasTopic(kafka: Kafka, topic: string, timeout: number): Promise<void> {
  const { cluster, admin } = kafka;
  // This loads the metadata, which lists the brokers.
  await cluster.topics([topic], { allowMissing: true, timeout });
  const replicationFactor = Math.min(MAX_REPLICATION_FACTOR, cluster.image.brokers.size);
  const configs = { 'max.message.bytes': SCHEMAS_MAX_BATCH_BYTES, 'unclean.leader.election.enable': false };
  const partitions = await ensureStateTopic(
    kafka,
    { topic, partitions: 1, replicationFactor, configs },
    { timeout },
  );
  // Kafka cannot remove a partition that was added by mistake. It does no harm while it is empty.
  const others = Array.from({ length: partitions - 1 }, (_, index) => ({
    topic,
    partition: index + 1,
    at: 'latest' as const,
  }));
  const ends = others.length === 0 ? [] : (await admin.offsets.list(others, { timeout })).orThrow();
  if (ends.some(({ offset }) => offset > 0))
    throw new LogUnavailableError(
      `The topic ${topic} has records in more than its first partition, but the registry needs one partition ` +
        'to order its records. Copy the schemas to a topic with one partition, and configure that topic.',
    );
}
