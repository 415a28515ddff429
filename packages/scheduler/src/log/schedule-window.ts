// Holds the pending schedules of one topic that are due first, within a memory limit. It does no I/O.
//
// Schedules are ordered by their due time, and then by their offset:
//
//          floor                       horizon
//   .........|====== the window ======|..........................> due time
//   not pending, or                     only in the log. Another pass over the log reads them into
//   in another window                   a second window, which then extends this one.
//
// The horizon starts at infinity, and moves down whenever the window exceeds its limit.
//
// Invariants:
// - The window holds every schedule between the floor and the horizon that is pending after the records that
//   it has been given, and no other.
// - The window holds at least one schedule when the horizon moves down, so a pass always makes progress.

import { readRecordHeaders, type RecordCursor, type RecordHeader } from '@moldau/protocol/records';
import { readDueMs, readPendingDueMs } from '@moldau/protocol/records/schedule';
import { type DuePoint, hashId, isBefore, type Schedule, ScheduleStore } from './schedule-store.ts';

/** The fraction of the limit that remains in use after the horizon has moved down. */
const RETAINED_FRACTION = 3 / 4;
/** A schedule that takes more than this fraction of the limit is held as a stub. */
const LARGE_FRACTION = 1 / 8;
const STUB_VALUE_BYTES = 200;
const NO_BYTES = new Uint8Array(0);

/** Excludes the schedules before `point` whose offsets are before `endOffset`. */
export interface Floor {
  readonly point: DuePoint;
  readonly endOffset: number;
}

export const END_OF_TIME: DuePoint = { dueMs: Number.MAX_SAFE_INTEGER, offset: 0 };
export const NO_FLOOR: Floor = { point: { dueMs: 0, offset: 0 }, endOffset: 0 };

export class ScheduleWindow {
  readonly floor: Floor;
  readonly #maxBytes: () => number;
  readonly #store = new ScheduleStore();
  #horizon = END_OF_TIME;

  constructor(floor: Floor, maxBytes: () => number) {
    this.floor = floor;
    this.#maxBytes = maxBytes;
  }

  /** The schedules at or after this point are not in the window. */
  get horizon(): DuePoint {
    return this.#horizon;
  }

  get isComplete(): boolean {
    return this.#horizon === END_OF_TIME;
  }

  get size(): number {
    return this.#store.size;
  }

  /** The memory of the schedules, including removed ones whose space is not reclaimed yet. */
  get bytes(): number {
    return this.#store.usedBytes;
  }

  /** The point of the schedule that is due first. */
  get first(): DuePoint | undefined {
    const at = this.#store.first();
    return at < 0 ? undefined : this.#store.pointOf(at);
  }

  /** Applies the next record of the log, and returns what it is. */
  apply(
    record: RecordCursor,
    hash = record.readKey(hashId),
  ): 'tombstone' | 'failed' | 'excluded' | 'pending' {
    const replaced = this.#store.mayContain(hash) ? this.#store.find(record.key!) : -1;
    if (replaced >= 0) this.#remove(replaced);
    if (!record.hasValue) return 'tombstone';
    const dueMs = readPendingDueMs(record);
    if (dueMs < 0) return 'failed';
    const { offset } = record;
    if (offset < this.floor.endOffset && isBefore(dueMs, offset, this.floor.point)) return 'excluded';
    if (!isBefore(dueMs, offset, this.#horizon)) return 'pending';
    this.#store.add(viewSchedule(record, record.sizeInBytes > this.#maxBytes() * LARGE_FRACTION));
    this.enforceLimit();
    return 'pending';
  }

  /** Returns whether this version of the schedule is still pending and in the window. */
  holds({ id, offset }: Schedule): boolean {
    const at = this.#store.find(id);
    return at >= 0 && this.#store.pointOf(at).offset === offset;
  }

  remove(schedule: Schedule): void {
    if (this.holds(schedule)) this.#remove(this.#store.find(schedule.id));
  }

  /** Moves the horizon down if the window exceeds its limit, which can change. */
  enforceLimit(): void {
    const store = this.#store;
    const maxBytes = this.#maxBytes();
    while (store.liveBytes > maxBytes && store.size > 1) {
      const points = store.sample();
      this.#horizon =
        points[Math.max(1, Math.floor((points.length * RETAINED_FRACTION * maxBytes) / store.liveBytes))]!;
      store.retain(this.#horizon);
    }
  }

  /** Returns copies of the first schedules that are due at `nowMs`. The first may exceed `maxBytes`. */
  findDue(nowMs: number, maxCount: number, maxBytes = Infinity): Schedule[] {
    const due: Schedule[] = [];
    let bytes = 0;
    for (const at of this.#store.inOrder()) {
      const next = this.#store.view(at);
      bytes += next.id.length + next.value.length + next.headers.length;
      if (next.dueMs > nowMs || due.length === maxCount || (due.length > 0 && bytes > maxBytes)) break;
      due.push(copySchedule(next));
    }
    return due;
  }

  /**
   * Takes over the schedules and the horizon of `next`, which must have been given the same records. Does
   * nothing if this window's horizon has moved since `next` was created at it.
   */
  extend(next: ScheduleWindow): void {
    if (next.floor.point !== this.#horizon) return;
    const store = this.#store;
    this.#horizon = next.#horizon;
    for (const at of next.#store.all()) {
      const schedule = next.#store.view(at);
      // Compaction between the two passes can leave them with different versions.
      const other = store.find(schedule.id);
      if (other >= 0 && store.pointOf(other).offset > schedule.offset) continue;
      if (other >= 0) store.remove(other);
      store.add(schedule);
    }
    next.clear();
  }

  /** Frees the memory now, instead of at some later garbage collection. */
  clear(): void {
    this.#store.retain(NO_FLOOR.point);
  }

  #remove(at: number): void {
    const store = this.#store;
    store.remove(at);
    if (store.usedBytes > store.liveBytes * 1.25 + 4096) store.retain(END_OF_TIME);
  }
}

/** Describes a record that has a value. The result is valid only as long as the record's bytes are. */
export function viewSchedule(record: RecordCursor, isStub: boolean): Schedule {
  return {
    id: record.key!,
    dueMs: readDueMs(record),
    offset: record.offset,
    value: isStub ? record.value!.subarray(0, STUB_VALUE_BYTES) : record.value!,
    headers: isStub ? NO_BYTES : record.headerBytes,
    headerCount: isStub ? 0 : record.headerCount,
    isStub,
  };
}

export function copySchedule(schedule: Schedule): Schedule {
  const { id, value, headers } = schedule;
  return { ...schedule, id: Buffer.from(id), value: Buffer.from(value), headers: Buffer.from(headers) };
}

/** @throws RecordError if the schedule has more than MAX_RECORD_HEADERS headers */
export function headersOf({ headers, headerCount }: Schedule): RecordHeader[] {
  return readRecordHeaders(headers, headerCount);
}
