// The iterator behind `consumer.batches()`. A batch counts as processed when the next one is requested. If
// the loop exits, its last batch is redelivered.

import { aborted } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import type { Taken } from './buffered-source.ts';
import type { Delivery } from './delivery.ts';
import type { LoopOptions } from './record-loop.ts';

/** Consecutive records of one partition. For several topics it is a union discriminated by `topic`. */
export type RecordBatch<R extends ConsumerRecord = ConsumerRecord> = R extends ConsumerRecord
  ? BatchOfTopic<R>
  : never;

interface BatchOfTopic<R extends ConsumerRecord> {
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

type Step = IteratorResult<RecordBatch, undefined>;

const DONE: Step = { done: true, value: undefined };

export class BatchLoop implements AsyncIterableIterator<RecordBatch, undefined> {
  readonly #delivery: Delivery;
  readonly #max: number;
  readonly #options: LoopOptions;
  #over = false;

  constructor(delivery: Delivery, max: number, options: LoopOptions) {
    this.#delivery = delivery;
    this.#max = max;
    this.#options = options;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<Step> {
    if (this.#over) return DONE;
    const delivery = this.#delivery;
    delivery.finish();
    let taken: Taken | undefined;
    const { signal } = this.#options;
    try {
      if (signal?.aborted === true) throw aborted(signal, 'waiting for records');
      taken = delivery.takeNow(this.#max) ?? (await delivery.take(this.#max, signal));
    } finally {
      // `for await` does not call `return()` after `next()` rejects.
      if (taken === undefined) await this.return();
    }
    if (taken === undefined) return DONE;
    delivery.handedOut();
    const { partition, records, nextOffset, highWatermark } = taken;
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

  async return(): Promise<Step> {
    if (!this.#over) {
      this.#over = true;
      this.#delivery.end();
      this.#options.ended();
    }
    return DONE;
  }
}
