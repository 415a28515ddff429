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

import type { HeadersToSend, Kafka, Logger, StoredRecord, TopicPartition } from '@moldau/client';
import { checkOptions, MoldauError } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import type { DataSchema } from '@moldau/schemas/data/schema';
import type { RawConfig } from '../config/parse-config.ts';
import type { ConfigDef, ParsedConfig } from '../config/config-def.ts';
import type { BufferingSinkWriter, Ownership, RejectRecord, SinkRecord, SinkWriter } from './writer-api.ts';
import type {
  CollectorPort,
  SourceOffset,
  SourceOffsets,
  SourcePartition,
  SourceRecord,
  SourceTransactions,
} from './source-api.ts';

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
  /** Replaces fetch() for the connector's HTTP requests. Only a simulation sets it. */
  readonly transport?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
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
  /**
   * Returns the current value of a topic's config, such as `cleanup.policy`.
   *
   * @throws RetriableError, or ConnectorFailure if the worker may not describe the topic's configs
   */
  readonly readTopicConfig: (topic: string, name: string) => Promise<string | undefined>;
  /**
   * Returns whether this sink has delivered records since its offsets were last reset. Absent in a dry run.
   *
   * @throws RetriableError
   */
  readonly hasCommittedOffsets?: (() => Promise<boolean>) | undefined;
  /** @internal Like `hasCommittedOffsets`, but returns the partitions of those records. */
  readonly listDeliveredPartitions?: (() => Promise<readonly TopicPartition[]>) | undefined;
  /** @internal Returns the topic that the transforms give a topic's records. See `Erasure.routedTopic`. */
  readonly routeTopic?: ((topic: string) => string) | undefined;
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

/** The servers to which a sink would send the Kerberos tickets of the worker's keytab. */
export interface WorkerCredentials {
  /** The name of the config that holds their addresses. */
  readonly config: string;
  /** Their `http://` or `https://` URLs. */
  readonly urls: readonly string[];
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
  /** Defines the configs of `raw` whose names have a parameter, as in `column.mask.with.8.chars`. */
  defineConfigs?(raw: RawConfig): ConfigDef;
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
  /**
   * Returns true if the records are independent events. Unless `connector.class` is an alias, a rejected
   * record then becomes a dead letter by default. Returns false for a replica, in which a skipped change
   * would leave a wrong row.
   */
  writesEvents?(config: ParsedConfig<S>): boolean;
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
    getOwnership: (partition: TopicPartition) => Ownership,
  ): Promise<void>;
  /**
   * True if the records need their original `bytes`. Their keys are then not converted, and a value that
   * cannot be converted is undefined instead of being rejected.
   */
  readonly keepsBytes?: boolean;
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
   * Without such a config, returns the name of the unset config for the sink's own credentials. For the
   * worker's Kerberos keytab, returns the URLs too.
   */
  workerCredentialsEndpoint?(config: ParsedConfig<S>): string | WorkerCredentials | undefined;
  /** Connects to the destination and verifies that it is usable. */
  open(context: SinkContext<S>): SinkWriter | BufferingSinkWriter | Promise<SinkWriter | BufferingSinkWriter>;
}

export interface SourceContext<S extends ConfigDef> extends ConnectorContext<S> {
  /** Only a source that has `collectorPath` can use it. */
  readonly collector: CollectorPort;
  /** Aborted when the connector is stopping. */
  readonly signal: AbortSignal;
  /**
   * Returns the source offsets. They are preserved when the connector restarts or moves to another worker.
   * The first call reads the offsets topic.
   */
  readonly offsets: () => Promise<SourceOffsets>;
  /**
   * Returns the cluster's owner epoch, which only a takeover raises. Apache Kafka has none. The runtime opens
   * the source again when it changes.
   *
   * @throws RetriableError if the cluster is unavailable or a drill
   */
  readonly ownerEpoch: () => Promise<number | undefined>;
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
  /**
   * Produces records in order, at a lower cost than one `send` for each. If a transform or converter rejects
   * one, none is sent. After any other error, some might have been stored.
   *
   * @param reject receives each record that a transform, a converter or the topic rejects. The other records
   *   are then still stored.
   */
  readonly sendMany: (
    records: readonly SourceRecord[],
    reject?: (record: SourceRecord, error: Error) => void,
  ) => Promise<void>;
  /** The connector's `topic` config, if it has one. */
  readonly topic: string | undefined;
  /**
   * Returns the current schema of the connector's `topic`, if it has one. It returns a promise only if it
   * must ask the schema registry. Without `refresh`, the result can be a few seconds old.
   *
   * @throws RetriableError if the schema registry is unavailable
   */
  readonly topicSchema: (options?: {
    readonly refresh?: boolean;
  }) => DataSchema | undefined | Promise<DataSchema | undefined>;
  /**
   * Calls `work` with the Kafka client that the tasks of the process share. Do not close that client.
   *
   * @internal Each published package has its own copy of the class, so their contexts would be incompatible.
   */
  readonly useKafka: <T>(work: (kafka: Kafka) => Promise<T>) => Promise<T>;
}

export interface SourceDefinition<S extends ConfigDef = ConfigDef> extends BaseDefinition<S> {
  readonly kind: 'source';
  /**
   * Makes the source a collector, and returns the URL path at which it receives HTTP requests. Every worker
   * runs a collector at the same time, so it must not use `offsets` or `transactions`.
   */
  collectorPath?(config: ParsedConfig<S>): string;
  /**
   * Checks the external system without changing it. Returns one message for each problem that would stop the
   * source. A message names the responsible config in double quotes.
   *
   * @param addToPlan shows the user a part of what the source would publish, such as a table and its columns
   */
  verify?(context: ConnectorContext<S>, addToPlan: (line: string) => void): Promise<readonly string[]>;
  /** What the source keeps in the external system while it is not running, such as a replication slot. */
  readonly resources?: {
    /** Returns a noun phrase, such as `the replication slot shop`. */
    describe(config: ParsedConfig<S>): string;
    /** Deletes the resources, if they exist. The source has been asked to stop. */
    release(context: ConnectorContext<S>, source: ReleasedSource): Promise<void>;
  };
  /** Starts the source, and returns a handle that stops it. */
  open(context: SourceContext<S>): Promise<RunningSource>;
}

export interface ReleasedSource {
  /** False if the source has never run, so that the resources can belong to another. */
  readonly hasOffsets: boolean;
  /** See `SourceContext.ownerEpoch`. */
  readonly ownerEpoch: number | undefined;
  /** Reads the latest offset. A source that is still stopping can commit another one. */
  readonly readOffset: (partition: SourcePartition) => Promise<SourceOffset | undefined>;
}

export interface SourceProgress {
  /** What is being read, such as the name of a table. */
  readonly subject: string;
  /** The number of records that have been read. */
  readonly done: number;
  /** The estimated number of records, if it is known. */
  readonly total: number | undefined;
}

export interface SourceTable {
  readonly name: string;
  /**
   * - `streaming`: the topic has the table's rows, and gets its changes.
   * - `waiting`, `copying`, `repairing`: a copy is due or in progress.
   * - `diverged`: the topic can differ from the table until the user requests a repair.
   * - `set-aside`: an error keeps the source or the sink from continuing with the table.
   */
  readonly state: 'streaming' | 'waiting' | 'copying' | 'repairing' | 'diverged' | 'set-aside';
  /** Why the table has diverged or is set aside. */
  readonly reason?: string | undefined;
}

export interface RunningSource {
  /** The address that the source listens on, if any. */
  readonly address?: string;
  /**
   * A promise that settles if the source stops on its own, without close(). It rejects with the cause if the
   * source failed. Omit it if the source cannot stop on its own.
   */
  readonly ended?: Promise<void>;
  /** True while the source still checks its input after `open`. `moldau apply` waits for that to end. */
  readonly isStarting?: boolean;
  /** The error that the source is currently retrying, if any. The task is then reported as `stalled`. */
  readonly lastError?: string | undefined;
  /** How the topics can differ from the external system, although the source is running. */
  readonly warning?: string | undefined;
  /** The number of events that the source has refused, for each of a fixed set of reasons. */
  readonly rejections?: Readonly<Record<string, number>> | undefined;
  /** How many of them it has written to its dead-letter topic. */
  readonly deadLetters?: number | undefined;
  /** The progress of a finite part of the work, such as a snapshot. */
  readonly progress?: SourceProgress | undefined;
  /** The bytes of its log that the external system retains for this source. */
  readonly retainedBytes?: number | undefined;
  /** The name of the replication slot that retains them. */
  readonly slot?: string | undefined;
  /** The tables that the source captures. */
  readonly tables?: readonly SourceTable[] | undefined;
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
  defineConfigs: true,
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
    writesEvents: true,
    retryPolicy: true,
    storesOffsets: 'boolean',
    keepsBytes: 'boolean',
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
    collectorPath: true,
    verify: true,
    resources: { describe: true, release: true },
  });
  return { ...definition, kind: 'source' };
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
 * message. A replica, or a sink with `histories` and several topics, sets only the failing partition aside.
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
