// The iterator behind `consumer.batches()`. A batch counts as processed when the next one is requested. If
// the loop exits, its last batch is redelivered.

import { abortedError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import type { PolledSlice } from './buffered-source.ts';
import type { Delivery } from './delivery.ts';
import type { LoopOptions } from './record-loop.ts';

/** Consecutive records of one partition. For several topics it is a union discriminated by `topic`. */
export type RecordBatch<R extends ConsumerRecord = ConsumerRecord> = R extends ConsumerRecord
  ? TopicRecordBatch<R>
  : never;

interface TopicRecordBatch<R extends ConsumerRecord> {
  readonly topic: R['topic'];
  readonly partition: number;
  /** The records. Never empty. */
  readonly records: readonly R[];
  /** The offset after the last record and any transaction markers that follow it. */
  readonly nextOffset: number;
  /** The partition's high watermark at fetch time. */
  readonly highWatermark: number;
  /** Aborted on revocation or seek. The batch is then no longer committed. */
  readonly signal: AbortSignal;
}

type BatchStep = IteratorResult<RecordBatch, undefined>;

const BATCHES_DONE: BatchStep = { done: true, value: undefined };

export class BatchLoop implements AsyncIterableIterator<RecordBatch, undefined> {
  readonly #delivery: Delivery;
  readonly #max: number;
  readonly #options: LoopOptions;
  #finished = false;

  constructor(delivery: Delivery, max: number, options: LoopOptions) {
    this.#delivery = delivery;
    this.#max = max;
    this.#options = options;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<BatchStep> {
    if (this.#finished) return BATCHES_DONE;
    const delivery = this.#delivery;
    delivery.finish();
    let slice: PolledSlice | undefined;
    const { signal } = this.#options;
    try {
      if (signal?.aborted === true) throw abortedError(signal, 'waiting for records');
      slice = delivery.tryPoll(this.#max) ?? (await delivery.poll(this.#max, signal));
    } finally {
      // `for await` does not call `return()` after `next()` rejects.
      if (slice === undefined) await this.return();
    }
    if (slice === undefined) return BATCHES_DONE;
    delivery.markBatchDelivered();
    const { partition, records, nextOffset, highWatermark } = slice;
    const value = {
      topic: partition.topic,
      partition: partition.partition,
      records,
      nextOffset,
      highWatermark,
      signal: partition.signal,
    };
    return { done: false, value };
  }

  async return(): Promise<BatchStep> {
    if (!this.#finished) {
      this.#finished = true;
      this.#delivery.end();
      this.#options.onEnd();
    }
    return BATCHES_DONE;
  }
}
