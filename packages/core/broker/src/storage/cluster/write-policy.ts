// Decides whether pending batches are committed inline (stored in PostgreSQL) or uploaded first. An inline
// commit takes a few ms, but all brokers share PostgreSQL. An upload takes tens of ms and costs one PUT. Each
// path therefore has a budget:
//
// - The inline budget is a token bucket of `inlineLimit`. A part is reserved for small writes.
// - The upload budget allows about one object per `objectBytes` written, which is the object's price. Large
//   objects and inline writes earn credit, which pays for smaller objects.
//
//   inline mode -- a full object is pending --> bulk mode -- a pause, or a moderate rate --> inline mode
//
// In inline mode, batches are committed inline as soon as the budget allows. A large write that would have to
// wait for the budget is uploaded instead, if the credit pays for it. Nothing lingers in this mode, because a
// producer at its in-flight limit sends nothing until it gets a response. Past the inline limit, only the
// excess is uploaded, so latency rises gradually with the rate.
//
// In bulk mode, the producers have shown that they can fill an object. Only small writes are committed
// inline. The other batches linger until the upload budget allows a PUT. At high rates, objects get
// larger instead of more frequent, which saves requests and rows.
//
// Without a bucket, everything is committed inline, and large writes wait for the inline budget.
//
// Invariants:
// - The sustained inline rate never exceeds `inlineLimit`.
// - The upload budget is exceeded only for batches that cannot be committed inline within `uploadWaitMs`.
import type { Clock } from '@moldau/runtime';
import type { ClusterLogConfig } from './config.ts';
import { RATE_AVERAGE_MS, type WriteRates } from './write-rates.ts';

/** The capacity of the inline budget, in seconds of the configured rate. */
const BURST_SECONDS = 0.5;
/** The reserve for small writes, as a fraction of `inlineMaxBytes`. */
const SMALL_RESERVE = 0.2;
/** The credit does not pay for an object that is smaller than this fraction of its price. */
const MIN_UPLOAD = 0.2;
/** A merge reads an object back with one GET, which adds this fraction of a PUT to the object's cost. */
const MERGE_READ_COST = 0.08;
/** The credit pays for at most this many objects. */
const MAX_CREDIT_OBJECTS = 1.5;
/** From this multiple of the inline limit, inline commits would load PostgreSQL and save little time. */
const BULK_RATE_FACTOR = 2.25;
/** Lingering does not collect this many objects at a moderate rate, so such a backlog is a burst. */
const BURST_OBJECTS = 1.25;
/** A steady bulk load starts one upload per interval, until its objects have half of `objectMaxBytes`. */
const UPLOAD_INTERVAL_MS = 60;
/** After this long without a new batch, the producers are probably at their in-flight limits. */
const PAUSE_MS = 8;
/** A producer sends its requests in a burst. An upload in bulk mode waits this long for the rest of it. */
const BURST_LINGER_MS = 4;
const JOURNAL_RECHECK_MS = 10;
/**
 * An overloaded store is slow but not stalled, and committing its uploads inline as well would add to the
 * load. The stall timeout is therefore at least this multiple of the last upload's duration, and at most this
 * multiple of `uploadStalledMs`.
 */
const STALL_FACTOR = 3;

type WritePolicyConfig = Pick<
  ClusterLogConfig,
  | 'inlineMaxBytes'
  | 'materializeBytes'
  | 'objectBytes'
  | 'objectMaxBytes'
  | 'uploadIdleMs'
  | 'uploadWaitMs'
  | 'uploadStalledMs'
>;

/** The pending batches, except for the small writes that the reserve covers. */
export interface Backlog {
  readonly bytes: number;
  /** The part of `bytes` that can be committed inline, because no upload of its partitions precedes it. */
  readonly readyBytes: number;
  /** True if the next batch of a partition is larger than `inlineMaxBytes`. */
  readonly hasOversizedBatch: boolean;
}

export interface JournalState {
  /** True if materialization is not keeping up with the inline commits. */
  readonly isBehind: boolean;
}

/** What to do with the backlog. A number is the time in ms to wait before asking again. */
export type WriteDecision = 'inline' | 'upload' | number;

/** All times are on the monotonic clock. */
export class WritePolicy {
  readonly #clock: Clock;
  readonly #config: WritePolicyConfig;
  readonly #journal: JournalState;
  readonly #rates: Pick<WriteRates, 'bytesPerSecond' | 'inlineLimit'>;
  /** The number of bytes that pay for one object. */
  readonly #price: number;
  /** The inline budget in bytes. It is negative while the reserve is in use. */
  #tokens: number;
  /** What an oversized batch took beyond the budget. It delays large writes, but not small ones. */
  #debt = 0;
  #lastRefillMs: number;
  /** The upload credit in bytes. */
  #credit = 0;
  #isBulk = false;
  #lastBurstMs = -Infinity;
  /** The start times of the uploads in flight, oldest first. */
  readonly #uploadStarts: number[] = [];
  /** The time from the start of the last finished upload until its commit. */
  #lastUploadMs = 0;
  /** When the last upload finished, or when an upload started while no other was in flight. */
  #lastProgressMs = -Infinity;
  #backlogBytes = 0;
  #lastGrowthMs = -Infinity;
  /** When the backlog started to wait for the inline budget. */
  #throttledSinceMs: number | undefined;
  /** When the upload budget first allowed an upload of the backlog. */
  #affordableSinceMs: number | undefined;
  #journalBehindSinceMs: number | undefined;

  constructor(
    clock: Clock,
    config: WritePolicyConfig,
    journal: JournalState,
    rates: Pick<WriteRates, 'bytesPerSecond' | 'inlineLimit'>,
  ) {
    this.#rates = rates;
    this.#price = config.objectBytes * (1 + MERGE_READ_COST);
    this.#journal = journal;
    this.#clock = clock;
    this.#config = config;
    this.#tokens = this.#capacity;
    this.#lastRefillMs = clock.monotonic();
  }

  /** The number of bytes that the next commit may carry inline, in addition to the small writes. */
  get inlineBytes(): number {
    return Math.min(this.#refill(), this.#config.inlineMaxBytes);
  }

  /** The number of bytes of small writes that the next commit may carry inline. */
  get smallInlineBytes(): number {
    return SMALL_RESERVE * this.#config.inlineMaxBytes + Math.min(this.#refill(), 0);
  }

  /** The time in ms until object storage is considered stalled. Infinity if no upload is in flight. */
  get stalledInMs(): number {
    if (this.#uploadStarts.length === 0) return Infinity;
    const { uploadStalledMs } = this.#config;
    const timeoutMs = Math.max(uploadStalledMs, STALL_FACTOR * Math.min(this.#lastUploadMs, uploadStalledMs));
    return Math.max(0, this.#lastProgressMs + timeoutMs - this.#clock.monotonic());
  }

  decide({ bytes, readyBytes, hasOversizedBatch }: Backlog): WriteDecision {
    const now = this.#clock.monotonic();
    if (bytes > this.#backlogBytes) this.#lastGrowthMs = now;
    this.#backlogBytes = bytes;
    if (readyBytes === 0) this.#throttledSinceMs = undefined;
    this.#journalBehindSinceMs = this.#journal.isBehind ? (this.#journalBehindSinceMs ?? now) : undefined;
    if (bytes === 0) return Infinity;
    if (this.stalledInMs === 0 && readyBytes > 0) return this.#inlineWaitMs(readyBytes) || 'inline';
    if (bytes >= this.#price || (this.#isRateHigh && this.#uploadStarts.length > 1)) this.#isBulk = true;
    if (bytes >= BURST_OBJECTS * this.#price) this.#lastBurstMs = now;
    if (hasOversizedBatch) return 'upload';
    if (this.#isBulk) {
      const decision = this.#decideInBulkMode(bytes, now);
      if (decision !== undefined) return decision;
      this.#isBulk = false;
    }
    if (readyBytes === 0) return Infinity;
    // Wait for the upload of the journal, unless it takes so long that object storage is probably down.
    if (now < (this.#journalBehindSinceMs ?? -Infinity) + this.#config.uploadStalledMs)
      return this.#canAfford(readyBytes) ? 'upload' : JOURNAL_RECHECK_MS;
    const waitMs = this.#inlineWaitMs(readyBytes);
    if (waitMs === 0) return 'inline';
    this.#throttledSinceMs ??= now;
    const isOverdue = now + waitMs > this.#throttledSinceMs + this.#config.uploadWaitMs;
    return isOverdue || this.#canAfford(readyBytes) ? 'upload' : waitMs;
  }

  decideWithoutBucket({ bytes }: Backlog): Exclude<WriteDecision, 'upload'> {
    if (bytes === 0) return Infinity;
    return this.#journal.isBehind ? JOURNAL_RECHECK_MS : this.#inlineWaitMs(bytes) || 'inline';
  }

  /** Records an inline commit of small writes, or of batches that are stuck in an upload. */
  onInline(bytes: number): void {
    const { objectBytes, materializeBytes } = this.#config;
    this.#tokens -= bytes;
    // Materialization uploads these bytes later, with one PUT per `materializeBytes`.
    this.#addCredit(bytes * Math.max(0, 1 - objectBytes / materializeBytes));
  }

  /** Records the inline commit that `decide` asked for. */
  onBacklogInline(bytes: number): void {
    const excessBytes = Math.max(0, bytes - this.#config.inlineMaxBytes);
    this.#debt += excessBytes;
    this.onInline(bytes - excessBytes);
    this.#resetBacklog();
  }

  onUploadStarted(bytes: number): void {
    const now = this.#clock.monotonic();
    if (this.#uploadStarts.length === 0) this.#lastProgressMs = now;
    this.#uploadStarts.push(now);
    this.#addCredit(bytes - this.#price);
    this.#resetBacklog();
  }

  /** Records that `count` uploads have finished and that the commit of their batches has been resolved. */
  onUploadsFinished(count: number): void {
    if (count === 0) return;
    this.#lastProgressMs = this.#clock.monotonic();
    this.#lastUploadMs = this.#lastProgressMs - this.#uploadStarts.splice(0, count).at(-1)!;
  }

  /** Returns undefined to end bulk mode. */
  #decideInBulkMode(bytes: number, now: number): WriteDecision | undefined {
    const { objectMaxBytes, uploadIdleMs, uploadWaitMs } = this.#config;
    const isRecent = this.#uploadStarts.length > 0 || now < this.#lastProgressMs + uploadWaitMs;
    // A steady load never pauses. Without this exit, one burst would keep it in bulk mode forever.
    // A burst can also be the start of a high rate, which the average does not show yet.
    const hasBursts = now < this.#lastBurstMs + RATE_AVERAGE_MS;
    if (!this.#isRateHigh && !hasBursts && bytes < this.#price) return undefined;
    if (bytes >= this.#price || (isRecent && this.#canAfford(bytes))) {
      this.#affordableSinceMs ??= now;
      const intervalEndMs = (this.#uploadStarts.at(-1) ?? -Infinity) + UPLOAD_INTERVAL_MS;
      const dueMs = bytes < objectMaxBytes / 2 ? Math.min(intervalEndMs, this.#lastGrowthMs + PAUSE_MS) : now;
      const lingerMs = Math.max(dueMs, this.#affordableSinceMs + BURST_LINGER_MS) - now;
      return lingerMs > 0 && bytes < objectMaxBytes ? lingerMs : 'upload';
    }
    // The responses for an upload trigger the next produce requests, so wait for the upload and for those.
    if (this.#uploadStarts.length > 0) return Infinity;
    // If uploads are slow, a longer linger adds relatively little latency.
    const idleMs = Math.max(uploadIdleMs, this.#lastUploadMs / 2);
    const idleAtMs = Math.max(this.#lastGrowthMs, this.#lastProgressMs) + idleMs;
    const lingerMs = Math.min(idleAtMs, this.#lastProgressMs + uploadWaitMs) - now;
    return lingerMs > 0 ? lingerMs : undefined;
  }

  get #isRateHigh(): boolean {
    return this.#rates.bytesPerSecond >= BULK_RATE_FACTOR * this.#rates.inlineLimit;
  }

  #canAfford(bytes: number): boolean {
    return bytes >= MIN_UPLOAD * this.#price && bytes + this.#credit >= this.#price;
  }

  #addCredit(bytes: number): void {
    this.#credit = Math.min(Math.max(this.#credit + bytes, 0), MAX_CREDIT_OBJECTS * this.#price);
  }

  #resetBacklog(): void {
    this.#backlogBytes = 0;
    this.#throttledSinceMs = undefined;
    this.#affordableSinceMs = undefined;
  }

  /**
   * Returns the time in ms until the inline budget covers a whole commit. A produce request completes only
   * with its last batch, so committing a part of it earlier would not help.
   */
  #inlineWaitMs(readyBytes: number): number {
    const { inlineMaxBytes } = this.#config;
    const missingBytes = Math.min(readyBytes, inlineMaxBytes) - this.#refill() + this.#debt;
    return Math.max(0, Math.ceil((missingBytes / this.#rates.inlineLimit) * 1000));
  }

  get #capacity(): number {
    const { inlineMaxBytes } = this.#config;
    return Math.max(this.#rates.inlineLimit * BURST_SECONDS, inlineMaxBytes);
  }

  #refill(): number {
    const now = this.#clock.monotonic();
    const earned = ((now - this.#lastRefillMs) / 1000) * this.#rates.inlineLimit;
    const repaid = Math.min(this.#debt, Math.max(0, this.#tokens + earned));
    this.#debt -= repaid;
    this.#tokens = Math.min(this.#tokens + earned - repaid, this.#capacity);
    this.#lastRefillMs = now;
    return this.#tokens;
  }
}
