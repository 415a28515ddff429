// The batch that `eachBatch` receives.

import type { FetchedRecords } from '@moldau/client';

import { toKafkaMessage, type KafkaMessage } from '../message.ts';

export type Batch = {
  topic: string;
  partition: number;
  highWatermark: string;
  messages: KafkaMessage[];
  isEmpty(): boolean;
  firstOffset(): string | null;
  lastOffset(): string;
  /** The number of offsets after the batch's last offset, up to the high watermark. */
  offsetLag(): string;
  /** The number of offsets after the batch's first offset, up to the high watermark. */
  offsetLagLow(): string;
};

export type FetchedBytes = FetchedRecords<Parameters<typeof toKafkaMessage>[0]>;

/**
 * Converts fetched records to a KafkaJS batch. The batch is never empty, because fetches without records are
 * not delivered.
 */
export function toBatch(fetched: FetchedBytes): Batch {
  const { topic, partition } = fetched.partition;
  const { highWatermark, nextOffset } = fetched;
  const first = fetched.records[0]!.offset;
  return {
    topic,
    partition,
    highWatermark: String(highWatermark),
    messages: fetched.records.map(toKafkaMessage),
    isEmpty: () => false,
    firstOffset: () => String(first),
    // As in KafkaJS, trailing transaction markers and compacted offsets count as part of the batch.
    lastOffset: () => String(nextOffset - 1),
    offsetLag: () => String(highWatermark - nextOffset),
    offsetLagLow: () => String(highWatermark - 1 - first),
  };
}
