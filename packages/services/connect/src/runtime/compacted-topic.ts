// A compacted topic that holds state shared by all workers, like Kafka Connect's KafkaBasedLog. Every worker
// reads the entire topic and keeps following it.
//
//     write ──> topic ──> read loop of every worker ──> onRecord(key, value) ──> write resolves
//
// Invariants:
// - write() resolves only after this worker has applied the record.
// - Records are applied in partition order. Existing records are applied before open() resolves.
// - After a failover or a restore has removed applied records, the topic is read again. The handler then gets
//   a tombstone for each key and all current records, in one synchronous step.
// - Once the topic was deleted, nothing more is applied, and every call fails.

import { type Kafka, KafkaError, type Producer, type StoredRecord } from '@moldau/client';
import {
  ensureStateTopic,
  messageOf,
  recordsOf,
  StaleStateError,
  StateReader,
  SupervisedLoop,
} from '@moldau/client/service';
import { ConnectorFailure } from '../api/connector.ts';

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

/** Applies a record. `isReplay` is true while the whole topic is loaded. A null value is a tombstone. */
export type RecordHandler = (key: string, value: unknown, isReplay: boolean) => void;

type Reading = (reader: StateReader) => Promise<void>;

export class CompactedTopic {
  readonly topic: string;
  readonly partitions: number;
  /** How often the state was replaced, because the log had lost records. */
  reloads = 0;
  readonly #cluster: Kafka['cluster'];
  readonly #producer: Producer;
  #reader: StateReader;
  /** The keys that have a value. */
  readonly #keys = new Set<string>();
  /** What the new reader has read, during a reload. */
  #reloaded: Map<string, unknown> | undefined;
  readonly #onRecord: RecordHandler;
  /** Its reason is the error for later calls. */
  readonly #stopped = new AbortController();
  #following: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;

  private constructor(
    topic: string,
    partitions: number,
    kafka: Kafka,
    producer: Producer,
    onRecord: RecordHandler,
  ) {
    this.topic = topic;
    this.partitions = partitions;
    this.#cluster = kafka.cluster;
    this.#producer = producer;
    this.#onRecord = onRecord;
    this.#reader = this.#createReader();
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
    await topic.readToEnd('last-stable').catch(async (error: unknown) => {
      await topic.close();
      throw error;
    });
    topic.#following = topic.#follow();
    // Prevents an unhandled rejection. The caller observes the error through `ended`.
    topic.#following.catch(() => {});
    return topic;
  }

  /** Settles when the read loop stops. Resolves after close(), and rejects if the read loop fails. */
  get ended(): Promise<void> {
    return this.#following!;
  }

  /**
   * Produces a record, and resolves when this worker has read it back.
   *
   * @throws KafkaError if the record cannot be produced, or `TIMED_OUT` if it cannot be read back
   */
  async write(entry: TopicEntry): Promise<void> {
    await this.readTo(await this.#producer.send(this.topic, toTopicRecord(entry)));
  }

  /**
   * Resolves when this worker has read a record.
   *
   * @throws KafkaError `TIMED_OUT`
   */
  async readTo({ partition, offset }: StoredRecord): Promise<void> {
    await this.#read(
      (reader) => reader.readTo(partition, offset + 1),
      (reason) => {
        const message = `the record was stored, but cannot be read back: ${reason}`;
        return new KafkaError('TIMED_OUT', { message, topic: this.topic, partition, offset });
      },
    );
  }

  async close(): Promise<void> {
    this.#stopped.abort(new Error(`The worker has stopped reading ${this.topic}.`));
    await this.#following?.catch(() => {});
  }

  /**
   * Resolves when all records up to the topic's current end offsets have been applied. By default, it waits
   * for open transactions, because committed records can follow theirs.
   *
   * @throws KafkaError, or ConnectorFailure if the topic was deleted
   */
  readToEnd(end: 'last-stable' | 'high-watermark' = 'high-watermark'): Promise<void> {
    return this.#read(
      (reader) => reader.readToEnd(end),
      (reason) => {
        const message = `cannot read the topic ${this.topic} to its end: ${reason}`;
        return new KafkaError('TIMED_OUT', { message, retriable: true });
      },
    );
  }

  /** @param toTimeout returns the error for a transient failure that has lasted too long */
  async #read(reading: Reading, toTimeout: (reason: string) => Error): Promise<void> {
    const { signal } = this.#stopped;
    try {
      signal.throwIfAborted();
      await this.#readOrReload(reading);
    } catch (error) {
      if (error instanceof StaleStateError) this.#fail(error);
      signal.throwIfAborted();
      throw isTemporary(error) ? toTimeout(messageOf(error)) : error;
    }
  }

  async #readOrReload(reading: Reading): Promise<void> {
    for (;;) {
      const reader = this.#reader;
      try {
        if (this.#reloaded !== undefined) await this.#reload(reader);
        await reading(reader);
        if (reader === this.#reader) return;
      } catch (error) {
        if (!(error instanceof StaleStateError) || error.code === 'TOPIC_DELETED') throw error;
        if (reader !== this.#reader) continue;
        this.#reloaded = new Map();
        this.#reader = this.#createReader();
      }
    }
  }

  /** Concurrent calls share the reader, and the first one to finish replaces the state. */
  async #reload(reader: StateReader): Promise<void> {
    await reader.readToEnd('last-stable');
    const entries = this.#reloaded;
    if (reader !== this.#reader || entries === undefined) return;
    this.#reloaded = undefined;
    this.reloads++;
    for (const key of this.#keys) this.#deliver(key, null, true);
    for (const [key, value] of entries) this.#deliver(key, value, true);
    this.#cluster.logger.warn(
      { event: 'connect.state_reloaded', topic: this.topic },
      'an internal topic has lost records, continuing with its current state',
    );
  }

  #createReader(): StateReader {
    const reader: StateReader = new StateReader(this.#cluster, {
      topic: this.topic,
      partitions: Array.from({ length: this.partitions }, (_, partition) => partition),
      signal: this.#stopped.signal,
      apply: (batch) => {
        if (reader !== this.#reader) return;
        for (const { key, value } of recordsOf(batch)) this.#applyRecord(key, value);
      },
    });
    return reader;
  }

  async #follow(): Promise<void> {
    const { clock, random, closed } = this.#cluster;
    const signal = AbortSignal.any([this.#stopped.signal, closed]);
    const loop = new SupervisedLoop({ clock, random, signal, retryIf: isTemporary });
    await loop
      .repeat(() => this.#readOrReload((reader) => reader.poll()))
      .catch((error: unknown) => this.#fail(error));
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #fail(cause: unknown): void {
    const error =
      cause instanceof StaleStateError
        ? new ConnectorFailure(
            `The topic ${this.topic} was deleted, or the brokers were restored to before it existed. ` +
              'Restart the worker process. Restarting a connector or a task does not load the topic again.',
            { cause },
          )
        : cause;
    this.#failure ??= { error };
    this.#stopped.abort(error);
  }

  #applyRecord(key: Uint8Array | null, value: Uint8Array | null): void {
    if (key === null) return;
    let parsed: unknown = null;
    try {
      if (value !== null) parsed = JSON.parse(Buffer.from(value).toString());
    } catch {
      // Ignore a record whose value is not JSON. Neither Moldau nor Kafka Connect writes such records.
      return;
    }
    const text = Buffer.from(key).toString();
    if (this.#reloaded === undefined) this.#deliver(text, parsed, this.#following === undefined);
    else this.#reloaded.set(text, parsed);
  }

  #deliver(key: string, value: unknown, isReplay: boolean): void {
    if (value === null) this.#keys.delete(key);
    else this.#keys.add(key);
    this.#onRecord(key, value, isReplay);
  }
}

export function toTopicRecord([key, value]: TopicEntry): { key: Uint8Array; value: Uint8Array | null } {
  return { key: Buffer.from(key), value: value === null ? null : Buffer.from(JSON.stringify(value)) };
}

/** An operator can repair a rejected password while the worker runs. */
function isTemporary(error: unknown): boolean {
  if (!(error instanceof KafkaError)) return false;
  return error.retriable || error.code === 'CONNECTION_FAILED' || error.code === 'SASL_AUTHENTICATION_FAILED';
}

/** Creates the topic or verifies that it is compacted, and returns its partition count. */
async function ensureTopic(
  kafka: Kafka,
  { topic, partitions, replicationFactor }: CompactedTopicSpec,
): Promise<number> {
  // Every start reads the whole topic, and the active segment is never compacted.
  const configs = { 'segment.bytes': 16 * 1024 * 1024 };
  const spec = {
    topic,
    partitions,
    configs,
    ...(replicationFactor === undefined ? {} : { replicationFactor }),
  };
  try {
    return await ensureStateTopic(kafka, spec);
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== 'INVALID_CONFIG') throw error;
    throw new ConnectorFailure(error.message, { cause: error });
  }
}
