// Implements Connection over a plain or TLS socket.
//
// Invariants:
// - `closed` is called exactly once, as the last callback.
// - After `end` or `destroy`, the handler receives only `closed`.

import type net from 'node:net';

import type { Address, Connection, ConnectionHandler, SecuredPeer } from '../network.ts';
import { PiecewiseWrites } from './piecewise-writes.ts';

interface SocketInside {
  readonly encrypted?: boolean;
  /** The bytes passed to the handle, and how many of those the kernel has not accepted yet. */
  readonly _handle?: { readonly bytesWritten?: number; readonly writeQueueSize?: number } | null;
}

export class NodeConnection implements Connection {
  /** Undefined until the connection is open and `accept` or `open` has returned. */
  handler: ConnectionHandler | undefined;
  secured: SecuredPeer | undefined;
  #socket!: net.Socket;
  #remote: Address = { host: '', port: 0 };
  #local: Address = { host: '', port: 0 };
  #error: Error | undefined;
  #ended = false;
  #written = 0;
  /** Set only for TLS sockets. */
  #pieces: PiecewiseWrites | undefined;

  attach(socket: net.Socket): void {
    this.#socket = socket;
    if ((socket as unknown as SocketInside).encrypted === true) {
      this.#pieces = new PiecewiseWrites(socket);
      socket.on('data', (bytes: Uint8Array) => this.received(bytes));
    }
    // Read the addresses now, because they are unavailable after the socket closes.
    this.#remote = { host: plainHost(socket.remoteAddress), port: socket.remotePort ?? 0 };
    this.#local = { host: plainHost(socket.localAddress), port: socket.localPort ?? 0 };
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
      buffer: () => (this.#holdsBack ? shared : (this.handler?.room?.() ?? shared)),
      callback: (count, filled) => {
        const bytes = filled.subarray(0, count);
        if (this.#holdsBack) return this.#socket.push(Buffer.from(bytes));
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
  get #holdsBack(): boolean {
    return this.#pieces !== undefined && (this.#socket.isPaused() || this.#socket.readableLength > 0);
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

  get unsent(): number {
    if (this.#pieces !== undefined) return this.#pieces.unsent;
    const { writableLength } = this.#socket;
    if (writableLength === 0) return 0;
    // Node counts a write as unsent until all of it has been sent. The handle of a plain socket knows how
    // much the kernel has accepted, but it is undocumented and slow to query.
    const { _handle: handle } = this.#socket as unknown as SocketInside;
    const taken = handle?.bytesWritten;
    const waiting = handle?.writeQueueSize;
    return taken === undefined || waiting === undefined ? writableLength : this.#written - taken + waiting;
  }

  write(buffers: readonly Uint8Array[], sent?: () => void): boolean {
    const socket = this.#socket;
    if (!socket.writable || buffers.length === 0) {
      sent?.();
      return socket.writable;
    }
    if (this.#pieces !== undefined) return this.#pieces.write(buffers, sent);
    // Node invokes the callback both when the buffer has been sent and when the connection fails.
    for (const buffer of buffers) this.#written += buffer.length;
    const last = buffers.length - 1;
    if (last === 0) {
      return socket.write(buffers[0]!, sent);
    }
    // Corked writes are sent in a single writev call.
    let room = true;
    socket.cork();
    for (let i = 0; i < last; i++) {
      socket.write(buffers[i]!);
    }
    room = socket.write(buffers[last]!, sent);
    socket.uncork();
    return room;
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
    if (this.#pieces === undefined) this.#socket.destroySoon();
    else this.#pieces.end();
  }

  destroy(error?: Error): void {
    this.#ended = true;
    this.#socket.destroy(error);
  }
}

/** Converts an IPv4-mapped IPv6 address to IPv4. */
function plainHost(address: string | undefined): string {
  return address?.replace(/^::ffff:(?=\d+\.)/, '') ?? '';
}
