// Creates a topic inside the broker, with the same validation as CreateTopics.
import type { Broker } from '@moldau/broker';
import { createTopics } from '@moldau/broker/metadata';
import { checkOptions, MoldauError } from '@moldau/primitives';

/** A partition count, or an object with the partition count (default: 1) and Kafka topic configs. */
export type NewTopic =
  | number
  | {
      readonly partitions?: number;
      readonly configs?: Readonly<Record<string, string | number | boolean>>;
    };

/**
 * Creates the topic and waits until it is writable. This function is not public, because its signature would
 * expose all of the broker's types.
 * @internal
 * @throws Error with Kafka's message if the topic is invalid
 */
export async function createTopic({ context: broker }: Broker, name: string, topic: NewTopic): Promise<void> {
  if (typeof topic !== 'number')
    checkOptions(`the topic ${name}`, topic, { partitions: true, configs: true });
  const { partitions = 1, configs = {} } = typeof topic === 'number' ? { partitions: topic } : topic;
  const spec = {
    name,
    numPartitions: partitions,
    replicationFactor: -1,
    assignments: [],
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value: String(value) })),
  };
  const { config, random } = broker;
  const context = { config, random, validateOnly: false };
  const [created] = await broker.metadata.propose((image) => createTopics(image, [spec], context));
  if (created === undefined || created.errorCode !== 0)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      `cannot create topic ${name}: ${created?.errorMessage ?? `error ${created?.errorCode}`}`,
    );
  await broker.partitions.whenIdle();
}
