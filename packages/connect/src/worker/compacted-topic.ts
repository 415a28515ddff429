// A compacted topic that holds state shared by all workers, like Kafka Connect's KafkaBasedLog. Every worker
// reads the entire topic and keeps following it.
//
//     write ──> topic ──> read loop of every worker ──> onRecord(key, value) ──> write resolves
//
// Invariants:
// - write() resolves only after this worker has applied the record.
// - Records are applied in partition order. Existing records are applied before open() resolves.

import { type Consumer, type Kafka, KafkaError, type Producer } from '@moldau/client';

export interface CompactedTopicPlan {
  readonly topic: string;
  /** The partition count, used if the topic must be created. */
  readonly partitions: number;
  readonly replicationFactor?: number | undefined;
}

/** The default topic for source offsets, with Kafka Connect's name and partition count. */
export const OFFSETS_TOPIC = {
  topic: 'connect-offsets',
  partitions: 25,
} as const satisfies CompactedTopicPlan;

/** A key and its value. A null value deletes the key. */
export type TopicEntry = readonly [key: string, value: unknown];

/** Applies a record. `isReplay` is true for records that existed at startup. A null value is a tombstone. */
export type TakeRecord = (key: string, value: unknown, old: boolean) => void;

interface Waiter {
  readonly partition: number;
  readonly next: number;
  readonly settle: (error?: Error) => void;
}

const MOST_RECORDS = 1000;

export class CompactedTopic {
  readonly topic: string;
  readonly partitions: number;
  /** Settles when the read loop stops. Resolves after close(), and otherwise rejects with the error. */
  readonly ended: Promise<void>;
  readonly #producer: Producer;
  readonly #consumer: Consumer;
  readonly #take: TakeRecord;
  /** The offset after the last applied record, by partition. */
  readonly #taken = new Map<number, number>();
  #waiters: readonly Waiter[] = [];
  #old = true;
  #over = false;

  private constructor(topic: string, partitions: number, kafka: Kafka, producer: Producer, take: TakeRecord) {
    this.topic = topic;
    this.partitions = partitions;
    this.#producer = producer;
    this.#take = take;
    this.#consumer = kafka.consumer({
      assign: Array.from({ length: partitions }, (_, partition) => ({ topic, partition })),
      from: 'earliest',
    });
    this.ended = this.#read();
    // Prevents an unhandled rejection. The caller observes the error through `ended`.
    this.ended.catch(() => {});
  }

  /**
   * Creates the topic if it is missing, and reads it to the end.
   *
   * @throws KafkaError, or an Error if the topic is not compacted
   */
  static async open(
    kafka: Kafka,
    producer: Producer,
    plan: CompactedTopicPlan,
    take: TakeRecord,
  ): Promise<CompactedTopic> {
    const partitions = await prepare(kafka, plan);
    const topic = new CompactedTopic(plan.topic, partitions, kafka, producer, take);
    await topic.caughtUp();
    topic.#old = false;
    return topic;
  }

  /**
   * Produces a record, and resolves when this worker has read it back.
   *
   * @throws KafkaError
   */
  async write([key, value]: TopicEntry): Promise<void> {
    const { partition, offset } = await this.#producer.send(this.topic, {
      key: Buffer.from(key),
      value: value === null ? null : Buffer.from(JSON.stringify(value)),
    });
    await this.#reached(partition, offset + 1);
  }

  async close(): Promise<void> {
    await this.#consumer.close();
  }

  /**
   * Resolves when all records that the topic has now have been applied.
   *
   * @throws KafkaError
   */
  async caughtUp(): Promise<void> {
    const all = Array.from({ length: this.partitions }, (_, partition) => ({ topic: this.topic, partition }));
    const [begins, ends] = await Promise.all([
      this.#consumer.beginningOffsets(all),
      this.#consumer.endOffsets(all),
    ]);
    const begin = new Map(begins.map(({ partition, offset }) => [partition, offset]));
    const filled = ends.filter(({ partition, offset }) => offset > (begin.get(partition) ?? 0));
    await Promise.all(filled.map(({ partition, offset }) => this.#reached(partition, offset)));
  }

  #reached(partition: number, next: number): Promise<void> {
    if ((this.#taken.get(partition) ?? 0) >= next) return Promise.resolve();
    if (this.#over) return Promise.reject(this.#noMore());
    return new Promise((resolve, reject) => {
      const settle = (error?: Error): void => (error === undefined ? resolve() : reject(error));
      this.#waiters = [...this.#waiters, { partition, next, settle }];
    });
  }

  #noMore(): Error {
    return new Error(`The worker has stopped reading ${this.topic}.`);
  }

  async #read(): Promise<void> {
    try {
      await this.#readAll();
    } finally {
      this.#over = true;
      for (const { settle } of this.#waiters) settle(this.#noMore());
    }
  }

  async #readAll(): Promise<void> {
    const { source } = this.#consumer;
    for (;;) {
      const taken = await source.take(MOST_RECORDS);
      if (taken === undefined) return;
      for (const { key, value } of taken.records) this.#takeOne(key, value);
      source.done(taken.partition, taken.nextOffset);
      this.#taken.set(taken.partition.partition, taken.nextOffset);
      const reached = ({ partition, next }: Waiter): boolean => (this.#taken.get(partition) ?? 0) >= next;
      const done = this.#waiters.filter(reached);
      this.#waiters = this.#waiters.filter((waiter) => !reached(waiter));
      for (const { settle } of done) settle();
    }
  }

  #takeOne(key: unknown, value: unknown): void {
    if (!(key instanceof Uint8Array)) return;
    let parsed: unknown = null;
    try {
      if (value instanceof Uint8Array) parsed = JSON.parse(Buffer.from(value).toString());
    } catch {
      // Ignore a record that is not JSON. Neither Moldau nor Kafka Connect wrote it.
      return;
    }
    this.#take(Buffer.from(key).toString(), parsed, this.#old);
  }
}

/** Creates the topic or verifies that it is compacted, and returns its partition count. */
async function prepare(
  { admin }: Kafka,
  { topic, partitions, replicationFactor }: CompactedTopicPlan,
): Promise<number> {
  try {
    const made = await admin.topics.create({
      topic,
      partitions,
      ...(replicationFactor === undefined ? {} : { replicationFactor }),
      configs: { 'cleanup.policy': 'compact' },
    });
    return made.partitions > 0 ? made.partitions : partitions;
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== 'TOPIC_ALREADY_EXISTS') throw error;
  }
  const settings = await admin.configs.describe(
    { type: 'topic', name: topic },
    { names: ['cleanup.policy'] },
  );
  const policy = settings.get('cleanup.policy')?.value;
  if (policy !== 'compact')
    throw new Error(
      `The topic ${topic} has cleanup.policy=${policy}, so retention would delete connectors, ` + 'offsets and statuses. Set it to compact, or configure another topic.',
    );
  return (await admin.topics.describe(topic)).partitions.length;
}
