// Flow control for producing: a rate limiter and a bound on in-flight sends.
//
// Invariants:
// - SendWindow allocates no closure or object per send.
// - A slice of the window is released once all its sends have succeeded.

/** Limits the average record rate. The caller passes in the current time. */
export class RateLimiter {
  readonly #perSecond: number;
  readonly #started: number;
  #count = 0;

  constructor(perSecond: number, now: number) {
    this.#perSecond = perSecond;
    this.#started = now;
  }

  /** Counts one more record. Returns the time in ms until that record is due, or 0 if it is due now. */
  reserveNext(now: number): number {
    const due = this.#started + (this.#count++ * 1000) / this.#perSecond;
    return Math.max(0, due - now);
  }
}

/** Maximum number of unacknowledged sends. */
const MAX_IN_FLIGHT = 20_000;
/**
 * The total size of unacknowledged sends at which the caller must wait. A single record can exceed this size.
 */
const MAX_IN_FLIGHT_BYTES = 32 * 1024 * 1024;
const SLICE_SENDS = 1024;
const SLICE_BYTES = 1024 * 1024;

export interface SendFailure {
  readonly lineNumber: number;
  readonly error: unknown;
}

interface Slice<Sent> {
  readonly sends: Promise<Sent>[];
  readonly lineNumbers: number[];
  bytes: number;
  completed: number;
  readonly onSuccess: (sent: Sent) => void;
  readonly onError: () => void;
}

/**
 * Bounds the number and total size of in-flight sends, and remembers the input line number of each send.
 *
 * Sends are grouped into slices of at most 1024. All sends of a slice share one pair of promise handlers.
 * Their promises are inspected individually only if one of them fails.
 */
export class SendWindow<Sent> {
  readonly #onSent: (sent: Sent) => void;
  readonly #onFailure: () => void;
  readonly #failed = new Set<Slice<Sent>>();
  #slice: Slice<Sent> | undefined;
  #inFlight = 0;
  #bytes = 0;
  #wake: (() => void) | undefined;

  /** `onFailure` is called once, at the first failure. */
  constructor(onSent: (sent: Sent) => void, onFailure: () => void = () => {}) {
    this.#onSent = onSent;
    this.#onFailure = onFailure;
  }

  get hasFailed(): boolean {
    return this.#failed.size > 0;
  }

  /**
   * Tracks a send. If this method returns a promise, await it before sending more. `lineNumber` identifies
   * the send in the result of failure().
   */
  add(send: Promise<Sent>, bytes: number, lineNumber: number): Promise<void> | undefined {
    let slice = this.#slice;
    if (slice === undefined || slice.sends.length === SLICE_SENDS || slice.bytes >= SLICE_BYTES)
      slice = this.#slice = this.#newSlice();
    slice.sends.push(send);
    slice.lineNumbers.push(lineNumber);
    slice.bytes += bytes;
    this.#bytes += bytes;
    this.#inFlight++;
    send.then(slice.onSuccess, slice.onError);
    if (this.#inFlight < MAX_IN_FLIGHT && this.#bytes < MAX_IN_FLIGHT_BYTES) return undefined;
    return this.#waitUntil(
      () => this.#inFlight <= MAX_IN_FLIGHT / 2 && this.#bytes <= MAX_IN_FLIGHT_BYTES / 2,
    );
  }

  /** Resolves when no send is in flight. */
  idle(): Promise<void> {
    return this.#waitUntil(() => this.#inFlight === 0);
  }

  /**
   * Returns the failed send with the lowest line number, or undefined if no send failed. If the `cause` of
   * that send's error is the error of another send, returns the other send instead. Call this after idle().
   */
  async failure(): Promise<SendFailure | undefined> {
    const failures: SendFailure[] = [];
    for (const { sends, lineNumbers } of this.#failed) {
      for (const [at, result] of (await Promise.allSettled(sends)).entries()) {
        if (result.status === 'rejected')
          failures.push({ lineNumber: lineNumbers[at]!, error: result.reason });
      }
    }
    failures.sort((a, b) => a.lineNumber - b.lineNumber);
    const [first] = failures;
    if (!(first?.error instanceof Error)) return first;
    const { cause } = first.error;
    return failures.find(({ error }) => error === cause) ?? first;
  }

  #newSlice(): Slice<Sent> {
    const slice: Slice<Sent> = {
      sends: [],
      lineNumbers: [],
      bytes: 0,
      completed: 0,
      onSuccess: (sent) => {
        this.#onSent(sent);
        this.#onCompleted(slice);
      },
      onError: () => {
        const first = this.#failed.size === 0;
        this.#failed.add(slice);
        if (first) this.#onFailure();
        this.#onCompleted(slice);
      },
    };
    return slice;
  }

  #onCompleted(slice: Slice<Sent>): void {
    this.#inFlight--;
    if (++slice.completed === slice.sends.length) {
      this.#bytes -= slice.bytes;
      // The slice's size has been subtracted from `#bytes`, so the slice must not accept more sends.
      if (slice === this.#slice) this.#slice = undefined;
    }
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  async #waitUntil(condition: () => boolean): Promise<void> {
    while (!condition()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
