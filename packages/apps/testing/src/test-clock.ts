// The test broker's clock. I/O is real, but the test controls time. There are two modes:
//
//   real     time passes normally, and `advance` jumps ahead
//   manual   time passes only through `advance`, so nothing expires while a debugger is paused
//
// In both modes, the wall clock starts at the real time.
//
// `advance` fires due timers one by one, each at its own time. After each timer, it lets promises settle and
// pending I/O callbacks run, so that the timer's effects happen before the next timer fires. It does not wait
// for clients. If it advances past a group member's session timeout, that member has had no chance to
// heartbeat and is removed. It does wait for the broker's own scheduler, which is also a client.
//
// The broker's periodic timers fire thousands of times in a day. After MAX_EXACT_TIMERS timers, `advance`
// therefore covers the rest in at most MAX_STEPS steps, and a timer fires at the end of its step. A step also
// ends when a schedule is due, so that a repeating job misses no occurrence.
//
// Invariants:
// - `monotonic` never decreases.
// - Timers of a killed process never fire.
import { MoldauError, Mutex } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';

/** A clock that a test can advance. */
export interface ControllableClock {
  /** The broker's wall clock, as a Unix timestamp in ms. */
  now(): number;
  /**
   * Advances the clock by `ms` milliseconds. Resolves after all timers due by then have fired, and all
   * scheduled records due by then have been delivered.
   * @throws MoldauError INVALID_ARGUMENT if `ms` is negative
   */
  advance(ms: number): Promise<void>;
}

export type ClockMode = 'real' | 'manual';

/** setTimeout fires immediately for delays above the signed 32-bit maximum. */
const MAX_TIMEOUT_MS = 0x7fffffff;

const MAX_EXACT_TIMERS = 300;
const MAX_STEPS = 50;

interface PendingTimer extends Timer {
  /** When the timer is due, in `monotonic` time. */
  readonly dueMs: number;
  readonly callback: () => void;
}

export class TestClock implements ControllableClock {
  readonly #mode: ClockMode;
  readonly #wallAtStartMs = Date.now();
  readonly #realAtStartMs = performance.now();
  /** The total time added by `advance`. In manual mode, this is the whole elapsed time. */
  #advancedMs = 0;
  /**
   * The pending timers, in creation order. A linear scan is fine, because there is about one timer per
   * session or delayed fetch.
   */
  readonly #timers = new Set<PendingTimer>();
  #realTimer: NodeJS.Timeout | undefined;
  #realTimerAtMs = Infinity;
  readonly #advancing = new Mutex();
  readonly #whenIdle: () => Promise<void> | undefined;
  readonly #nextDueMs: (nowMs: number) => number;

  /**
   * @param whenIdle is awaited before time moves on
   * @param nextDueMs returns the wall-clock time at which the next schedule is due
   */
  constructor(
    mode: ClockMode,
    whenIdle: () => Promise<void> | undefined = () => undefined,
    nextDueMs: (nowMs: number) => number = () => Infinity,
  ) {
    this.#nextDueMs = nextDueMs;
    this.#whenIdle = whenIdle;
    this.#mode = mode;
  }

  now(): number {
    return Math.floor(this.#wallAtStartMs + this.monotonic());
  }

  monotonic(): number {
    return this.#advancedMs + (this.#mode === 'real' ? performance.now() - this.#realAtStartMs : 0);
  }

  advance(ms: number): Promise<void> {
    if (typeof ms !== 'number' || !(ms >= 0))
      throw new MoldauError(
        'INVALID_ARGUMENT',
        `advance() needs a non-negative number of milliseconds, got ${ms}`,
      );
    return this.#advancing.run(() => this.#advance(ms));
  }

  /**
   * Returns a view of the clock for one run of the broker. Calling `kill` on the view cancels that run's
   * timers.
   */
  forProcess(): ProcessClock {
    return new ProcessClock(this);
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer: PendingTimer = {
      dueMs: this.monotonic() + (delayMs > 0 ? delayMs : 0),
      callback,
      cancel: () => void this.#timers.delete(timer),
    };
    this.#timers.add(timer);
    this.#arm(timer.dueMs);
    return timer;
  }

  /** Cancels all timers. */
  stop(): void {
    this.#timers.clear();
    clearTimeout(this.#realTimer);
  }

  async #advance(ms: number): Promise<void> {
    const end = this.monotonic() + ms;
    await this.#settle();
    let fired = 0;
    for (let next = this.#earliest(end); next !== undefined; next = this.#earliest(end)) {
      const now = this.monotonic();
      const stepEnd = fired++ < MAX_EXACT_TIMERS ? now : Math.min(end, now + ms / MAX_STEPS);
      if (next.dueMs > now) {
        const scheduleDue = this.#nextDueMs(this.now()) - this.#wallAtStartMs;
        this.#advancedMs += Math.max(next.dueMs, Math.min(scheduleDue, stepEnd)) - now;
      }
      this.#fire(next);
      await this.#settle();
    }
    this.#advancedMs += Math.max(0, end - this.monotonic());
    const next = this.#earliest(Infinity);
    if (next !== undefined) this.#arm(next.dueMs);
    await this.#settle();
  }

  async #settle(): Promise<void> {
    await flushEventLoop();
    await this.#whenIdle();
  }

  #earliest(untilMs: number): PendingTimer | undefined {
    let earliest: PendingTimer | undefined;
    for (const timer of this.#timers)
      if (timer.dueMs <= untilMs && (earliest === undefined || timer.dueMs < earliest.dueMs))
        earliest = timer;
    return earliest;
  }

  #fire(timer: PendingTimer): void {
    this.#timers.delete(timer);
    timer.callback();
  }

  /**
   * Schedules a real timer for `dueMs`. In manual mode, it does so only if `dueMs` has already been reached,
   * so that timers with a zero delay fire without `advance`.
   */
  #arm(dueMs: number): void {
    const waitMs = dueMs - this.monotonic();
    if (waitMs > 0 && this.#mode === 'manual') return;
    // Advancing the clock does not move a real timer.
    const realAtMs = dueMs - this.#advancedMs;
    if (this.#realTimer !== undefined && this.#realTimerAtMs <= realAtMs) return;
    clearTimeout(this.#realTimer);
    this.#realTimerAtMs = realAtMs;
    this.#realTimer = setTimeout(() => this.#fireDueTimers(), Math.min(Math.max(0, waitMs), MAX_TIMEOUT_MS));
    // The timer must not keep the test process alive.
    this.#realTimer.unref();
  }

  #fireDueTimers(): void {
    this.#realTimer = undefined;
    this.#realTimerAtMs = Infinity;
    const now = this.monotonic();
    for (let next = this.#earliest(now); next !== undefined; next = this.#earliest(now)) this.#fire(next);
    const next = this.#earliest(Infinity);
    if (next !== undefined) this.#arm(next.dueMs);
  }
}

/** The clock of one broker run. None of its callbacks run after `kill`. */
export class ProcessClock implements Clock {
  readonly #clock: TestClock;
  #alive = true;

  constructor(clock: TestClock) {
    this.#clock = clock;
  }

  now(): number {
    return this.#clock.now();
  }

  monotonic(): number {
    return this.#clock.monotonic();
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#clock.setTimer(delayMs, () => this.#run(callback));
  }

  /** Uses setImmediate, because I/O is real. */
  defer(callback: () => void): void {
    setImmediate(() => this.#run(callback));
  }

  kill(): void {
    this.#alive = false;
  }

  #run(callback: () => void): void {
    if (this.#alive) callback();
  }
}

/** Resolves after pending promises have settled and ready I/O has been handled. */
function flushEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(() => setImmediate(resolve));
  });
}
