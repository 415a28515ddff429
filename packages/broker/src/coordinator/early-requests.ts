import type { Clock, Timer } from '@moldau/runtime';

/**
 * Holds requests for a limited time while the coordinator loads its state. Most clients retry only a few
 * times, within about 300 ms, before they report an error to the application.
 */
export class EarlyRequests {
  readonly #max: number;
  /** Undefined when requests are not being deferred. */
  #patience: { readonly clock: Clock; readonly ms: number } | undefined;
  /** Set while any request is held. */
  #timer: Timer | undefined;
  #waiting: (() => void)[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  /** Starts deferring requests for up to `ms` milliseconds. */
  begin(clock: Clock, ms: number): void {
    if (ms > 0) this.#patience = { clock, ms };
  }

  /**
   * Calls `submit` when loading ends or the wait times out. Returns undefined if not deferring or if the
   * queue is full.
   */
  hold<Answer>(ask: () => Promise<Answer>): Promise<Answer> | undefined {
    const patience = this.#patience;
    if (patience === undefined || this.#waiting.length >= this.#max) return undefined;
    this.#timer ??= patience.clock.setTimer(patience.ms, () => {
      // The held requests now fail with LOADING. The next request starts a new wait.
      this.end();
      this.#patience = patience;
    });
    return new Promise((resolve) => this.#waiting.push(() => resolve(ask())));
  }

  end(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#patience = undefined;
    for (const admitted of this.#waiting.splice(0)) admitted();
  }
}
