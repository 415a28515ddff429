// The unprocessed records of one input partition of a task.
//
// Invariant: every record before `position` has been processed.

import type { RawRecord } from '@moldau/client/service';
import { Fifo } from '@moldau/primitives';
import type { Forward, Source } from '../topology/node.ts';

/** Every record before `offset` was in the partition at the monotonic time `seenAt`. */
interface LogEnd {
  readonly offset: number;
  readonly seenAt: number;
}

export class Input {
  readonly source: Source;
  readonly forward: Forward;
  /** Whether the partition can have records that were not added yet. The task then waits for them. */
  isBehind = false;
  /** The monotonic time at which a broker last confirmed the end of the partition. */
  endConfirmedAt = Infinity;
  /** The decoded parts of the first record. `timestamp` is -1 until it is decoded. */
  key: unknown;
  value: unknown;
  timestamp = -1;
  readonly #records = new Fifo<RawRecord>();
  /** The offset after the added records, and after the transaction markers that follow them. */
  #end = 0;
  #latestLogEnd: LogEnd = { offset: 0, seenAt: 0 };
  /** Kept until its records are processed, so that newer records do not prolong their wait. */
  #earlierLogEnd = this.#latestLogEnd;

  constructor(source: Source, forward: Forward) {
    this.source = source;
    this.forward = forward;
  }

  get first(): RawRecord | undefined {
    return this.#records.first();
  }

  get size(): number {
    return this.#records.length;
  }

  /** The offset to commit. */
  get position(): number {
    return this.first?.offset ?? this.#end;
  }

  /** A monotonic time at which the first record was already in the partition, or Infinity if unknown. */
  get firstSeenAt(): number {
    const { position } = this;
    if (position >= this.#earlierLogEnd.offset) this.#earlierLogEnd = this.#latestLogEnd;
    return position < this.#earlierLogEnd.offset ? this.#earlierLogEnd.seenAt : Infinity;
  }

  /** Notes that the partition has every record before `offset` at the monotonic time `nowMs`. */
  observeLogEnd(offset: number, nowMs: number): void {
    if (offset > this.#latestLogEnd.offset) this.#latestLogEnd = { offset, seenAt: nowMs };
  }

  add(records: readonly RawRecord[], end: number): void {
    for (const record of records) this.#records.push(record);
    this.#end = end;
  }

  shift(): void {
    this.#records.shift();
    this.key = this.value = undefined;
    this.timestamp = -1;
  }
}
