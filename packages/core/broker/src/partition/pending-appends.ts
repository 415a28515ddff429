// Tracks a partition's appends that are not yet durable. It also tracks callers that wait for those appends,
// such as a producer that sent a duplicate batch.
//
// Invariants:
// - Each entry completes exactly once. Appends complete in offset order.
// - No entry succeeds before all of its records are durable.
// - A completed entry is dropped at once, because its callback references the whole request.
import { Fifo } from '@moldau/primitives';
import type { LogError } from '../storage/partition-log.ts';
import { type AppendResult, fromLogError } from './append-result.ts';

interface PendingAppend {
  readonly lastOffset: number;
  /** The result to report once the append is durable. */
  readonly outcome: AppendResult;
  readonly done: (outcome: AppendResult) => void;
}

export class PendingAppends {
  /** The appends, oldest first. */
  readonly #appends = new Fifo<PendingAppend>();
  /**
   * Entries that wait for an earlier append to become durable, in any order. They come from duplicate batches
   * and from `Partition.drain`.
   */
  #dependents: PendingAppend[] | undefined;

  add(append: PendingAppend): void {
    this.#appends.push(append);
  }

  addDependent(entry: PendingAppend): void {
    (this.#dependents ??= []).push(entry);
  }

  /** Completes the entries whose last offset is before `endOffset`, the log's new durable end offset. */
  onDurable(endOffset: number): void {
    while ((this.#appends.first()?.lastOffset ?? Infinity) < endOffset) {
      const { done, outcome } = this.#appends.shift()!;
      done(outcome);
    }
    if (this.#dependents === undefined || this.#dependents.length === 0) return;
    const completed = this.#dependents.filter((pending) => pending.lastOffset < endOffset);
    this.#dependents = this.#dependents.filter((pending) => pending.lastOffset >= endOffset);
    for (const pending of completed) pending.done(pending.outcome);
  }

  /**
   * Completes all entries after the log has discarded its records at or after `endOffset`. Entries with
   * discarded records fail, and the others succeed.
   */
  onDiscarded(endOffset: number, error: LogError): void {
    const entries = [...this.#appends.drain(), ...(this.#dependents ?? [])];
    this.#dependents = undefined;
    for (const pending of entries) {
      if (pending.lastOffset < endOffset) pending.done(pending.outcome);
      else pending.done(fromLogError(error));
    }
  }
}
