// Producer options and their defaults. Names follow the Java producer's without the unit suffix. Durations
// are in milliseconds and sizes in bytes.

import type { OptionRules } from '@moldau/primitives';
import { MAX_INT32 } from '@moldau/protocol';
import type { CodecName } from '@moldau/protocol/compression';
import { BACKOFF_RULES } from '../cluster/cluster-options.ts';

import { clientError } from '../errors/kafka-error.ts';
import type { Partitioner } from './partitioner.ts';

export interface ProducerOptions {
  /**
   * The acknowledgement to wait for. Default: `'all'`.
   * - `'all'` or -1: all in-sync replicas have the record.
   * - 1: the leader has the record.
   * - 0: the record was written to the socket. Failures go unnoticed and offsets are -1.
   */
  readonly acks?: 'all' | -1 | 0 | 1;
  /**
   * Prevents duplicates and reordering on retries (`enable.idempotence`, KIP-98). Requires `acks: 'all'`.
   * Default: true if `acks` is `'all'`, otherwise false.
   */
  readonly idempotent?: boolean;
  /**
   * The compression codec, optionally with a level, such as `{ codec: 'gzip', level: 9 }`. Levels are 1 to 9
   * for gzip and -131072 to 22 for zstd. Default: `none`.
   */
  readonly compression?: CodecName | { readonly codec: CodecName; readonly level?: number };
  /**
   * Time in ms that a partial batch waits for more records (`linger.ms`). If `eager` is true, the batch waits
   * only while requests to the same broker are in flight. Default: 5.
   */
  readonly linger?: number;
  /**
   * Sends a partial batch at the end of the event-loop tick if its broker has no request in flight. Set it to
   * false to always wait for `linger`, as the Java producer does. Default: true.
   */
  readonly eager?: boolean;
  /**
   * Maximum uncompressed size of a batch with more than one record, in bytes (`batch.size`). Default:
   * 262,144.
   */
  readonly batchSize?: number;
  /**
   * Memory limit for unacknowledged batches, in bytes (`buffer.memory`). `send()` waits when the limit is
   * reached. Default: 16,777,216, about three times what can be in flight to one broker.
   */
  readonly bufferMemory?: number;
  /**
   * Maximum time in ms that `send()` waits for buffer memory or topic metadata (`max.block.ms`). Default:
   * 60,000.
   */
  readonly maxBlock?: number;
  /**
   * Maximum size of a request, and of an uncompressed record, in bytes (`max.request.size`). Default:
   * 1,048,576.
   */
  readonly maxRequestSize?: number;
  /**
   * Maximum number of in-flight requests per broker. Default: 5, which is also the highest value that an
   * idempotent producer allows.
   */
  readonly maxInFlight?: number;
  /**
   * Maximum time in ms from `send()` to its result, including retries (`delivery.timeout.ms`). The timeout
   * error says whether the record might have been stored anyway. Default: 120,000.
   */
  readonly deliveryTimeout?: number;
  /** Timeout of one Produce request, in ms. Default: the client's `requestTimeout`. */
  readonly requestTimeout?: number;
  /** Exponential backoff between retries, in ms. Default: the client's `retryBackoff` (100 to 1,000). */
  readonly retryBackoff?: { readonly initial?: number; readonly max?: number };
  /**
   * How partitions are chosen. The default hashes the key like the Java producer, and uses a sticky partition
   * for records without a key.
   */
  readonly partitioner?: Partitioner;
  /**
   * The producer's rack. Records that are not partitioned by key go to the partitions whose leaders are in
   * this rack, if there are any (KIP-1123). Java needs `client.rack` and `partitioner.rack.aware` for this.
   * It cannot be combined with a custom partitioner. Default: none.
   */
  readonly rack?: string;
  /** Lets the broker create missing topics if its `auto.create.topics.enable` is true. Default: true. */
  readonly autoCreateTopics?: boolean;
  /**
   * Maximum time in ms that `close()` waits for pending records. Default: the client's `closeTimeout`
   * (8,000).
   */
  readonly closeTimeout?: number;
}

/** Validated options with defaults applied. */
export interface ProducerConfig {
  readonly acks: -1 | 0 | 1;
  readonly idempotent: boolean;
  readonly codec: CodecName;
  readonly level: number | undefined;
  readonly linger: number;
  readonly eager: boolean;
  readonly batchSize: number;
  readonly bufferMemory: number;
  readonly maxBlock: number;
  readonly maxRequestSize: number;
  readonly maxInFlight: number;
  readonly deliveryTimeout: number;
  readonly requestTimeout: number;
  readonly retryBackoff: { readonly initial: number; readonly max: number };
  readonly partitioner: Partitioner;
  readonly rack: string | undefined;
  readonly autoCreateTopics: boolean;
  /** The timeout of `close()` in ms, or undefined to use the client's `closeTimeout`. */
  readonly closeTimeout: number | undefined;
}

const MAX_IN_FLIGHT_IDEMPOTENT = 5;
const MIN_BATCH_BYTES = 256;
/** The minimum and maximum level of each codec that has levels. */
const LEVELS: Readonly<Record<string, readonly [number, number]>> = { gzip: [1, 9], zstd: [-131_072, 22] };
const CODECS: readonly string[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] satisfies CodecName[];

export const PRODUCER_RULES: OptionRules<ProducerOptions> = {
  acks: true,
  idempotent: 'boolean',
  compression: { codec: true, level: true },
  linger: 'duration',
  eager: 'boolean',
  batchSize: true,
  bufferMemory: true,
  maxBlock: 'duration',
  maxRequestSize: true,
  maxInFlight: true,
  deliveryTimeout: 'duration',
  requestTimeout: 'duration',
  retryBackoff: BACKOFF_RULES,
  partitioner: true,
  rack: true,
  autoCreateTopics: 'boolean',
  closeTimeout: 'duration',
};

/**
 * Validates the options and applies defaults.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function resolveProducerConfig(
  options: ProducerOptions,
  client: {
    readonly requestTimeout: number;
    readonly retryBackoff: { readonly initial: number; readonly max: number };
  },
): ProducerConfig {
  const acks = resolveAcks(options.acks);
  const idempotent = options.idempotent ?? acks === -1;
  if (idempotent && acks !== -1)
    throw invalid(
      "an idempotent producer requires acks: 'all'",
      'Remove `acks`, or set `idempotent: false`.',
    );
  const compression =
    typeof options.compression === 'object' && options.compression !== null
      ? options.compression
      : { codec: options.compression ?? 'none' };
  if (!CODECS.includes(compression.codec))
    throw invalid(`unknown compression codec '${compression.codec}'`, `Use one of ${CODECS.join(', ')}.`);
  const level = 'level' in compression ? resolveLevel(compression.codec, compression.level) : undefined;
  const config: ProducerConfig = {
    acks,
    idempotent,
    codec: compression.codec,
    level,
    linger: numberOption('linger', options.linger, 5, 0),
    eager: options.eager ?? true,
    batchSize: integerOption('batchSize', options.batchSize, 262_144, 0),
    bufferMemory: integerOption('bufferMemory', options.bufferMemory, 16_777_216, MIN_BATCH_BYTES),
    maxBlock: numberOption('maxBlock', options.maxBlock, 60_000, 0),
    maxRequestSize: integerOption('maxRequestSize', options.maxRequestSize, 1_048_576, MIN_BATCH_BYTES),
    maxInFlight: integerOption('maxInFlight', options.maxInFlight, MAX_IN_FLIGHT_IDEMPOTENT, 1),
    deliveryTimeout: numberOption('deliveryTimeout', options.deliveryTimeout, 120_000, 1),
    // Produce requests carry this timeout as an int32.
    requestTimeout: Math.min(
      MAX_INT32,
      Math.ceil(numberOption('requestTimeout', options.requestTimeout, client.requestTimeout, 1)),
    ),
    retryBackoff: {
      initial: numberOption(
        'retryBackoff.initial',
        options.retryBackoff?.initial,
        client.retryBackoff.initial,
        0,
      ),
      max: numberOption('retryBackoff.max', options.retryBackoff?.max, client.retryBackoff.max, 0),
    },
    partitioner: resolvePartitioner(options.partitioner),
    rack: resolveRack(options),
    autoCreateTopics: options.autoCreateTopics ?? true,
    closeTimeout:
      options.closeTimeout === undefined
        ? undefined
        : numberOption('closeTimeout', options.closeTimeout, 0, 0),
  };
  if (idempotent && config.maxInFlight > MAX_IN_FLIGHT_IDEMPOTENT)
    throw invalid(
      `maxInFlight is ${config.maxInFlight}, but an idempotent producer allows at most ` +
        `${MAX_IN_FLIGHT_IDEMPOTENT}`,
      'A broker can deduplicate only that many batches per producer.',
    );
  return {
    ...config,
    batchSize: Math.max(
      MIN_BATCH_BYTES,
      Math.min(config.batchSize, config.maxRequestSize, config.bufferMemory),
    ),
  };
}

function resolveAcks(acks: ProducerOptions['acks']): -1 | 0 | 1 {
  if (acks === undefined || acks === 'all' || acks === -1) return -1;
  if (acks === 0 || acks === 1) return acks;
  throw invalid(`acks is ${String(acks)}`, "Use 'all', 1 or 0.");
}

function resolvePartitioner(partitioner: Partitioner = 'default'): Partitioner {
  if (typeof partitioner === 'function') return partitioner;
  if (['default', 'sticky', 'round-robin'].includes(partitioner)) return partitioner;
  throw invalid(
    `unknown partitioner '${partitioner}'`,
    "Use 'default', 'sticky', 'round-robin' or a function.",
  );
}

function resolveRack({ rack, partitioner }: ProducerOptions): string | undefined {
  if (rack === undefined || rack === '') return undefined;
  if (typeof rack !== 'string')
    throw invalid(`rack is ${String(rack)}`, "Use a string that matches a broker's rack.");
  if (typeof partitioner === 'function')
    throw invalid('rack has no effect with a custom partitioner', 'Remove rack or partitioner.');
  return rack;
}

function resolveLevel(codec: string, level: number | undefined): number | undefined {
  const [min, max] = LEVELS[codec] ?? [];
  if (level === undefined || min === undefined || max === undefined) return undefined;
  if (Number.isInteger(level) && level >= min && level <= max) return level;
  throw invalid(
    `compression.level is ${String(level)}`,
    `For ${codec} it must be an integer from ${min} to ${max}.`,
  );
}

/**
 * Validates a count or size, which must be an integer or Infinity. Fractional sizes would cause rounding
 * errors in the memory accounting.
 */
function integerOption(name: string, input: number | undefined, fallback: number, min: number): number {
  const value = numberOption(name, input, fallback, min);
  if (value === Infinity || Number.isInteger(value)) return value;
  throw invalid(`${name} is ${value}`, `It must be an integer of at least ${min}.`);
}

function numberOption(name: string, input: number | undefined, fallback: number, min: number): number {
  const value = input ?? fallback;
  if (typeof value !== 'number' || !(value >= min))
    throw invalid(`${name} is ${String(value)}`, `It must be a number of at least ${min}.`);
  return value;
}

function invalid(message: string, hint: string): Error {
  return clientError('INVALID_ARGUMENT', message, { hint });
}
