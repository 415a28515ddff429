// A token bucket that limits how many batch bytes are stored inline in PostgreSQL. Inline commits have the
// lowest latency, but they load PostgreSQL's disk, WAL and standby.
//
// Invariants: every commit may carry a minimum number of bytes, so small writes never wait for an upload
// because of large ones.
import type { Clock } from '@moldau/runtime';

import type { SharedLogSettings } from './settings.ts';

const ALWAYS_BYTES = 64 * 1024;
/** The capacity of the bucket, in seconds of the configured rate. */
const SAVED_SECONDS = 0.5;

type Settings = Pick<SharedLogSettings, 'inlineMaxBytes' | 'inlineBytesPerSecond'>;

export class InlineBudget {
  readonly #clock: Clock;
  readonly #settings: Settings;
  #bytes: number;
  #sinceMs: number;

  constructor(clock: Clock, settings: Settings) {
    this.#clock = clock;
    this.#settings = settings;
    this.#bytes = settings.inlineBytesPerSecond * SAVED_SECONDS;
    this.#sinceMs = clock.monotonic();
  }

  /** The number of bytes that the next commit may carry inline. */
  get room(): number {
    const { inlineMaxBytes, inlineBytesPerSecond } = this.#settings;
    const now = this.#clock.monotonic();
    const saved = this.#bytes + ((now - this.#sinceMs) / 1000) * inlineBytesPerSecond;
    this.#bytes = Math.min(saved, inlineBytesPerSecond * SAVED_SECONDS);
    this.#sinceMs = now;
    return Math.min(inlineMaxBytes, Math.max(this.#bytes, ALWAYS_BYTES));
  }

  spend(bytes: number): void {
    this.#bytes -= bytes;
  }
}
