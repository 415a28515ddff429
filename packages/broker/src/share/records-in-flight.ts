// The delivery state of one share partition's records (KIP-932), as a state machine without clock or I/O.
//
//               acquire (delivery count + 1)
//   available ------------------------------> acquired ------ accept, reject ------> done
//       ^                                        |                                    ^
//       +-------- release, lock expiry ----------+---- the same, at delivery limit ---+
//
// An acknowledgement takes effect once it is persisted. Until then the record stays acquired with a pending
// change, which is dropped if the write fails. Adjacent records in the same state form one span, so a million
// in-flight records need only a few spans:
//
//      start                                        end
//   .....|  acquired  | done | acquired |  available  |.....   before start: done; from end: never acquired
//
// Invariants:
// - Spans cover start to end without gaps or overlaps. Leading done spans are dropped and the start offset
//   advances.
// - A record leaves `acquired` only through its own member, lock expiry or deletion from the log. `done` is
//   final.
// - There are at most 2n + 1 spans for n records in flight.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { StoredDeliveryState, type StateBatch } from '../coordinator/share/stored-batches.ts';
import { StateChangeBuilder, splitIntoRuns } from './changes.ts';
import {
  AcknowledgeType,
  type AcknowledgedBatch,
  type AcquiredRange,
  type Acquisition,
  type DeliveryLimits,
  type ArchivedRange,
  type OffsetRange,
  type AcknowledgeError,
  type StateChange,
} from './delivery.ts';
import { available, DONE, isAvailable, rangeLength, SpanList, type Span } from './spans.ts';

export class InFlightRecords {
  readonly #spans = new SpanList();
  #start: number;

  /** @param stored sorted by offset. Offsets between the batches become available with delivery count 0. */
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

  /** The first offset that has never been acquired. */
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
   * The number of records from `startOffset` on that are done, or will be once pending changes are persisted.
   */
  get doneCount(): number {
    return this.#spans.count(({ change, state }) => (change?.to ?? state) === 'done');
  }

  /** Returns the next offset to deliver, or undefined if the in-flight limit has been reached. */
  nextOffset({ maxRecordLocks }: DeliveryLimits): number | undefined {
    const next = this.#spans.find(isAvailable);
    if (next !== undefined) return next.firstOffset;
    return this.inFlight < maxRecordLocks ? this.endOffset : undefined;
  }

  /** When the next acquisition lock expires. */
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
    let readTo = fromOffset;
    /** The delivery count of the records, if this delivery is throttled. */
    let throttledAt: number | undefined;
    for (const { firstOffset, lastOffset, deliverable } of batches) {
      if (remaining <= 0) break;
      // Offsets that compaction has removed would otherwise block the start offset forever.
      this.#skip(readTo, firstOffset - 1);
      readTo = lastOffset + 1;
      if (!deliverable) {
        this.#skip(firstOffset, lastOffset);
        continue;
      }
      if (throttledAt === undefined && lastOffset >= this.endOffset && this.inFlight < limits.maxRecordLocks)
        this.#extendTo(strict ? Math.min(lastOffset, this.#lastWithin(firstOffset, remaining)) : lastOffset);
      for (const span of this.#spans.within(firstOffset, lastOffset).filter(isAvailable)) {
        const throttled = throttledSize(span, limits.deliveryCountLimit);
        if (throttled !== undefined && acquired.length === 0) {
          throttledAt = span.deliveryCount;
          remaining = strict ? Math.min(remaining, throttled) : throttled;
          strict = true;
        }
        // A throttled delivery contains only records with the same delivery count.
        if (throttledAt !== (throttled === undefined ? undefined : span.deliveryCount)) return acquired;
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
   * Releases a departed member's records. The delivery is counted, because a record may have crashed the
   * member.
   */
  release(memberId: string, writeId: number, limits: DeliveryLimits): StateChange {
    const changes = new StateChangeBuilder(writeId, limits);
    for (const span of this.#spans.all()) {
      if (span.memberId !== memberId || span.change !== undefined) continue;
      this.#spans.update(span, (part) => changes.acknowledge(part, AcknowledgeType.RELEASE, part.deliveryCount));
    }
    return changes;
  }

  /** Applies the write's pending changes if it succeeded, and drops them otherwise. */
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
   * Releases records whose locks have expired. This takes effect immediately. The result is persisted only to
   * preserve the delivery counts.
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

  /** Returns an error if the member may not acknowledge these records. */
  #validateAcknowledgement(memberId: string, { firstOffset, lastOffset }: AcknowledgedBatch): AcknowledgeError | undefined {
    // The records were completed or deleted while the member was processing them.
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

  /** Returns the last offset needed to cover `records` available or new records, starting at `offset`. */
  #lastWithin(offset: number, records: number): number {
    const tracked = this.#spans.within(offset, Infinity).filter(isAvailable);
    return this.endOffset + records - 1 - tracked.reduce((sum, span) => sum + rangeLength(span), 0);
  }

  /** Starts tracking new records, up to `lastOffset`, as available. */
  #extendTo(lastOffset: number): void {
    const firstOffset = this.endOffset;
    if (lastOffset >= firstOffset)
      this.#spans.add({ ...available(0), firstDeliverySize: 0, firstOffset, lastOffset });
  }

  /**
   * Marks available records that cannot be delivered as done. Acquired ones are left for their member to
   * acknowledge.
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
 * How many records may be delivered together, or undefined if there is no limit. One poison record fails
 * every record delivered with it. From half the delivery limit on, each attempt therefore halves the size of
 * the first delivery, and the last attempt delivers single records. The numbers are Kafka's.
 */
function throttledSize({ deliveryCount, firstDeliverySize }: Span, limit: number): number | undefined {
  const from = Math.max(2, Math.ceil(limit / 2));
  if (deliveryCount < from) return undefined;
  if (deliveryCount >= limit - 1) return 1;
  return Math.max(1, Math.floor(firstDeliverySize / 2 ** (deliveryCount - from + 1)));
}

/** Extends the last range until it has `batchSize` records, then starts a new one. */
function appendRange(acquired: AcquiredRange[], range: AcquiredRange, batchSize: number): void {
  const last = acquired.at(-1);
  const extendsLast =
    last?.deliveryCount === range.deliveryCount &&
    last.lastOffset + 1 === range.firstOffset &&
    rangeLength(last) < batchSize;
  if (extendsLast) acquired[acquired.length - 1] = { ...last, lastOffset: range.lastOffset };
  else acquired.push(range);
}

const invalidState = (message: string): AcknowledgeError => ({ error: ErrorCode.INVALID_RECORD_STATE, message });
