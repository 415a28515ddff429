// What a connector is: `defineSink` and `defineSource` make one, with settings that are checked and typed.
//
//     export default defineSink({
//       name: 'slack',
//       doc: 'posts records to a Slack channel',
//       settings: { url: url('the webhook') },
//       open: ({ settings }) => ({
//         async write(records) {
//           for (const { value } of records) await fetch(settings.url, { method: 'POST', body: JSON.stringify({ text: value }) });
//         },
//       }),
//     });
//
// `write` resolves when the destination has the records. Only then are their offsets committed, so each record is
// delivered at least once. Every failure belongs to one class:
//
//     the record's        refuse(record, why), or throw RecordError   follows errors.tolerance
//     the destination's   throw RetriableError                        retried with backoff
//     the operator's      throw ConnectorFailure                      the task fails with this message
//     ours                any other error                             the task fails with a stack trace

import type { Headers, HeadersToSend, StoredRecord, TopicPartition } from '@moldau/client';
import type { Clock, Random } from '@moldau/runtime';
import type { DataSchema } from './data/schema.ts';
import type { GivenSettings } from './settings/check-settings.ts';
import type { Settings, SettingsOf } from './settings/setting.ts';
import type { SourceOffsets } from './source/source-offsets.ts';

/** A record on its way to a target. */
export interface SinkRecord extends TopicPartition {
  /** The topic that the record was read from, if a transform has changed `topic`. */
  readonly originalTopic?: string | undefined;
  readonly offset: number;
  /** ms since 1970; -1 for none. */
  readonly timestamp: number;
  /** What the converters make of the bytes: values of JSON, text, or bytes. */
  readonly key: unknown;
  readonly value: unknown;
  /** What they look like, where the converter knows: data/schema.ts. */
  readonly keySchema?: DataSchema | undefined;
  readonly valueSchema?: DataSchema | undefined;
  readonly headers: Headers;
}

/** Says that the target will never take this record, and why. */
export type Refuse = (record: SinkRecord, why: unknown) => void;

export interface WriteContext {
  readonly refuse: Refuse;
  /** Aborted when the records count no more: another worker has them. */
  readonly signal: AbortSignal;
}

/** A target that has records as soon as `write` resolves. */
export interface RecordTarget {
  /** Records of one partition, in order. Other partitions may be written at the same time. */
  write(records: readonly SinkRecord[], context: WriteContext): Promise<void>;
  close?(): Promise<void> | void;
}

/** A target that gathers records before they are safe: files, for instance. */
export interface GatheringTarget {
  /** Called when a partition comes to this worker, and again after a failure. */
  openPartition(partition: TopicPartition, signal: AbortSignal): Promise<PartitionWriter>;
  close?(): Promise<void> | void;
}

/** Where the records of one partition gather. One call at a time. */
export interface PartitionWriter {
  /** The target has what comes before it: that is left out. 0 where it has nothing. */
  readonly position: number;
  /**
   * Buffers records. After an error the writer is discarded. If it is a RetriableError, a new writer gets all
   * records from the last durable offset on.
   *
   * @param next the offset after the last record
   * @param refuse marks a record as permanently unwritable. Valid until the next settle() has resolved, because
   *   the original bytes are released then.
   * @param letGo if you reject records later, in settle(), await this before the destination's own position moves
   *   past them. It stores their dead letters, and throws if the task must fail at a rejected record.
   */
  take(
    records: readonly SinkRecord[],
    next: number,
    refuse: Refuse,
    letGo: () => Promise<void>,
  ): Promise<void>;
  /**
   * Flushes the records that are due, or all records if `all` is true. Called after each take() and every second.
   * After a RetriableError it is called again, so throw that only if the buffered records are still intact.
   * Otherwise throw ReadAgain.
   *
   * @returns the offset before which the destination has every record
   */
  settle(all: boolean): Promise<number>;
  /** Forgets what is not in the target. */
  discard(): Promise<void>;
}

export interface Opened<S extends Settings> {
  /** The connector's name in the configuration. */
  readonly name: string;
  readonly settings: SettingsOf<S>;
  readonly clock: Clock;
  readonly random: Random;
  /** Writes to the log. The default level is `info`. */
  readonly tell: (message: string, level?: 'info' | 'warn') => void;
}

export interface OpenedSink<S extends Settings> extends Opened<S> {
  /**
   * Produces a record to the cluster that the sink reads, such as a delivery report.
   *
   * @throws RetriableError if the cluster is unavailable, or ConnectorFailure if it rejects the record
   */
  readonly produce: (topic: string, record: { value: Uint8Array; headers: HeadersToSend }) => Promise<void>;
}

/** How a RetriableError is retried. `errors.retry.timeout` applies in addition. */
export interface RetryPolicy {
  /** Consecutive retries after which the task fails. Default: unlimited. */
  readonly maxRetries?: number | undefined;
  /** Delay before the first retry, in ms. It doubles up to `errors.retry.delay.max.ms`. Default: 100. */
  readonly initialBackoffMs?: number | undefined;
}

export interface SinkDefinition<S extends Settings = Settings> {
  readonly kind: 'sink';
  readonly name: string;
  readonly doc: string;
  readonly settings: S;
  /** Names that others have for such a connector, such as Java classes. */
  readonly otherNames?: readonly string[];
  /**
   * Configs of those connectors that are accepted with a warning, each with the reason why it has no effect. A
   * name that ends with a dot is a prefix.
   */
  readonly withoutEffect?: Readonly<Record<string, string>>;
  /** Like `withoutEffect`, for configs that are rejected because ignoring them would change the result. */
  readonly unsupported?: Readonly<Record<string, string>>;
  /** Like `unsupported`, for features that a config may turn off with `false` or `none`. */
  readonly mustBeOff?: Readonly<Record<string, string>>;
  /** Rewrites another vendor's config to this sink's names, and appends validation errors to `problems`. */
  translate?(given: GivenSettings, problems: string[]): GivenSettings;
  /** Returns the defaults that depend on the class name or on other configs, as raw config values. */
  defaults?(given: GivenSettings): GivenSettings;
  /** Returns sentences about valid configs that have no effect in this combination. */
  warnings?(settings: SettingsOf<S>): readonly string[];
  retryPolicy?(settings: SettingsOf<S>): RetryPolicy;
  /** Its target knows which offsets it has: what the consumer group has committed decides nothing. */
  readonly knowsOffsets?: boolean;
  /** Its target forgets which offsets it has of these partitions, or of all, so that the consumer group's decide again. Called while the connector is stopped. */
  forgetOffsets?(opened: Opened<S>, partitions: readonly TopicPartition[] | undefined): Promise<void>;
  /** Records handed over in one call of `write`, at most. Default 1000. */
  batchSize?(settings: SettingsOf<S>): number;
  /** What no single setting can tell: problems as sentences. `given`: as somebody wrote them, with those of converters and transforms. */
  check?(settings: SettingsOf<S>, given: GivenSettings): readonly string[];
  /** Connects, and finds out whether the target can be used. */
  open(opened: OpenedSink<S>): RecordTarget | GatheringTarget | Promise<RecordTarget | GatheringTarget>;
}

/** What a source sends. Without converters in its settings objects are sent as JSON, text as UTF-8. */
export interface SourceRecord {
  /** Default: the one of the connector's settings. */
  readonly topic?: string;
  readonly key?: unknown;
  readonly value: unknown;
  /** What they look like: converters that write a schema need it, or find it in a registry. */
  readonly keySchema?: DataSchema;
  readonly valueSchema?: DataSchema;
  readonly headers?: HeadersToSend;
  readonly timestamp?: number;
}

export interface OpenedSource<S extends Settings> extends Opened<S> {
  /** The local paths that a worker lets its connectors use. Undefined allows every path. */
  readonly allowedPaths: readonly string[] | undefined;
  /** Aborted when it is to end. */
  readonly signal: AbortSignal;
  /** How far it has come, kept where whoever runs it next finds it. Reads a topic when it is called first. */
  readonly offsets: () => Promise<SourceOffsets>;
  /** Resolves when the record is stored, on as many brokers as the topic wants; to undefined when a transform has dropped it. */
  readonly send: (record: SourceRecord) => Promise<StoredRecord | undefined>;
}

export interface SourceDefinition<S extends Settings = Settings> {
  readonly kind: 'source';
  readonly name: string;
  readonly doc: string;
  readonly settings: S;
  readonly otherNames?: readonly string[];
  readonly withoutEffect?: Readonly<Record<string, string>>;
  check?(settings: SettingsOf<S>): readonly string[];
  /** Begins to send; what it resolves to ends it. */
  open(opened: OpenedSource<S>): Promise<RunningSource>;
}

export interface RunningSource {
  /** Where it listens, if it does. */
  readonly address?: string;
  /** Of one that may end by itself: rejects with why. */
  readonly ended?: Promise<void>;
  close(): Promise<void>;
}

export type ConnectorDefinition = SinkDefinition | SourceDefinition;

export function defineSink<const S extends Settings>(
  definition: { readonly settings: S } & Omit<SinkDefinition<NoInfer<S>>, 'kind' | 'settings'>,
): SinkDefinition<S> {
  return { ...definition, kind: 'sink' };
}

export function defineSource<const S extends Settings>(
  definition: { readonly settings: S } & Omit<SourceDefinition<NoInfer<S>>, 'kind' | 'settings'>,
): SourceDefinition<S> {
  return { ...definition, kind: 'source' };
}

/**
 * The destination is temporarily unavailable. The runtime retries with backoff until errors.retry.timeout expires.
 * No other error is retried. Corresponds to Kafka Connect's RetriableException.
 */
export class RetriableError extends Error {
  override readonly name: string = 'RetriableError';
}

/**
 * A record can never be stored exactly. The record follows errors.tolerance. If `RecordTarget.write` throws this,
 * the runtime bisects the batch to find the record. Corresponds to Kafka Connect's DataException.
 */
export class RecordError extends Error {
  override readonly name: string = 'RecordError';
}

/** A permanent failure that the operator must fix, such as wrong credentials. The task fails with this message. */
export class ConnectorFailure extends Error {
  override readonly name = 'ConnectorFailure';
}

/**
 * Thrown by a `PartitionWriter` whose buffered records are no longer usable. The runtime discards the writer, opens
 * a new one, and reads the partition again from the last durable offset. It backs off first if the `cause` is a
 * RetriableError, or if the partition has made no progress since the previous rewind.
 */
export class ReadAgain extends Error {
  override readonly name = 'ReadAgain';
}
