// Repeats the work of a service, and retries it with a backoff while it fails.
//
//   starting --success--> running <--success-- stalled
//       +--------------------+------failure------^
//
// Invariants:
// - From a failure until the next success, the status is `stalled` and has the reason.
// - A stall is reported once for each reason, and its end is reported only if the stall was.
// - An error that follows the abort of the signal is no failure, because the abort has caused it.

import { backoff, type BackoffPolicy, sleep } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import { messageOf, type Status } from '../diagnostics/status.ts';

const DEFAULT_BACKOFF: BackoffPolicy = { initial: 100, max: 5000 };

export interface LoopOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Ends the loop. */
  readonly signal: AbortSignal;
  /** Default: from 100 ms to 5 s. */
  readonly backoff?: BackoffPolicy;
  /** Any other error ends the loop. Default: every error is retried. */
  readonly retryIf?: (error: unknown) => boolean;
  /** Called before each backoff, with the number of consecutive failures. It can throw to give up. */
  readonly beforeRetry?: (error: unknown, delayMs: number, failures: number) => void;
  /** Returns the reason for the status. Default: the error's message. */
  readonly describeError?: (error: unknown) => string;
  /** The number of consecutive failures at which `onStalled` is first called. Default: 1. */
  readonly reportAfter?: number;
  /** Logs a stall. It is called again only if the reason changes. */
  readonly onStalled?: (reason: string, error: unknown) => void;
  /** Logs the end of a stall that `onStalled` has reported. */
  readonly onRecovered?: () => void;
  /** Called after each success and each retried failure, when the status is up to date. */
  readonly onAttempt?: () => void;
}

export class SupervisedLoop {
  readonly #options: LoopOptions;
  #status: Status = { state: 'starting' };
  #failures = 0;
  #reportedReason: string | undefined;

  constructor(options: LoopOptions) {
    this.#options = options;
  }

  /** `starting`, `running` or `stalled`. The end of the loop does not change it. */
  get status(): Status {
    return this.#status;
  }

  /** The number of failures since the last success. */
  get failures(): number {
    return this.#failures;
  }

  /**
   * Calls `step` again and again, and resolves when the signal is aborted.
   *
   * @param intervalMs the pause after a successful step. Without one, the step itself must wait for work.
   * @throws the first error that `retryIf` rejects
   */
  async repeat(step: () => Promise<unknown>, intervalMs = 0): Promise<void> {
    const { clock, signal } = this.#options;
    while (!signal.aborted) {
      try {
        await step();
      } catch (error) {
        if (!signal.aborted) await this.#backOff(error);
        continue;
      }
      if (signal.aborted) return;
      this.reportProgress();
      if (intervalMs > 0) await sleep(clock, intervalMs, signal);
    }
  }

  /**
   * Calls `attempt` until it succeeds, and returns its result. It does so even after an abort, because the
   * caller can have to release the result.
   *
   * @throws the first error that `retryIf` rejects, or the reason of the signal
   */
  async retry<T>(attempt: () => Promise<T>): Promise<T> {
    const { signal } = this.#options;
    for (;;) {
      signal.throwIfAborted();
      try {
        const result = await attempt();
        this.reportProgress();
        return result;
      } catch (error) {
        if (!signal.aborted) await this.#backOff(error);
      }
    }
  }

  /** Ends a stall. A step that does not return while it works calls this itself. */
  reportProgress(): void {
    if (this.#reportedReason !== undefined) this.#options.onRecovered?.();
    this.#reportedReason = undefined;
    this.#failures = 0;
    if (this.#status.state !== 'running') this.#status = { state: 'running' };
    this.#options.onAttempt?.();
  }

  /**
   * Starts or continues a stall, and returns the backoff in ms. Work that is not one function call reports
   * its failures with this, and waits by itself.
   *
   * @throws `error` if it must not be retried, or the error of `beforeRetry`
   */
  reportFailure(error: unknown): number {
    const { random, retryIf, beforeRetry, onStalled, onAttempt } = this.#options;
    const { backoff: policy = DEFAULT_BACKOFF, describeError = messageOf, reportAfter = 1 } = this.#options;
    if (retryIf?.(error) === false) throw error;
    this.#failures += 1;
    const delayMs = backoff(policy, this.#failures, random);
    beforeRetry?.(error, delayMs, this.#failures);
    const reason = describeError(error);
    this.#status = { state: 'stalled', reason, error };
    if (this.#failures >= reportAfter && reason !== this.#reportedReason) {
      this.#reportedReason = reason;
      onStalled?.(reason, error);
    }
    onAttempt?.();
    return delayMs;
  }

  #backOff(error: unknown): Promise<void> {
    return sleep(this.#options.clock, this.reportFailure(error), this.#options.signal);
  }
}
