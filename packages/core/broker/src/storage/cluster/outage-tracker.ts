// Tracks whether PostgreSQL or the object store is reachable, and provides the backoff for retries. The start
// of an outage is logged at error level, and its end at info level.
//
// Invariants:
// - Each outage is logged once.
// - Callers keep retrying for as long as an outage lasts. The memory held by pending appends is limited
//   separately, by TailMemory.
import { backoff, sleep } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';

import type { StorageLogger, StorageService } from '../partition-log.ts';
import type { ClusterLogConfig } from './config.ts';

export interface OutageTrackerDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: StorageLogger | undefined;
  readonly config: Pick<ClusterLogConfig, 'retryMs' | 'maxRetryMs'>;
}

export class OutageTracker {
  readonly #service: StorageService;
  readonly #deps: OutageTrackerDeps;
  /** Monotonic time of the first failure since the last success, or undefined if there was none. */
  #firstFailureMs: number | undefined;
  #logged = false;

  constructor(service: StorageService, deps: OutageTrackerDeps) {
    this.#service = service;
    this.#deps = deps;
  }

  /** Whether a request has failed since the last one that succeeded. */
  get hasFailed(): boolean {
    return this.#firstFailureMs !== undefined;
  }

  /** Records a failure and resolves when the caller should retry. `attempt` counts from 1. */
  async backOff(attempt: number, error: unknown): Promise<void> {
    const { clock, random, config } = this.#deps;
    this.#firstFailureMs ??= clock.monotonic();
    // One failure is not an outage: a connection may have been closed, or the server may be busy.
    if (attempt > 1) this.recordFailure(error);
    await sleep(clock, backoff({ initial: config.retryMs, max: config.maxRetryMs }, attempt, random));
  }

  /** Records a failure that persisted despite retries. */
  recordFailure(err: unknown): void {
    this.#firstFailureMs ??= this.#deps.clock.monotonic();
    if (this.#logged) return;
    this.#logged = true;
    const { logger } = this.#deps;
    if (this.#service === 'postgres')
      logger?.error?.({ event: 'postgres.unavailable', err }, 'PostgreSQL is unavailable');
    else logger?.error?.({ event: 'object_store.unavailable', err }, 'object storage is unavailable');
  }

  recordSuccess(): void {
    if (this.#firstFailureMs === undefined) return;
    if (this.#logged) {
      const ms = Math.round(this.#deps.clock.monotonic() - this.#firstFailureMs);
      const { logger } = this.#deps;
      if (this.#service === 'postgres')
        logger?.info?.({ event: 'postgres.available', ms }, 'PostgreSQL is available again');
      else logger?.info?.({ event: 'object_store.available', ms }, 'object storage is available again');
    }
    this.#firstFailureMs = undefined;
    this.#logged = false;
  }
}
