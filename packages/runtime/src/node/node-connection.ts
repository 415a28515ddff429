// Implements Connection over a plain or TLS socket.
//
// Invariants:
// - `closed` is called exactly once, as the last callback.
// - After `end` or `destroy`, the handler receives only `closed`.

import type net from 'node:net';

import type { Address, Connection, ConnectionHandler, TlsPeer } from '../network.ts';
import { ChunkedWriter } from './piecewise-writes.ts';

interface SocketInternals {
  readonly encrypted?: boolean;
  /** The bytes passed to the handle, and how many of those the kernel has not accepted yet. */
  readonly _handle?: { readonly bytesWritten?: number; readonly writeQueueSize?: number } | null;
}

export class NodeConnection implements Connection {
  /** Undefined until the connection is open and `accept` or `open` has returned. */
  handler: ConnectionHandler | undefined;
  tlsPeer: TlsPeer | undefined;
  #socket!: net.Socket;
  #remote: Address = { host: '', port: 0 };
  #local: Address = { host: '', port: 0 };
  #error: Error | undefined;
  #ended = false;
  #written = 0;
  /** Set only for TLS sockets. */
  #chunkedWriter: ChunkedWriter | undefined;

  attach(socket: net.Socket): void {
    this.#socket = socket;
    if ((socket as unknown as SocketInternals).encrypted === true) {
      this.#chunkedWriter = new ChunkedWriter(socket);
      socket.on('data', (bytes: Uint8Array) => this.received(bytes));
    }
    // Read the addresses now, because they are unavailable after the socket closes.
    this.#remote = { host: normalizeHost(socket.remoteAddress), port: socket.remotePort ?? 0 };
    this.#local = { host: normalizeHost(socket.localAddress), port: socket.localPort ?? 0 };
    socket.on('drain', () => this.handler?.drain());
    socket.on('error', (error) => {
      this.#error ??= error;
    });
    socket.on('close', () => this.handler?.closed(this.#error));
  }

  /** @param shared the read buffer to use unless the handler supplies one */
  onread(shared: Uint8Array): net.OnReadOpts {
    return {
      // Node calls this before the first read and after each read.
      buffer: () => (this.#mustQueue ? shared : (this.handler?.readBuffer?.() ?? shared)),
      callback: (count, filled) => {
        const bytes = filled.subarray(0, count);
        if (this.#mustQueue) return this.#socket.push(Buffer.from(bytes));
        this.received(bytes);
        return true;
      },
    };
  }

  /**
   * Whether received data must be queued. TLS decrypts everything it has read, even if the socket is paused
   * in the meantime. That data goes into the read queue of the socket, which emits it as `data` events before
   * `end`.
   */
  get #mustQueue(): boolean {
    return this.#chunkedWriter !== undefined && (this.#socket.isPaused() || this.#socket.readableLength > 0);
  }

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
    // much the kernel has accepted, but it is undocumented and slow to query.
    const { _handle: handle } = this.#socket as unknown as SocketInternals;
    const submitted = handle?.bytesWritten;
    const queued = handle?.writeQueueSize;
    return submitted === undefined || queued === undefined ? writableLength : this.#written - submitted + queued;
  }

  write(buffers: readonly Uint8Array[], sent?: () => void): boolean {
    const socket = this.#socket;
    if (!socket.writable || buffers.length === 0) {
      sent?.();
      return socket.writable;
    }
    if (this.#chunkedWriter !== undefined) return this.#chunkedWriter.write(buffers, sent);
    // Node invokes the callback both when the buffer has been sent and when the connection fails.
    for (const buffer of buffers) this.#written += buffer.length;
    const last = buffers.length - 1;
    if (last === 0) {
      return socket.write(buffers[0]!, sent);
    }
    // Corked writes are sent in a single writev call.
    let canWriteMore = true;
    socket.cork();
    for (let i = 0; i < last; i++) {
      socket.write(buffers[i]!);
    }
    canWriteMore = socket.write(buffers[last]!, sent);
    socket.uncork();
    return canWriteMore;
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

/** Converts an IPv4-mapped IPv6 address to IPv4. */
function normalizeHost(address: string | undefined): string {
  return address?.replace(/^::ffff:(?=\d+\.)/, '') ?? '';
}
