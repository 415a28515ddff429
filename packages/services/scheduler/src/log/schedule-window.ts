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

import { InternalLimit, invariant } from '@moldau/primitives';
import {
  MAX_RECORD_HEADERS,
  readRecordHeaders,
  type RecordCursor,
  type RecordHeader,
} from '@moldau/protocol/records';
import {
  type DecodedSchedule,
  decodeSchedule,
  readDueMs,
  readPendingDueMs,
} from '@moldau/protocol/records/schedule';
import {
  type DuePoint,
  type Entry,
  hashId,
  isBefore,
  type Schedule,
  ScheduleStore,
} from './schedule-store.ts';

/** The fraction of the limit that remains in use after the horizon has moved down. */
const RETAINED_FRACTION = 3 / 4;
/** A schedule that takes more than this fraction of the limit is held as a stub. */
const LARGE_FRACTION = 1 / 8;
/** The space of removed schedules is reclaimed once it exceeds this fraction of the rest, plus the slack. */
const GARBAGE_FRACTION = 1 / 4;
const GARBAGE_SLACK_BYTES = new InternalLimit('scheduler.garbage-slack-bytes', 4096, [0]);
const STUB_VALUE_BYTES = 200;
const NO_BYTES = new Uint8Array(0);
const TOO_MANY_HEADERS = {
  ok: false,
  code: 'TOO_MANY_HEADERS',
  message: 'The schedule has too many headers.',
} as const;

/** Excludes the schedules before `point` whose offsets are before `endOffset`. */
export interface Floor {
  readonly point: DuePoint;
  readonly endOffset: number;
}

/** What a record of the log is. `excluded` is a pending schedule below the window's floor. */
export type RecordKind = 'tombstone' | 'failed' | 'excluded' | 'pending';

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
    return at === undefined ? undefined : this.#store.pointOf(at);
  }

  /** Applies the next record of the log, and returns what it is. */
  apply(record: RecordCursor, hash = record.readKey(hashId)): RecordKind {
    const replaced = this.#store.mayContain(hash) ? this.#store.find(record.key!) : undefined;
    if (replaced !== undefined) this.#remove(replaced);
    if (!record.hasValue) return 'tombstone';
    const dueMs = readPendingDueMs(record);
    if (dueMs === undefined) return 'failed';
    const { offset } = record;
    if (offset < this.floor.endOffset && isBefore(dueMs, offset, this.floor.point)) return 'excluded';
    if (!isBefore(dueMs, offset, this.#horizon)) return 'pending';
    const isLarge = record.sizeInBytes > this.#maxBytes() * LARGE_FRACTION;
    this.#store.add(isLarge ? viewStub(record) : viewSchedule(record));
    this.enforceLimit();
    return 'pending';
  }

  /** Returns whether this version of the schedule is still pending and in the window. */
  holds({ id, offset }: Schedule): boolean {
    const at = this.#store.find(id);
    return at !== undefined && this.#store.pointOf(at).offset === offset;
  }

  remove(schedule: Schedule): void {
    if (this.holds(schedule)) this.#remove(this.#store.find(schedule.id)!);
  }

  /** Moves the horizon down if the window exceeds its limit, which can change. */
  enforceLimit(): void {
    const store = this.#store;
    const maxBytes = this.#maxBytes();
    while (store.liveBytes > maxBytes && store.size > 1) {
      const points = store.sample();
      const retainedCount = Math.floor((points.length * RETAINED_FRACTION * maxBytes) / store.liveBytes);
      const horizon = points[Math.max(1, retainedCount)]!;
      invariant(
        isBefore(horizon.dueMs, horizon.offset, this.#horizon),
        'the window has a schedule beyond its horizon',
      );
      this.#horizon = horizon;
      store.retain(horizon);
      invariant(store.size > 0, 'the horizon has moved below the first schedule');
    }
  }

  /** Returns copies of the first schedules that are due at `nowMs`. The first may exceed `maxBytes`. */
  findDue(nowMs: number, maxCount: number, maxBytes = Infinity): Schedule[] {
    const due: Schedule[] = [];
    let bytes = 0;
    for (const at of this.#store.inOrder()) {
      const next = this.#store.view(at);
      bytes += next.id.length + next.value.length + next.headers.length;
      const isFull = due.length === maxCount || (due.length > 0 && bytes > maxBytes);
      if (next.dueMs > nowMs || isFull) break;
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
      const held = store.find(schedule.id);
      if (held !== undefined && store.pointOf(held).offset > schedule.offset) continue;
      if (held !== undefined) store.remove(held);
      store.add(schedule);
    }
  }

  /** Frees the memory now, instead of at some later garbage collection. */
  clear(): void {
    this.#store.retain(NO_FLOOR.point);
  }

  #remove(at: Entry): void {
    const store = this.#store;
    store.remove(at);
    const garbageBytes = store.usedBytes - store.liveBytes;
    if (garbageBytes > store.liveBytes * GARBAGE_FRACTION + GARBAGE_SLACK_BYTES.value)
      store.retain(END_OF_TIME);
  }
}

/** Describes a record that has a value. The result is valid only as long as the record's bytes are. */
export function viewSchedule(record: RecordCursor): Schedule {
  return {
    id: record.key!,
    dueMs: readDueMs(record),
    offset: record.offset,
    value: record.value!,
    headers: record.headerBytes,
    headerCount: record.headerCount,
    isStub: false,
  };
}

/** Like `viewSchedule`, but without the headers and with only the start of the value. */
export function viewStub(record: RecordCursor): Schedule {
  const schedule = viewSchedule(record);
  const value = schedule.value.subarray(0, STUB_VALUE_BYTES);
  return { ...schedule, value, headers: NO_BYTES, headerCount: 0, isStub: true };
}

export function copySchedule(schedule: Schedule): Schedule {
  const { id, value, headers } = schedule;
  return { ...schedule, id: Buffer.from(id), value: Buffer.from(value), headers: Buffer.from(headers) };
}

/** @throws RecordError if the schedule has more than MAX_RECORD_HEADERS headers */
export function headersOf({ headers, headerCount }: Schedule): RecordHeader[] {
  return readRecordHeaders(headers, headerCount);
}

/** Decodes the record for the target. A failed schedule needs room for one more header. */
export function decodeStored(schedule: Schedule): DecodedSchedule | typeof TOO_MANY_HEADERS {
  if (schedule.headerCount >= MAX_RECORD_HEADERS) return TOO_MANY_HEADERS;
  return decodeSchedule(schedule.value, headersOf(schedule));
}
