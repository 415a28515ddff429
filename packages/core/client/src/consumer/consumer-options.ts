// Consumer options, their defaults and their validation.

import type { OptionRules } from '@moldau/primitives';
import { MAX_INT32 } from '@moldau/protocol';
import type { OffsetResetMessage } from '../diagnostics/channels.ts';
import { clientError } from '../errors/kafka-error.ts';
import { type ConsumerRecord, POSITION_FIELDS, type RecordOf, type TopicPartition } from '../record.ts';
import type { AnyTopic } from '../topic.ts';
import type { StartPoint } from './assigned-partition.ts';
import type { DeserializationError } from './record-source.ts';
import type { GroupOptions } from './membership.ts';

/** A subscription entry: a typed topic, a topic name or a pattern. Names and patterns yield raw bytes. */
export type Subscribable = AnyTopic | string | RegExp;

/** The type of the records that a subscription yields. */
export type RecordsOf<T extends Subscribable> = T extends AnyTopic
  ? RecordOf<T>
  : T extends string
    ? ConsumerRecord<T, Uint8Array | null, Uint8Array | null>
    : ConsumerRecord<string, Uint8Array | null, Uint8Array | null>;

/** A manually assigned partition. */
export interface Assignment<T extends AnyTopic | string = AnyTopic | string> {
  readonly topic: T;
  readonly partition: number;
  /** The start offset. Default: the group's committed offset if there is one, otherwise `from`. */
  readonly offset?: number;
}

/**
 * Where to start reading if there is no committed offset. `time` is a Date or milliseconds since the Unix
 * epoch.
 */
export type StartPosition = 'earliest' | 'latest' | 'error' | { readonly time: Date | number };

export interface RebalanceListener {
  /** Called with newly assigned partitions. */
  assigned?(partitions: readonly TopicPartition[]): void;
  /**
   * Called before partitions are revoked. The consumer waits for the returned promise and then, with
   * `autoCommit`, commits offsets unless the listener threw.
   *
   * `deadline` is aborted shortly before `rebalanceTimeout` expires. If the promise is still pending then,
   * the partitions are released without a commit, and the consumer's status is `stalled` until the promise
   * settles.
   */
  revoked?(partitions: readonly TopicPartition[], deadline: AbortSignal): void | Promise<void>;
  /**
   * Called when partitions were lost and might already belong to another member. Their offsets can no longer
   * be committed.
   */
  lost?(partitions: readonly TopicPartition[]): void;
}

/** Consumer options. Durations are in milliseconds and sizes in bytes. */
export interface CommonConsumerOptions {
  /**
   * The consumer group (`group.id`). Without it, offsets cannot be committed and partitions must be listed in
   * `assign`.
   */
  readonly group?: string;
  /**
   * Where to start if a partition has no committed offset (`auto.offset.reset`). Default: `latest`.
   *
   * `latest` applies only to a group that has no offset at all, and the group commits that start at once,
   * even without `autoCommit`. From then on, a partition without an offset starts at its first record.
   *
   * With `error`, the consumer fails with NO_COMMITTED_OFFSET if there is no committed offset, or with
   * OFFSET_OUT_OF_RANGE if the position is outside the log. The consuming guide describes how out-of-range
   * positions are handled.
   */
  readonly from?: StartPosition;
  /**
   * The isolation level (`isolation.level`). Default: `read_committed`, which hides open and aborted
   * transactions. The Java client defaults to `read_uncommitted`.
   */
  readonly isolation?: 'read_committed' | 'read_uncommitted';
  /**
   * Commits processed offsets periodically, before revocation and on close. Default: enabled, with an
   * interval of 5,000 ms.
   */
  readonly autoCommit?: boolean | { readonly interval: number };
  readonly fetch?: {
    /** Minimum size of a fetch response (`fetch.min.bytes`). Default: 1. */
    readonly minBytes?: number;
    /** Maximum time in ms that the broker waits for `minBytes` (`fetch.max.wait.ms`). Default: 500. */
    readonly maxWait?: number;
    /**
     * Maximum size of a fetch response (`fetch.max.bytes`). Default: 4 MiB. Raising it helps only on
     * high-latency links.
     */
    readonly maxBytes?: number;
    /**
     * Maximum bytes per partition in a fetch (`max.partition.fetch.bytes`). A larger record is still
     * returned. Default: 2 MiB.
     */
    readonly maxBytesPerPartition?: number;
  };
  /**
   * Memory limit for all fetched but unprocessed records, counting both their compressed and their
   * decompressed bytes. If the application is waiting for a partition's records, that partition is allowed to
   * exceed the limit by one batch. Default: 32 MiB.
   */
  readonly bufferBytes?: number;
  /** Maximum decompressed size of one batch. A larger batch is an error. Default: 128 MiB. */
  readonly maxDecompressedSize?: number;
  /** Whether to verify the CRC of every batch (`check.crcs`). Default: true. */
  readonly checkCrcs?: boolean;
  /**
   * The consumer's rack (`client.rack`). It enables fetching from a nearby replica if the brokers support
   * that (KIP-392).
   */
  readonly rack?: string;
  /**
   * Decides what happens when a record cannot be deserialized. Return `skip` to skip the record. With `stop`,
   * the default, the `for await` loop throws the error, and the next loop starts at the same record.
   */
  readonly onDeserializationError?: (error: DeserializationError) => 'skip' | 'stop';
  readonly onRebalance?: RebalanceListener;
  /**
   * Called when the consumer moves a partition's position on its own, before it delivers records from there.
   * If the function throws, the consumer fails. Default: logs a warning if a position was lost.
   */
  readonly onOffsetReset?: (reset: OffsetResetMessage) => void;
  /** Closes the consumer when aborted. */
  readonly signal?: AbortSignal;
  /**
   * The group protocol. `auto` uses `consumer` (KIP-848) if the broker supports it, otherwise `classic`.
   * Default: `auto`.
   */
  readonly protocol?: GroupOptions['protocol'];
  /**
   * Assignors for the classic protocol in order of preference, as names or custom assignors. Default:
   * `['cooperative-sticky', 'range']`.
   */
  readonly assignors?: GroupOptions['assignors'];
  /** The server-side assignor for KIP-848 (`group.remote.assignor`). Default: the broker's choice. */
  readonly remoteAssignor?: string;
  /**
   * Enables static membership (`group.instance.id`, KIP-345). The member can restart within `sessionTimeout`
   * without a rebalance.
   */
  readonly instanceId?: string;
  /**
   * Time in ms without a heartbeat after which the member is removed (`session.timeout.ms`). Default: 45,000.
   * With the `consumer` protocol, the member gives up its partitions after this time, but the broker
   * reassigns them only after its own `group.consumer.session.timeout.ms`.
   */
  readonly sessionTimeout?: number;
  /**
   * Time between heartbeats in ms (`heartbeat.interval.ms`). Default: 3,000. With the `consumer` protocol,
   * the broker's `group.consumer.heartbeat.interval.ms` replaces it after the first response.
   */
  readonly heartbeatInterval?: number;
  /** Maximum time in ms that a rebalance waits for records that are being processed. Default: 60,000. */
  readonly rebalanceTimeout?: number;
  /** Interval in ms for detecting new partitions and new topics that match a pattern. Default: 30,000. */
  readonly topicRefresh?: number;
}

/** Options for `kafka.consumer()`. Pass either `topics` with a `group`, or `assign`. */
export type ConsumerOptions<T extends Subscribable = Subscribable> = CommonConsumerOptions &
  (
    | { readonly topics: readonly T[]; readonly assign?: undefined }
    | { readonly topics?: undefined; readonly assign: readonly Assignment<Extract<T, AnyTopic | string>>[] }
  );

export interface ConsumerConfig {
  readonly from: StartPoint | 'error';
  /** Whether the consumer has a group, which `latest` never moves after its start. */
  readonly neverSkips: boolean;
  readonly isolation: 'read_committed' | 'read_uncommitted';
  /** The auto-commit interval in ms, or undefined if auto-commit is disabled. */
  readonly commitInterval: number | undefined;
  readonly minBytes: number;
  readonly maxWait: number;
  readonly maxBytes: number;
  readonly maxBytesPerPartition: number;
  readonly bufferBytes: number;
  readonly maxDecompressedSize: number;
  readonly checkCrcs: boolean;
  readonly rack: string;
  readonly topicRefresh: number;
  readonly group: GroupOptions | undefined;
}

const MIB = 1024 * 1024;

const RESETS_EACH_PARTITION = Symbol.for('moldau.consumer.resetsEachPartition');

/**
 * Spread this into a consumer's options to apply `latest` to each partition without a valid offset, as
 * Kafka's clients do. It is for the APIs that promise the behavior of another client.
 */
export const KAFKA_OFFSET_RESET: object = { [RESETS_EACH_PARTITION]: true };

export const ASSIGNMENT_RULES: OptionRules<Assignment> = {
  ...POSITION_FIELDS,
  topic: 'opaque',
  partition: true,
  offset: true,
};

export const REBALANCE_LISTENER_RULES: OptionRules<RebalanceListener> = {
  assigned: true,
  revoked: true,
  lost: true,
};

export const CONSUMER_RULES: OptionRules<ConsumerOptions> = {
  group: true,
  topics: 'opaque',
  assign: ASSIGNMENT_RULES,
  from: { time: true },
  isolation: true,
  autoCommit: { interval: 'duration' },
  fetch: { minBytes: true, maxWait: 'duration', maxBytes: true, maxBytesPerPartition: true },
  bufferBytes: true,
  maxDecompressedSize: true,
  checkCrcs: 'boolean',
  rack: true,
  onDeserializationError: true,
  onRebalance: REBALANCE_LISTENER_RULES,
  onOffsetReset: true,
  signal: true,
  protocol: true,
  assignors: 'opaque',
  remoteAssignor: true,
  instanceId: true,
  sessionTimeout: 'duration',
  heartbeatInterval: 'duration',
  rebalanceTimeout: 'duration',
  topicRefresh: 'duration',
};

/**
 * Validates the options and applies defaults.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function resolveConsumerConfig(options: CommonConsumerOptions): ConsumerConfig {
  const { fetch = {}, autoCommit = true } = options;
  if (typeof autoCommit !== 'boolean' && (typeof autoCommit !== 'object' || autoCommit === null))
    throw clientError('INVALID_ARGUMENT', '`autoCommit` must be true, false or `{ interval }`');
  const interval = typeof autoCommit === 'object' ? autoCommit.interval : autoCommit ? 5000 : undefined;
  return {
    from: toStartPoint(options.from ?? 'latest'),
    neverSkips: options.group !== undefined && !(RESETS_EACH_PARTITION in options),
    isolation: oneOf('isolation', options.isolation ?? 'read_committed', [
      'read_committed',
      'read_uncommitted',
    ]),
    commitInterval: interval === undefined ? undefined : checkInteger('autoCommit.interval', interval, 1),
    minBytes: checkInteger('fetch.minBytes', fetch.minBytes ?? 1, 0, MAX_INT32),
    maxWait: checkInteger('fetch.maxWait', fetch.maxWait ?? 500, 0, MAX_INT32),
    maxBytes: checkInteger('fetch.maxBytes', fetch.maxBytes ?? 4 * MIB, 1, MAX_INT32),
    maxBytesPerPartition: checkInteger(
      'fetch.maxBytesPerPartition',
      fetch.maxBytesPerPartition ?? 2 * MIB,
      1,
      MAX_INT32,
    ),
    bufferBytes: checkInteger('bufferBytes', options.bufferBytes ?? 32 * MIB, 1024),
    maxDecompressedSize: checkInteger('maxDecompressedSize', options.maxDecompressedSize ?? 128 * MIB, 1),
    checkCrcs: options.checkCrcs ?? true,
    rack: options.rack ?? '',
    topicRefresh: checkInteger('topicRefresh', options.topicRefresh ?? 30_000, 1),
    group: options.group === undefined ? undefined : resolveGroupOptions(options.group, options),
  };
}

export function toStartPoint(from: StartPosition): StartPoint | 'error' {
  if (typeof from === 'object') {
    const time = typeof from.time === 'number' ? from.time : from.time.getTime();
    return { time: checkInteger('from.time', time, 0) };
  }
  return oneOf<'earliest' | 'latest' | 'error'>('from', from, ['earliest', 'latest', 'error']);
}

function resolveGroupOptions(groupId: string, options: CommonConsumerOptions): GroupOptions {
  checkString('group', groupId);
  checkString('instanceId', options.instanceId);
  return {
    groupId,
    groupInstanceId: options.instanceId,
    protocol: oneOf('protocol', options.protocol ?? 'auto', ['auto', 'classic', 'consumer']),
    assignors: options.assignors ?? ['cooperative-sticky', 'range'],
    remoteAssignor: options.remoteAssignor,
    sessionTimeout: checkInteger('sessionTimeout', options.sessionTimeout ?? 45_000, 1, MAX_INT32),
    heartbeatInterval: checkInteger('heartbeatInterval', options.heartbeatInterval ?? 3000, 1),
    rebalanceTimeout: checkInteger('rebalanceTimeout', options.rebalanceTimeout ?? 60_000, 1, MAX_INT32),
    rack: options.rack,
  };
}

function checkInteger(name: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  throw clientError('INVALID_ARGUMENT', `${name} must be an integer ${range}, got ${value}`);
}

/**
 * Throws unless the value is undefined or a non-empty string. Without this check, an invalid value would not
 * be reported until the first request.
 */
function checkString(name: string, value: string | undefined): void {
  if (value === undefined || (typeof value === 'string' && value !== '')) return;
  throw clientError('INVALID_ARGUMENT', `${name} must be a non-empty string, got ${JSON.stringify(value)}`);
}

function oneOf<T extends string>(name: string, value: T, values: readonly T[]): T {
  if (values.includes(value)) return value;
  throw clientError('INVALID_ARGUMENT', `${name} must be one of ${values.join(', ')}, got ${value}`);
}
