// Decides when to upload pending batches to object storage.
//
// Each object costs one PUT, so the pacer lingers while more batches keep arriving, for at most
// `uploadWaitMs`. It stops lingering once they stop, because a producer at its in-flight limit sends nothing
// until it gets a response. Acknowledging an upload triggers the next produce requests, so the pacer waits
// for that burst. Otherwise each request would end up in its own object.
//
// An upload starts immediately if enough bytes are pending, if object storage is stalled, or after an idle
// period.
import type { Clock } from '@moldau/runtime';

import type { ClusterLogConfig } from './settings.ts';

type UploadPacerConfig = Pick<ClusterLogConfig, 'objectBytes' | 'uploadIdleMs' | 'uploadWaitMs' | 'uploadStalledMs'>;

export class UploadPacer {
  readonly #clock: Clock;
  readonly #config: UploadPacerConfig;
  #inFlight = 0;
  /** When the last upload finished, or when the first in-flight upload started. */
  #sinceMs = -Infinity;
  #nextCheckMs = 0;
  /** The pending bytes at the last check. */
  #seenBytes = 0;

  constructor(clock: Clock, config: UploadPacerConfig) {
    this.#clock = clock;
    this.#config = config;
  }

  /** The time in ms until object storage is considered stalled, or 0 if it already is. */
  get stalledInMs(): number {
    if (this.#inFlight === 0) return Infinity;
    return Math.max(0, this.#sinceMs + this.#config.uploadStalledMs - this.#clock.monotonic());
  }

  onUploadStarted(): void {
    if (this.#inFlight === 0) this.#sinceMs = this.#clock.monotonic();
    this.#inFlight += 1;
  }

  /** Records that `count` uploads have been acknowledged. */
  onUploadsFinished(count: number): void {
    if (count === 0) return;
    this.#inFlight -= count;
    this.#sinceMs = this.#clock.monotonic();
    this.#nextCheckMs = this.#sinceMs + this.#config.uploadIdleMs;
    this.#seenBytes = 0;
  }

  /** Returns how many ms to linger with this many pending bytes. 0 means upload now. */
  lingerMs(bytes: number): number {
    const { objectBytes, uploadIdleMs, uploadWaitMs } = this.#config;
    if (bytes >= objectBytes) return 0;
    if (this.#inFlight > 0) return this.stalledInMs;
    const now = this.#clock.monotonic();
    if (now >= this.#sinceMs + uploadWaitMs) return 0;
    if (now < this.#nextCheckMs) return this.#nextCheckMs - now;
    if (bytes <= this.#seenBytes) return 0;
    this.#seenBytes = bytes;
    this.#nextCheckMs = now + uploadIdleMs;
    return uploadIdleMs;
  }
}
