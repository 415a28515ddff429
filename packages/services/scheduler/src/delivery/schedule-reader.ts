// Keeps the window of one schedule topic up to date, for as long as the scheduler serves that topic.
//
//   follow    reads the whole log once, and then waits for new records
//   refill    reads the log again into a second window when the horizon is near, and extends the first
//
// Invariants:
// - The reader is loaded only when it has read everything that the log held at its start. Until then, it
//   cannot know which schedule is due first.
// - A refill never reads beyond the position of `follow`, so both windows describe the same records.

import type { Kafka } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import type { Checkpoint } from '../log/checkpoint.ts';
import { ReloadError } from '../log/reload-error.ts';
import { ScheduleCounter } from '../log/schedule-counter.ts';
import { ScheduleLog, type ScheduleVisitor } from '../log/schedule-log.ts';
import { type DuePoint, hashId, isBefore, type Schedule } from '../log/schedule-store.ts';
import { copySchedule, type Floor, ScheduleWindow, viewSchedule } from '../log/schedule-window.ts';

/** How long a fetch waits for new records. */
const FOLLOW_WAIT_MS = 30_000;
/** An open transaction is reported after this time. The schedules after it are unknown, and could be due. */
const BLOCKED_MS = 10_000;
/** A broker can need time to load old records from object storage. */
const SCAN_WAIT_MS = 500;
/** A refill starts this long before the horizon, plus a multiple of the duration of the previous pass. */
const REFILL_LEAD_MS = 60_000;
const REFILL_LEAD_PASSES = 4;

type Loading =
  | { readonly state: 'opened' }
  /** `endOffset` is the high watermark in the first response. */
  | { readonly state: 'loading'; readonly endOffset: number }
  | { readonly state: 'loaded' };

export class ScheduleReader {
  readonly window: ScheduleWindow;
  readonly #kafka: Kafka;
  readonly #log: ScheduleLog;
  readonly #maxBytes: () => number;
  readonly #counter = new ScheduleCounter();
  readonly #startedAtMs: number;
  #loading: Loading = { state: 'opened' };
  /** Since when an open transaction has stopped the reader, by the monotonic clock. */
  #blockedAtMs: number | undefined;
  /** How long the latest pass over the log took. */
  #passMs = 0;
  #refill: ScheduleWindow | undefined;
  /** The first schedule that `setAside` has dropped. */
  #firstSetAside: DuePoint | undefined;

  /** @param maxBytes returns the memory limit of the two windows together */
  constructor(kafka: Kafka, log: ScheduleLog, floor: Floor, maxBytes: () => number) {
    this.#kafka = kafka;
    this.#log = log;
    this.#maxBytes = maxBytes;
    this.#startedAtMs = kafka.cluster.clock.monotonic();
    this.window = new ScheduleWindow(floor, maxBytes);
  }

  get position(): number {
    return this.#log.position;
  }

  /** The codec for the deliveries. A delivery then takes about as much space as a direct send. */
  get codec(): ScheduleLog['codec'] {
    return this.#log.codec;
  }

  /** Describes the transaction that has blocked the reader for BLOCKED_MS, if there is one. */
  get problem(): string | undefined {
    if (this.#blockedAtMs === undefined) return undefined;
    const blockedMs = this.#kafka.cluster.clock.monotonic() - this.#blockedAtMs;
    return blockedMs >= BLOCKED_MS ? this.#log.describeBlock() : undefined;
  }

  get isLoaded(): boolean {
    return this.#loading.state === 'loaded';
  }

  get bytes(): number {
    return this.window.bytes + (this.#refill?.bytes ?? 0);
  }

  /** No pending schedule is due before this time, in ms since the Unix epoch. */
  get nextDueMs(): number {
    return this.#firstPoint.dueMs;
  }

  get #firstPoint(): DuePoint {
    const point = this.window.first ?? this.window.horizon;
    return this.#firstSetAside === undefined || isBefore(point.dueMs, point.offset, this.#firstSetAside)
      ? point
      : this.#firstSetAside;
  }

  /** Drops a pending schedule from memory. It stays above the floor, so the next reader finds it again. */
  setAside(schedule: Schedule): void {
    const { dueMs, offset } = schedule;
    if (this.#firstSetAside === undefined || isBefore(dueMs, offset, this.#firstSetAside))
      this.#firstSetAside = { dueMs, offset };
    this.window.remove(schedule);
  }

  /** Describes what has been read. Requires `isLoaded`. */
  describe(): Omit<Checkpoint, 'problem'> {
    invariant(this.isLoaded, 'a reader describes a log that it has not loaded');
    const { size } = this.window;
    const isComplete = this.window.isComplete && this.#firstSetAside === undefined;
    const { dueMs, offset } = this.#firstPoint;
    return {
      topicId: this.#log.topicId,
      floor: { point: { dueMs, offset }, endOffset: this.position },
      pending: isComplete ? size : Math.max(size, this.#counter.pending),
      isExact: isComplete,
      failed: this.#counter.failed,
    };
  }

  /**
   * Reads the next records.
   *
   * @throws KafkaError or ReloadError
   */
  async follow(): Promise<void> {
    const log = this.#log;
    const { position } = log;
    await log.read((record) => {
      const hash = record.readKey(hashId);
      this.#counter.apply(record, hash, this.window.apply(record, hash));
    }, this.#followWaitMs);
    if (!log.isBlocked || log.position > position) this.#blockedAtMs = undefined;
    if (log.isBlocked) this.#blockedAtMs ??= this.#kafka.cluster.clock.monotonic();
    if (this.#loading.state === 'opened') this.#loading = { state: 'loading', endOffset: log.highWatermark! };
    if (this.#loading.state === 'loading' && log.position >= this.#loading.endOffset) this.#finishLoading();
  }

  get #followWaitMs(): number {
    if (this.#loading.state === 'opened') return 0;
    if (this.#loading.state === 'loading') return SCAN_WAIT_MS;
    // The end of each fetch lets the task notice that the block has lasted.
    return this.#log.isBlocked ? BLOCKED_MS / 2 : FOLLOW_WAIT_MS;
  }

  #finishLoading(): void {
    const { floor } = this.window;
    const isFloorWrong = floor.endOffset > this.position || this.#counter.hasExcluded;
    if (isFloorWrong)
      throw new ReloadError('WRONG_FLOOR', `The checkpoint of ${this.#log.topic} does not match the topic.`);
    this.#loading = { state: 'loaded' };
    this.#passMs = this.#kafka.cluster.clock.monotonic() - this.#startedAtMs;
  }

  /** Called when records are known to exist beyond the position. */
  wake(): void {
    this.#log.wake();
  }

  enforceLimit(): void {
    this.window.enforceLimit();
    this.#refill?.enforceLimit();
  }

  /**
   * Reads the record of a stub.
   *
   * @throws KafkaError or ReloadError
   */
  async readWhole({ offset }: Schedule, signal: AbortSignal): Promise<Schedule> {
    const log = await this.#openAgain(signal);
    let found: Schedule | undefined;
    const visit: ScheduleVisitor = (record) => {
      found = copySchedule(viewSchedule(record));
    };
    log.position = offset;
    while (log.position <= offset) await log.read(visit, SCAN_WAIT_MS, () => offset + 1);
    if (found !== undefined) return found;
    throw new ReloadError('OFFSET_REMOVED', `Compaction has removed the offset ${offset} of ${log.topic}.`);
  }

  /** The time from which `refill` is needed, in ms since the Unix epoch, or undefined if it is not. */
  get refillAtMs(): number | undefined {
    const { isComplete, bytes, size, horizon } = this.window;
    const hasSpace = size === 0 || bytes <= this.#maxBytes() / 2;
    if (isComplete || !this.isLoaded || !hasSpace) return undefined;
    return horizon.dueMs - REFILL_LEAD_MS - REFILL_LEAD_PASSES * this.#passMs;
  }

  /**
   * Moves the horizon up.
   *
   * @throws KafkaError or ReloadError
   */
  async refill(signal: AbortSignal): Promise<void> {
    const { clock } = this.#kafka.cluster;
    const startedAtMs = clock.monotonic();
    const { horizon } = this.window;
    // The first window drains meanwhile, which leaves more space to the second.
    const maxBytes = (): number => Math.max(this.#maxBytes() / 2, this.#maxBytes() - this.window.bytes);
    const next = new ScheduleWindow({ point: horizon, endOffset: Infinity }, maxBytes);
    const visit: ScheduleVisitor = (record) => {
      next.apply(record);
    };
    this.#refill = next;
    try {
      const log = await this.#openAgain(signal);
      if (log.position > this.position)
        throw new ReloadError(
          'OFFSET_REMOVED',
          `The topic ${log.topic} no longer has the offset ${this.position}.`,
        );
      // If the horizon moves down meanwhile, `next` no longer adjoins the window.
      while (log.position < this.position && this.window.horizon === horizon)
        await log.read(visit, SCAN_WAIT_MS, () => this.position);
      invariant(log.position <= this.position, 'a refill has read beyond the position of the reader');
      this.window.extend(next);
      this.#passMs = clock.monotonic() - startedAtMs;
    } finally {
      next.clear();
      this.#refill = undefined;
    }
  }

  async #openAgain(signal: AbortSignal): Promise<ScheduleLog> {
    const log = await ScheduleLog.open(this.#kafka, this.#log.topic, signal);
    if (log.topicId === this.#log.topicId) return log;
    throw new ReloadError('TOPIC_DELETED', `The topic ${log.topic} was deleted.`);
  }
}
