// The connector SDK. `defineSink` and `defineSource` create a connector with a validated, typed config.
//
//     export default defineSink({
//       name: 'slack',
//       doc: 'posts records to a Slack channel',
//       configDef: { url: url('the webhook') },
//       open: ({ config }) => ({
//         async write(records) {
//           for (const { value } of records)
//             await fetch(config.url, { method: 'POST', body: JSON.stringify({ text: value }) });
//         },
//       }),
//     });
//
// `write` resolves once the destination has stored the records. Their offsets are committed only after that,
// so each record is delivered at least once. A connector reports a failure according to its cause:
//
//     bad record         reject(record, reason), or throw RecordError   follows errors.tolerance
//     destination down   throw RetriableError                           retried with backoff
//     misconfiguration   throw ConnectorFailure                         the task fails with this message
//     bug                any other error                                the task fails with a stack trace
//
// An unhandled rejection or exception in a connector's background work also fails only its task.

import type { Headers, HeadersToSend, Logger, StoredRecord, TopicPartition } from '@moldau/client';
import { checkOptions, MoldauError } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import type { DataSchema } from '@moldau/schemas/data/schema';
import type { RawConfig } from './config/parse-config.ts';
import type { ConfigDef, ParsedConfig } from './config/config-def.ts';

/** A record that a sink writes to its destination. */
export interface SinkRecord extends TopicPartition {
  /** The topic that the record was read from, if a transform has changed `topic`. */
  readonly originalTopic?: string | undefined;
  readonly offset: number;
  /**
   * Distinguishes records that have the same offset, because the log was rewound or recreated between them.
   * Only a sink that stores its history gets it. Default: 0. See `uniqueOffset`.
   */
  readonly generation?: number | undefined;
  /** Milliseconds since the Unix epoch, or -1 if the record has no timestamp. */
  readonly timestamp: number;
  /** The key after conversion: a JSON value, a string or bytes. The same applies to `value`. */
  readonly key: unknown;
  readonly value: unknown;
  /** The schema of the key, if the converter provides one. The same applies to `valueSchema`. */
  readonly keySchema?: DataSchema | undefined;
  readonly valueSchema?: DataSchema | undefined;
  readonly headers: Headers;
}

/** Marks a record as permanently unwritable. The record is then handled according to errors.tolerance. */
export type RejectRecord = (record: SinkRecord, reason: unknown) => void;

export interface WriteContext {
  readonly reject: RejectRecord;
  /** Aborted when the partition is reassigned to another worker. The sink can then abandon the write. */
  readonly signal: AbortSignal;
}

/** A sink whose records are durable in the destination as soon as `write` resolves. */
export interface SinkWriter {
  /**
   * Writes records of one partition, in offset order. Calls for different partitions can run concurrently.
   */
  write(records: readonly SinkRecord[], context: WriteContext): Promise<void>;
  /** Provide it if ids or versions in the destination come from offsets, and use `uniqueOffset` for them. */
  readonly histories?: HistoryStore | undefined;
  /** Provide it, with `histories`, to delete the rows that lost records have inserted. */
  readonly trackInserts?: ((partition: TopicPartition, signal: AbortSignal) => InsertTracker) | undefined;
  close?(): Promise<void> | void;
}

/** Remembers the rows that the records of one partition insert. See `PartitionWriter.undoInserts`. */
export interface InsertTracker {
  /** Called before the records are written. */
  add(records: readonly SinkRecord[], generation: number): Promise<void>;
  undo(lost: LostRecords, generation: number): Promise<UndoneInserts | undefined>;
}

/** The records that a destination has received, but that the log has lost or aborted since. */
export interface LostRecords {
  readonly offset: number;
  /** Where the destination continues. The records from `offset` up to here are aborted. */
  readonly resumeOffset: number;
  /** False if the log has only aborted the records, so that the generation stays. */
  readonly isRewind: boolean;
}

export interface UndoneInserts {
  readonly deletedRows: number;
  /** True if the destination can still have rows that lost records have inserted. */
  readonly keepsRows: boolean;
  /** True if this call or an earlier one has deleted rows. The runtime then reads from the rewind on. */
  readonly hasEverDeleted: boolean;
}

/** Keeps one text for each partition in the destination. The runtime stores it before it writes records. */
export interface HistoryStore {
  /** Resolves to undefined if nothing is stored. */
  read(partition: TopicPartition, signal: AbortSignal): Promise<string | undefined>;
  write(partition: TopicPartition, history: StoredHistory, signal: AbortSignal): Promise<void>;
}

export interface StoredHistory {
  readonly text: string;
  /** Is higher for a later history, so that a former owner of the partition can be ignored. */
  readonly version: bigint;
}

/** Where a `PartitionWriter` continues, after the runtime has checked its history against the log. */
export interface WriterStart {
  /** The writer's new `position`. It is lower than the stored one if the log was rewound. */
  readonly position: number;
  /** The number of rewinds that the destination has seen. See `uniqueOffset`. */
  readonly generation: number;
  /** Returns the text to store atomically with an offset. It covers all records passed to put() so far. */
  readonly history: () => string;
}

/** A sink that buffers records before they become durable, for example in a file. */
export interface BufferingSinkWriter {
  /** Called when a partition is assigned to this worker, and again after a failure. */
  openPartition(partition: TopicPartition, signal: AbortSignal): Promise<PartitionWriter>;
  /** If true, a partition is opened for `undoInserts` even if it has no new record. */
  readonly undoesInserts?: boolean | undefined;
  close?(): Promise<void> | void;
}

/** Buffers and flushes the records of one partition. The runtime never calls its methods concurrently. */
export interface PartitionWriter {
  /**
   * The offset of the first record that the destination does not have yet, or 0 if the destination has no
   * records. The runtime skips earlier records.
   */
  readonly position: number;
  /** The text of `WriterStart.history` that was stored with `position`, if any. */
  readonly history?: string | undefined;
  /**
   * Called once before the first put(). If a writer that has a `position` lacks this method, its task fails
   * when the log ends before that position.
   */
  start?(start: WriterStart): void;
  /**
   * Stores the history, and deletes the rows that lost records have inserted, if their source sends them
   * again. It is called between start() and the first put(), possibly several times for the same records.
   *
   * @returns undefined if the destination has never had such a row
   */
  undoInserts?(lost: LostRecords): Promise<UndoneInserts | undefined>;
  /**
   * Buffers records. If this method throws, the writer is discarded. After a RetriableError, a new writer
   * receives all records starting at the last durable offset.
   *
   * @param nextOffset the offset after the last record
   * @param reject marks a record as permanently unwritable. It can be called only until the next flush() has
   *   resolved, because the records' original bytes are released then.
   * @param flushDeadLetters stores the dead letters of rejected records, and throws if the task must fail at
   *   a rejected record. If you reject records later, in flush(), await this before the destination's offset
   *   moves past them.
   */
  put(
    records: readonly SinkRecord[],
    nextOffset: number,
    reject: RejectRecord,
    flushDeadLetters: () => Promise<void>,
  ): Promise<void>;
  /**
   * Flushes the records that are due, or all records if `force` is true. Called after each put() and every
   * second. After a RetriableError, flush() is called again, so throw that error only if the buffered records
   * are still intact. Otherwise throw RewindError.
   *
   * @returns the offset before which the destination has every record
   */
  flush(force: boolean): Promise<number>;
  /** Drops the buffered records that have not been flushed. */
  discard(): Promise<void>;
}

export interface ConnectorContext<S extends ConfigDef> {
  /** The connector's name in the configuration. */
  readonly name: string;
  readonly config: ParsedConfig<S>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /**
   * The local paths that a worker lets its connectors use. Undefined allows every path. Pass it to
   * `openAllowedFile` or `readAllowedFile`.
   */
  readonly allowedPaths: readonly string[] | undefined;
}

export interface SinkContext<S extends ConfigDef> extends ConnectorContext<S> {
  /**
   * Produces a record, such as a delivery report, to the Kafka cluster that the sink consumes from.
   *
   * @throws RetriableError if the cluster is unavailable, or ConnectorFailure if the cluster rejects the
   *   record
   */
  readonly produce: (topic: string, record: { value: Uint8Array; headers: HeadersToSend }) => Promise<void>;
  /**
   * Returns the current number of partitions of a topic.
   *
   * @throws RetriableError
   */
  readonly countPartitions: (topic: string) => Promise<number>;
  /** Present if the sink is opened only to validate its config. See `SinkDefinition.supportsDryRun`. */
  readonly dryRun?: DryRun | undefined;
}

/** What a sink would receive, for checking that the destination can store it. */
export interface DryRun {
  /** The topics of the records after the transforms, as far as they are known. */
  readonly topics: readonly string[];
  /** One recent record of each topic that has records. */
  readonly records: readonly SinkRecord[];
  readonly reject: RejectRecord;
}

/** How a RetriableError is retried. Retries also stop when `errors.retry.timeout` expires. */
export interface RetryPolicy {
  /** Consecutive retries after which the task fails. Default: unlimited. */
  readonly maxRetries?: number | undefined;
  /** Delay before the first retry, in ms. It doubles up to `errors.retry.delay.max.ms`. Default: 100. */
  readonly initialBackoff?: number | undefined;
}

/** What the definitions of sinks and sources have in common. */
interface BaseDefinition<S extends ConfigDef> {
  readonly name: string;
  readonly doc: string;
  readonly configDef: S;
  /** Other values of `connector.class` that select this connector, such as Java class names. */
  readonly aliases?: readonly string[];
  /**
   * Configs of the Kafka Connect connectors named in `aliases` that this one ignores with a warning. Maps
   * each name to the reason why the config has no effect. A name that ends with a dot is a prefix.
   */
  readonly ignoredConfigs?: Readonly<Record<string, string>>;
  /**
   * Configs that are rejected because ignoring them would change the result. Maps each name to the reason. A
   * name that ends with a dot is a prefix.
   */
  readonly unsupported?: Readonly<Record<string, string>>;
  /**
   * Configs that are accepted only with the value `false` or `none`. Maps each name to the reason why other
   * values are rejected.
   */
  readonly mustBeOff?: Readonly<Record<string, string>>;
  /** Rewrites another vendor's config to this connector's keys, and appends validation errors to `errors`. */
  translate?(raw: RawConfig, errors: string[]): RawConfig;
  /** Returns the defaults that depend on the class name or on other configs, as raw config values. */
  defaults?(raw: RawConfig): RawConfig;
  /** Returns warnings about valid configs that have no effect in this combination. */
  warnings?(config: ParsedConfig<S>): readonly string[];
  /**
   * Validates combinations of configs, and returns one message per error.
   *
   * @param raw the unparsed config, including the keys of converters and transforms
   */
  check?(config: ParsedConfig<S>, raw: RawConfig): readonly string[];
}

export interface SinkDefinition<S extends ConfigDef = ConfigDef> extends BaseDefinition<S> {
  readonly kind: 'sink';
  retryPolicy?(config: ParsedConfig<S>): RetryPolicy;
  /**
   * True if the destination stores the offsets. The consumer group's committed offsets then only report
   * progress, and the stored offsets take precedence. Moving the offsets back is refused unless the sink has
   * `resetOffsets`.
   */
  readonly storesOffsets?: boolean;
  /**
   * Deletes the offsets stored in the destination, so that the consumer group's offsets apply again. Called
   * while the connector is stopped.
   *
   * @param partitions the partitions to reset, or undefined for all
   */
  resetOffsets?(
    context: ConnectorContext<S>,
    partitions: readonly TopicPartition[] | undefined,
  ): Promise<void>;
  /** Returns the maximum number of records per call of `write`. Default: 1000. */
  batchSize?(config: ParsedConfig<S>): number;
  /**
   * True if `open` changes nothing in the destination when its context has `dryRun`. A worker then opens and
   * closes the sink to validate a config, and reports any error that `open` throws.
   */
  readonly supportsDryRun?: boolean;
  /**
   * If the sink will authenticate with the worker's own credentials, such as its AWS role, returns the name
   * of the config that holds the endpoint's URL. A worker rejects a URL that its operator has not allowed.
   */
  workerCredentialsEndpoint?(config: ParsedConfig<S>): string | undefined;
  /** Connects to the destination and verifies that it is usable. */
  open(context: SinkContext<S>): SinkWriter | BufferingSinkWriter | Promise<SinkWriter | BufferingSinkWriter>;
}

/**
 * A record that a source produces. If no converter is configured, objects are sent as JSON and strings as
 * UTF-8.
 */
export interface SourceRecord {
  /** The destination topic. Default: the connector's `topic` config. */
  readonly topic?: string;
  readonly key?: unknown;
  readonly value: unknown;
  /**
   * The schema of the key. A converter that writes schemas uses this schema, or else looks one up in a schema
   * registry. The same applies to `valueSchema`.
   */
  readonly keySchema?: DataSchema;
  readonly valueSchema?: DataSchema;
  readonly headers?: HeadersToSend;
  readonly timestamp?: number;
  /** The destination partition. Default: the producer's partitioner chooses it from the key. */
  readonly partition?: number;
  /** True if the key and the value are bytes or null, which bypass the transforms and the converters. */
  readonly isSerialized?: boolean;
}

export interface SourceContext<S extends ConfigDef> extends ConnectorContext<S> {
  /** Aborted when the connector is stopping. */
  readonly signal: AbortSignal;
  /**
   * Returns the source offsets. They are preserved when the connector restarts or moves to another worker.
   * The first call reads the offsets topic.
   */
  readonly offsets: () => Promise<SourceOffsets>;
  /**
   * Starts exactly-once delivery. It fences any earlier instance of this source, aborts its open transaction
   * and reads the committed offsets. Use it instead of `offsets` and `send`.
   *
   * @throws RetriableError if the cluster is unavailable
   */
  readonly transactions: () => Promise<SourceTransactions>;
  /**
   * Produces a record. Resolves once the brokers have acknowledged it. Resolves to undefined if a transform
   * dropped the record.
   *
   * @throws RetriableError if the cluster is unavailable. The record might have been stored. Any other error
   *   is permanent.
   */
  readonly send: (record: SourceRecord) => Promise<StoredRecord | undefined>;
}

/** A position within a source partition, for example `{ position: 1024 }`. */
export type SourceOffset = Readonly<Record<string, unknown>>;

/** Identifies what a source reads from, for example `{ filename: 'access.log' }`. */
export type SourcePartition = Readonly<Record<string, unknown>>;

/** The stored offsets of one source connector. */
export interface SourceOffsets {
  /** Returns the last stored offset, or undefined if there is none. */
  get(sourcePartition: SourcePartition): SourceOffset | undefined;
  /**
   * Stores an offset, or deletes it if `offset` is null. Resolves when the change is durable.
   *
   * @throws RetriableError if the cluster is unavailable, or KafkaError if it rejects the write
   */
  set(sourcePartition: SourcePartition, offset: SourceOffset | null): Promise<void>;
}

/**
 * Writes records and source offsets atomically (KIP-618). `read_committed` consumers see each record exactly
 * once, provided that the source resumes from the offsets that `get` returns.
 */
export interface SourceTransactions {
  /** Returns the last committed offset, or undefined if there is none. */
  get(sourcePartition: SourcePartition): SourceOffset | undefined;
  /**
   * Creates a topic before its first record, so that consumers find it. Does nothing without
   * `topic.creation.default.partitions`, or if a transform could route the records elsewhere.
   *
   * @throws RetriableError
   */
  createTopic(topic: string): Promise<void>;
  /**
   * Runs `body` in a Kafka transaction, which commits when `body` returns and aborts when it throws. Run one
   * transaction at a time, and end each within 60 s.
   *
   * @throws RetriableError if the cluster is unavailable, or if another process has started this source. The
   *   transaction might have committed. Call `transactions()` again, and resume from its offsets.
   * @throws the error of `body` or of a record. The transaction has then been aborted.
   */
  run<T>(body: (transaction: SourceTransaction) => Promise<T> | T): Promise<T>;
  /**
   * Returns the states to which a failover or a restore would take the cluster. To resume exactly, a
   * source keeps the input of its later transactions. Call it between transactions.
   *
   * @throws RetriableError if the cluster is unavailable, or has already lost committed offsets. Call
   *   `transactions()` again, and resume from its offsets.
   */
  findRecoveryPoints(): Promise<readonly RecoveryPoint[]>;
  readonly topics: SourceTopics;
  /** The id of the latest transaction's producer. A failover always changes it, and a restart rarely does. */
  readonly producerId: number;
}

export interface RecoveryPoint {
  readonly kind: 'standby' | 'backup';
  /** The copy has the transactions that had committed before this monotonic time. Undefined if unknown. */
  readonly timeMs: number | undefined;
}

/** Lets a source repair its topics. The asynchronous methods throw RetriableError or KafkaError. */
export interface SourceTopics {
  findTransformEffect(topic: string): TransformEffect;
  /** Omits the topics that do not exist, or that the source may not describe. */
  describe(topics: readonly string[]): Promise<TopicExtents>;
  /** Yields the keys of the committed records, one partition after the other. A batch can be empty. */
  readKeys(topic: string): AsyncIterator<readonly StoredKey[], void>;
  /** Checks records that the source has committed. It fetches only those whose leader epoch has changed. */
  checkRecords(records: readonly WrittenRecord[]): Promise<readonly RecordCheck[]>;
  /**
   * Finds the committed transactions of the producers other than the source's current one.
   *
   * @param starts the first offset to read, by partition. Default: the start of the log.
   * @returns undefined if the source may not read the topic, or if that would take too long
   */
  findCommitted(topic: string, starts: ReadonlyMap<number, number>): Promise<CommittedRange[] | undefined>;
}

/** The first and the last record of a producer in a partition. */
export interface CommittedRange {
  readonly partition: number;
  readonly producerId: number;
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface WrittenRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** -1 if the record is known to be `cleaned`. Only the end of the log is then checked. */
  readonly producerId: number;
  /** The partition's leader epoch when it was known to have the record, or -1 if that is unknown. */
  readonly leaderEpoch: number;
}

export interface RecordCheck {
  /**
   * - `cleaned`: retention or compaction has removed the offset.
   * - `lost`: the record is missing or aborted, or another record has its offset.
   * - `denied`: the leader epoch has changed, and the source may not read the topic.
   * - `undecided`: an open transaction hides the record.
   */
  readonly state: 'present' | 'cleaned' | 'lost' | 'no-topic' | 'denied' | 'undecided';
  /** The partition's current leader epoch, or -1 if it is unknown. */
  readonly leaderEpoch: number;
}

export interface TopicExtents {
  readonly clusterId: string | null;
  readonly topics: ReadonlyMap<string, TopicExtent>;
}

/** The offsets are sums over all partitions. */
export interface TopicExtent {
  readonly id: string | undefined;
  readonly startOffset: number;
  readonly endOffset: number;
}

export interface StoredKey {
  readonly partition: number;
  /** Undefined if the key converter cannot read the key. */
  readonly key: unknown;
  readonly isTombstone: boolean;
}

/**
 * What the transforms do to the records of one topic. With `changes-keys`, the key or the topic can change.
 * With `makes-events`, the records are those of an outbox table.
 */
export type TransformEffect = 'keeps-keys' | 'changes-keys' | 'makes-events';

/** An open transaction of a source. */
export interface SourceTransaction {
  /**
   * Adds records to the transaction. Await it before the next call. It waits for the brokers to acknowledge
   * the previous call's records, which bounds the memory.
   *
   * @param reject receives a record that a transform or converter rejects. Default: the call rejects.
   */
  send(
    records: readonly SourceRecord[],
    reject?: (record: SourceRecord, error: Error) => void,
  ): Promise<void>;
  /** Waits for the brokers to acknowledge the records, and returns the last one in each partition. */
  flush(): Promise<readonly WrittenRecord[]>;
  /** Stores an offset when the transaction commits, or deletes it if `offset` is null. */
  setOffset(sourcePartition: SourcePartition, offset: SourceOffset | null): void;
}

export interface SourceDefinition<S extends ConfigDef = ConfigDef> extends BaseDefinition<S> {
  readonly kind: 'source';
  /**
   * Checks the external system without changing it. Returns one message for each problem that would stop the
   * source. A message names the responsible config in double quotes.
   */
  verify?(context: ConnectorContext<S>): Promise<readonly string[]>;
  /** What the source keeps in the external system while it is not running, such as a replication slot. */
  readonly resources?: {
    /** Returns a noun phrase, such as `the replication slot shop`. */
    describe(config: ParsedConfig<S>): string;
    /**
     * Deletes the resources, if they exist. The source has been asked to stop.
     *
     * @param hasOffsets false if the source has never run, so that the resources can belong to another
     */
    release(context: ConnectorContext<S>, hasOffsets: boolean): Promise<void>;
  };
  /** Starts the source, and returns a handle that stops it. */
  open(context: SourceContext<S>): Promise<RunningSource>;
}

export interface SourceProgress {
  /** What is being read, such as the name of a table. */
  readonly subject: string;
  /** The number of records that have been read. */
  readonly done: number;
  /** The estimated number of records, if it is known. */
  readonly total: number | undefined;
}

export interface RunningSource {
  /** The address that the source listens on, if any. */
  readonly address?: string;
  /**
   * A promise that settles if the source stops on its own, without close(). It rejects with the cause if the
   * source failed. Omit it if the source cannot stop on its own.
   */
  readonly ended?: Promise<void>;
  /** The error that the source is currently retrying, if any. The task is then reported as `stalled`. */
  readonly lastError?: string | undefined;
  /** How the topics can differ from the external system, although the source is running. */
  readonly warning?: string | undefined;
  /** The progress of a finite part of the work, such as a snapshot. */
  readonly progress?: SourceProgress | undefined;
  /** The bytes of its log that the external system retains for this source. */
  readonly retainedBytes?: number | undefined;
  /**
   * Stops the source. It is also called after a failure. Once it has resolved, or 30 s after the stop began,
   * `send` and `offsets.set` reject.
   */
  close(): Promise<void>;
}

export type ConnectorDefinition = SinkDefinition | SourceDefinition;

const DEFINITION_RULES = {
  name: true,
  doc: true,
  configDef: true,
  aliases: true,
  ignoredConfigs: true,
  unsupported: true,
  mustBeOff: true,
  translate: true,
  defaults: true,
  warnings: true,
  check: true,
  open: true,
  kind: 'ignored',
} as const;

/** Defines a sink connector, which writes records from Kafka topics to an external system. */
export function defineSink<const S extends ConfigDef>(
  definition: { readonly configDef: S } & Omit<SinkDefinition<NoInfer<S>>, 'kind' | 'configDef'>,
): SinkDefinition<S> {
  checkOptions('defineSink()', definition as unknown as Omit<SinkDefinition, 'kind'>, {
    ...DEFINITION_RULES,
    retryPolicy: true,
    storesOffsets: 'boolean',
    resetOffsets: true,
    batchSize: true,
    supportsDryRun: 'boolean',
    workerCredentialsEndpoint: true,
  });
  return { ...definition, kind: 'sink' };
}

/** Defines a source connector, which produces records from an external system to Kafka topics. */
export function defineSource<const S extends ConfigDef>(
  definition: { readonly configDef: S } & Omit<SourceDefinition<NoInfer<S>>, 'kind' | 'configDef'>,
): SourceDefinition<S> {
  checkOptions('defineSource()', definition as unknown as Omit<SourceDefinition, 'kind'>, {
    ...DEFINITION_RULES,
    verify: true,
    resources: { describe: true, release: true },
  });
  return { ...definition, kind: 'source' };
}

/**
 * Returns a number that identifies a record within its partition, and is higher for later records, even if
 * the log was rewound. It is `generation * 10^15 + offset`, so it equals the offset until the first rewind.
 */
export function uniqueOffset({ generation = 0, offset }: Pick<SinkRecord, 'generation' | 'offset'>): bigint {
  return BigInt(generation) * 1_000_000_000_000_000n + BigInt(offset);
}

/**
 * The destination is temporarily unavailable. The runtime retries with backoff until errors.retry.timeout
 * expires. No other error is retried. Corresponds to Kafka Connect's RetriableException.
 */
export class RetriableError extends MoldauError {
  static {
    this.brand('RetriableError');
  }

  override readonly name: string = 'RetriableError';

  constructor(message?: string, options?: ErrorOptions) {
    super('UNAVAILABLE', message, options);
  }
}

/**
 * The destination can never store this record as it is. The record is handled according to errors.tolerance.
 * If `SinkWriter.write` throws this, the runtime bisects the batch to find the record. Corresponds to Kafka
 * Connect's DataException.
 */
export class RecordError extends MoldauError {
  static {
    this.brand('RecordError');
  }

  override readonly name: string = 'RecordError';

  constructor(message?: string, options?: ErrorOptions) {
    super('RECORD_REJECTED', message, options);
  }
}

/**
 * A permanent failure that the operator must fix, such as wrong credentials. The task fails with this
 * message.
 */
export class ConnectorFailure extends MoldauError {
  static {
    this.brand('ConnectorFailure');
  }

  override readonly name = 'ConnectorFailure';

  constructor(message?: string, options?: ErrorOptions) {
    super('CONNECTOR_FAILED', message, options);
  }
}

/**
 * Thrown by a `PartitionWriter` whose buffered records are no longer usable. The runtime discards the writer,
 * opens a new one, and reads the partition again from the last durable offset. The runtime backs off first if
 * the `cause` is a RetriableError, or if the partition has made no progress since the previous rewind.
 */
export class RewindError extends MoldauError {
  static {
    this.brand('RewindError');
  }

  override readonly name = 'RewindError';

  constructor(message?: string, options?: ErrorOptions) {
    super('REWIND_REQUIRED', message, options);
  }
}
