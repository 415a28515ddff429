// A token bucket that limits how many batch bytes are stored inline in PostgreSQL. Inline commits have the
// lowest latency, but they load PostgreSQL's disk, WAL and standby.
//
// Invariants: every commit may carry a minimum number of bytes, so small writes never wait for an upload
// because of large ones.
import type { Clock } from '@moldau/runtime';

import type { ClusterLogConfig } from './settings.ts';

const GUARANTEED_BYTES = 64 * 1024;
/** The capacity of the bucket, in seconds of the configured rate. */
const BURST_SECONDS = 0.5;

type InlineBudgetConfig = Pick<ClusterLogConfig, 'inlineMaxBytes' | 'inlineBytesPerSecond'>;

export class InlineBudget {
  readonly #clock: Clock;
  readonly #config: InlineBudgetConfig;
  #bytes: number;
  #lastRefillMs: number;

  constructor(clock: Clock, config: InlineBudgetConfig) {
    this.#clock = clock;
    this.#config = config;
    this.#bytes = config.inlineBytesPerSecond * BURST_SECONDS;
    this.#lastRefillMs = clock.monotonic();
  }

  /** The number of bytes that the next commit may carry inline. */
  get availableBytes(): number {
    const { inlineMaxBytes, inlineBytesPerSecond } = this.#config;
    const now = this.#clock.monotonic();
    const refilled = this.#bytes + ((now - this.#lastRefillMs) / 1000) * inlineBytesPerSecond;
    this.#bytes = Math.min(refilled, inlineBytesPerSecond * BURST_SECONDS);
    this.#lastRefillMs = now;
    return Math.min(inlineMaxBytes, Math.max(this.#bytes, GUARANTEED_BYTES));
  }

  spend(bytes: number): void {
    this.#bytes -= bytes;
  }
}
