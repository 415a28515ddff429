// The options and deadline that all admin calls share.

import type { Clock } from '@moldau/runtime';

export interface CallOptions {
  /** Aborts the call with ABORTED. The cluster might still execute requests that were already sent. */
  readonly signal?: AbortSignal | undefined;
  /** The timeout of the entire call, including retries, in milliseconds. Defaults to 60,000. */
  readonly timeout?: number;
}

/** The default timeout of a call, in milliseconds. Matches `default.api.timeout.ms` of the Java client. */
const DEFAULT_CALL_TIMEOUT = 60_000;

/** The deadline of one call. */
export class Deadline {
  readonly #clock: Clock;
  readonly #end: number;

  constructor(clock: Clock, call: CallOptions) {
    this.#clock = clock;
    this.#end = clock.monotonic() + (call.timeout ?? DEFAULT_CALL_TIMEOUT);
  }

  /** The remaining milliseconds, or 0 after the deadline. */
  get remainingMs(): number {
    // Round up, because requests carry the timeout as an integer.
    return Math.max(0, Math.ceil(this.#end - this.#clock.monotonic()));
  }
}

/**
 * Returns call options for an operation that consists of several admin calls. The returned `timeout` is a
 * getter that gives the time left for the entire operation.
 */
export function withSharedDeadline(clock: Clock, call: CallOptions): CallOptions {
  const deadline = new Deadline(clock, call);
  return {
    signal: call.signal,
    get timeout() {
      return deadline.remainingMs;
    },
  };
}
