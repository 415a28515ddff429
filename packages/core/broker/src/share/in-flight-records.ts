// The delivery state of one share partition's records (KIP-932), as a state machine without clock or I/O.
//
//   available ------ acquire (delivery count + 1) ------> acquired ------ accept, reject ------> done
//   acquired ------- release or lock expiry, below the delivery limit -------------------------> available
//   acquired ------- release or lock expiry, at the delivery limit ----------------------------> done
//   acquired ------- return by a worker (delivery count - 1) ----------------------------------> available
//   available ------ claim by the worker that had acquired it ---------------------------------> acquired
//
// A record that its member releases explicitly can be acquired only after its backoff has ended (KIP-1395).
// It counts as in flight meanwhile.
//
// If the group has a dead-letter topic, a record that was not accepted is first `rejected` or `exhausted`.
// Both are stored as ARCHIVING. The record is done once its dead letter has been written.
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
  type BackoffEnd,
  type Claim,
  type DeliveryLimits,
  type OffsetRange,
  type StateChange,
} from './delivery.ts';
import { rangeLength, type SettledState, type Span, SpanList } from './span-list.ts';

const IDLE = { memberId: '', lockedUntilMs: 0, change: undefined } as const;

/** The holder of a lock that was loaded from the stored state, until its worker claims it. */
const UNKNOWN_MEMBER = '';

const available = (deliveryCount: number) => ({ ...IDLE, state: 'available', deliveryCount }) as const;
/** The fields of a done span. The delivery count is reset to 0, so that adjacent done spans always merge. */
const DONE = { ...IDLE, state: 'done', deliveryCount: 0, firstDeliverySize: 0 } as const;

const settled = (state: SettledState, deliveryCount: number) =>
  state === 'done' ? DONE : { ...IDLE, state, deliveryCount };

/** Returns the state of a record that is not delivered again although it was not accepted. */
const unaccepted = (reason: ArchivedRange['reason'], { deadLetterTopic = '', hasJobIds }: DeliveryLimits) =>
  deadLetterTopic === '' && !(reason === 'exhausted' && hasJobIds?.() === true)
    ? ({ to: 'done', deliveryState: StoredDeliveryState.ARCHIVED } as const)
    : { to: reason, deliveryState: StoredDeliveryState.ARCHIVING };

const isAvailable = ({ state, change, lockedUntilMs }: Span): boolean =>
  state === 'available' && change === undefined && lockedUntilMs === 0;

const isBackingOff = ({ state, lockedUntilMs }: Span): boolean => state === 'available' && lockedUntilMs > 0;

const NO_BACKOFF: BackoffEnd = () => 0;

interface AcknowledgeContext {
  readonly writeId: number;
  readonly renewedUntilMs: number;
  readonly backoffEnd?: BackoffEnd;
}

export class InFlightRecords {
  readonly #spans = new SpanList();
  #start: number;
  readonly #skipped: StateBatch[] = [];

  /**
   * @param stored the persisted state batches, sorted by offset. Offsets between the batches become available
   *   with delivery count 0.
   * @param backoffEnd restarts the backoff of the released records, because its end is not persisted
   * @param storedLocksEndMs when the stored locks expire unless their workers claim them
   */
  constructor(
    startOffset: number,
    stored: readonly StateBatch[] = [],
    deliveryCountLimit = Infinity,
    { backoffEnd = NO_BACKOFF, storedLocksEndMs = 0 } = {},
  ) {
    this.#start = startOffset;
    for (const batch of stored) {
      const { firstOffset, lastOffset, deliveryCount } = batch;
      if (lastOffset < this.endOffset) continue;
      this.#extendTo(firstOffset - 1);
      const state = settled(loadedState(batch, deliveryCountLimit), deliveryCount);
      const firstDeliverySize = lastOffset - firstOffset + 1;
      const lockedUntilMs = state.state === 'available' && deliveryCount > 0 ? backoffEnd(deliveryCount) : 0;
      this.#spans.add({
        firstDeliverySize,
        ...state,
        lockedUntilMs,
        ...(batch.deliveryState === StoredDeliveryState.ACQUIRED && {
          state: 'acquired',
          memberId: UNKNOWN_MEMBER,
          lockedUntilMs: storedLocksEndMs,
        }),
        firstOffset: this.endOffset,
        lastOffset,
      });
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

  /** The number of records that members hold. */
  get acquiredCount(): number {
    return this.#spans.count(({ state }) => state === 'acquired');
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

  /** When the next acquisition lock or backoff ends, or Infinity if there is none. */
  get nextExpiryMs(): number {
    let earliest = Infinity;
    for (const span of this.#spans.all())
      if ((span.state === 'acquired' && span.change === undefined) || isBackingOff(span))
        earliest = Math.min(earliest, span.lockedUntilMs);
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
    { writeId, renewedUntilMs, backoffEnd }: AcknowledgeContext,
    limits: DeliveryLimits,
  ): StateChange | AcknowledgeError {
    for (const batch of batches) {
      const error = this.#validateAcknowledgement(memberId, batch);
      if (error !== undefined) return error;
    }
    const changes = new StateChangeBuilder(writeId, limits, backoffEnd);
    for (const run of batches.flatMap(splitIntoRuns)) {
      this.#spans.update(run, (span) =>
        run.type === AcknowledgeType.RENEW
          ? { ...span, lockedUntilMs: renewedUntilMs }
          : changes.acknowledge(span, run.type),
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
      this.#spans.update(span, (part) => changes.acknowledge(part, AcknowledgeType.RELEASE));
    }
    return changes;
  }

  /** Returns the records that these members hold and have not acknowledged. */
  heldBy(memberIds: ReadonlySet<string>): AcquiredRange[] {
    return this.#spans
      .all()
      .filter(({ memberId, change }) => memberIds.has(memberId) && change === undefined)
      .map(({ firstOffset, lastOffset, deliveryCount }) => ({ firstOffset, lastOffset, deliveryCount }));
  }

  /**
   * Locks a record again for the worker that had acquired it, without counting a delivery. Returns false if
   * the record is finished or belongs to another member.
   */
  claim(
    { offset, deliveryCount, isFinished }: Claim,
    lock: Pick<Acquisition, 'memberId' | 'lockedUntilMs'>,
    limits: DeliveryLimits,
  ): boolean {
    const hasRoom = this.size <= 2 * limits.maxRecordLocks;
    if (hasRoom) this.#extendTo(offset);
    const [span] = this.#spans.within(offset, offset);
    if (span === undefined || span.change !== undefined) return false;
    const isOwn =
      span.memberId === lock.memberId ||
      (span.memberId === UNKNOWN_MEMBER && span.deliveryCount <= deliveryCount);
    const isGranted = span.state === 'acquired' ? isOwn || isFinished : span.state === 'available' && hasRoom;
    if (!isGranted) return false;
    if (limits.renewsLocks === false && !isFinished) return span.memberId === lock.memberId;
    const count = Math.max(1, span.deliveryCount, Math.min(deliveryCount, limits.deliveryCountLimit));
    this.#spans.update(span, (part) => ({ ...part, ...lock, state: 'acquired', deliveryCount: count }));
    return true;
  }

  /** Returns the records whose dead letters have not been written, in offset order. */
  awaitingDeadLetters(): ArchivedRange[] {
    return this.#spans
      .all()
      .flatMap(({ firstOffset, lastOffset, deliveryCount, state, change }) =>
        (state === 'rejected' || state === 'exhausted') && change === undefined
          ? [{ firstOffset, lastOffset, deliveryCount, reason: state }]
          : [],
      );
  }

  /**
   * Archives records whose dead letters have been written. The caller must persist the result and then call
   * `completeWrite`.
   */
  archive(ranges: readonly AcquiredRange[], writeId: number): StateChange {
    const stored = ranges.map(({ firstOffset, lastOffset, deliveryCount }) => {
      const change = { writeId, to: 'done', deliveryCount, lockedUntilMs: 0 } as const;
      this.#spans.update({ firstOffset, lastOffset }, (span) => ({ ...span, change }));
      return { firstOffset, lastOffset, deliveryState: StoredDeliveryState.ARCHIVED, deliveryCount };
    });
    return { stored, archived: [] };
  }

  /** Applies the pending changes of a write if the write succeeded, and drops them otherwise. */
  completeWrite(writeId: number, isStored: boolean): void {
    for (const span of this.#spans.all()) {
      const { change } = span;
      if (change?.writeId !== writeId) continue;
      const state = { ...settled(change.to, change.deliveryCount), lockedUntilMs: change.lockedUntilMs };
      this.#spans.update(span, (part) => ({ ...part, ...(isStored ? state : { change: undefined }) }));
    }
    this.#dropDone();
  }

  /**
   * Releases the records whose locks have expired, or archives them if they have reached the delivery count
   * limit. Unlike an acknowledgement, this takes effect immediately, before the caller has persisted the
   * returned change. Also ends the backoffs that are over.
   */
  expire(nowMs: number, limits: DeliveryLimits): StateChange {
    const stored: StateBatch[] = [];
    const archived: ArchivedRange[] = [];
    for (const span of this.#spans.all()) {
      const { firstOffset, lastOffset, deliveryCount, state, change, lockedUntilMs } = span;
      if (isBackingOff(span) && lockedUntilMs <= nowMs)
        this.#spans.update(span, (part) => ({ ...part, lockedUntilMs: 0 }));
      if (state !== 'acquired' || change !== undefined || lockedUntilMs > nowMs) continue;
      const isExhausted = deliveryCount >= limits.deliveryCountLimit;
      if (isExhausted) archived.push({ firstOffset, lastOffset, deliveryCount, reason: 'exhausted' });
      const { to, deliveryState } = isExhausted
        ? unaccepted('exhausted', limits)
        : outcomeOf(AcknowledgeType.RELEASE);
      stored.push({ firstOffset, lastOffset, deliveryState, deliveryCount });
      this.#spans.update(span, (part) => ({ ...part, ...settled(to, deliveryCount) }));
    }
    this.#dropDone();
    return { stored, archived };
  }

  /** Returns the offsets before `limitOffset` that wait for a delivery, including those in a backoff. */
  waitingRanges(limitOffset: number): AcquiredRange[] {
    const untracked = { firstOffset: this.endOffset, lastOffset: limitOffset - 1, deliveryCount: 0 };
    const tracked = this.#spans
      .within(this.#start, limitOffset - 1)
      .filter(({ state, change }) => state === 'available' && change === undefined);
    return rangeLength(untracked) > 0 ? [...tracked, untracked] : tracked;
  }

  /** Returns the offsets that `acquire` has skipped. Unless they are stored, they look unfinished. */
  takeSkipped(): StateBatch[] {
    return this.#skipped.splice(0);
  }

  /** Returns the offsets that members hold. */
  acquiredRanges(): OffsetRange[] {
    return this.#spans.all().filter(({ state }) => state === 'acquired');
  }

  /**
   * Archives the waiting records before `limitOffset`, without dead letters. The caller must persist the
   * result and then call `completeWrite`.
   */
  purge(limitOffset: number, writeId: number): StateChange {
    this.#extendTo(limitOffset - 1);
    return this.archive(this.waitingRanges(limitOffset), writeId);
  }

  /**
   * Advances the start offset to the log start offset, even past acquired records. Returns how many of the
   * skipped offsets were not done.
   */
  advanceLogStartOffset(offset: number): number {
    if (offset <= this.#start) return 0;
    const doneBefore = this.doneCount;
    this.#spans.removeBefore(offset);
    const unfinished = offset - this.#start - (doneBefore - this.doneCount);
    this.#start = offset;
    this.#dropDone();
    return unfinished;
  }

  /** Formats the state for tests and debugging. */
  describe(): string {
    const spans = this.#spans.all().map((span) => {
      const by = span.state === 'acquired' ? ` by ${span.memberId}` : '';
      const count = span.state === 'done' ? '' : ` x${span.deliveryCount}`;
      const change = span.change === undefined ? '' : ` -> ${span.change.to}`;
      const from = isBackingOff(span) ? ` at ${span.lockedUntilMs}` : '';
      return `${span.firstOffset}-${span.lastOffset} ${span.state}${from}${by}${count}${change}`;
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
    this.#spans.update({ firstOffset, lastOffset }, (span) => {
      if (!isAvailable(span)) return span;
      // This state merges with that of the marker, which the member acknowledges as a gap.
      const archived = { deliveryState: StoredDeliveryState.ARCHIVED, deliveryCount: 1 };
      this.#skipped.push({ firstOffset: span.firstOffset, lastOffset: span.lastOffset, ...archived });
      return { ...span, ...DONE };
    });
  }

  #dropDone(): void {
    const { first } = this.#spans;
    // Adjacent done spans are merged, so there is at most one to drop.
    if (first?.state !== 'done') return;
    this.#spans.removeFirst();
    this.#start = first.lastOffset + 1;
  }
}

/** Collects the state changes of acknowledgements and coalesces them into state batches for one write. */
class StateChangeBuilder implements StateChange {
  readonly stored: StateBatch[] = [];
  readonly archived: ArchivedRange[] = [];
  readonly #writeId: number;
  readonly #limits: DeliveryLimits;
  readonly #backoffEnd: BackoffEnd;

  constructor(writeId: number, limits: DeliveryLimits, backoffEnd = NO_BACKOFF) {
    this.#backoffEnd = backoffEnd;
    this.#writeId = writeId;
    this.#limits = limits;
  }

  /** Records the acknowledgement and returns the span with its pending change. */
  acknowledge(span: Span, type: number): Span {
    const isReturned = type === AcknowledgeType.RETURN;
    const deliveryCount = isReturned ? span.deliveryCount - 1 : span.deliveryCount;
    const { firstOffset, lastOffset } = span;
    const isExhausted = type === AcknowledgeType.RELEASE && deliveryCount >= this.#limits.deliveryCountLimit;
    const reason = isExhausted ? 'exhausted' : type === AcknowledgeType.REJECT ? 'rejected' : undefined;
    if (reason !== undefined) this.archived.push({ firstOffset, lastOffset, deliveryCount, reason });
    const { to, deliveryState } = reason === undefined ? outcomeOf(type) : unaccepted(reason, this.#limits);
    const last = this.stored.at(-1);
    if (
      last?.lastOffset === firstOffset - 1 &&
      last.deliveryState === deliveryState &&
      last.deliveryCount === deliveryCount
    )
      this.stored[this.stored.length - 1] = { ...last, lastOffset };
    else this.stored.push({ firstOffset, lastOffset, deliveryState, deliveryCount });
    const lockedUntilMs = to === 'available' && !isReturned ? this.#backoffEnd(deliveryCount) : 0;
    return { ...span, change: { writeId: this.#writeId, to, deliveryCount, lockedUntilMs } };
  }
}

function outcomeOf(type: number): { readonly to: SettledState; readonly deliveryState: StoredDeliveryState } {
  if (type === AcknowledgeType.RELEASE || type === AcknowledgeType.RETURN)
    return { to: 'available', deliveryState: StoredDeliveryState.AVAILABLE };
  const isAccepted = type === AcknowledgeType.ACCEPT;
  return { to: 'done', deliveryState: StoredDeliveryState[isAccepted ? 'ACKNOWLEDGED' : 'ARCHIVED'] };
}

/** The reason for archiving is not stored, so it is inferred from the delivery count. */
function loadedState({ deliveryState, deliveryCount }: StateBatch, deliveryCountLimit: number): SettledState {
  if (deliveryState === StoredDeliveryState.AVAILABLE || deliveryState === StoredDeliveryState.ACQUIRED)
    return 'available';
  if (deliveryState !== StoredDeliveryState.ARCHIVING) return 'done';
  return deliveryCount >= deliveryCountLimit ? 'exhausted' : 'rejected';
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
