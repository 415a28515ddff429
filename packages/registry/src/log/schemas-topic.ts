// Creates the schemas topic, or verifies that the existing one cannot lose or reorder schemas.

import { type Kafka, KafkaError } from '@moldau/client';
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
  // Look the topic up first, so that a user without the CREATE permission can use an existing topic.
  const exists = (await cluster.topics([topic], { allowMissing: true, timeout })).has(topic);
  const isCreated = !exists && (await createTopic(kafka, topic, timeout));
  const { partitions } = (await cluster.topics([topic], { timeout })).get(topic)!;
  if (isCreated) return;
  // Kafka cannot remove a partition that was added by mistake. It does no harm while it is empty.
  const others = partitions
    .slice(1)
    .map((_, index) => ({ topic, partition: index + 1, at: 'latest' as const }));
  const ends = others.length === 0 ? [] : (await admin.offsets.list(others, { timeout })).orThrow();
  if (ends.some(({ offset }) => offset > 0))
    throw new LogUnavailableError(
      `The topic ${topic} has records in more than its first partition, but the registry needs one partition ` +
        'to order its records. Copy the schemas to a topic with one partition, and configure that topic.',
    );
  const name = 'cleanup.policy';
  const configs = await admin.configs.describe({ type: 'topic', name: topic }, { names: [name], timeout });
  const policy = configs.get(name)?.value;
  if (policy !== 'compact')
    throw new LogUnavailableError(
      `The topic ${topic} has ${name}=${policy}, so retention would delete schemas. Set ${name}=compact.`,
    );
}

/** Resolves to false if another process has created the topic first. */
async function createTopic({ cluster, admin }: Kafka, topic: string, timeout: number): Promise<boolean> {
  const configs = {
    'cleanup.policy': 'compact',
    'max.message.bytes': SCHEMAS_MAX_BATCH_BYTES,
    'unclean.leader.election.enable': false,
  };
  const replicationFactor = Math.min(MAX_REPLICATION_FACTOR, cluster.image.brokers.size);
  try {
    await admin.topics.create({ topic, partitions: 1, replicationFactor, configs }, { timeout });
    return true;
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'TOPIC_ALREADY_EXISTS') return false;
    throw error;
  }
}
