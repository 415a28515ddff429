// The time limit for shutdown. Docker sends SIGKILL ten seconds after SIGTERM by default, so closing must
// finish before then.
//
// kafka.close() first closes the consumers, which get up to 7/8 of the timeout. The producers get the
// remaining time. The connections are closed last.
//
// An application often closes several things in a row: a service, its consumer, and then the client. Each
// would wait for a broker that is down, so these waits share one timeout.
//
// Invariants:
// - Closing takes at most `timeout` ms, even if a step hangs.
// - While the brokers respond, a close does not shorten the next one.

import type { OptionRules } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

export interface CloseOptions {
  /** Maximum time for the whole close, in ms. Default: the client's `closeTimeout` (8,000). */
  readonly timeout?: number | undefined;
}

export const CLOSE_RULES: OptionRules<CloseOptions> = { timeout: 'duration' };

/** A close that starts this soon after another one belongs to the same shutdown. */
const MAX_PAUSE_MS = 1000;
/** Every step gets this time, in case the brokers have just returned. */
const MIN_TIMEOUT_MS = 200;

/** The default timeout of the closes of one client. All times are monotonic. */
export class SharedCloseTimeout {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #runningCloses = 0;
  #shutdownStartMs = 0;
  #lastCloseEndMs = -Infinity;
  /** Since when requests have been pending without any response. */
  #waitingSinceMs: number | undefined;

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** The timeout, less the time for which the current shutdown has waited for any response. */
  get remainingMs(): number {
    if (!this.#isShuttingDown || this.#waitingSinceMs === undefined) return this.#timeoutMs;
    const waitedMs = this.#clock.monotonic() - Math.max(this.#shutdownStartMs, this.#waitingSinceMs);
    return Math.min(this.#timeoutMs, Math.max(MIN_TIMEOUT_MS, Math.ceil(this.#timeoutMs - waitedMs)));
  }

  get #isShuttingDown(): boolean {
    return this.#runningCloses > 0 || this.#clock.monotonic() - this.#lastCloseEndMs <= MAX_PAUSE_MS;
  }

  track<T>(closed: Promise<T>): Promise<T> {
    if (!this.#isShuttingDown) this.#shutdownStartMs = this.#clock.monotonic();
    this.#runningCloses++;
    const onEnd = (): void => {
      this.#runningCloses--;
      this.#lastCloseEndMs = this.#clock.monotonic();
    };
    closed.then(onEnd, onEnd);
    return closed;
  }

  onRequest(): void {
    this.#waitingSinceMs ??= this.#clock.monotonic();
  }

  onResponse(hasPendingRequests: boolean): void {
    this.#waitingSinceMs = hasPendingRequests ? this.#clock.monotonic() : undefined;
  }
}

/**
 * Waits at most `ms` for `work` to resolve or reject, and calls `onTimeout` if the time runs out. Never
 * rejects.
 */
export function waitAtMost(
  clock: Clock,
  ms: number,
  work: Promise<unknown>,
  onTimeout: () => void = () => {},
): Promise<void> {
  return new Promise<void>((resolve) => {
    const timer = clock.setTimer(Math.max(0, ms), () => {
      onTimeout();
      resolve();
    });
    work
      .catch(() => {})
      .finally(() => {
        timer.cancel();
        resolve();
      });
  });
}
