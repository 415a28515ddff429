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

import type { SharedLogSettings } from './settings.ts';

type Settings = Pick<SharedLogSettings, 'objectBytes' | 'uploadLookMs' | 'uploadWaitMs' | 'uploadStalledMs'>;

export class UploadPace {
  readonly #clock: Clock;
  readonly #settings: Settings;
  #underWay = 0;
  /** When the last upload finished, or when the first in-flight upload started. */
  #sinceMs = -Infinity;
  #lookAtMs = 0;
  /** The pending bytes at the last check. */
  #seenBytes = 0;

  constructor(clock: Clock, settings: Settings) {
    this.#clock = clock;
    this.#settings = settings;
  }

  /** The time in ms until object storage is considered stalled, or 0 if it already is. */
  get stalledInMs(): number {
    if (this.#underWay === 0) return Infinity;
    return Math.max(0, this.#sinceMs + this.#settings.uploadStalledMs - this.#clock.monotonic());
  }

  begun(): void {
    if (this.#underWay === 0) this.#sinceMs = this.#clock.monotonic();
    this.#underWay += 1;
  }

  /** Records that `count` uploads have been acknowledged. */
  ended(count: number): void {
    if (count === 0) return;
    this.#underWay -= count;
    this.#sinceMs = this.#clock.monotonic();
    this.#lookAtMs = this.#sinceMs + this.#settings.uploadLookMs;
    this.#seenBytes = 0;
  }

  /** Returns how many ms to linger with this many pending bytes. 0 means upload now. */
  waitFor(bytes: number): number {
    const { objectBytes, uploadLookMs, uploadWaitMs } = this.#settings;
    if (bytes >= objectBytes) return 0;
    if (this.#underWay > 0) return this.stalledInMs;
    const now = this.#clock.monotonic();
    if (now >= this.#sinceMs + uploadWaitMs) return 0;
    if (now < this.#lookAtMs) return this.#lookAtMs - now;
    if (bytes <= this.#seenBytes) return 0;
    this.#seenBytes = bytes;
    this.#lookAtMs = now + uploadLookMs;
    return uploadLookMs;
  }
}
