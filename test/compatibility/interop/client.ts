// The interfaces between the scenarios and the third-party clients. The files in clients/ implement
// InteropClient.
import type { ChangeNotifier } from '../../harness/wait.ts';
import type { Security } from './agent/security.ts';
import type { Row } from './dataset.ts';

// The members' session timeout. It equals Kafka's default group.min.session.timeout.ms, so the suite needs no
// special broker config.
export const SESSION_TIMEOUT_MS = 6000;

/** The records that a group member has received. */
export class ReceivedRecords {
  /** In delivery order, including duplicates. */
  readonly records: ReceivedRecord[] = [];
  readonly #positions = new Set<string>();

  add(record: ReceivedRecord): void {
    this.records.push(record);
    this.#positions.add(`${record.partition}:${record.offset}`);
  }

  /** Number of distinct records, by partition and offset. */
  get distinct(): number {
    return this.#positions.size;
  }
}

export interface ScenarioContext {
  readonly client: InteropClient;
  /** All 10,000 rows of the data set. */
  readonly rows: readonly Row[];
  /** Returns a name that is unique across runs against the same broker. */
  readonly uniqueName: (prefix: string) => string;
  /** Calls `client.join`, and kills the member when the scenario ends. */
  readonly join: (options: JoinOptions) => Promise<Member>;
}

/** A use case that every client should support. It passes by returning and fails by throwing. */
export interface Scenario {
  readonly name: string;
  /** Uses a feature that Apache Kafka lacks, so `--bootstrap` skips it. */
  readonly moldauOnly?: true;
  run(context: ScenarioContext): Promise<void>;
}

/** Thrown by a scenario that the client does not support. The scenario is reported as skipped. */
export class UnsupportedError extends Error {
  override readonly name = 'UnsupportedError';
}

export type Codec = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd';
export const CODECS: readonly Codec[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];

/** A record as the client delivered it to the application. */
export interface ReceivedRecord {
  readonly partition: number;
  readonly offset: number;
  /** Milliseconds since the Unix epoch. */
  readonly timestamp: number;
  readonly key: string;
  readonly value: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** Rows `from` (inclusive) to `to` (exclusive) of the data set. */
export interface RowRange {
  readonly from: number;
  readonly to: number;
}

export interface JoinOptions {
  readonly topic: string;
  readonly group: string;
  /**
   * If true, the offsets of all delivered records are committed before `leave` resolves. If false, nothing is
   * committed.
   */
  readonly commits: boolean;
  /**
   * Overrides the start position. Both fields describe the same position, and each client uses the one that
   * it supports.
   */
  readonly startAt?: { readonly timestamp: number; readonly offsets: ReadonlyMap<number, number> };
}

/**
 * A consumer group member in a separate process. Starts at the earliest offset if the group has no committed
 * offset.
 */
export interface Member {
  /** All records delivered so far. */
  readonly received: ReceivedRecords;
  /** The current assignment, as the client reports it. */
  readonly assigned: ReadonlySet<number>;
  /** Notified whenever `received` or `assigned` changes. */
  readonly changes: ChangeNotifier;
  /** Leaves the group gracefully. */
  leave(): Promise<void>;
  /** Kills the member with SIGKILL, so that it does not leave the group. Resolves when it has exited. */
  kill(): Promise<void>;
}

/**
 * Optional client features, used as keys of `unsupported`. A scenario skips or replaces the steps that need
 * them.
 */
export const FEATURES = {
  committed: 'fetching committed offsets',
  discoversPartitions: 'discovering new partitions while consuming',
} as const;

export interface InteropClient {
  readonly name: string;
  /** The version that the client library reports. */
  readonly version: string;
  /** For each codec, true if the client can produce with it, or else the reason. */
  readonly codecs: Readonly<Record<Codec, true | string>>;
  /** The scenarios and `FEATURES` that the client does not support, each with the reason. */
  readonly unsupported: Readonly<Record<string, string>>;
  /** Scenarios specific to this client. */
  readonly extraScenarios: readonly Scenario[];
  /**
   * Returns the headers that the producer sets for a row. Some clients can only set the same headers on all
   * records.
   */
  headersFor(row: Row): Readonly<Record<string, string>>;

  createTopic(topic: string, partitions: number): Promise<void>;
  partitionCount(topic: string): Promise<number>;
  addPartitions(topic: string, total: number): Promise<void>;
  /**
   * Produces with a new producer and the client's default partitioner. Resolves once all records are
   * acknowledged with acks=all.
   */
  produce(topic: string, codec: Codec, rows: RowRange): Promise<void>;
  /**
   * Returns each partition's first offset at or after the timestamp, or the log end offset or -1 if there is
   * none.
   */
  offsetsForTime(topic: string, timestamp: number): Promise<ReadonlyMap<number, number>>;
  /** Returns the group's committed offsets by partition. */
  committed(group: string, topic: string): Promise<ReadonlyMap<number, number>>;
  join(options: JoinOptions): Promise<Member>;
  /** Stops the client's remaining processes. */
  close(): Promise<void>;
}

/**
 * Creates a client. `prepare` installs its dependencies into the cache directory, or throws MissingToolError.
 */
export interface ClientFactory {
  readonly name: string;
  prepare(bootstrap: string): Promise<InteropClient>;
}

/** A client factory that also supports TLS and SASL. */
export interface SecureClientFactory extends ClientFactory {
  prepare(bootstrap: string, security?: Security): Promise<InteropClient>;
}
