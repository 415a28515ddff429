// Adapts the maximum size of a fetch response to the speed at which the client reads. A response stays in
// memory until the client has read it, so slow clients get small responses, and a client that never reads
// holds only one.
//
// The window starts at 1 MB. It doubles after a fast read, up to the maximum, and halves after a slow read,
// down to 1 MB.
export const MIN_WINDOW_BYTES = 1024 * 1024;
/** The window doubles if a response is read within this time. */
export const FAST_READ_MS = 100;
/** The window halves if reading a response takes longer than this. */
export const SLOW_READ_MS = 1000;

export class ResponseWindow {
  readonly #maxBytes: number;
  #bytes = MIN_WINDOW_BYTES;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Records that a response took `ms` to send. Small responses do not grow the window. */
  recordSent(bytes: number, ms: number): void {
    if (ms > SLOW_READ_MS) this.#bytes = Math.max(MIN_WINDOW_BYTES, this.#bytes / 2);
    else if (ms <= FAST_READ_MS && bytes >= this.#bytes / 2)
      this.#bytes = Math.max(MIN_WINDOW_BYTES, Math.min(this.#maxBytes, this.#bytes * 2));
  }
}
