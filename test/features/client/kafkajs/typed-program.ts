// A typical KafkaJS application in TypeScript, which must compile against both our types and those of
// KafkaJS. The normal type check covers ours, and `typed-program.isolated.ts` covers KafkaJS.

import {
  CompressionTypes,
  Kafka,
  KafkaJSError,
  KafkaJSNumberOfRetriesExceeded,
  KafkaJSProtocolError,
  logLevel,
  PartitionAssigners,
  Partitioners,
  type Admin,
  type AdminConfig,
  type Consumer,
  type ConsumerConfig,
  type ConsumerCrashEvent,
  type ConsumerRunConfig,
  type ConsumerSubscribeTopics,
  type EachBatchPayload,
  type EachMessagePayload,
  type ICustomPartitioner,
  type IHeaders,
  type ITopicConfig,
  type KafkaConfig,
  type KafkaMessage,
  type LogEntry,
  type logCreator,
  type Message,
  type Offsets,
  type PartitionerArgs,
  type Producer,
  type ProducerBatch,
  type ProducerConfig,
  type ProducerRecord,
  type RecordMetadata,
  type SASLOptions,
  type TopicMessages,
  type TopicPartitionOffsetAndMetadata,
  type Transaction,
} from '@moldau/kafkajs';

interface CustomMessage {
  readonly a: string;
}

const creator: logCreator = (_level) => {
  return ({ namespace, level, label, log }: LogEntry): void => {
    const { message, ...extra } = log;
    if (level <= logLevel.ERROR) process.stderr.write(JSON.stringify({ namespace, label, message, extra }));
  };
};

const saslOptions: SASLOptions[] = [
  { mechanism: 'plain', username: 'my-username', password: 'my-password' },
  { mechanism: 'scram-sha-256', username: 'my-username', password: 'my-password' },
  { mechanism: 'scram-sha-512', username: 'my-username', password: 'my-password' },
  { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: 'a token' }) },
];

export const config: KafkaConfig = {
  clientId: 'producer-client',
  brokers: async () => ['localhost:9092'],
  ssl: { rejectUnauthorized: false, ca: ['a certificate'] },
  sasl: saslOptions[0]!,
  connectionTimeout: 3000,
  authenticationTimeout: 10_000,
  requestTimeout: 25_000,
  enforceRequestTimeout: true,
  retry: { initialRetryTime: 100, retries: 8, factor: 0.2, multiplier: 2, maxRetryTime: 30_000 },
  logLevel: logLevel.ERROR,
  logCreator: creator,
};

export default class ProducerFactory {
  readonly #producer: Producer;

  constructor(kafka: Kafka, options?: ProducerConfig) {
    this.#producer = kafka.producer(options);
  }

  async start(): Promise<void> {
    try {
      await this.#producer.connect();
    } catch (error) {
      if (error instanceof KafkaJSNumberOfRetriesExceeded) process.stderr.write(String(error.retryCount));
      else if (error instanceof KafkaJSProtocolError) process.stderr.write(error.type);
      else if (error instanceof KafkaJSError) process.stderr.write(String(error.retriable));
      throw error;
    }
  }

  async sendBatch(messages: readonly CustomMessage[]): Promise<RecordMetadata[]> {
    const kafkaMessages: Message[] = messages.map((message) => ({ value: JSON.stringify(message) }));
    const topicMessages: TopicMessages = { topic: 'producer-topic', messages: kafkaMessages };
    const batch: ProducerBatch = {
      topicMessages: [topicMessages],
      compression: CompressionTypes.GZIP,
      acks: -1,
    };
    return this.#producer.sendBatch(batch);
  }

  async inTransaction(record: ProducerRecord, offsets: Offsets): Promise<void> {
    const transaction: Transaction = await this.#producer.transaction();
    try {
      await transaction.send(record);
      await transaction.sendOffsets({ consumerGroupId: 'group', ...offsets });
      await transaction.commit();
    } catch {
      await transaction.abort();
    }
  }
}

export class ExampleConsumer {
  readonly #consumer: Consumer;

  constructor(kafka: Kafka, options: ConsumerConfig) {
    this.#consumer = kafka.consumer({ ...options, partitionAssigners: [PartitionAssigners.roundRobin] });
    const { CRASH, HEARTBEAT, GROUP_JOIN } = this.#consumer.events;
    this.#consumer.on(CRASH, (event: ConsumerCrashEvent) =>
      process.stderr.write(event.payload.error.message),
    );
    this.#consumer.on(HEARTBEAT, ({ timestamp }) => process.stdout.write(String(timestamp)));
    this.#consumer.on(GROUP_JOIN, ({ payload }) => process.stdout.write(payload.memberId));
  }

  async startConsumer(): Promise<void> {
    const topic: ConsumerSubscribeTopics = { topics: ['example-topic', /other-.*/i], fromBeginning: false };
    await this.#consumer.connect();
    await this.#consumer.subscribe(topic);
    const run: ConsumerRunConfig = {
      autoCommitInterval: 5000,
      autoCommitThreshold: 100,
      eachMessage: async (payload: EachMessagePayload) => {
        const { topic: name, partition, message } = payload;
        const headers: IHeaders | undefined = message.headers;
        process.stdout.write(
          `- ${name}[${partition} | ${message.offset}] / ${message.timestamp} ${Object.keys(headers ?? {}).length}`,
        );
        await payload.heartbeat();
      },
    };
    await this.#consumer.run(run);
  }

  async startBatchConsumer(): Promise<void> {
    await this.#consumer.run({
      eachBatch: async ({ batch, resolveOffset, heartbeat, isRunning, isStale }: EachBatchPayload) => {
        for (const message of batch.messages) {
          const typed: KafkaMessage = message;
          if (typed.value === null) continue;
          if (!isRunning() || isStale()) break;
          resolveOffset(message.offset);
          await heartbeat();
        }
      },
    });
  }

  async commit(offsets: TopicPartitionOffsetAndMetadata[]): Promise<void> {
    await this.#consumer.commitOffsets(offsets);
    this.#consumer.seek({ topic: 'example-topic', partition: 0, offset: '12' });
    this.#consumer.pause([{ topic: 'example-topic', partitions: [0] }]);
    this.#consumer.resume(this.#consumer.paused());
  }
}

export const customPartitioner: ICustomPartitioner = () => {
  const fallback = Partitioners.DefaultPartitioner();
  return (args: PartitionerArgs): number =>
    args.message.key === 'first' ? args.partitionMetadata[0]!.partitionId : fallback(args);
};

export async function setUp(options: AdminConfig): Promise<void> {
  const kafka = new Kafka(config);
  const admin: Admin = kafka.admin(options);
  const topics: ITopicConfig[] = [{ topic: 'example-topic', numPartitions: 3 }];
  await admin.connect();
  await admin.createTopics({ topics, waitForLeaders: true });
  const { groups } = await admin.listGroups();
  await admin.describeGroups(groups.map(({ groupId }) => groupId));
  await admin.disconnect();
}
