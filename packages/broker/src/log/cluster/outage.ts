// Tracks whether PostgreSQL or the object store is reachable. Provides the backoff for retries, logs the
// start of an outage at error level and its end at info level.
//
// Invariants: each outage is logged once. No caller gives up because of an outage. Pending work is bounded
// elsewhere.
import type { Clock } from '@moldau/runtime';

import type { LogLogger } from '../log-logger.ts';
import type { SharedLogSettings } from './settings.ts';

const MESSAGES = {
  postgres: { began: 'PostgreSQL is unavailable', ended: 'PostgreSQL is available again' },
  object_store: { began: 'object storage is unavailable', ended: 'object storage is available again' },
};

export interface OutageParts {
  readonly clock: Clock;
  readonly logger: LogLogger | undefined;
  readonly settings: Pick<SharedLogSettings, 'retryMs' | 'longestRetryMs'>;
}

export class Outage {
  readonly #service: keyof typeof MESSAGES;
  readonly #parts: OutageParts;
  /** Monotonic time of the first failure. */
  #since: number | undefined;
  #logged = false;

  constructor(service: keyof typeof MESSAGES, parts: OutageParts) {
    this.#service = service;
    this.#parts = parts;
  }

  /** Records a failure and resolves when the caller should retry. `attempt` counts from 1. */
  async pause(attempt: number, error: unknown): Promise<void> {
    const { clock, settings } = this.#parts;
    this.#since ??= clock.monotonic();
    // One failure is not an outage: a connection may have been closed, or the server may be busy.
    if (attempt > 1) this.failed(error);
    const ms = Math.min(settings.longestRetryMs, settings.retryMs * 2 ** Math.min(attempt - 1, 16));
    await new Promise<void>((resolve) => clock.setTimer(ms, resolve));
  }

  /** Records a failure that persisted despite retries. */
  failed(err: unknown): void {
    this.#since ??= this.#parts.clock.monotonic();
    if (this.#logged) return;
    this.#logged = true;
    this.#parts.logger?.error?.(
      { event: `${this.#service}.unavailable`, err },
      MESSAGES[this.#service].began,
    );
  }

  worked(): void {
    if (this.#since === undefined) return;
    if (this.#logged) {
      const ms = Math.round(this.#parts.clock.monotonic() - this.#since);
      this.#parts.logger?.info?.({ event: `${this.#service}.available`, ms }, MESSAGES[this.#service].ended);
    }
    this.#since = undefined;
    this.#logged = false;
  }
}
