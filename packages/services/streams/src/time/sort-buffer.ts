// Sorts the unprocessed records of one partition of a link. Each writer's records are in order, so the buffer
// merges about one sorted run for each writer.
//
// The buffer is not stored. A task commits the offset of its oldest record, and a cursor that identifies the
// processed records after that offset. The next owner reads them again, and skips those:
//
//   offset       7      8      9      10
//   order time   10:05  10:02  10:03  10:06      8 and 9 are processed, so the task commits offset 7 and
//                                                the cursor { order: 10:03, offset: 9, end: 10 }
//
// Invariants:
// - A record is processed if it is before `cursor.end`, and does not sort after the cursor.
// - A straggler, which arrives after a record with a later time was processed, sorts before all others.
//   Stragglers keep the order of their offsets.

import assert from 'node:assert/strict';
import { Fifo } from '@moldau/primitives';
import { NO_TIME, type Times } from '../topology/times.ts';

/** `order` and `offset` are those of the last processed record that was not a straggler. */
export interface SortCursor {
  readonly order: number;
  readonly offset: number;
  readonly end: number;
}

interface Entry<R> {
  readonly record: R;
  readonly times: Times;
  /** NO_TIME for a straggler. */
  readonly sortKey: number;
}

const START: SortCursor = { order: NO_TIME, offset: -1, end: 0 };

export class SortBuffer<R extends { readonly offset: number }> {
  size = 0;
  first: Entry<R> | undefined;
  /** The lowest offset, watermark and ceiling of the records, or Infinity. */
  oldestOffset = Infinity;
  watermark = Infinity;
  ceiling = Infinity;
  readonly #runs: Fifo<Entry<R>>[] = [];
  #cursor: SortCursor;

  constructor(cursor = START) {
    this.#cursor = cursor;
  }

  get cursor(): SortCursor {
    return this.#cursor;
  }

  /** Whether no record that is added later can sort before the first one, apart from stragglers. */
  get isFirstOverdue(): boolean {
    return this.first !== undefined && this.first.sortKey <= this.#cursor.order;
  }

  /**
   * Takes records in the order of their offsets. Returns false for a record that has been processed.
   *
   * @param sorts false to keep the order of the offsets
   */
  add(record: R, times: Times, sorts: boolean): boolean {
    const cursor = this.#cursor;
    if (isProcessed(cursor, record.offset, times)) return false;
    const isSorted = sorts && times.order >= cursor.order;
    const entry = { record, times, sortKey: isSorted ? times.order : NO_TIME };
    let run = this.#runs.find((each) => canFollow(entry, each.last()!));
    if (run === undefined) {
      run = new Fifo();
      this.#runs.push(run);
      this.#noteHead(entry);
    }
    run.push(entry);
    this.size++;
    return true;
  }

  /** Marks the first record as processed. Every record before `cursor.end` must have been added. */
  shift(): void {
    const { first } = this;
    assert(first !== undefined, 'the sort buffer is empty');
    const { offset } = first.record;
    assert(first.sortKey === NO_TIME || first.sortKey >= this.#cursor.order, 'the cursor would move back');
    const end = Math.max(this.#cursor.end, offset + 1);
    this.#cursor =
      first.sortKey === NO_TIME ? { ...this.#cursor, end } : { order: first.sortKey, offset, end };
    const index = this.#runs.findIndex((run) => run.first() === first);
    this.#runs[index]!.shift();
    if (this.#runs[index]!.length === 0) this.#runs.splice(index, 1);
    this.size--;
    this.first = undefined;
    this.oldestOffset = Infinity;
    this.watermark = Infinity;
    this.ceiling = Infinity;
    for (const run of this.#runs) this.#noteHead(run.first()!);
  }

  #noteHead(entry: Entry<R>): void {
    if (this.first === undefined || sortsBefore(entry, this.first)) this.first = entry;
    this.oldestOffset = Math.min(this.oldestOffset, entry.record.offset);
    this.watermark = Math.min(this.watermark, entry.times.watermark);
    this.ceiling = Math.min(this.ceiling, entry.times.ceiling);
  }
}

export function isProcessed(cursor: SortCursor, offset: number, { order }: Times): boolean {
  if (offset >= cursor.end) return false;
  return order <= NO_TIME || order < cursor.order || (order === cursor.order && offset <= cursor.offset);
}

/** No time decreases within a run, so the heads of the runs have the lowest ones. */
function canFollow({ sortKey, times }: Entry<unknown>, last: Entry<unknown>): boolean {
  return (
    sortKey >= last.sortKey && times.watermark >= last.times.watermark && times.ceiling >= last.times.ceiling
  );
}

function sortsBefore(a: Entry<{ offset: number }>, b: Entry<{ offset: number }>): boolean {
  return a.sortKey === b.sortKey ? a.record.offset < b.record.offset : a.sortKey < b.sortKey;
}
