// When what waits for an object is uploaded. Each object costs a request, so one waits for more, as long as more comes: who has sent all that he may before he is
// answered gains nothing by waiting. The answers to one object bring the next requests: they are waited for, or each of them would have an object of its own for good.
//
//   under way --ended--look--> has more come? --yes--> look again, for uploadWaitMs at most
//       |                                     \-no---> upload
//       \-- none has ended for uploadStalledMs --> stalled          enough, stalled, or after a pause --> upload at once
import type { Clock } from '@moldau/runtime';

import type { SharedLogSettings } from './settings.ts';

type Settings = Pick<SharedLogSettings, 'objectBytes' | 'uploadLookMs' | 'uploadWaitMs' | 'uploadStalledMs'>;

export class UploadPace {
  readonly #clock: Clock;
  readonly #settings: Settings;
  #underWay = 0;
  /** When one ended, or the first of those under way began. */
  #sinceMs = -Infinity;
  #lookAtMs = 0;
  /** What waited at the last look. */
  #seenBytes = 0;

  constructor(clock: Clock, settings: Settings) {
    this.#clock = clock;
    this.#settings = settings;
  }

  /** So long, in ms, until the store counts as stalled; 0: it does. */
  get stalledInMs(): number {
    if (this.#underWay === 0) return Infinity;
    return Math.max(0, this.#sinceMs + this.#settings.uploadStalledMs - this.#clock.monotonic());
  }

  begun(): void {
    if (this.#underWay === 0) this.#sinceMs = this.#clock.monotonic();
    this.#underWay += 1;
  }

  /** The batches of so many uploads have been answered. */
  ended(count: number): void {
    if (count === 0) return;
    this.#underWay -= count;
    this.#sinceMs = this.#clock.monotonic();
    this.#lookAtMs = this.#sinceMs + this.#settings.uploadLookMs;
    this.#seenBytes = 0;
  }

  /** So long at most, in ms, these bytes wait for more; 0: they are uploaded now. */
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
