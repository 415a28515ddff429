// The unprocessed records of one input partition of a task.
//
// Invariant: every record before `position` has been processed.

import type { RawRecord } from '@moldau/client/internal';
import { Fifo } from '@moldau/primitives';
import type { Forward, Source } from '../topology/node.ts';

export class Input {
  readonly source: Source;
  readonly forward: Forward;
  /** Whether the partition can have records that were not added yet. The task then waits for them. */
  isBehind = false;
  /** The decoded parts of the first record. `timestamp` is -1 until it is decoded. */
  key: unknown;
  value: unknown;
  timestamp = -1;
  readonly #records = new Fifo<RawRecord>();
  /** The offset after the added records, and after the transaction markers that follow them. */
  #end = 0;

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
