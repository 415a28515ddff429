// Creates a topic inside the broker, with the same validation as CreateTopics.
import type { Broker } from '@moldau/broker';
import { createTopics } from '@moldau/broker/metadata/create-topics.ts';

/** A partition count, or an object with the partition count (default: 1) and Kafka topic configs. */
export type NewTopic =
  | number
  | {
      readonly partitions?: number;
      readonly configs?: Readonly<Record<string, string | number | boolean>>;
    };

/**
 * Internal, because its type would expose all of the broker's types.
 * @internal
 * @throws Error with Kafka's message if the topic is invalid
 */
export async function createTopic({ services }: Broker, name: string, topic: NewTopic): Promise<void> {
  const { partitions = 1, configs = {} } = typeof topic === 'number' ? { partitions: topic } : topic;
  const asked = {
    name,
    numPartitions: partitions,
    replicationFactor: -1,
    assignments: [],
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value: String(value) })),
  };
  const { settings, random } = services;
  const context = { settings, random, validateOnly: false };
  const [made] = await services.metadata.propose((image) => createTopics(image, [asked], context));
  if (made === undefined || made.errorCode !== 0)
    throw new Error(`cannot create topic ${name}: ${made?.errorMessage ?? `error ${made?.errorCode}`}`);
  await services.partitions.settled();
}
