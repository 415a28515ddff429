// The batch that `eachBatch` receives.

import type { TakenRecords } from '@moldau/client';

import { incomingMessage, type KafkaMessage } from './message.ts';

export type Batch = {
  topic: string;
  partition: number;
  highWatermark: string;
  messages: KafkaMessage[];
  isEmpty(): boolean;
  firstOffset(): string | null;
  lastOffset(): string;
  /** The number of messages in the partition after the batch's last message. */
  offsetLag(): string;
  /** The number of messages in the partition after the batch's first message. */
  offsetLagLow(): string;
};

export type BytesTaken = TakenRecords<Parameters<typeof incomingMessage>[0]>;

/** The batch is never empty, because batches without records are not delivered. */
export function batchOf(taken: BytesTaken): Batch {
  const { topic, partition } = taken.partition;
  const { highWatermark, nextOffset } = taken;
  const first = taken.records[0]!.offset;
  return {
    topic,
    partition,
    highWatermark: String(highWatermark),
    messages: taken.records.map(incomingMessage),
    isEmpty: () => false,
    firstOffset: () => String(first),
    // As in KafkaJS, trailing transaction markers and compacted offsets count as part of the batch.
    lastOffset: () => String(nextOffset - 1),
    offsetLag: () => String(highWatermark - nextOffset),
    offsetLagLow: () => String(highWatermark - 1 - first),
  };
}
