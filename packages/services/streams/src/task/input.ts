// The unprocessed records of one input partition of a task, and what is known about those yet to come.
//
//   PlainInput   a topic of other producers; its records keep their order
//   LinkInput    a topic that the application's tasks write; its records are sorted by their order time
//
// An input with records is simple. An empty one must still say which times can come, and "empty" has three
// meanings for an ordinary topic:
//
//   the partition has unread records     the task waits for them
//   a broker has just confirmed its end  it is quiet: other inputs continue, but it holds back the watermark
//   no broker has responded recently     it can have any record, so the task waits
//
// A link is harder, because several tasks write each partition. If one has written 10:05, a slower one can
// still write 10:02 at a later offset. A survey gives a bound, such as "no record from offset 80 on is before
// 10:04". Once the input has read up to offset 80, it sorts its records and releases those up to 10:04.
//
// Invariants:
// - Every record before `position` has been processed.
// - The times of a feedback link never pass the task's own time at the latest survey, unless the task has
//   processed no record since.
// - An empty input lets a record of another input pass only if it was confirmed as empty when that record
//   was fetched, or later. An unreachable broker therefore stops the task at once.

import type { RawRecord } from '@moldau/client/records';
import { Fifo, InternalLimit, invariant } from '@moldau/primitives';
import type { Link } from '../topology/links.ts';
import { PackedRecord } from '../time/packed-record.ts';
import { isProcessed, SortBuffer, type SortCursor } from '../time/sort-buffer.ts';
import type { InputProgress, Outlook } from '../time/survey.ts';
import { addNewest, type NewestTimes } from '../time/quiet-partitions.ts';
import { NO_TIME, parseTimeHeader, TIME_HEADER, type Times, UNKNOWN_TIMES } from '../topology/times.ts';
import type { Backdating, Forward, Source, TaskContext } from '../topology/node.ts';
import { RECORD_BYTES } from './record-limits.ts';

/** Every record before `offset` was in the partition at the monotonic time `seenAt`. */
interface LogEnd {
  readonly offset: number;
  readonly seenAt: number;
}

interface FetchedEnd extends LogEnd {
  /** See `firstFetchedAt`. */
  readonly fetchedAt: number;
}

/** Describes the records of a link's partition from the offset `end` on, as of a monotonic time. */
interface Bound extends Outlook {
  readonly end: number;
  readonly takenAt: number;
  /** Where the reading task was when the survey began. */
  readonly task: TaskMark;
}

/** The order time of a task, and the number of records that it has processed. */
export interface TaskMark {
  readonly time: number;
  readonly records: number;
}

export const BATCH_RECORDS = new InternalLimit('streams.batch-records', 1000);
/** The confirmations of one fetch response can differ this much, because each reads the clock. */
const SAME_RESPONSE_MS = 0.1;
/** A delayed response counts as of the time when it was due, but its records can be newer. */
const MAX_RESPONSE_AGE_MS = 50;
/** The send windows keep a buffer far below this size, unless its writers restart many times. */
const MAX_SORT_BYTES = 256 * 1024 * 1024;
const MAX_PENDING_BOUNDS = 16;
const NO_BOUND: Bound = {
  ...UNKNOWN_TIMES,
  inputWatermark: NO_TIME,
  highest: NO_TIME,
  fastestTopic: NO_TIME,
  slowestPartition: NO_TIME,
  heldBy: undefined,
  isHeldByResults: false,
  hasTransactions: false,
  end: 0,
  takenAt: -Infinity,
  task: { time: NO_TIME, records: -1 },
};

export abstract class Input {
  readonly source: Source;
  readonly forward: Forward;
  /** Whether the partition can have records that were not added yet. The task then waits for them. */
  isBehind = false;
  /** The monotonic time at which a broker last confirmed the end of the partition. */
  endConfirmedAt = Infinity;
  /** The decoded parts of the first record. `timestamp` is NO_TIME until it is decoded. */
  key: unknown;
  value: unknown;
  timestamp = NO_TIME;
  backdating: Backdating | undefined;
  /** The offset after the added records, and after the transaction markers that follow them. */
  end = 0;
  /** The highest timestamp that has been processed: by this task, or for a link by its writers. */
  highest = NO_TIME;
  /** Of the processed records that other producers have written to a stream. */
  newest: NewestTimes = [NO_TIME, NO_TIME];
  /** Whether its records can come from the transactions of another producer in a stream. */
  hasTransactions = false;
  #latestLogEnd: FetchedEnd = { offset: 0, seenAt: 0, fetchedAt: 0 };
  /** Kept until its records are processed, so that newer records do not prolong their wait. */
  #earlierLogEnd = this.#latestLogEnd;

  constructor(source: Source, forward: Forward) {
    this.source = source;
    this.forward = forward;
  }

  /** The next record, once it is certain. */
  abstract get first(): RawRecord | undefined;
  abstract get size(): number;
  /** The offset to commit. */
  abstract get position(): number;
  /** Set if records after `position` have been processed. */
  abstract get cursor(): SortCursor | undefined;
  /** The order time of the first record, which must be decoded. */
  abstract get order(): number;
  /** The watermark and the ceiling of the unprocessed records. */
  abstract get watermark(): number;
  abstract get ceiling(): number;
  /** See `Outlook`. */
  abstract get fastestTopic(): number;
  abstract get slowestPartition(): number;
  /** The monotonic time as of which the watermark and the ceiling hold. */
  abstract get confirmedAt(): number;
  /**
   * For an input without a first record, returns the lowest order time that its next record can have.
   *
   * @param seenAt the monotonic time as of which the result must hold
   */
  abstract earliestOrder(seenAt: number): number;
  /** Continues from a commit. */
  abstract restore(progress: InputProgress): void;
  abstract add(records: readonly RawRecord[], end: number): void;
  /** Removes the first record. */
  abstract shift(): void;

  /** See `Outlook`. */
  get inputWatermark(): number {
    return this.watermark;
  }

  /** The time up to which a quiet partition follows its topic, or NO_TIME. */
  get followed(): number {
    return NO_TIME;
  }

  /** The headers that the first record passes on, if it has any. */
  get headers(): TaskContext['headers'] {
    const { headers } = this.first!;
    return headers.size === 0 ? undefined : headers;
  }

  /** Whether the task needs no further records for now. */
  get isFull(): boolean {
    return this.size >= BATCH_RECORDS.value && this.first !== undefined;
  }

  /** A monotonic time at which the first record was already in the partition, or Infinity if unknown. */
  get firstSeenAt(): number {
    return this.#endAfterFirst()?.seenAt ?? Infinity;
  }

  /**
   * The time of the fetch response that has revealed the first record. That response has also confirmed the
   * other inputs of its broker, so a single broker needs no further request.
   */
  get firstFetchedAt(): number {
    return this.#endAfterFirst()?.fetchedAt ?? Infinity;
  }

  /** Notes that the partition has every record before `offset` at the monotonic time `nowMs`. */
  observeLogEnd(offset: number, nowMs: number): void {
    if (offset <= this.#latestLogEnd.offset) return;
    const fetchedAt = Math.min(nowMs, Math.max(this.endConfirmedAt, nowMs - MAX_RESPONSE_AGE_MS));
    this.#latestLogEnd = { offset, seenAt: nowMs, fetchedAt };
  }

  /** Notes the time of the first record when it is processed. */
  noteTime(time: number): void {
    if (this.source.kind === 'stream') addNewest(this.newest, time);
  }

  forgetDecoded(): void {
    this.key = undefined;
    this.value = undefined;
    this.timestamp = NO_TIME;
    this.backdating = undefined;
  }

  #endAfterFirst(): FetchedEnd | undefined {
    const { offset } = this.first!;
    if (offset >= this.#earlierLogEnd.offset) this.#earlierLogEnd = this.#latestLogEnd;
    return offset < this.#earlierLogEnd.offset ? this.#earlierLogEnd : undefined;
  }
}

export class PlainInput extends Input {
  /** What the latest survey has found. Unlike the end in a fetch, `end` includes open transactions. */
  surveyed = { end: 0, followed: NO_TIME, highestOfTopic: NO_TIME };
  readonly #records = new Fifo<RawRecord>();
  /** Set if an earlier deployment has sorted the topic. */
  #cursor: SortCursor | undefined;
  /** The monotonic time up to which all writes were added, before `#highWatermark` was observed. */
  #completeAt = -Infinity;
  #highWatermark: LogEnd = { offset: 0, seenAt: -Infinity };

  /** The records that were written before this monotonic time were added, even if they committed later. */
  get completeAt(): number {
    return this.end >= this.#highWatermark.offset ? this.#highWatermark.seenAt : this.#completeAt;
  }

  /** Keeps an earlier one until it is reached, so that later transactions do not prolong a wait. */
  observeHighWatermark(offset: number, seenAt: number): void {
    if (this.end < this.#highWatermark.offset && offset > this.#highWatermark.offset) return;
    this.#completeAt = this.completeAt;
    this.#highWatermark = { offset, seenAt };
  }

  get first(): RawRecord | undefined {
    return this.#records.first();
  }

  get size(): number {
    return this.#records.length;
  }

  get position(): number {
    return this.first?.offset ?? this.end;
  }

  get cursor(): SortCursor | undefined {
    return (this.#cursor?.end ?? 0) > this.position ? this.#cursor : undefined;
  }

  get order(): number {
    return Math.max(this.highest, this.backdating?.since ?? this.timestamp);
  }

  get watermark(): number {
    // Most tables are quiet most of the time, so a quiet one does not hold back the watermark.
    return this.source.kind === 'table' ? this.ceiling : Math.max(this.order, this.followed);
  }

  get ceiling(): number {
    return this.size > 0 || this.isBehind || this.end < this.surveyed.end ? this.order : Infinity;
  }

  override get followed(): number {
    const { end, followed } = this.surveyed;
    return followed > NO_TIME && this.end === end && this.ceiling === Infinity ? followed : NO_TIME;
  }

  get fastestTopic(): number {
    return this.order;
  }

  get slowestPartition(): number {
    return this.source.kind === 'table' ? Infinity : this.order;
  }

  get confirmedAt(): number {
    return this.size > 0 ? Infinity : this.endConfirmedAt;
  }

  earliestOrder(seenAt: number): number {
    const emptyAt = Math.max(this.endConfirmedAt + SAME_RESPONSE_MS, this.completeAt);
    return !this.isBehind && seenAt <= emptyAt ? Infinity : -Infinity;
  }

  restore({ highest, cursor, hasTransactions }: InputProgress): void {
    this.hasTransactions = hasTransactions === true;
    this.highest = highest;
    this.#cursor = cursor;
  }

  add(records: readonly RawRecord[], end: number): void {
    const { cursor } = this;
    for (const record of records)
      if (cursor === undefined || !isProcessed(cursor, record.offset, timesOf(record)))
        this.#records.push(record);
    this.end = end;
  }

  shift(): void {
    invariant(this.size > 0, 'the input has no record to remove');
    this.highest = this.order;
    this.#records.shift();
    this.forgetDecoded();
  }
}

export class LinkInput extends Input {
  /** False if the task processes the records as they arrive, and does not wait for the writers. */
  readonly #isAwaited: boolean;
  readonly #onUnsorted: () => void;
  #buffer = new SortBuffer<RawRecord>();
  #bytes = 0;
  #taskRecords = 0;
  #bound = NO_BOUND;
  /** The bounds whose ends have not been read yet, oldest first. */
  readonly #pending: Bound[] = [];

  /** @param onUnsorted called for a record that is processed too early, because the buffer is full */
  constructor(source: Source, forward: Forward, link: Link, onUnsorted: () => void) {
    super(source, forward);
    this.#isAwaited = !link.isFeedback;
    this.#onUnsorted = onUnsorted;
  }

  get first(): RawRecord | undefined {
    const { first, cursor } = this.#buffer;
    if (first === undefined || this.end < cursor.end) return undefined;
    return this.#isFirstCertain() || this.#bytes > MAX_SORT_BYTES ? first.record : undefined;
  }

  get size(): number {
    return this.#buffer.size;
  }

  get position(): number {
    return Math.min(this.#buffer.oldestOffset, this.end);
  }

  get cursor(): SortCursor | undefined {
    const { cursor } = this.#buffer;
    return cursor.end > this.position ? cursor : undefined;
  }

  get order(): number {
    const { times } = this.#buffer.first!;
    return times === UNKNOWN_TIMES ? this.timestamp : times.order;
  }

  get watermark(): number {
    return Math.min(this.#bound.watermark, this.#buffer.watermark, this.#knownTime());
  }

  override get inputWatermark(): number {
    return Math.min(this.#bound.inputWatermark, this.#buffer.watermark, this.#knownTime());
  }

  get ceiling(): number {
    return Math.min(this.#bound.ceiling, this.#buffer.ceiling, this.#knownTime());
  }

  get fastestTopic(): number {
    return this.#bound.fastestTopic;
  }

  get slowestPartition(): number {
    return this.#bound.slowestPartition;
  }

  get confirmedAt(): number {
    return this.#bound.takenAt;
  }

  override get headers(): TaskContext['headers'] {
    const { record, times } = this.#buffer.first!;
    if (times === UNKNOWN_TIMES) return super.headers;
    return record.headers.size <= 1
      ? undefined
      : [...record.headers].filter(([name]) => name !== TIME_HEADER);
  }

  /** Names the upstream partition that has the lowest watermark, unless this partition's records have it. */
  get heldBy(): string | undefined {
    return this.#bound.watermark <= this.#buffer.watermark ? this.#bound.heldBy : undefined;
  }

  /** Whether the task of `heldBy` has yet to emit a result with the time of the watermark. */
  get isHeldByResults(): boolean {
    return this.heldBy !== undefined && this.#bound.isHeldByResults;
  }

  /** Whether records have arrived that no survey has covered. */
  get hasNews(): boolean {
    return this.end > this.#bound.end;
  }

  /** Whether records that the application is processing can still return through a feedback link. */
  get isUnsettled(): boolean {
    return !this.#isAwaited && (this.#isOutdated() || this.#bound.order < Infinity);
  }

  override noteTime(time: number): void {
    if (this.#buffer.first!.times === UNKNOWN_TIMES) super.noteTime(time);
  }

  /** Notes how many records the task has processed, from any input. */
  setTaskRecords(count: number): void {
    this.#taskRecords = count;
  }

  earliestOrder(seenAt: number): number {
    if (!this.#isAwaited) return Infinity;
    if (seenAt > this.#bound.takenAt) return -Infinity;
    return Math.min(this.#bound.order, this.#buffer.first?.sortKey ?? Infinity);
  }

  restore({ cursor }: InputProgress): void {
    this.#buffer = new SortBuffer(cursor);
  }

  add(records: readonly RawRecord[], end: number): void {
    const buffer = this.#buffer;
    const { first } = buffer;
    // The last record of a key in a table's topic is its row, whatever its time.
    const sorts = this.#isAwaited && this.source.kind !== 'table';
    for (const record of records) {
      const times = timesOf(record);
      const canPack =
        this.source.kind === 'repartition' && times !== UNKNOWN_TIMES && record.headers.size === 1;
      if (buffer.add(canPack ? PackedRecord.pack(record) : record, times, sorts))
        this.#bytes += sizeOf(record);
    }
    if (buffer.first !== first) this.forgetDecoded();
    this.end = end;
    this.#applyBounds();
  }

  addBound(bound: Bound): void {
    invariant(bound.task.records <= this.#taskRecords, 'the survey began after records that are unprocessed');
    if (this.#pending.length === MAX_PENDING_BOUNDS) this.#pending.pop();
    this.#pending.push(bound);
    this.#applyBounds();
  }

  shift(): void {
    if (!this.#isFirstCertain()) this.#onUnsorted();
    this.#bytes -= sizeOf(this.#buffer.first!.record);
    this.#buffer.shift();
    this.forgetDecoded();
  }

  /** Limits the times of the bound, which disregards the writers that had no lag. */
  #knownTime(): number {
    const isEmpty = this.size === 0 && !this.isBehind;
    if (this.#isAwaited) return isEmpty ? Infinity : this.highest;
    // The task does not wait for a survey, so it can have passed records that are yet to return.
    return isEmpty && !this.#isOutdated() ? Infinity : this.#bound.task.time;
  }

  #isOutdated(): boolean {
    return this.#bound.task.records !== this.#taskRecords;
  }

  /** A writer that had no lag in a survey can have written earlier records after the surveyed end. */
  #isFirstCertain(): boolean {
    const { record, sortKey } = this.#buffer.first!;
    return this.#buffer.isFirstOverdue || (record.offset < this.#bound.end && sortKey <= this.#bound.order);
  }

  #applyBounds(): void {
    const reached = this.#pending.findLastIndex(({ end }) => end <= this.end);
    this.#bound = this.#pending.splice(0, reached + 1).at(-1) ?? this.#bound;
    this.highest = this.#bound.highest;
    this.hasTransactions = this.#bound.hasTransactions;
  }
}

function timesOf({ headers, timestamp }: RawRecord): Times {
  try {
    return parseTimeHeader(headers.text(TIME_HEADER), timestamp);
  } catch {
    // Another program has written more headers than the client decodes.
    return UNKNOWN_TIMES;
  }
}

function sizeOf(record: RawRecord): number {
  return 2 * RECORD_BYTES + PackedRecord.lengthOf(record);
}
