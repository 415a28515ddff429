// Share consumer options and their defaults.

import type { OptionRules } from '@moldau/primitives';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { AnyTopic, Topic } from '../topic.ts';
import type { ShareRecord } from './share-record.ts';

/** The type of the records that a share consumer yields for a topic. */
export type ShareRecordsOf<T extends AnyTopic | string> = T extends string
  ? ShareRecord<T, Uint8Array | null, Uint8Array | null>
  : T extends Topic<infer Name, infer K, infer V>
    ? ShareRecord<Name, K, V>
    : never;

/** The result of one partition's acknowledgements. */
export interface AcknowledgeResult extends TopicPartition {
  readonly offsets: readonly number[];
  /**
   * The error, or undefined on success. INVALID_RECORD_STATE means that the lock had expired and the records
   * will be redelivered. After any other error the outcome is unknown, so expect redelivery too.
   */
  readonly error: KafkaError | undefined;
}

export interface ShareConsumerOptions<T extends AnyTopic | string = AnyTopic | string> {
  /** The share group id. */
  readonly group: string;
  readonly topics: readonly T[];
  /**
   * The acknowledgement mode (`share.acknowledgement.mode`). Default: `implicit`.
   * - `implicit`: an unacknowledged record is accepted when the next one is requested.
   * - `explicit`: the application acknowledges each record, in any order, before its lock expires.
   */
  readonly acknowledge?: 'implicit' | 'explicit';
  /** Called with the results of acknowledgements. Must not throw. Default: logs each failure as a warning. */
  readonly onAcknowledged?: (results: readonly AcknowledgeResult[]) => void;
  /**
   * Maximum number of acquired, unacknowledged records. Fetching pauses at this limit. Below it, the consumer
   * acquires about as many records as the application processes in a second. Default: 500.
   */
  readonly maxRecords?: number;
  /**
   * Time in ms for which the consumer renews the locks of the records that a loop is processing (KIP-1222,
   * Kafka 4.2). Afterwards the locks expire, the records are redelivered and the status is `stalled`.
   * Default: 1,800,000.
   */
  readonly maxProcessingTime?: number;
  /**
   * Maximum size of a fetch response, in bytes. A record that exceeds this limit is still returned. Default:
   * 8 MiB.
   */
  readonly maxBytes?: number;
  /**
   * Maximum time in ms that the broker waits for records. Default: 500. A Moldau broker then waits longer
   * while the consumer is idle, which delays nothing.
   */
  readonly maxWait?: number;
  /**
   * Makes the broker enforce `maxRecords` exactly instead of acquiring whole batches (KIP-1206). Ignored
   * before Kafka 4.2. Default: false, which asks for exact counts only while the application is slow.
   */
  readonly strictLimit?: boolean;
  /** Time in ms that acknowledgements wait so that they can be sent together. Default: 20. */
  readonly acknowledgeLinger?: number;
  readonly rack?: string;
  /** Closes the consumer when aborted. */
  readonly signal?: AbortSignal;
}

export interface ShareConsumerConfig {
  readonly group: string;
  readonly acknowledge: 'implicit' | 'explicit';
  readonly maxRecords: number;
  readonly maxProcessingTime: number;
  readonly maxBytes: number;
  readonly maxWait: number;
  /** How long a fetch of an idle consumer waits if the broker lets the consumer interrupt it, in ms. */
  readonly maxIdleWait: number;
  readonly strictLimit: boolean;
  readonly acknowledgeLinger: number;
  readonly rack: string | null;
}

export const SHARE_CONSUMER_RULES: OptionRules<ShareConsumerOptions> = {
  group: true,
  topics: 'opaque',
  acknowledge: true,
  onAcknowledged: true,
  maxRecords: true,
  maxProcessingTime: 'duration',
  maxBytes: true,
  maxWait: 'duration',
  strictLimit: 'boolean',
  acknowledgeLinger: 'duration',
  rack: true,
  signal: true,
};

/**
 * Validates the options and applies defaults.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function resolveShareConfig(options: ShareConsumerOptions): ShareConsumerConfig {
  if (typeof options.group !== 'string' || options.group === '')
    throw clientError('INVALID_ARGUMENT', '`group` must be a non-empty string');
  if (!Array.isArray(options.topics) || options.topics.length === 0)
    throw clientError('INVALID_ARGUMENT', '`topics` must contain at least one topic');
  const { acknowledge = 'implicit' } = options;
  if (acknowledge !== 'implicit' && acknowledge !== 'explicit')
    throw clientError('INVALID_ARGUMENT', '`acknowledge` must be implicit or explicit');
  return {
    group: options.group,
    acknowledge,
    maxRecords: checkInteger(options.maxRecords ?? 500, 1, 'maxRecords'),
    maxProcessingTime: checkInteger(options.maxProcessingTime ?? 1_800_000, 0, 'maxProcessingTime'),
    maxBytes: checkInteger(options.maxBytes ?? 8 * 1024 * 1024, 1, 'maxBytes'),
    maxWait: checkInteger(options.maxWait ?? 500, 0, 'maxWait'),
    maxIdleWait: options.maxWait === undefined ? 15_000 : 0,
    strictLimit: options.strictLimit ?? false,
    acknowledgeLinger: checkInteger(options.acknowledgeLinger ?? 20, 0, 'acknowledgeLinger'),
    rack: options.rack ?? null,
  };
}

function checkInteger(value: number, low: number, name: string): number {
  if (Number.isInteger(value) && value >= low && value <= 2_147_483_647) return value;
  throw clientError(
    'INVALID_ARGUMENT',
    `\`${name}\` must be an integer from ${low} to 2147483647, got ${value}`,
  );
}
