// Accounts for one connection's unsent responses in the shared response memory pool.
//   reserve --> read records --> send --> read by the client
//   [ reserved -----------------][ unsent -----------------]
//
// Only responses that can be shortened (those with records) reserve memory in advance. Other responses are
// counted when they are written to the socket.
//
// Invariants:
// - The connection's usage of the pool equals the bytes reserved in advance plus the unsent bytes.
// - A pending reserve() resolves when the connection closes.
import type { Clock, Connection } from '@moldau/runtime';
import type { MemoryReservation } from '../resources/memory-pool.ts';
import { type ConnectionMemoryPools, perConnectionLimit } from './connection-memory-pools.ts';
import type { EncodedResponse } from './request-pipeline.ts';

// Adapts the maximum size of a fetch response to the speed at which the client reads. A response stays in
// memory until the client has read it, so slow clients get small responses. A client that never reads holds
// only one response.
//
// That maximum size is called the window. It starts at 1 MB. It doubles after a fast read, up to the
// per-connection memory limit, and halves after a slow read, down to 1 MB.
export const MIN_WINDOW_BYTES = 1024 * 1024;
/** The window doubles if a response is read within this time. */
export const FAST_READ_MS = 100;
/** The window halves if reading a response takes longer than this. */
export const SLOW_READ_MS = 1000;

/** While a connection has more unsent response bytes than this, its next request does not start. */
const MAX_UNSENT_BYTES = 1024 * 1024;

export class UnsentResponses {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #reservation: MemoryReservation;
  readonly #window: ResponseWindow;
  readonly #syncReservation = (): void =>
    this.#reservation.forceReserve(this.#reserved + this.#connection.unsentBytes - this.#reservation.bytes);
  #reserved = 0;
  #writtenBytes = 0;
  #onGranted: (() => void) | undefined;
  #closed = false;

  constructor(connection: Connection, clock: Clock, { responses }: ConnectionMemoryPools, evict: () => void) {
    this.#connection = connection;
    this.#clock = clock;
    this.#reservation = responses.createReservation({
      transferredBytes: () => (connection.unsentBytes === 0 ? undefined : this.sentBytes),
      evict,
    });
    this.#window = new ResponseWindow(perConnectionLimit(responses));
  }

  /** The total response bytes that have left the send buffer. */
  get sentBytes(): number {
    return this.#writtenBytes - this.#connection.unsentBytes;
  }

  /**
   * True if more than MAX_UNSENT_BYTES of responses are waiting for the client to read them. No new request
   * should start then.
   */
  get isBackedUp(): boolean {
    return this.#connection.unsentBytes > MAX_UNSENT_BYTES;
  }

  /**
   * Reserves memory for a response and returns the bytes granted, which can be fewer than requested. Releases
   * the previous reservation first.
   * @param requestedBytes the size of the response, or 0 to release the previous reservation without making a
   *   new one
   * @param force if true and the pool is full, reserves the minimum window instead of waiting
   */
  reserve(requestedBytes: number, force = false): number | Promise<number> {
    this.#reserved = 0;
    if (this.#closed) return 0;
    this.#syncReservation();
    if (requestedBytes === 0) return 0;
    const bytes = Math.min(requestedBytes, this.#window.bytes);
    // Reserve at least the minimum window, because a fetch returns its first batch in full, however few bytes
    // were requested.
    const reserved = Math.max(bytes, MIN_WINDOW_BYTES);
    if (this.#reservation.reserve(reserved, () => this.#onGranted?.())) {
      this.#reserved = reserved;
      return bytes;
    }
    if (force) {
      this.#reservation.cancelPending();
      this.#reservation.forceReserve(MIN_WINDOW_BYTES);
      this.#reserved = MIN_WINDOW_BYTES;
      return Math.min(requestedBytes, MIN_WINDOW_BYTES);
    }
    return new Promise((resolve) => {
      this.#onGranted = () => {
        this.#onGranted = undefined;
        if (!this.#closed) this.#reserved = reserved;
        resolve(this.#closed ? 0 : bytes);
      };
    });
  }

  send({ chunks, onSent }: EncodedResponse): void {
    if (this.#closed) {
      onSent?.();
      return;
    }
    let bytes = 0;
    for (const chunk of chunks) bytes += chunk.length;
    this.#writtenBytes += bytes;
    this.#reserved = 0;
    this.#connection.write(
      chunks,
      bytes < MIN_WINDOW_BYTES / 2 && onSent === undefined
        ? this.#onFlushed
        : this.#createFlushCallback(bytes, onSent),
    );
    this.#syncReservation();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#reservation.cancelPending();
    this.#reservation.release(this.#reservation.bytes);
    this.#onGranted?.();
  }

  readonly #onFlushed = (): void => {
    if (!this.#closed) this.#syncReservation();
  };

  #createFlushCallback(bytes: number, onSent: (() => void) | undefined): () => void {
    const writtenAtMs = this.#clock.monotonic();
    return () => {
      onSent?.();
      this.#window.recordSent(bytes, this.#clock.monotonic() - writtenAtMs);
      this.#onFlushed();
    };
  }
}

export class ResponseWindow {
  readonly #maxBytes: number;
  #bytes = MIN_WINDOW_BYTES;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Records that a response of `bytes` bytes took `ms` milliseconds to send. A response smaller than half the
   * window does not grow the window.
   */
  recordSent(bytes: number, ms: number): void {
    if (ms > SLOW_READ_MS) this.#bytes = Math.max(MIN_WINDOW_BYTES, this.#bytes / 2);
    else if (ms <= FAST_READ_MS && bytes >= this.#bytes / 2)
      this.#bytes = Math.max(MIN_WINDOW_BYTES, Math.min(this.#maxBytes, this.#bytes * 2));
  }
}
