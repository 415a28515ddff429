// Implements Connection over a plain or TLS socket, with helpers for chunked TLS writes and for aborting a
// connection attempt.
//
// Invariants:
// - The handler's `closed` callback is called exactly once, and no other callback follows it.
// - After `end` or `destroy`, the handler receives only `closed`.
// - Bytes are sent in order.
// - Each `onSent` callback is called exactly once, even if the connection fails.

import { writeSync } from 'node:fs';
import type net from 'node:net';
import type { Address, Connection, ConnectionHandler, TlsPeer } from '../network.ts';

/** The maximum number of bytes to pass to the TLS socket at a time. */
const CHUNK_BYTES = 128 * 1024;

/** A write of one buffer up to this size is first tried without the socket's stream. */
const MAX_DIRECT_WRITE_BYTES = 16 * 1024;

interface SocketInternals {
  readonly encrypted?: boolean;
  /**
   * The socket's native handle. `bytesWritten` counts the bytes passed to the handle. `writeQueueSize` is how
   * many of those the kernel has not accepted yet.
   */
  readonly _handle?: {
    readonly bytesWritten?: number;
    readonly writeQueueSize?: number;
    readonly fd?: number;
  } | null;
}

export class NodeConnection implements Connection {
  /**
   * Receives the connection's events. Undefined until the `accept` callback of `listen`, or the `open`
   * callback of `connect`, has returned a handler.
   */
  handler: ConnectionHandler | undefined;
  tlsPeer: TlsPeer | undefined;
  #socket!: net.Socket;
  #remote: Address = { host: '', port: 0 };
  #local: Address = { host: '', port: 0 };
  #error: Error | undefined;
  #ended = false;
  /** The bytes that were passed to the socket's stream. */
  #totalBytesWritten = 0;
  /** The descriptor for direct writes, or -1. */
  #fd = -1;
  /** Splits large writes into chunks. Set only for TLS sockets. */
  #chunkedWriter: ChunkedWriter | undefined;

  /**
   * @param writesDirectly true only for an unmodified TCP socket, because a direct write bypasses its methods
   */
  attach(socket: net.Socket, writesDirectly = false): void {
    this.#socket = socket;
    if ((socket as unknown as SocketInternals).encrypted === true) {
      this.#chunkedWriter = new ChunkedWriter(socket);
      socket.on('data', (bytes: Uint8Array) => this.received(bytes));
    } else if (writesDirectly && process.platform !== 'win32')
      this.#fd = (socket as unknown as SocketInternals)._handle?.fd ?? -1;
    // Read the addresses now, because they are unavailable after the socket closes.
    this.#remote = { host: normalizeHost(socket.remoteAddress), port: socket.remotePort ?? 0 };
    this.#local = { host: normalizeHost(socket.localAddress), port: socket.localPort ?? 0 };
    socket.on('drain', () => this.handler?.drain());
    socket.on('error', (error) => {
      this.#error ??= error;
    });
    socket.on('close', () => this.handler?.closed(this.#error));
  }

  /**
   * Returns the socket's `onread` option, which makes Node read into a buffer that we supply.
   * @param defaultBuffer the read buffer to use unless the handler supplies one
   */
  onread(defaultBuffer: Uint8Array): net.OnReadOpts {
    return {
      // Node calls this before the first read and after each read.
      buffer: () => (this.#mustQueue ? defaultBuffer : (this.handler?.readBuffer?.() ?? defaultBuffer)),
      callback: (count, filled) => {
        const bytes = filled.subarray(0, count);
        if (this.#mustQueue) return this.#socket.push(Buffer.from(bytes));
        this.received(bytes);
        return true;
      },
    };
  }

  /**
   * Whether received data must be queued instead of delivered. A TLS socket decrypts everything it has read,
   * even if it is paused in the meantime. We push that data into the socket's read queue. The socket later
   * emits it as `data` events, before the `end` event.
   */
  get #mustQueue(): boolean {
    return this.#chunkedWriter !== undefined && (this.#socket.isPaused() || this.#socket.readableLength > 0);
  }

  /** Passes received bytes to the handler. Discards them after `end` or `destroy`. */
  received(bytes: Uint8Array): void {
    if (!this.#ended) {
      this.handler?.data(bytes);
    }
  }

  get remote(): Address {
    return this.#remote;
  }

  get local(): Address {
    return this.#local;
  }

  get unsentBytes(): number {
    if (this.#chunkedWriter !== undefined) return this.#chunkedWriter.unsentBytes;
    const { writableLength } = this.#socket;
    if (writableLength === 0) return 0;
    // Node counts a write as unsent until all of it has been sent. The handle of a plain socket knows how
    // much the kernel has accepted. That handle is undocumented and slow to query, so we use it only while a
    // write is pending.
    const { _handle: handle } = this.#socket as unknown as SocketInternals;
    const submitted = handle?.bytesWritten;
    const queued = handle?.writeQueueSize;
    return submitted === undefined || queued === undefined
      ? writableLength
      : this.#totalBytesWritten - submitted + queued;
  }

  write(buffers: readonly Uint8Array[], onSent?: () => void): boolean {
    const socket = this.#socket;
    if (!socket.writable || buffers.length === 0) {
      onSent?.();
      return socket.writable;
    }
    if (this.#chunkedWriter !== undefined) return this.#chunkedWriter.write(buffers, onSent);
    // Node invokes the write callback either when the buffer has been sent or when the connection fails.
    const last = buffers.length - 1;
    if (last === 0) return this.#writeOne(buffers[0]!, onSent);
    for (const buffer of buffers) this.#totalBytesWritten += buffer.length;
    // Corked writes are sent in a single writev call.
    let canWriteMore = true;
    socket.cork();
    for (let i = 0; i < last; i++) {
      socket.write(buffers[i]!);
    }
    canWriteMore = socket.write(buffers[last]!, onSent);
    socket.uncork();
    return canWriteMore;
  }

  /**
   * For a small response, the stream's bookkeeping costs a third as much as the system call. The descriptor
   * is still this socket's, because a destroyed socket is not writable.
   */
  #writeOne(bytes: Uint8Array, onSent: (() => void) | undefined): boolean {
    let sent = 0;
    if (this.#fd >= 0 && bytes.length <= MAX_DIRECT_WRITE_BYTES && this.#socket.writableLength === 0) {
      try {
        sent = writeSync(this.#fd, bytes);
      } catch (error) {
        // The system reports the error of a connection only once.
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') this.#socket.destroy(error as Error);
      }
      if (sent === bytes.length) {
        onSent?.();
        return true;
      }
    }
    this.#totalBytesWritten += bytes.length - sent;
    return this.#socket.write(sent === 0 ? bytes : bytes.subarray(sent), onSent);
  }

  pause(): void {
    if (!this.#ended) {
      this.#socket.pause();
    }
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    this.#ended = true;
    // Read and discard any further data. Closing a socket with unread bytes sends a TCP reset, which can
    // overtake our last write.
    this.#socket.resume();
    if (this.#chunkedWriter === undefined) this.#socket.destroySoon();
    else this.#chunkedWriter.end();
  }

  destroy(error?: Error): void {
    this.#ended = true;
    this.#socket.destroy(error);
  }
}

interface QueuedWrite {
  readonly bytes: Uint8Array;
  readonly onSent: (() => void) | undefined;
}

/**
 * Writes to a TLS socket in chunks.
 *
 * Node encrypts an entire write before it sends the first byte. For a large write, that delays the peer,
 * blocks the event loop and holds the data in memory twice. So we give the socket only one chunk at a time.
 */
export class ChunkedWriter {
  readonly #socket: net.Socket;
  #queue: QueuedWrite[] = [];
  #queuedBytes = 0;
  /** Whether a chunk is in flight. */
  #chunkInFlight = false;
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
    if (!this.#chunkInFlight) this.#writeNextChunk();
    return !this.#socket.writableNeedDrain;
  }

  /** Closes the connection after all queued bytes are sent. */
  end(): void {
    this.#ending = true;
    if (!this.#chunkInFlight) this.#socket.destroySoon();
  }

  #writeNextChunk(): void {
    const socket = this.#socket;
    const chunk = this.#takeChunk();
    const last = chunk.pop();
    this.#chunkInFlight = last !== undefined;
    if (last === undefined) {
      if (this.#ending) socket.destroySoon();
      return;
    }
    // Corked writes are encrypted together. Node invokes a write's callback either when the write has been
    // sent or when the connection fails.
    socket.cork();
    for (const { bytes, onSent } of chunk) socket.write(bytes, onSent);
    socket.write(last.bytes, () => {
      last.onSent?.();
      this.#writeNextChunk();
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

/** Converts an IPv4-mapped IPv6 address to IPv4. */
function normalizeHost(address: string | undefined): string {
  return address?.replace(/^::ffff:(?=\d+\.)/, '') ?? '';
}

/**
 * Destroys the socket if `signal` is aborted. Use it to abort a pending connection attempt, which the
 * operating system would otherwise retry for minutes, keeping the process alive.
 *
 * @returns a function that stops watching the signal
 */
export function destroyOnAbort(socket: net.Socket, signal: AbortSignal | undefined): () => void {
  if (signal === undefined) {
    return () => {};
  }
  const onAbort = (): void => {
    socket.destroy(new Error('the connection attempt was aborted'));
  };
  const removeListener = (): void => signal.removeEventListener('abort', onAbort);
  if (signal.aborted) {
    onAbort();
  } else {
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('close', removeListener);
  }
  return removeListener;
}
