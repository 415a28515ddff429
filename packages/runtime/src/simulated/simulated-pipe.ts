// One direction of a simulated connection.
//
//   write ---> [ unsent ] ---chunk, latency---> [ in flight ] ---> [ arrived ] ---> data
//               buffers of                       together at most WINDOW_BYTES
//               the sender
//
// Bytes are split into chunks at random boundaries, regardless of the writes, and arrive in order. If the
// receiver pauses, the window fills up and further bytes stay unsent, which signals backpressure to the
// sender.
//
// The pipe deliberately exposes buffer misuse. It copies a write buffer only when it sends the bytes, so
// early modifications are visible. It overwrites a read buffer as soon as `data` returns.

import type { SeededRandom } from './seeded-random.ts';

/** The maximum number of bytes between sender and receiver. Models the socket buffers. */
const WINDOW_BYTES = 64 * 1024;

/**
 * The sender waits until this many bytes, or all of its unsent bytes, fit into the window. This avoids many
 * tiny chunks.
 */
const SENDABLE_BYTES = WINDOW_BYTES / 4;

/** The size limits from which each chunk draws one. They include single bytes and header-sized chunks. */
const CHUNK_LIMITS = [1, 7, 100, 1460, ...new Array<number>(12).fill(WINDOW_BYTES)];

/** The value with which a read buffer is filled after `data` returns. */
const REUSED_BYTE = 0xdb;

export interface PipeEnds {
  /** Runs `arrive` after a latency. */
  travel(arrive: () => void): void;
  /** Whether the receiver currently accepts data. */
  ready(): boolean;
  receive(bytes: Uint8Array): void;
  /** Called when the sender has closed and all bytes have been received. */
  receiveEnd(): void;
  /** Called when no unsent bytes remain. */
  allSent(): void;
}

export class SimulatedPipe {
  readonly #ends: PipeEnds;
  readonly #random: SeededRandom;
  #queue: Uint8Array[] = [];
  #unsent = 0;
  #written = 0;
  readonly #waiting: { readonly upTo: number; readonly sent: () => void }[] = [];
  #window = 0;
  readonly #travelling: (Uint8Array | 'end')[] = [];
  readonly #arrived: (Uint8Array | 'end')[] = [];
  #ending = false;
  #blocked = false;
  #closed = false;

  constructor(random: SeededRandom, ends: PipeEnds) {
    this.#random = random;
    this.#ends = ends;
  }

  get unsent(): number {
    return this.#unsent;
  }

  /** @param onSent called when all buffers have been sent or discarded */
  write(buffers: readonly Uint8Array[], sent?: () => void): void {
    for (const buffer of buffers) {
      if (buffer.length > 0) {
        this.#queue.push(buffer);
        this.#unsent += buffer.length;
        this.#written += buffer.length;
      }
    }
    if (sent !== undefined) {
      this.#waiting.push({ upTo: this.#written, sent });
    }
    this.#send();
    this.#tellSent();
  }

  /** Calls the callbacks of all writes that have been sent or discarded. */
  #tellSent(): void {
    while (this.#waiting.length > 0 && this.#waiting[0]!.upTo <= this.#written - this.#unsent) {
      this.#waiting.shift()!.sent();
    }
  }

  /** Sends an end-of-stream marker after the queued bytes. */
  end(): void {
    this.#ending = true;
    this.#send();
  }

  /** Discards unsent bytes. If `graceful` is set, sends an end-of-stream marker. */
  abandon(orderly: boolean): void {
    this.#drop();
    if (orderly) {
      this.end();
    }
  }

  /** Closes the pipe. Nothing more is delivered. */
  close(): void {
    this.#closed = true;
    this.#drop();
  }

  #drop(): void {
    this.#queue = [];
    this.#unsent = 0;
    this.#tellSent();
  }

  /** While blocked, the pipe neither sends nor delivers data, and loses none. */
  setBlocked(blocked: boolean): void {
    this.#blocked = blocked;
    if (!blocked) {
      this.deliver();
      this.#send();
    }
  }

  /** Delivers arrived chunks while the receiver accepts them. */
  deliver(): void {
    while (!this.#closed && !this.#blocked && this.#ends.ready()) {
      const item = this.#arrived.shift();
      if (item === undefined) {
        return;
      }
      if (item === 'end') {
        this.#ends.receiveEnd();
        return;
      }
      this.#window -= item.length;
      this.#ends.receive(item);
      item.fill(REUSED_BYTE);
      this.#send();
    }
  }

  #send(): void {
    if (this.#closed || this.#blocked) {
      return;
    }
    const hadUnsent = this.#unsent > 0;
    while (this.#unsent > 0 && WINDOW_BYTES - this.#window >= Math.min(this.#unsent, SENDABLE_BYTES)) {
      const limit = CHUNK_LIMITS[this.#random.integer(CHUNK_LIMITS.length)]!;
      const most = Math.min(limit, this.#unsent, WINDOW_BYTES - this.#window);
      // Use the maximum size half of the time, so that large transfers also get large chunks.
      const length = this.#random.integer(2) === 0 ? most : 1 + this.#random.integer(most);
      this.#window += length;
      this.#launch(this.#take(length));
    }
    if (this.#unsent > 0) {
      return;
    }
    if (this.#ending) {
      this.#ending = false;
      this.#launch('end');
    }
    if (hadUnsent) {
      this.#ends.allSent();
    }
  }

  #launch(item: Uint8Array | 'end'): void {
    this.#travelling.push(item);
    // Whichever timer fires first delivers the oldest chunk, which preserves the order.
    this.#ends.travel(() => {
      this.#arrived.push(this.#travelling.shift()!);
      this.deliver();
    });
  }

  #take(length: number): Uint8Array {
    const chunk = new Uint8Array(length);
    let at = 0;
    while (at < length) {
      const first = this.#queue[0]!;
      const part = first.subarray(0, length - at);
      chunk.set(part, at);
      at += part.length;
      if (part.length === first.length) {
        this.#queue.shift();
      } else {
        this.#queue[0] = first.subarray(part.length);
      }
    }
    this.#unsent -= length;
    this.#tellSent();
    return chunk;
  }
}
