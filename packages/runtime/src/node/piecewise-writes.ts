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
const CHUNK_BYTES = 128 * 1024;

interface QueuedWrite {
  readonly bytes: Uint8Array;
  readonly onSent: (() => void) | undefined;
}

export class ChunkedWriter {
  readonly #socket: net.Socket;
  #queue: QueuedWrite[] = [];
  #queuedBytes = 0;
  /** Whether a chunk is in flight. */
  #busy = false;
  #ending = false;

  constructor(socket: net.Socket) {
    this.#socket = socket;
  }

  get unsentBytes(): number {
    return this.#queuedBytes + this.#socket.writableLength;
  }

  /** Returns false if the caller should wait for the socket to drain. */
  write(buffers: readonly Uint8Array[], onSent: (() => void) | undefined): boolean {
    if (this.#ending) {
      onSent?.();
      return false;
    }
    const last = buffers.length - 1;
    for (const [index, bytes] of buffers.entries()) {
      this.#queuedBytes += bytes.length;
      this.#queue.push({ bytes, onSent: index === last ? onSent : undefined });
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
    const chunk = this.#takeChunk();
    const last = chunk.pop();
    this.#busy = last !== undefined;
    if (last === undefined) {
      if (this.#ending) socket.destroySoon();
      return;
    }
    // Corked writes are encrypted together. Node calls back both when they are sent and when the connection
    // fails.
    socket.cork();
    for (const { bytes, onSent } of chunk) socket.write(bytes, onSent);
    socket.write(last.bytes, () => {
      last.onSent?.();
      this.#next();
    });
    socket.uncork();
  }

  #takeChunk(): QueuedWrite[] {
    let remaining = CHUNK_BYTES;
    let completeWrites = 0;
    while (completeWrites < this.#queue.length && this.#queue[completeWrites]!.bytes.length <= remaining)
      remaining -= this.#queue[completeWrites++]!.bytes.length;
    const chunk = this.#queue.splice(0, completeWrites);
    const [next] = this.#queue;
    if (next !== undefined && remaining > 0) {
      chunk.push({ bytes: next.bytes.subarray(0, remaining), onSent: undefined });
      this.#queue[0] = { bytes: next.bytes.subarray(remaining), onSent: next.onSent };
      remaining = 0;
    }
    this.#queuedBytes -= CHUNK_BYTES - remaining;
    return chunk;
  }
}
