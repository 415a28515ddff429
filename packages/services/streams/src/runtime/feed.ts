// Passes a consumer's batches to a callback, at the pace of the instance's loop.
//
// Invariant: a polled batch is delivered before `pull()` or `wait()` ends. Between those calls, every record
// before the consumer's position has therefore been delivered.

import type { Consumer, ConsumerRecord, FetchedRecords } from '@moldau/client';
import { BATCH_RECORDS } from '../task/input.ts';

export class Feed<R extends ConsumerRecord> {
  readonly consumer: Consumer<R>;
  readonly #deliver: (batch: FetchedRecords<R>) => void;

  constructor(consumer: Consumer<R>, deliver: (batch: FetchedRecords<R>) => void) {
    consumer.source.stopLoggingStalls();
    this.consumer = consumer;
    this.#deliver = deliver;
  }

  /** Delivers at most `maxBatches` buffered batches. Returns whether there was one. */
  pull(maxBatches: number): boolean {
    for (let count = 0; count < maxBatches; count++) {
      const batch = this.consumer.source.tryPoll(BATCH_RECORDS.value);
      if (batch === undefined) return count > 0;
      this.#deliver(batch);
    }
    return true;
  }

  /** Waits for a batch, or until `woken` is aborted. Then aborts it, to end the waits of other feeds. */
  async wait(woken: AbortController): Promise<void> {
    let batch;
    try {
      batch = await this.consumer.source.poll(BATCH_RECORDS.value, woken.signal);
    } catch {
      // The next `pull()` throws a consumer's error again.
    }
    woken.abort(WOKEN);
    if (batch !== undefined && !batch.partition.signal.aborted) this.#deliver(batch);
  }
}

/** Any reason avoids the cost of a default AbortError. */
export const WOKEN = 'woken';
