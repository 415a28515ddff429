// Tracks the progress of an application's `for await` loop through one slice, which is the run of consecutive
// records that one poll returned.
//
//     slice    r0 r1 r2 │   r3    │ r4 r5 r6
//              processed  current   undelivered
//
// Invariants:
// - A record counts as processed only when the next one is requested.
// - Undelivered records return to the buffer when the partition is paused or revoked, or when the loop ends.
// - A revocation waits only while the application holds a record of that partition.

import type { TopicPartition } from '../../record.ts';
import { type AssignedPartition, OwnedPosition } from '../assigned-partition.ts';
import type { FetchedRecord } from '../fetch/fetched-record.ts';
import type { OwnedPartition } from '../record-source.ts';
import type { BufferedSource, PolledSlice } from './buffered-source.ts';

const NO_RECORDS: readonly FetchedRecord[] = [];

export class Delivery {
  readonly #source: BufferedSource;
  readonly #only: AssignedPartition | undefined;
  #slice: PolledSlice | undefined;
  /**
   * The records of `#slice`, or an empty list after interrupt(). The first `deliveredCount` of them have been
   * delivered.
   */
  records: readonly FetchedRecord[] = NO_RECORDS;
  deliveredCount = 0;
  /**
   * The offset after the current record. Set only if interrupt() put the rest of the slice back into the
   * buffer.
   */
  #interruptedAt: number | undefined;
  /** Whether the slice was delivered as one batch. */
  #deliveredAsBatch = false;
  #idleWaiters: (() => void)[] = [];
  #ended = false;
  /** What the loop was processing at the last `sample()`, and the monotonic time it was first seen there. */
  #sampled: { readonly slice: PolledSlice; readonly count: number; readonly since: number } | undefined;
  readonly #unsubscribe: () => void;

  constructor(source: BufferedSource, only: AssignedPartition | undefined) {
    this.#source = source;
    this.#only = only;
    this.#unsubscribe = source.onRevoke((partitions, deadline) => this.#onRevoke(partitions, deadline));
  }

  get slice(): PolledSlice | undefined {
    return this.#slice;
  }

  /** Notes what the loop is processing. Periodic samples avoid reading the clock for each record. */
  sample(now: number): void {
    const slice = this.#slice;
    if (slice === undefined) this.#sampled = undefined;
    else if (!this.#isAtSample) this.#sampled = { slice, count: this.deliveredCount, since: now };
  }

  /** Describes the record or batch that the loop has been processing for at least `ms`, if any. */
  stuckReason(now: number, ms: number): string | undefined {
    if (!this.#isAtSample || now - this.#sampled!.since < ms) return undefined;
    const { slice, count, since } = this.#sampled!;
    const { topic, partition } = slice.partition;
    const next = this.#interruptedAt ?? (slice.records[Math.max(0, count - 1)]?.offset ?? 0) + 1;
    return `a loop has been processing ${topic}-${partition} at offset ${next - 1} for more than ${Math.round(now - since)} ms`;
  }

  get #isAtSample(): boolean {
    const sampled = this.#sampled;
    return sampled !== undefined && sampled.slice === this.#slice && sampled.count === this.deliveredCount;
  }

  /** Marks the delivered records as processed. */
  finishSlice(): void {
    const slice = this.#slice;
    if (slice !== undefined) {
      this.#slice = undefined;
      this.#source.done(slice.partition, this.#interruptedAt ?? slice.nextOffset);
    }
    this.#clear();
  }

  /**
   * Returns the next slice if one is buffered. Always returns undefined for a loop over a single partition.
   */
  tryPoll(max: number): PolledSlice | undefined {
    if (this.#only !== undefined || this.#ended) return undefined;
    return this.#begin(this.#source.tryPoll(max));
  }

  async poll(max: number, signal: AbortSignal | undefined): Promise<PolledSlice | undefined> {
    while (!this.#ended) {
      const slice = await this.#source.pollPartition(this.#only, max, signal);
      // The partition might have been paused or revoked while the promise was resolving.
      if (slice === undefined || this.#acceptOrPutBack(slice)) return this.#begin(slice);
    }
    return undefined;
  }

  /** Records that the whole slice was delivered as one batch. */
  markBatchDelivered(): void {
    this.#deliveredAsBatch = true;
  }

  /** Marks the records before the current one as processed. */
  reportProgress(): void {
    if (this.#deliveredAsBatch) return;
    const current = this.deliveredCount > 0 ? this.records[this.deliveredCount - 1] : undefined;
    if (this.#slice !== undefined && current !== undefined)
      this.#source.done(this.#slice.partition, current.offset);
  }

  /**
   * Returns the offset of the next undelivered record in the slice. Returns undefined if there is none, or if
   * the slice belongs to another partition.
   */
  nextOffsetFor(topicPartition: TopicPartition): number | undefined {
    const slice = this.#slice;
    if (
      slice?.partition.topic !== topicPartition.topic ||
      slice.partition.partition !== topicPartition.partition ||
      this.#deliveredAsBatch
    ) {
      return undefined;
    }
    return this.records[this.deliveredCount]?.offset;
  }

  /** Puts this partition's undelivered records back into its buffer. */
  interrupt(partition: AssignedPartition): void {
    const slice = this.#slice;
    if (
      slice?.partition.assigned !== partition ||
      this.#interruptedAt !== undefined ||
      this.#deliveredAsBatch
    )
      return;
    this.reportProgress();
    const current = this.records[this.deliveredCount - 1];
    this.#putBack(slice, this.deliveredCount);
    this.records = NO_RECORDS;
    if (current === undefined) {
      this.#slice = undefined;
      this.#clear();
    } else {
      this.#interruptedAt = current.offset + 1;
      this.deliveredCount = 0;
    }
  }

  /** Ends the loop. The current record stays unprocessed. */
  end(): void {
    this.#ended = true;
    const slice = this.#slice;
    if (slice !== undefined && slice.partition.valid) {
      this.reportProgress();
      if (this.#deliveredAsBatch) this.#putBack(slice, 0);
      else if (this.#interruptedAt === undefined) this.#putBack(slice, Math.max(0, this.deliveredCount - 1));
      else {
        const { processedOffset } = slice.partition.assigned;
        this.#source.rewind(slice.partition, Math.max(this.#interruptedAt - 1, processedOffset));
      }
    }
    this.#slice = undefined;
    this.#clear();
    this.#unsubscribe();
  }

  /**
   * Returns whether the slice can still be delivered. If not, puts its records back into the buffer, unless a
   * seek or revocation has invalidated them.
   */
  #acceptOrPutBack(slice: PolledSlice): boolean {
    if (!slice.partition.valid) return false;
    const { paused, revoking } = slice.partition.assigned;
    if (!paused && !revoking && !this.#ended) return true;
    this.#putBack(slice, 0);
    return false;
  }

  #putBack(slice: PolledSlice, from: number): void {
    const { read } = slice;
    const partition = slice.partition.assigned;
    const processedOffset = partition.processedOffset;
    const records = read.records.slice(from).filter(({ offset }) => offset >= processedOffset);
    if (records.length === 0 || !slice.partition.valid) return;
    partition.putBack({ ...read, records });
    this.#source.offer(partition);
  }

  #begin(slice: PolledSlice | undefined): PolledSlice | undefined {
    this.#slice = slice;
    this.#interruptedAt = undefined;
    this.deliveredCount = 0;
    this.records = slice?.read.records ?? NO_RECORDS;
    return slice;
  }

  #clear(): void {
    this.records = NO_RECORDS;
    this.deliveredCount = 0;
    this.#interruptedAt = undefined;
    this.#deliveredAsBatch = false;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  async #onRevoke(partitions: readonly OwnedPartition[], deadline: AbortSignal): Promise<void> {
    const partition = this.#slice?.partition.assigned;
    // Match by partition, not by handle, so that the revocation waits for the current record even after a
    // seek. Otherwise the next owner could process that record concurrently.
    if (partition === undefined || !partitions.some((owned) => isHandleFor(owned, partition))) return;
    this.interrupt(partition);
    if (this.#slice === undefined || deadline.aborted) return;
    await new Promise<void>((resolve) => {
      this.#idleWaiters.push(resolve);
      deadline.addEventListener('abort', () => resolve(), { once: true });
    });
  }
}

function isHandleFor(owned: OwnedPartition, partition: AssignedPartition): boolean {
  return owned instanceof OwnedPosition && owned.assigned === partition;
}
