// Broker defaults for the partition count and replication factor. From Kafka 2.4 (KIP-464), brokers apply
// them. For older brokers, the client reads the configs and fills in the values.

import type { CreatableTopic } from '@moldau/protocol/generated/create-topics.ts';
import type { RequestOptions } from '../../cluster/cluster.ts';
import { KafkaError, clientError } from '../../errors/kafka-error.ts';
import { describeConfigs } from '../configs/describe-configs.ts';
import type { AdminContext } from '../core/door.ts';

const NUM_PARTITIONS_CONFIG = 'num.partitions';
const REPLICATION_FACTOR_CONFIG = 'default.replication.factor';

export function usesDefaults(topic: CreatableTopic): boolean {
  return topic.assignments.length === 0 && (topic.numPartitions < 0 || topic.replicationFactor < 0);
}

/**
 * Fills in the missing values from the configs of the controller.
 *
 * @throws KafkaError UNSUPPORTED_BY_BROKER if those configs cannot be read
 */
export async function withBrokerDefaults(
  context: AdminContext,
  topics: readonly CreatableTopic[],
  { timeout, signal }: RequestOptions,
): Promise<readonly CreatableTopic[]> {
  const controller = { type: 'broker', name: String(context.cluster.image.controller) } as const;
  const described = await describeConfigs(context)(controller, {
    names: [NUM_PARTITIONS_CONFIG, REPLICATION_FACTOR_CONFIG],
    signal,
    ...(timeout === undefined ? {} : { timeout }),
  }).catch((error: unknown) => {
    throw error instanceof KafkaError && !error.retriable ? defaultsUnavailableError(error) : error;
  });
  const readCount = (name: string): number => {
    const value = Number(described.get(name)?.value);
    if (!Number.isInteger(value) || value < 1) throw defaultsUnavailableError();
    return value;
  };
  return topics.map((topic) =>
    usesDefaults(topic)
      ? {
          ...topic,
          numPartitions: topic.numPartitions < 0 ? readCount(NUM_PARTITIONS_CONFIG) : topic.numPartitions,
          replicationFactor: topic.replicationFactor < 0 ? readCount(REPLICATION_FACTOR_CONFIG) : topic.replicationFactor,
        }
      : topic,
  );
}

function defaultsUnavailableError(cause?: KafkaError): KafkaError {
  return clientError(
    'UNSUPPORTED_BY_BROKER',
    'brokers before Kafka 2.4 do not apply defaults to new topics, and the configs of this broker ' + 'cannot be read',
    { cause, hint: 'Specify `partitions` and `replicationFactor` for the topic.' },
  );
}
