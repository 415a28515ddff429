// Fault injection for a simulated device or service: scheduled failures, random failures at a given rate, and
// latency. The type parameters define the operations and error codes of that device or service.

import type { SeededRandom } from './seeded-random.ts';
import type { Latency } from './simulated-scheduler.ts';

/** A failure that a test schedules. */
export interface ScheduledFault<Operation extends string, Code extends string> {
  readonly operation: Operation;
  /** Restricts the fault to operations whose path or key contains this text. By default, any path matches. */
  readonly path?: string;
  /** The number of matching operations that succeed first. Defaults to 0. */
  readonly after?: number;
  /** The number of matching operations that then fail, or Infinity. Defaults to 1. */
  readonly times?: number;
  /**
   * The error code of the failure. Defaults to the first of the `codes` passed to the SimulatedFaults
   * constructor.
   */
  readonly code?: Code;
}

interface Countdown<Operation extends string, Code extends string> extends ScheduledFault<Operation, Code> {
  successesLeft: number;
  failuresLeft: number;
}

export class SimulatedFaults<Operation extends string, Code extends string> {
  readonly #codes: readonly [Code, ...Code[]];
  #scheduled: Countdown<Operation, Code>[] = [];
  #rates: Partial<Record<Operation, number>> = {};
  #latencies: Readonly<Record<Operation, Latency>>;
  #latencyFactor = 1;

  /** @param codes the error codes from which random failures are drawn */
  constructor(latencies: Readonly<Record<Operation, Latency>>, codes: readonly [Code, ...Code[]]) {
    this.#latencies = latencies;
    this.#codes = codes;
  }

  /** Schedules a failure. */
  fail(fault: ScheduledFault<Operation, Code>): void {
    this.#scheduled.push({ ...fault, successesLeft: fault.after ?? 0, failuresLeft: fault.times ?? 1 });
  }

  /**
   * Sets the failure probability of each operation, from 0 to 1. Omitted operations do not fail at random.
   */
  setRates(rates: Partial<Record<Operation, number>>): void {
    this.#rates = rates;
  }

  setLatencies(latencies: Partial<Record<Operation, Latency>>): void {
    this.#latencies = { ...this.#latencies, ...latencies };
  }

  /** Multiplies all latencies by `factor`. A factor of 1 restores normal speed. */
  slowDown(factor: number): void {
    this.#latencyFactor = factor;
  }

  /** Removes all scheduled failures, failure rates and the slowdown. */
  clear(): void {
    this.#scheduled = [];
    this.#rates = {};
    this.#latencyFactor = 1;
  }

  /**
   * Returns the error code to inject into this operation, or undefined if it succeeds. Advances the counters
   * of scheduled failures.
   */
  next(operation: Operation, path: string, random: SeededRandom): Code | undefined {
    for (const fault of this.#scheduled) {
      if (fault.operation !== operation || !path.includes(fault.path ?? '')) {
        continue;
      }
      if (fault.successesLeft > 0) {
        fault.successesLeft -= 1;
      } else if (fault.failuresLeft > 0) {
        fault.failuresLeft -= 1;
        return fault.code ?? this.#codes[0];
      }
    }
    const rate = this.#rates[operation] ?? 0;
    if (rate <= 0 || !random.chance(rate)) {
      return undefined;
    }
    return this.#codes.length === 1 ? this.#codes[0] : this.#codes[random.integer(this.#codes.length)];
  }

  latency(operation: Operation): Latency {
    const { minMs, maxMs } = this.#latencies[operation];
    return { minMs: minMs * this.#latencyFactor, maxMs: maxMs * this.#latencyFactor };
  }
}
