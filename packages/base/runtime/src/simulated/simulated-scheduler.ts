// Runs a simulation, including its promises, deterministically from one seed.
//   SimulatedDisk, SimulatedNetwork --latency--> SimulatedClock <--timers-- the code under test
//                                                     |
//                                            SimulatedScheduler.run: one callback, let promises settle, next
//
// Simulated I/O completes through timers on the simulated clock, so the seeded latencies alone determine the
// completion order. Between two callbacks, the scheduler waits for a real setImmediate, which runs only after
// the microtask and nextTick queues are empty. By then, every chain of awaits has finished or reached its
// next simulated wait, just as between two real I/O callbacks.
//
// Invariants: the code under test awaits only promises and simulated resources. Real I/O, real timers and
// thread pool work (async zlib, async crypto, dynamic import) would make the run nondeterministic.

import assert from 'node:assert/strict';

import { SeededRandom } from './seeded-random.ts';
import { SimulatedClock } from './simulated-clock.ts';

/**
 * Latencies are multiples of this step, so that some operations complete at the same instant, as real I/O
 * does within one event loop iteration.
 */
const LATENCY_STEP_MS = 0.01;

/** The simulated time after which `run` and `runUntilIdle` report a hang. */
const DEFAULT_LIMIT_MS = 600_000;

/** A latency range. Values are uniformly distributed from `minMs` to `maxMs`, inclusive. */
export interface Latency {
  readonly minMs: number;
  readonly maxMs: number;
}

export interface RunLimit {
  /** The simulated milliseconds after which the run fails. Defaults to ten minutes. */
  readonly limitMs?: number;
}

export class SimulatedScheduler {
  readonly clock: SimulatedClock;
  /** The root generator. Each simulated component derives its own generator with `fork`. */
  readonly random: SeededRandom;

  constructor(options: { readonly clock: SimulatedClock; readonly random: SeededRandom }) {
    this.clock = options.clock;
    this.random = options.random;
  }

  /** Creates a scheduler with a new clock and a generator for `seed`. */
  static fromSeed(seed: number): SimulatedScheduler {
    return new SimulatedScheduler({ clock: new SimulatedClock(), random: new SeededRandom(seed) });
  }

  /** Runs `task` after a delay that `random` picks from the `latency` range. Returns the delay in ms. */
  schedule(latency: Latency, random: SeededRandom, task: () => void): number {
    const steps = Math.max(0, Math.round((latency.maxMs - latency.minMs) / LATENCY_STEP_MS));
    const delay = latency.minMs + random.integer(steps + 1) * LATENCY_STEP_MS;
    this.clock.setTimer(delay, task);
    return delay;
  }

  /**
   * Runs the simulation until `work` settles, and returns its result. Throws if it does not settle within the
   * limit.
   */
  async run<T>(work: Promise<T>, limit: RunLimit = {}): Promise<T> {
    let settled = false;
    const watched = work.finally(() => {
      settled = true;
    });
    watched.catch(() => {
      // The caller receives the rejection through `work`. This handler only prevents an unhandled rejection.
    });
    await this.#drive(limit.limitMs ?? DEFAULT_LIMIT_MS, () => settled);
    assert(
      settled,
      `the awaited work has not settled at ${this.clock.monotonic()} ms, with ${this.clock.pending} ` +
        'callbacks pending',
    );
    return work;
  }

  /** Runs the simulation for `ms` of simulated time. */
  async runFor(ms: number): Promise<void> {
    await this.#drive(ms, () => false);
  }

  /**
   * Runs the simulation until no callback is pending. Throws if that does not happen within the limit, for
   * example because of a periodic timer.
   */
  async runUntilIdle(limit: RunLimit = {}): Promise<void> {
    const limitMs = limit.limitMs ?? DEFAULT_LIMIT_MS;
    await this.#drive(limitMs, () => this.clock.pending === 0);
    assert(this.clock.pending === 0, `${this.clock.pending} callbacks still pending after ${limitMs} ms`);
  }

  async #drive(ms: number, done: () => boolean): Promise<void> {
    const end = this.clock.monotonic() + ms;
    do {
      do {
        await flushMicrotasks();
        if (done()) {
          return;
        }
      } while (this.clock.runOne());
    } while (this.clock.advanceToNextTimer(end));
  }
}

/** Resolves after all pending microtasks have run. */
export function flushMicrotasks(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}
