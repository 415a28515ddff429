// A Connection over a socket of Node's, plain or TLS.
//
// Must stay true: `closed` comes exactly once, last; nothing is handed to the handler after `end` or `destroy` but `closed`.

import type net from 'node:net';

import type { Address, Connection, ConnectionHandler, SecuredPeer } from '../network.ts';
import { PiecewiseWrites } from './piecewise-writes.ts';

interface SocketInside {
  readonly encrypted?: boolean;
  /** What it was given, and what of that the system has not taken. */
  readonly _handle?: { readonly bytesWritten?: number; readonly writeQueueSize?: number } | null;
}

export class NodeConnection implements Connection {
  /** Undefined until the connection is open and `accept` or `open` has answered. */
  handler: ConnectionHandler | undefined;
  secured: SecuredPeer | undefined;
  #socket!: net.Socket;
  #remote: Address = { host: '', port: 0 };
  #local: Address = { host: '', port: 0 };
  #error: Error | undefined;
  #ended = false;
  #written = 0;
  /** Through TLS. */
  #pieces: PiecewiseWrites | undefined;

  attach(socket: net.Socket): void {
    this.#socket = socket;
    if ((socket as unknown as SocketInside).encrypted === true) {
      this.#pieces = new PiecewiseWrites(socket);
      socket.on('data', (bytes: Uint8Array) => this.received(bytes));
    }
    // Asked now: once the connection is over they cannot be told any more.
    this.#remote = { host: plainHost(socket.remoteAddress), port: socket.remotePort ?? 0 };
    this.#local = { host: plainHost(socket.localAddress), port: socket.localPort ?? 0 };
    socket.on('drain', () => this.handler?.drain());
    socket.on('error', (error) => {
      this.#error ??= error;
    });
    socket.on('close', () => this.handler?.closed(this.#error));
  }

  /** @param shared what is read into unless the handler has room of its own */
  onread(shared: Uint8Array): net.OnReadOpts {
    return {
      // Node asks before the first read and after every one.
      buffer: () => (this.#holdsBack ? shared : (this.handler?.room?.() ?? shared)),
      callback: (count, filled) => {
        const bytes = filled.subarray(0, count);
        if (this.#holdsBack) return this.#socket.push(Buffer.from(bytes));
        this.received(bytes);
        return true;
      },
    };
  }

  /** TLS decrypts all that it has read, whoever pauses meanwhile. The rest waits in the socket's own queue, in front of its end, and comes as `data`. */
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
    // Node counts a write as unsent until all of it has left. The handle of a plain socket knows how much of it the system has taken; it is not documented,
    // and slow to ask.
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
    // Node calls back when the buffer has left, and also when it never will: the connection broke.
    for (const buffer of buffers) this.#written += buffer.length;
    const last = buffers.length - 1;
    if (last === 0) {
      return socket.write(buffers[0]!, sent);
    }
    // Corked writes leave together, in one writev.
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
    // What still arrives is read and dropped: bytes that lie unread when a socket is closed make the system send a reset, which can
    // overtake what was written last.
    this.#socket.resume();
    if (this.#pieces === undefined) this.#socket.destroySoon();
    else this.#pieces.end();
  }

  destroy(error?: Error): void {
    this.#ended = true;
    this.#socket.destroy(error);
  }
}

/** IPv4 addresses that reached us over an IPv6 socket, as IPv4. */
function plainHost(address: string | undefined): string {
  return address?.replace(/^::ffff:(?=\d+\.)/, '') ?? '';
}
