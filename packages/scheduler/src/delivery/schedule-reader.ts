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
import type { Checkpoint } from '../log/checkpoint.ts';
import { ScheduleCounter } from '../log/schedule-counter.ts';
import { ScheduleLog, StalePositionError } from '../log/schedule-log.ts';
import { type DuePoint, hashId, isBefore, type Schedule } from '../log/schedule-store.ts';
import { copySchedule, type Floor, NO_FLOOR, ScheduleWindow, viewSchedule } from '../log/schedule-window.ts';

/** How long a fetch waits for new records. */
const FOLLOW_WAIT_MS = 30_000;
/** An open transaction is reported after this time. The schedules after it are unknown, and could be due. */
const BLOCKED_MS = 10_000;
/** A broker can need time to load old records from object storage. */
const SCAN_WAIT_MS = 500;
/** A refill starts this long before the horizon, plus four times the duration of the previous pass. */
const REFILL_LEAD_MS = 60_000;

export class ScheduleReader {
  readonly window: ScheduleWindow;
  readonly #kafka: Kafka;
  readonly #log: ScheduleLog;
  readonly #maxBytes: () => number;
  readonly #counter = new ScheduleCounter();
  readonly #startedAtMs: number;
  #loadedAtOffset: number | undefined;
  #blockedAtMs: number | undefined;
  #isLoaded = false;
  #passMs = 0;
  #refill: ScheduleWindow | undefined;
  /** The first schedule that `setAside` has dropped. */
  #setAside: DuePoint | undefined;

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
    const blockedMs = this.#kafka.cluster.clock.monotonic() - (this.#blockedAtMs ?? Infinity);
    return blockedMs >= BLOCKED_MS ? this.#log.describeBlock() : undefined;
  }

  get isLoaded(): boolean {
    return this.#isLoaded;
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
    return this.#setAside === undefined || isBefore(point.dueMs, point.offset, this.#setAside)
      ? point
      : this.#setAside;
  }

  /** Drops a pending schedule from memory. It stays above the floor, so the next reader finds it again. */
  setAside(schedule: Schedule): void {
    const { dueMs, offset } = schedule;
    if (this.#setAside === undefined || isBefore(dueMs, offset, this.#setAside))
      this.#setAside = { dueMs, offset };
    this.window.remove(schedule);
  }

  /** Describes what has been read. Requires `isLoaded`. */
  describe(): Omit<Checkpoint, 'problem'> {
    const { size } = this.window;
    const isComplete = this.window.isComplete && this.#setAside === undefined;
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
   * @throws KafkaError, StalePositionError or WrongFloorError
   */
  async follow(): Promise<void> {
    const log = this.#log;
    const { position } = log;
    const followMs = log.isBlocked ? BLOCKED_MS / 2 : FOLLOW_WAIT_MS;
    const waitMs = this.#isLoaded ? followMs : this.#loadedAtOffset === undefined ? 0 : SCAN_WAIT_MS;
    await log.read((record) => {
      const hash = record.readKey(hashId);
      this.#counter.apply(record, hash, this.window.apply(record, hash));
    }, waitMs);
    if (!log.isBlocked || log.position > position) this.#blockedAtMs = undefined;
    if (log.isBlocked) this.#blockedAtMs ??= this.#kafka.cluster.clock.monotonic();
    this.#loadedAtOffset ??= log.highWatermark!;
    if (this.#isLoaded || log.position < this.#loadedAtOffset) return;
    const { floor } = this.window;
    if (floor !== NO_FLOOR && (floor.endOffset > log.position || this.#counter.hasExcluded))
      throw new WrongFloorError(`The checkpoint of ${log.topic} does not match the topic.`);
    this.#isLoaded = true;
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
   * @throws KafkaError or StalePositionError
   */
  async load({ offset }: Schedule, signal: AbortSignal): Promise<Schedule> {
    const log = await this.#openAgain(signal);
    let found: Schedule | undefined;
    for (log.position = offset; log.position <= offset;)
      await log.read(
        (record) => void (found = copySchedule(viewSchedule(record, false))),
        SCAN_WAIT_MS,
        () => offset + 1,
      );
    if (found !== undefined) return found;
    throw new StalePositionError(`Compaction has removed the offset ${offset} of ${log.topic}.`);
  }

  /** Returns the time from which `refill` is needed, in ms since the Unix epoch, or Infinity. */
  get refillAtMs(): number {
    const { isComplete, bytes, size, horizon } = this.window;
    const hasSpace = size === 0 || bytes <= this.#maxBytes() / 2;
    return isComplete || !this.#isLoaded || !hasSpace
      ? Infinity
      : horizon.dueMs - REFILL_LEAD_MS - 4 * this.#passMs;
  }

  /**
   * Moves the horizon up.
   *
   * @throws KafkaError or StalePositionError
   */
  async refill(signal: AbortSignal): Promise<void> {
    const { clock } = this.#kafka.cluster;
    const startedAtMs = clock.monotonic();
    const { horizon } = this.window;
    // The first window drains meanwhile, which leaves more space to the second.
    const maxBytes = (): number => Math.max(this.#maxBytes() / 2, this.#maxBytes() - this.window.bytes);
    const next = (this.#refill = new ScheduleWindow({ point: horizon, endOffset: Infinity }, maxBytes));
    try {
      const log = await this.#openAgain(signal);
      while (log.position < this.position && this.window.horizon === horizon)
        await log.read(
          (record) => void next.apply(record),
          SCAN_WAIT_MS,
          () => this.position,
        );
      this.window.extend(next);
      this.#passMs = clock.monotonic() - startedAtMs;
    } finally {
      this.#refill = undefined;
    }
  }

  async #openAgain(signal: AbortSignal): Promise<ScheduleLog> {
    const log = await ScheduleLog.open(this.#kafka, this.#log.topic, signal);
    if (log.topicId === this.#log.topicId) return log;
    throw new StalePositionError(`The topic ${log.topic} was deleted.`);
  }
}

/** The floor of the checkpoint excludes a pending schedule. The caller must read the topic without it. */
export class WrongFloorError extends StalePositionError {}
