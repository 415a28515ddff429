// A Clock that a test advances manually.
//   setTimer(5, a)   setTimer(5, b)   setTimer(0, c)   defer(d)          advance(5):  c, d, a, b
//
// Callbacks run in time order. At the same instant, timers run first, in creation order, followed by deferred
// callbacks. Simulated I/O completes through timers, so deferred callbacks run after the ready I/O, as the
// Clock interface requires. A callback that is added during `advance` runs in the same call if it becomes
// due.
//
// `advance` is synchronous, so promises do not settle between callbacks. To test asynchronous code, use
// SimulatedScheduler, which calls `runOne` and lets promises settle after each callback.
//
// Time is stored as integer microseconds, so that floating-point rounding cannot make equal times differ.
//
// Invariants:
// - The same calls always produce the same callback order.
// - `monotonic` never decreases.

import assert from 'node:assert/strict';

import { MinHeap } from '@moldau/primitives';
import type { Clock, Timer } from '../clock.ts';

/** 2026-01-01T00:00:00Z, an arbitrary fixed start time. */
const DEFAULT_START_MS = 1_767_225_600_000;

const MICROS_PER_MS = 1000;

export interface SimulatedClockOptions {
  /** The initial value of `now()`, in milliseconds since the Unix epoch. */
  readonly startMs?: number;
}

export class SimulatedClock implements Clock {
  readonly #timers = new MinHeap<SimulatedTimer>((left, right) => left.firesBefore(right));
  #deferred: (() => void)[] = [];
  /** Microseconds since the start. */
  #elapsedMicros = 0;
  #wallOffsetMs: number;
  #nextSequence = 0;

  constructor(options: SimulatedClockOptions = {}) {
    this.#wallOffsetMs = options.startMs ?? DEFAULT_START_MS;
  }

  now(): number {
    return Math.floor(this.#wallOffsetMs + this.#elapsedMicros / MICROS_PER_MS);
  }

  monotonic(): number {
    return this.#elapsedMicros / MICROS_PER_MS;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    // Round a positive delay up to at least 1 microsecond. Otherwise a deadline that is only a rounding error
    // away would cause an infinite loop.
    const delay = delayMs > 0 ? Math.max(1, Math.round(delayMs * MICROS_PER_MS)) : 0;
    const timer = new SimulatedTimer(this.#elapsedMicros + delay, delay, this.#nextSequence++, callback);
    this.#timers.push(timer);
    return timer;
  }

  defer(callback: () => void): void {
    this.#deferred.push(callback);
  }

  /** Advances time by `ms` and runs each callback at its due time. */
  advance(ms: number): void {
    const end = this.monotonic() + ms;
    do {
      while (this.runOne()) {
        // runOne() does the work.
      }
    } while (this.advanceToNextTimer(end));
  }

  /**
   * Shifts the wall clock by `ms` in either direction, as an operator or NTP would. Monotonic time does not
   * change.
   */
  jump(ms: number): void {
    this.#wallOffsetMs += ms;
  }

  /**
   * Advances both clocks by `ms` without running a callback, as if every process had been suspended. A timer
   * that was set for at most `graceMs` keeps its remaining time. Longer timers that have become due fire in
   * their original order once `graceMs` has passed. Heartbeats therefore arrive before sessions time out.
   */
  skip(ms: number, graceMs: number): void {
    const skipped = Math.round(ms * MICROS_PER_MS);
    const grace = Math.round(graceMs * MICROS_PER_MS);
    const timers: SimulatedTimer[] = [];
    for (let timer = this.#nextTimer(); timer !== undefined; timer = this.#nextTimer()) {
      timers.push(timer);
      this.#timers.pop();
    }
    this.#elapsedMicros += skipped;
    for (const timer of timers) {
      timer.due =
        timer.delay <= grace ? timer.due + skipped : Math.max(timer.due, this.#elapsedMicros + grace);
      timer.sequence = this.#nextSequence++;
      this.#timers.push(timer);
    }
  }

  /** Runs the first callback that is due now. Returns false if there is none. */
  runOne(): boolean {
    const timer = this.#nextTimer();
    if (timer !== undefined && timer.due <= this.#elapsedMicros) {
      this.#timers.pop();
      timer.run();
      return true;
    }
    const deferred = this.#deferred.shift();
    deferred?.();
    return deferred !== undefined;
  }

  /**
   * Advances to the next timer or to the monotonic time `endMs`, whichever comes first. Returns false if no
   * timer is due by `endMs`.
   */
  advanceToNextTimer(endMs: number): boolean {
    const end = Math.round(endMs * MICROS_PER_MS);
    assert(end >= this.#elapsedMicros, `time cannot go back to ${endMs} ms`);
    const due = this.#nextTimer()?.due ?? Infinity;
    this.#elapsedMicros = Math.max(this.#elapsedMicros, Math.min(due, end));
    return due <= end;
  }

  /** The number of pending timers and deferred callbacks. */
  get pending(): number {
    return this.#deferred.length + this.#timers.items.filter((timer) => !timer.cancelled).length;
  }

  /** The monotonic time of the next timer, or undefined if no timer is pending. */
  get nextDue(): number | undefined {
    const due = this.#nextTimer()?.due;
    return due === undefined ? undefined : due / MICROS_PER_MS;
  }

  /**
   * Returns a view of this clock for one simulated process. When that process is killed, all of its timers
   * are dropped.
   */
  forProcess(): SimulatedProcessClock {
    return new SimulatedProcessClock(this);
  }

  /**
   * Returns the earliest pending timer. Cancelled timers stay in the heap until they reach the top, where
   * this method discards them.
   */
  #nextTimer(): SimulatedTimer | undefined {
    while (this.#timers.items[0]?.cancelled === true) this.#timers.pop();
    return this.#timers.items[0];
  }
}

/** The clock of one simulated process. None of its callbacks run after `kill`. */
export class SimulatedProcessClock implements Clock {
  readonly #parent: SimulatedClock;
  #alive = true;

  constructor(parent: SimulatedClock) {
    this.#parent = parent;
  }

  now(): number {
    return this.#parent.now();
  }

  monotonic(): number {
    return this.#parent.monotonic();
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#parent.setTimer(delayMs, () => this.#run(callback));
  }

  defer(callback: () => void): void {
    this.#parent.defer(() => this.#run(callback));
  }

  kill(): void {
    this.#alive = false;
  }

  #run(callback: () => void): void {
    if (this.#alive) {
      callback();
    }
  }
}

class SimulatedTimer implements Timer {
  due: number;
  readonly delay: number;
  sequence: number;
  #callback: (() => void) | undefined;

  constructor(due: number, delay: number, sequence: number, callback: () => void) {
    this.due = due;
    this.delay = delay;
    this.sequence = sequence;
    this.#callback = callback;
  }

  get cancelled(): boolean {
    return this.#callback === undefined;
  }

  cancel(): void {
    this.#callback = undefined;
  }

  run(): void {
    const callback = this.#callback;
    this.#callback = undefined;
    callback?.();
  }

  firesBefore(other: SimulatedTimer): boolean {
    return this.due < other.due || (this.due === other.due && this.sequence < other.sequence);
  }
}
