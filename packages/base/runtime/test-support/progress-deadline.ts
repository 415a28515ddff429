// The deadline of a wait, which moves while the wait observes progress.
//
// Progress is a value that the wait has not observed before, so a state that only alternates is none. A value
// can also change forever, as a text with a timestamp does, so the whole wait has a limit too.
//
// Invariants:
// - It expires no earlier than `timeoutMs` after the last progress, unless the whole wait has reached its
//   limit.
// - A short wait never computes its progress.

/** The limit of the whole wait, as a multiple of the timeout. */
const MAX_TIMEOUTS = 5;
const SAMPLES_PER_TIMEOUT = 10;

export class ProgressDeadline {
  readonly #timeoutMs: number;
  readonly #progress: (() => string | number) | undefined;
  readonly #observed = new Set<string | number>();
  readonly #startMs = performance.now();
  #sampleMs = this.#startMs;
  #progressMs = this.#startMs;

  /** @param progress without it, the deadline is fixed */
  constructor(timeoutMs: number, progress?: () => string | number) {
    this.#timeoutMs = timeoutMs;
    this.#progress = progress;
  }

  /** Call it regularly, because it also samples the progress. */
  hasExpired(): boolean {
    const nowMs = performance.now();
    const isStalled = (): boolean => nowMs - this.#progressMs > this.#timeoutMs;
    const isSampleDue = isStalled() || nowMs - this.#sampleMs >= this.#timeoutMs / SAMPLES_PER_TIMEOUT;
    if (this.#progress !== undefined && isSampleDue) {
      const value = this.#progress();
      if (!this.#observed.has(value)) this.#progressMs = nowMs;
      this.#observed.add(value);
      this.#sampleMs = nowMs;
    }
    return isStalled() || nowMs - this.#startMs > MAX_TIMEOUTS * this.#timeoutMs;
  }
}
