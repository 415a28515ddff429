// The iterators for `for await (const record of consumer)` and `consumer.batches()`. They are hand-written
// because an async generator costs three times as much per record.
//
// A record counts as processed when the next one is requested. If the loop exits, its last record is
// redelivered.

import { processChannel, type ProcessContext } from '../../diagnostics/channels.ts';
import { abortedError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import type { FetchedRecord } from '../fetch/fetched-record.ts';
import type { PolledSlice } from './buffered-source.ts';
import type { Delivery } from './delivery.ts';
import { rejectPipe } from './pipe-guard.ts';

/**
 * The maximum number of records that one poll decodes. These records form a slice. Raising the limit does not
 * improve throughput.
 */
const SLICE_RECORDS = 256;

export interface LoopOptions {
  readonly signal: AbortSignal | undefined;
  readonly clientId: string;
  readonly group: string | undefined;
  /** Called when the loop ends for any reason. */
  readonly onEnd: () => void;
}

type Step = IteratorResult<FetchedRecord, undefined>;

const DONE: Step = { done: true, value: undefined };

export class RecordLoop implements AsyncIterableIterator<FetchedRecord, undefined> {
  readonly #delivery: Delivery;
  readonly #options: LoopOptions;
  #finished = false;
  #traced: ProcessContext | undefined;

  constructor(delivery: Delivery, options: LoopOptions) {
    this.#delivery = delivery;
    this.#options = options;
    options.signal?.addEventListener('abort', this.#interrupt, { once: true });
  }

  [Symbol.asyncIterator](): this {
    if (this.#options.group !== undefined) rejectPipe(this, () => this.#end());
    return this;
  }

  next(): Promise<Step> {
    const delivery = this.#delivery;
    const { deliveredCount, records } = delivery;
    if (deliveredCount < records.length && this.#traced === undefined && !this.#finished) {
      delivery.deliveredCount = deliveredCount + 1;
      const value = records[deliveredCount]!;
      if (processChannel.hasSubscribers) this.#trace(value);
      return Promise.resolve({ done: false, value });
    }
    return this.#nextSlice();
  }

  async return(): Promise<Step> {
    this.#end();
    return DONE;
  }

  #nextSlice(): Promise<Step> {
    if (this.#finished) return Promise.resolve(DONE);
    this.#endTrace();
    const delivery = this.#delivery;
    if (delivery.deliveredCount < delivery.records.length) return this.next();
    delivery.finishSlice();
    const { signal } = this.#options;
    if (signal?.aborted === true) {
      this.#end();
      return Promise.reject(abortedError(signal, 'waiting for records'));
    }
    try {
      if (delivery.tryPoll(SLICE_RECORDS) !== undefined)
        return delivery.records.length > 0 ? this.next() : this.#nextSlice();
    } catch (error) {
      this.#end();
      return Promise.reject(error);
    }
    return this.#wait();
  }

  async #wait(): Promise<Step> {
    let more = false;
    try {
      more = (await this.#delivery.poll(SLICE_RECORDS, this.#options.signal)) !== undefined;
    } finally {
      // `for await` does not call `return()` after `next()` rejects.
      if (!more) this.#end();
    }
    return more ? this.next() : DONE;
  }

  #end(): void {
    if (this.#finished) return;
    this.#finished = true;
    this.#endTrace();
    this.#options.signal?.removeEventListener('abort', this.#interrupt);
    this.#delivery.end();
    this.#options.onEnd();
  }

  /**
   * On abort, puts the undelivered records back into the buffer, so that the loop stops without processing
   * them.
   */
  readonly #interrupt = (): void => {
    const partition = this.#delivery.slice?.partition.assigned;
    if (partition !== undefined) this.#delivery.interrupt(partition);
  };

  #trace(record: FetchedRecord): void {
    const { clientId, group } = this.#options;
    const { topic, partition, offset, key, value, headers } = record;
    this.#traced = { clientId, group, topic, partition, offset, key, tombstone: value === null, headers };
    processChannel.start.publish(this.#traced);
    processChannel.end.publish(this.#traced);
  }

  #endTrace(): void {
    if (this.#traced === undefined) return;
    const context = this.#traced;
    this.#traced = undefined;
    processChannel.asyncStart.publish(context);
    processChannel.asyncEnd.publish(context);
  }
}

/**
 * Consecutive records of one partition. If the consumer reads several topics, this type is a union
 * discriminated by `topic`.
 */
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
  /**
   * Aborted when the partition is revoked or its position is moved by a seek or reset. The batch's offsets
   * are then not committed.
   */
  readonly signal: AbortSignal;
}

type BatchStep = IteratorResult<RecordBatch, undefined>;

const BATCHES_DONE: BatchStep = { done: true, value: undefined };

/**
 * The iterator that `consumer.batches()` returns. A batch counts as processed when the next one is requested.
 * If the loop exits, its last batch is redelivered.
 */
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
    if (this.#options.group !== undefined) rejectPipe(this, () => void this.return());
    return this;
  }

  async next(): Promise<BatchStep> {
    if (this.#finished) return BATCHES_DONE;
    const delivery = this.#delivery;
    delivery.finishSlice();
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
