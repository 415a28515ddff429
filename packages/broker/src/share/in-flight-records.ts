// The delivery state of one share partition's records (KIP-932), as a state machine without clock or I/O.
//
//   available ------ acquire (delivery count + 1) ------> acquired ------ accept, reject ------> done
//   acquired ------- release or lock expiry, below the delivery limit -------------------------> available
//   acquired ------- release or lock expiry, at the delivery limit ----------------------------> done
//
// An acknowledgement takes effect once it is persisted. Until then the record stays acquired with a pending
// change, which is dropped if the write fails. Adjacent records in the same state form one span, so a million
// in-flight records need only a few spans. Records before `start` are done, and records at or after `end`
// have never been acquired:
//
//      start                                        end
//   .....|  acquired  | done | acquired |  available  |.....
//
// Invariants:
// - Spans cover start to end without gaps or overlaps. Leading done spans are dropped and the start offset
//   advances.
// - A record stops being `acquired` only if the member that holds it acknowledges it or leaves, if its lock
//   expires, or if it is deleted from the log. `done` is final.
// - There are at most 2n + 1 spans for n records in flight.
import { ErrorCode } from '@moldau/protocol';
import { type StateBatch, StoredDeliveryState } from '../coordinator/share/state-batches.ts';
import {
  type AcknowledgedBatch,
  type AcknowledgeError,
  AcknowledgeType,
  type AcquiredRange,
  type Acquisition,
  type ArchivedRange,
  type DeliveryLimits,
  type OffsetRange,
  type StateChange,
} from './delivery.ts';

// A span is a range of adjacent records with the same delivery state. A span list is sorted, has no gaps, and
// merges equal neighbours.

interface Span extends OffsetRange {
  readonly state: 'available' | 'acquired' | 'done';
  readonly deliveryCount: number;
  /**
   * The size, in records, of the range that these records were first delivered in. After several failed
   * deliveries, only a fraction of this many records is delivered at a time (see `throttledSize`).
   */
  readonly firstDeliverySize: number;
  /** The member that holds the records. Meaningful only while the span is acquired. */
  readonly memberId: string;
  readonly lockedUntilMs: number;
  /**
   * The pending state change, including the ID of the write that persists it. Undefined if no change is
   * pending.
   */
  readonly change: SpanChange | undefined;
}

interface SpanChange {
  readonly writeId: number;
  readonly to: 'available' | 'done';
  readonly deliveryCount: number;
}

const IDLE = { memberId: '', lockedUntilMs: 0, change: undefined } as const;

const available = (deliveryCount: number) => ({ ...IDLE, state: 'available', deliveryCount }) as const;
/** The fields of a done span. The delivery count is reset to 0, so that adjacent done spans always merge. */
const DONE = { ...IDLE, state: 'done', deliveryCount: 0, firstDeliverySize: 0 } as const;

const isAvailable = ({ state, change }: Span): boolean => state === 'available' && change === undefined;

const rangeLength = ({ firstOffset, lastOffset }: OffsetRange): number => lastOffset - firstOffset + 1;

class SpanList {
  #spans: Span[] = [];

  get size(): number {
    return this.#spans.length;
  }

  get first(): Span | undefined {
    return this.#spans[0];
  }

  get last(): Span | undefined {
    return this.#spans.at(-1);
  }

  /** Returns a snapshot, so the list can be modified during iteration. */
  all(): readonly Span[] {
    return [...this.#spans];
  }

  find(matches: (span: Span) => boolean): Span | undefined {
    return this.#spans.find(matches);
  }

  /** Counts the records in the spans for which `matches` returns true. */
  count(matches: (span: Span) => boolean): number {
    let count = 0;
    for (const span of this.#spans) if (matches(span)) count += rangeLength(span);
    return count;
  }

  /** Appends a span that directly follows the last one. */
  add(span: Span): void {
    appendMerging(this.#spans, span);
  }

  removeFirst(): void {
    this.#spans.shift();
  }

  removeBefore(offset: number): void {
    this.#spans = this.within(offset, Infinity);
  }

  /** Returns the spans that overlap the range, trimmed to it. */
  within(firstOffset: number, lastOffset: number): Span[] {
    const found: Span[] = [];
    for (let index = this.#indexOf(firstOffset); index < this.#spans.length; index++) {
      const span = this.#spans[index] as Span;
      if (span.firstOffset > lastOffset) break;
      found.push(trim(span, firstOffset, lastOffset));
    }
    return found;
  }

  /** Applies `change` to the records in the range, splitting and merging spans as needed. */
  update({ firstOffset, lastOffset }: OffsetRange, change: (span: Span) => Span): void {
    const from = Math.max(0, this.#indexOf(firstOffset) - 1);
    const changed: Span[] = [];
    let index = from;
    for (; index < this.#spans.length; index++) {
      const span = this.#spans[index] as Span;
      if (span.firstOffset > lastOffset + 1) break;
      if (span.firstOffset < firstOffset)
        appendMerging(changed, trim(span, span.firstOffset, firstOffset - 1));
      if (span.lastOffset >= firstOffset && span.firstOffset <= lastOffset)
        appendMerging(changed, change(trim(span, firstOffset, lastOffset)));
      if (span.lastOffset > lastOffset) appendMerging(changed, trim(span, lastOffset + 1, span.lastOffset));
    }
    this.#spans.splice(from, index - from, ...changed);
  }

  /** Returns the index of the span that contains the offset, or of the first span after it. */
  #indexOf(offset: number): number {
    let low = 0;
    let high = this.#spans.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#spans[middle] as Span).lastOffset < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

const trim = (span: Span, firstOffset: number, lastOffset: number): Span => ({
  ...span,
  firstOffset: Math.max(span.firstOffset, firstOffset),
  lastOffset: Math.min(span.lastOffset, lastOffset),
});

function appendMerging(spans: Span[], span: Span): void {
  const last = spans.at(-1);
  const canMerge =
    last?.state === span.state &&
    last.deliveryCount === span.deliveryCount &&
    last.firstDeliverySize === span.firstDeliverySize &&
    last.memberId === span.memberId &&
    last.lockedUntilMs === span.lockedUntilMs &&
    last.change?.writeId === span.change?.writeId &&
    last.change?.to === span.change?.to &&
    last.change?.deliveryCount === span.change?.deliveryCount;
  if (canMerge) spans[spans.length - 1] = { ...last, lastOffset: span.lastOffset };
  else spans.push(span);
}

/** Collects the state changes of acknowledgements and coalesces them into state batches for one write. */
class StateChangeBuilder implements StateChange {
  readonly stored: StateBatch[] = [];
  readonly archived: ArchivedRange[] = [];
  readonly #writeId: number;
  readonly #limits: DeliveryLimits;

  constructor(writeId: number, limits: DeliveryLimits) {
    this.#writeId = writeId;
    this.#limits = limits;
  }

  /** Records the acknowledgement and returns the span with its pending change. */
  acknowledge(span: Span, type: number, deliveryCount: number): Span {
    const { firstOffset, lastOffset } = span;
    const isExhausted = type === AcknowledgeType.RELEASE && deliveryCount >= this.#limits.deliveryCountLimit;
    if (isExhausted || type === AcknowledgeType.REJECT)
      this.archived.push({
        firstOffset,
        lastOffset,
        deliveryCount,
        reason: isExhausted ? 'exhausted' : 'rejected',
      });
    const deliveryState = isExhausted ? StoredDeliveryState.ARCHIVED : toDeliveryState(type);
    const last = this.stored.at(-1);
    if (
      last?.lastOffset === firstOffset - 1 &&
      last.deliveryState === deliveryState &&
      last.deliveryCount === deliveryCount
    )
      this.stored[this.stored.length - 1] = { ...last, lastOffset };
    else this.stored.push({ firstOffset, lastOffset, deliveryState, deliveryCount });
    const to = deliveryState === StoredDeliveryState.AVAILABLE ? 'available' : 'done';
    return { ...span, change: { writeId: this.#writeId, to, deliveryCount } };
  }
}

function toDeliveryState(type: number): StoredDeliveryState {
  if (type === AcknowledgeType.ACCEPT) return StoredDeliveryState.ACKNOWLEDGED;
  return type === AcknowledgeType.RELEASE ? StoredDeliveryState.AVAILABLE : StoredDeliveryState.ARCHIVED;
}

/** Splits an acknowledgement batch into runs of offsets with the same type. */
function splitIntoRuns({
  firstOffset,
  lastOffset,
  acknowledgeTypes,
}: AcknowledgedBatch): (OffsetRange & { readonly type: number })[] {
  const [singleType = AcknowledgeType.GAP] = acknowledgeTypes;
  if (acknowledgeTypes.length <= 1) return [{ firstOffset, lastOffset, type: singleType }];
  const runs: { firstOffset: number; lastOffset: number; type: number }[] = [];
  for (const [index, type] of acknowledgeTypes.entries()) {
    const last = runs.at(-1);
    if (last?.type === type) last.lastOffset++;
    else runs.push({ firstOffset: firstOffset + index, lastOffset: firstOffset + index, type });
  }
  return runs;
}

export class InFlightRecords {
  readonly #spans = new SpanList();
  #start: number;

  /**
   * @param stored the persisted state batches, sorted by offset. Offsets between the batches become available
   *   with delivery count 0.
   */
  constructor(startOffset: number, stored: readonly StateBatch[] = []) {
    this.#start = startOffset;
    for (const { firstOffset, lastOffset, deliveryState, deliveryCount } of stored) {
      if (lastOffset < this.endOffset) continue;
      this.#extendTo(firstOffset - 1);
      const state = deliveryState === StoredDeliveryState.AVAILABLE ? available(deliveryCount) : DONE;
      const firstDeliverySize = lastOffset - firstOffset + 1;
      this.#spans.add({ firstDeliverySize, ...state, firstOffset: this.endOffset, lastOffset });
    }
    this.#dropDone();
  }

  /** The share-partition start offset (SPSO). All earlier records are done. */
  get startOffset(): number {
    return this.#start;
  }

  /** The offset after the last tracked record. No record at or after this offset has been acquired. */
  get endOffset(): number {
    const { last } = this.#spans;
    return last === undefined ? this.#start : last.lastOffset + 1;
  }

  /** The number of spans, which determines the memory usage. */
  get size(): number {
    return this.#spans.size;
  }

  /** The number of tracked records that are not done. */
  get inFlight(): number {
    return this.#spans.count(({ state }) => state !== 'done');
  }

  /**
   * The number of records at or after `startOffset` that are done, or will be done once pending changes are
   * persisted.
   */
  get doneCount(): number {
    return this.#spans.count(({ change, state }) => (change?.to ?? state) === 'done');
  }

  /**
   * Returns the next offset to deliver. Returns undefined if no tracked record is available and the in-flight
   * limit has been reached.
   */
  nextOffset({ maxRecordLocks }: DeliveryLimits): number | undefined {
    const next = this.#spans.find(isAvailable);
    if (next !== undefined) return next.firstOffset;
    return this.inFlight < maxRecordLocks ? this.endOffset : undefined;
  }

  /** When the next acquisition lock expires, or Infinity if no lock can expire. */
  get nextExpiryMs(): number {
    let earliest = Infinity;
    for (const { state, change, lockedUntilMs } of this.#spans.all())
      if (state === 'acquired' && change === undefined) earliest = Math.min(earliest, lockedUntilMs);
    return earliest;
  }

  /** Locks available records of the given log batches for a member. */
  acquire(acquisition: Acquisition, limits: DeliveryLimits): readonly AcquiredRange[] {
    const acquired = this.#acquire(acquisition, limits);
    for (const range of acquired) {
      if (range.deliveryCount > 1) continue;
      this.#spans.update(range, (span) => ({ ...span, firstDeliverySize: rangeLength(range) }));
    }
    this.#dropDone();
    return acquired;
  }

  #acquire(acquisition: Acquisition, limits: DeliveryLimits): readonly AcquiredRange[] {
    const { fromOffset, batches, maxRecords } = acquisition;
    const acquired: AcquiredRange[] = [];
    let { strict } = acquisition;
    let remaining = maxRecords;
    let nextUnreadOffset = fromOffset;
    /**
     * The delivery count that all records of this delivery must have. Set only if the size of the delivery is
     * limited because its records have failed repeatedly (see `throttledSize`).
     */
    let throttledDeliveryCount: number | undefined;
    for (const { firstOffset, lastOffset, deliverable } of batches) {
      if (remaining <= 0) break;
      // Skip the offsets that compaction has removed. They would otherwise block the start offset forever.
      this.#skip(nextUnreadOffset, firstOffset - 1);
      nextUnreadOffset = lastOffset + 1;
      if (!deliverable) {
        this.#skip(firstOffset, lastOffset);
        continue;
      }
      if (
        throttledDeliveryCount === undefined &&
        lastOffset >= this.endOffset &&
        this.inFlight < limits.maxRecordLocks
      )
        this.#extendTo(
          strict ? Math.min(lastOffset, this.#lastOffsetToTrack(firstOffset, remaining)) : lastOffset,
        );
      for (const span of this.#spans.within(firstOffset, lastOffset).filter(isAvailable)) {
        const maxDeliverySize = throttledSize(span, limits.deliveryCountLimit);
        if (maxDeliverySize !== undefined && acquired.length === 0) {
          throttledDeliveryCount = span.deliveryCount;
          remaining = strict ? Math.min(remaining, maxDeliverySize) : maxDeliverySize;
          strict = true;
        }
        // A throttled delivery contains only records with the same delivery count.
        if (throttledDeliveryCount !== (maxDeliverySize === undefined ? undefined : span.deliveryCount))
          return acquired;
        const size = strict ? Math.min(rangeLength(span), remaining) : rangeLength(span);
        const range = { firstOffset: span.firstOffset, lastOffset: span.firstOffset + size - 1 };
        this.#lock(range, acquisition);
        const batchSize = strict ? Infinity : acquisition.batchSize;
        appendRange(acquired, { ...range, deliveryCount: span.deliveryCount + 1 }, batchSize);
        remaining -= size;
        if (remaining <= 0) return acquired;
      }
      // The in-flight limit prevented acquiring the rest of this batch.
      if (lastOffset >= this.endOffset) break;
    }
    return acquired;
  }

  /**
   * Applies a member's acknowledgements atomically. The caller must persist the result and then call
   * `completeWrite`.
   * @param batches sorted by offset and non-overlapping
   */
  acknowledge(
    memberId: string,
    batches: readonly AcknowledgedBatch[],
    { writeId, renewedUntilMs }: { readonly writeId: number; readonly renewedUntilMs: number },
    limits: DeliveryLimits,
  ): StateChange | AcknowledgeError {
    for (const batch of batches) {
      const error = this.#validateAcknowledgement(memberId, batch);
      if (error !== undefined) return error;
    }
    const changes = new StateChangeBuilder(writeId, limits);
    for (const run of batches.flatMap(splitIntoRuns)) {
      this.#spans.update(run, (span) =>
        run.type === AcknowledgeType.RENEW
          ? { ...span, lockedUntilMs: renewedUntilMs }
          : changes.acknowledge(span, run.type, span.deliveryCount),
      );
    }
    return changes;
  }

  /**
   * Releases the records of a member that has left. The interrupted delivery still counts towards the
   * delivery count limit, because one of the records might have crashed the member.
   */
  release(memberId: string, writeId: number, limits: DeliveryLimits): StateChange {
    const changes = new StateChangeBuilder(writeId, limits);
    for (const span of this.#spans.all()) {
      if (span.memberId !== memberId || span.change !== undefined) continue;
      this.#spans.update(span, (part) =>
        changes.acknowledge(part, AcknowledgeType.RELEASE, part.deliveryCount),
      );
    }
    return changes;
  }

  /** Applies the pending changes of a write if the write succeeded, and drops them otherwise. */
  completeWrite(writeId: number, isStored: boolean): void {
    for (const span of this.#spans.all()) {
      const { change } = span;
      if (change?.writeId !== writeId) continue;
      const state = change.to === 'done' ? DONE : available(change.deliveryCount);
      this.#spans.update(span, (part) => ({ ...part, ...(isStored ? state : { change: undefined }) }));
    }
    this.#dropDone();
  }

  /**
   * Releases the records whose locks have expired, or archives them if they have reached the delivery count
   * limit. Unlike an acknowledgement, this takes effect immediately, before the caller has persisted the
   * returned change.
   */
  expire(nowMs: number, { deliveryCountLimit }: DeliveryLimits): StateChange {
    const stored: StateBatch[] = [];
    const archived: ArchivedRange[] = [];
    for (const span of this.#spans.all()) {
      const { firstOffset, lastOffset, deliveryCount, state, change, lockedUntilMs } = span;
      if (state !== 'acquired' || change !== undefined || lockedUntilMs > nowMs) continue;
      const isExhausted = deliveryCount >= deliveryCountLimit;
      if (isExhausted) archived.push({ firstOffset, lastOffset, deliveryCount, reason: 'exhausted' });
      const deliveryState = isExhausted ? StoredDeliveryState.ARCHIVED : StoredDeliveryState.AVAILABLE;
      stored.push({ firstOffset, lastOffset, deliveryState, deliveryCount });
      this.#spans.update(span, (part) => ({ ...part, ...(isExhausted ? DONE : available(deliveryCount)) }));
    }
    this.#dropDone();
    return { stored, archived };
  }

  /** Advances the start offset to the log start offset, even past acquired records. */
  advanceLogStartOffset(offset: number): void {
    if (offset <= this.#start) return;
    this.#spans.removeBefore(offset);
    this.#start = offset;
    this.#dropDone();
  }

  /** Formats the state for tests and debugging. */
  describe(): string {
    const spans = this.#spans.all().map((span) => {
      const by = span.state === 'acquired' ? ` by ${span.memberId}` : '';
      const count = span.state === 'done' ? '' : ` x${span.deliveryCount}`;
      const change = span.change === undefined ? '' : ` -> ${span.change.to}`;
      return `${span.firstOffset}-${span.lastOffset} ${span.state}${by}${count}${change}`;
    });
    return [`from ${this.#start}`, ...spans].join(', ');
  }

  /** Returns an error if the member is not allowed to acknowledge these records. */
  #validateAcknowledgement(
    memberId: string,
    { firstOffset, lastOffset }: AcknowledgedBatch,
  ): AcknowledgeError | undefined {
    // The records were marked as done, or deleted from the log, while the member was processing them.
    if (lastOffset < this.#start) return undefined;
    if (lastOffset >= this.endOffset)
      return {
        error: ErrorCode.INVALID_REQUEST,
        message: `Batch record not found. No record at or after offset ${this.endOffset} has been delivered.`,
      };
    for (const span of this.#spans.within(firstOffset, lastOffset)) {
      const prefix = `The record at offset ${span.firstOffset} is`;
      if (span.state !== 'acquired') return invalidState(`${prefix} not acquired.`);
      if (span.memberId !== memberId) return invalidState(`${prefix} acquired by another member.`);
      if (span.change !== undefined) return invalidState(`${prefix} already acknowledged.`);
    }
    return undefined;
  }

  #lock(range: OffsetRange, { memberId, lockedUntilMs }: Acquisition): void {
    this.#spans.update(range, (span) => ({
      ...span,
      state: 'acquired',
      deliveryCount: span.deliveryCount + 1,
      memberId,
      lockedUntilMs,
    }));
  }

  /**
   * Returns the offset up to which new records must be tracked, so that `recordCount` records are available
   * at or after `offset`.
   */
  #lastOffsetToTrack(offset: number, recordCount: number): number {
    const tracked = this.#spans.within(offset, Infinity).filter(isAvailable);
    return this.endOffset + recordCount - 1 - tracked.reduce((sum, span) => sum + rangeLength(span), 0);
  }

  /** Starts tracking new records, up to `lastOffset`, as available. */
  #extendTo(lastOffset: number): void {
    const firstOffset = this.endOffset;
    if (lastOffset >= firstOffset)
      this.#spans.add({ ...available(0), firstDeliverySize: 0, firstOffset, lastOffset });
  }

  /**
   * Marks the available records in an undeliverable range as done. Acquired records are left for their member
   * to acknowledge.
   */
  #skip(firstOffset: number, lastOffset: number): void {
    if (lastOffset < firstOffset) return;
    this.#extendTo(lastOffset);
    this.#spans.update({ firstOffset, lastOffset }, (span) =>
      isAvailable(span) ? { ...span, ...DONE } : span,
    );
  }

  #dropDone(): void {
    const { first } = this.#spans;
    // Adjacent done spans are merged, so there is at most one to drop.
    if (first?.state !== 'done') return;
    this.#spans.removeFirst();
    this.#start = first.lastOffset + 1;
  }
}

/**
 * Returns how many records may be redelivered together, or undefined if there is no limit.
 *
 * One poison record can fail every record that is delivered with it. Once the delivery count reaches half of
 * the limit, each attempt therefore delivers half as many records as the previous one. The last attempt
 * delivers records one at a time. These rules match Kafka's.
 */
function throttledSize({ deliveryCount, firstDeliverySize }: Span, limit: number): number | undefined {
  const firstThrottledCount = Math.max(2, Math.ceil(limit / 2));
  if (deliveryCount < firstThrottledCount) return undefined;
  if (deliveryCount >= limit - 1) return 1;
  return Math.max(1, Math.floor(firstDeliverySize / 2 ** (deliveryCount - firstThrottledCount + 1)));
}

/**
 * Adds `range` to `acquired`. Merges it into the last range if the two are adjacent and have the same
 * delivery count, and the last range has fewer than `batchSize` records.
 */
function appendRange(acquired: AcquiredRange[], range: AcquiredRange, batchSize: number): void {
  const last = acquired.at(-1);
  const extendsLast =
    last?.deliveryCount === range.deliveryCount &&
    last.lastOffset + 1 === range.firstOffset &&
    rangeLength(last) < batchSize;
  if (extendsLast) acquired[acquired.length - 1] = { ...last, lastOffset: range.lastOffset };
  else acquired.push(range);
}

const invalidState = (message: string): AcknowledgeError => ({
  error: ErrorCode.INVALID_RECORD_STATE,
  message,
});
