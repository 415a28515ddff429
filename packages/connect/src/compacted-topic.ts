// A compacted topic that holds state shared by all workers, like Kafka Connect's KafkaBasedLog. Every worker
// reads the entire topic and keeps following it.
//
//     write ──> topic ──> read loop of every worker ──> onRecord(key, value) ──> write resolves
//
// Invariants:
// - write() resolves only after this worker has applied the record.
// - Records are applied in partition order. Existing records are applied before open() resolves.

import { type Consumer, type Kafka, KafkaError, type Producer } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure } from './connector.ts';

export interface CompactedTopicSpec {
  readonly topic: string;
  /** The partition count, used if the topic must be created. */
  readonly partitions: number;
  readonly replicationFactor?: number | undefined;
}

/** The default topic for source offsets, with Kafka Connect's name and partition count. */
export const OFFSETS_TOPIC = {
  topic: 'connect-offsets',
  partitions: 25,
} as const satisfies CompactedTopicSpec;

/** A key and its value. A null value deletes the key. */
export type TopicEntry = readonly [key: string, value: unknown];

/** Applies a record. `isReplay` is true for records that existed at startup. A null value is a tombstone. */
export type RecordHandler = (key: string, value: unknown, isReplay: boolean) => void;

interface Waiter {
  readonly partition: number;
  readonly next: number;
  readonly complete: (error?: Error) => void;
}

const MAX_POLL_RECORDS = 1000;
/** How often readToEnd() checks for transaction markers, which the consumer skips without a batch. */
const MARKER_CHECK_MS = 50;
/** How often write() and readToEnd() check whether their consumer is stalled. */
const STALL_CHECK_MS = 30_000;

export class CompactedTopic {
  readonly topic: string;
  readonly partitions: number;
  /** Settles when the read loop stops. Resolves after close(), and rejects if the read loop fails. */
  readonly ended: Promise<void>;
  readonly #clock: Clock;
  readonly #admin: Kafka['admin'];
  readonly #producer: Producer;
  readonly #consumer: Consumer;
  readonly #onRecord: RecordHandler;
  /** The offset after the last applied record, by partition. */
  readonly #positions = new Map<number, number>();
  #waiters: readonly Waiter[] = [];
  #isReplay = true;
  /** Why the read loop has stopped. */
  #stopError: Error | undefined;

  private constructor(
    topic: string,
    partitions: number,
    kafka: Kafka,
    producer: Producer,
    onRecord: RecordHandler,
  ) {
    this.topic = topic;
    this.partitions = partitions;
    this.#clock = kafka.cluster.clock;
    this.#admin = kafka.admin;
    this.#producer = producer;
    this.#onRecord = onRecord;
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
   * @throws KafkaError, or ConnectorFailure if the topic is not compacted
   */
  static async open(
    kafka: Kafka,
    producer: Producer,
    spec: CompactedTopicSpec,
    onRecord: RecordHandler,
  ): Promise<CompactedTopic> {
    const partitions = await ensureTopic(kafka, spec);
    const topic = new CompactedTopic(spec.topic, partitions, kafka, producer, onRecord);
    // A crashed source of this process can have left an open transaction, which only that source aborts.
    await topic.readToEnd('read_committed').catch((error: unknown) => {
      topic.close().catch(() => {});
      throw error;
    });
    topic.#isReplay = false;
    return topic;
  }

  /**
   * Produces a record, and resolves when this worker has read it back.
   *
   * @throws KafkaError if the record cannot be produced, or `TIMED_OUT` if it cannot be read back
   */
  async write(entry: TopicEntry): Promise<void> {
    const { partition, offset } = await this.#producer.send(this.topic, toTopicRecord(entry));
    await this.#unlessStalled(this.#waitForOffset(partition, offset + 1), (reason) => {
      const message = `the record was stored, but cannot be read back: ${reason}`;
      return new KafkaError('TIMED_OUT', { message, topic: this.topic, partition, offset });
    });
  }

  async close(): Promise<void> {
    await this.#consumer.close();
  }

  /**
   * Resolves when all records up to the topic's current end offsets have been applied. By default, it waits
   * for open transactions, because committed records can follow theirs.
   *
   * @throws KafkaError if the offsets cannot be listed, or an Error if the records cannot be fetched
   */
  async readToEnd(isolation: 'read_committed' | 'read_uncommitted' = 'read_uncommitted'): Promise<void> {
    const topicPartitions = Array.from({ length: this.partitions }, (_, partition) => ({
      topic: this.topic,
      partition,
    }));
    const [begins, ends] = await Promise.all([
      this.#consumer.beginningOffsets(topicPartitions),
      this.#admin.offsets
        .list(
          topicPartitions.map((each) => ({ ...each, at: 'latest' as const })),
          { isolation },
        )
        .then((results) => results.orThrow().map(({ offset }, at) => ({ ...topicPartitions[at]!, offset }))),
    ]);
    const begin = new Map(begins.map(({ partition, offset }) => [partition, offset]));
    const nonEmpty = ends.filter(({ partition, offset }) => offset > (begin.get(partition) ?? 0));
    const checkMarkers = (): void => {
      timer = this.#clock.setTimer(MARKER_CHECK_MS, checkMarkers);
      if (this.#stopError !== undefined) return;
      for (const each of nonEmpty) this.#advance(each.partition, this.#consumer.position(each) ?? 0);
    };
    let timer = this.#clock.setTimer(0, checkMarkers);
    await this.#unlessStalled(
      Promise.all(nonEmpty.map(({ partition, offset }) => this.#waitForOffset(partition, offset))),
      (reason) => new Error(`Cannot read the topic ${this.topic} to its end: ${reason}`),
    ).finally(() => timer.cancel());
  }

  /** The consumer retries forever, for example with a rejected password, and nothing else would report it. */
  async #unlessStalled(reading: Promise<unknown>, toError: (reason: string) => Error): Promise<void> {
    const stalled = Promise.withResolvers<never>();
    const check = (): void => {
      const { status } = this.#consumer;
      if (status.state !== 'stalled') timer = this.#clock.setTimer(STALL_CHECK_MS, check);
      else stalled.reject(toError(status.reason));
    };
    let timer = this.#clock.setTimer(STALL_CHECK_MS, check);
    try {
      await Promise.race([reading, stalled.promise]);
    } finally {
      timer.cancel();
    }
  }

  #waitForOffset(partition: number, next: number): Promise<void> {
    if ((this.#positions.get(partition) ?? 0) >= next) return Promise.resolve();
    if (this.#stopError !== undefined) return Promise.reject(this.#stopError);
    return new Promise((resolve, reject) => {
      const complete = (error?: Error): void => (error === undefined ? resolve() : reject(error));
      this.#waiters = [...this.#waiters, { partition, next, complete }];
    });
  }

  async #read(): Promise<void> {
    try {
      await this.#readAll();
    } catch (error) {
      if (error instanceof KafkaError) this.#stopError = error;
      throw error;
    } finally {
      this.#stopError ??= new Error(`The worker has stopped reading ${this.topic}.`);
      for (const { complete } of this.#waiters) complete(this.#stopError);
    }
  }

  async #readAll(): Promise<void> {
    const { source } = this.#consumer;
    for (;;) {
      const batch = await source.poll(MAX_POLL_RECORDS);
      if (batch === undefined) return;
      for (const { key, value } of batch.records) this.#applyRecord(key, value);
      source.done(batch.partition, batch.nextOffset);
      this.#advance(batch.partition.partition, batch.nextOffset);
    }
  }

  #advance(partition: number, position: number): void {
    this.#positions.set(partition, position);
    const isReached = (waiter: Waiter): boolean => waiter.partition === partition && position >= waiter.next;
    const done = this.#waiters.filter(isReached);
    this.#waiters = this.#waiters.filter((waiter) => !isReached(waiter));
    for (const { complete } of done) complete();
  }

  #applyRecord(key: unknown, value: unknown): void {
    if (!(key instanceof Uint8Array)) return;
    let parsed: unknown = null;
    try {
      if (value instanceof Uint8Array) parsed = JSON.parse(Buffer.from(value).toString());
    } catch {
      // Ignore a record whose value is not JSON. Neither Moldau nor Kafka Connect writes such records.
      return;
    }
    this.#onRecord(Buffer.from(key).toString(), parsed, this.#isReplay);
  }
}

export function toTopicRecord([key, value]: TopicEntry): { key: Uint8Array; value: Uint8Array | null } {
  return { key: Buffer.from(key), value: value === null ? null : Buffer.from(JSON.stringify(value)) };
}

/** Creates the topic or verifies that it is compacted, and returns its partition count. */
async function ensureTopic(
  { admin }: Kafka,
  { topic, partitions, replicationFactor }: CompactedTopicSpec,
): Promise<number> {
  try {
    const created = await admin.topics.create({
      topic,
      partitions,
      ...(replicationFactor === undefined ? {} : { replicationFactor }),
      // Every start reads the whole topic, and the active segment is never compacted.
      configs: { 'cleanup.policy': 'compact', 'segment.bytes': String(16 * 1024 * 1024) },
    });
    return created.partitions > 0 ? created.partitions : partitions;
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== 'TOPIC_ALREADY_EXISTS') throw error;
  }
  const configs = await admin.configs.describe({ type: 'topic', name: topic }, { names: ['cleanup.policy'] });
  const policy = configs.get('cleanup.policy')?.value;
  if (policy !== 'compact')
    throw new ConnectorFailure(
      `The topic ${topic} has cleanup.policy=${policy}, so retention would delete connectors, ` +
        'offsets and statuses. Set it to compact, or configure another topic.',
    );
  return (await admin.topics.describe(topic)).partitions.length;
}
