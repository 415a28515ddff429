// Writes to a TLS socket in chunks.
//
// Node encrypts an entire write before it sends the first byte. For a large write, that delays the peer,
// blocks the event loop and holds the data in memory twice. So we pass the socket one chunk at a time.
//
// Invariants:
// - Bytes are sent in order.
// - Each `onSent` callback is called exactly once, even if the connection fails.
import type net from 'node:net';

/** The amount that Node passes to the operating system at a time. */
const PIECE_BYTES = 128 * 1024;

interface Waiting {
  readonly bytes: Uint8Array;
  readonly sent: (() => void) | undefined;
}

export class PiecewiseWrites {
  readonly #socket: net.Socket;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** Whether a chunk is in flight. */
  #busy = false;
  #ending = false;

  constructor(socket: net.Socket) {
    this.#socket = socket;
  }

  get unsent(): number {
    return this.#waitingBytes + this.#socket.writableLength;
  }

  /** Returns false if the caller should wait for the socket to drain. */
  write(buffers: readonly Uint8Array[], sent: (() => void) | undefined): boolean {
    if (this.#ending) {
      sent?.();
      return false;
    }
    const last = buffers.length - 1;
    for (const [index, bytes] of buffers.entries()) {
      this.#waitingBytes += bytes.length;
      this.#waiting.push({ bytes, sent: index === last ? sent : undefined });
    }
    if (!this.#busy) this.#next();
    return !this.#socket.writableNeedDrain;
  }

  /** Closes the connection after all queued bytes are sent. */
  end(): void {
    this.#ending = true;
    if (!this.#busy) this.#socket.destroySoon();
  }

  #next(): void {
    const socket = this.#socket;
    const piece = this.#takePiece();
    const last = piece.pop();
    this.#busy = last !== undefined;
    if (last === undefined) {
      if (this.#ending) socket.destroySoon();
      return;
    }
    // Corked writes are encrypted together. Node calls back both when they are sent and when the connection
    // fails.
    socket.cork();
    for (const { bytes, sent } of piece) socket.write(bytes, sent);
    socket.write(last.bytes, () => {
      last.sent?.();
      this.#next();
    });
    socket.uncork();
  }

  #takePiece(): Waiting[] {
    let room = PIECE_BYTES;
    let whole = 0;
    while (whole < this.#waiting.length && this.#waiting[whole]!.bytes.length <= room)
      room -= this.#waiting[whole++]!.bytes.length;
    const piece = this.#waiting.splice(0, whole);
    const [next] = this.#waiting;
    if (next !== undefined && room > 0) {
      piece.push({ bytes: next.bytes.subarray(0, room), sent: undefined });
      this.#waiting[0] = { bytes: next.bytes.subarray(room), sent: next.sent };
      room = 0;
    }
    this.#waitingBytes -= PIECE_BYTES - room;
    return piece;
  }
}
