import type { Clock, Timer } from '@moldau/runtime';

/**
 * Holds requests for a limited time while the coordinator loads its state. Most clients retry only a few
 * times, within about 300 ms, before they report an error to the application.
 */
export class DeferredRequests {
  readonly #max: number;
  /** Undefined when requests are not being deferred. */
  #timeout: { readonly clock: Clock; readonly ms: number } | undefined;
  /** Set while any request is held. */
  #timer: Timer | undefined;
  #waiting: (() => void)[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  /** Starts deferring requests for up to `ms` milliseconds. */
  begin(clock: Clock, ms: number): void {
    if (ms > 0) this.#timeout = { clock, ms };
  }

  /**
   * Calls `submit` when loading ends or the wait times out. Returns undefined if not deferring or if the
   * queue is full.
   */
  hold<Response>(submit: () => Promise<Response>): Promise<Response> | undefined {
    const timeout = this.#timeout;
    if (timeout === undefined || this.#waiting.length >= this.#max) return undefined;
    this.#timer ??= timeout.clock.setTimer(timeout.ms, () => {
      // The held requests now fail with LOADING. The next request starts a new wait.
      this.end();
      this.#timeout = timeout;
    });
    return new Promise((resolve) => this.#waiting.push(() => resolve(submit())));
  }

  end(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timeout = undefined;
    for (const resume of this.#waiting.splice(0)) resume();
  }
}
