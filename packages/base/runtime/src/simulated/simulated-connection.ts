// Simulated connections. A SimulatedConnection is one end of a connection, and a SimulatedPipe carries the
// bytes in one direction. Each end has these states:
//
//   opening --handler set--> open --end()--> ending --all sent--> closed
//                             |  \--peer closed, reset, destroy()------^
//
// Bytes move through a pipe as follows:
//
//   write ---> [ unsent ] ---chunk, latency---> [ in flight ] ---> [ arrived ] ---> data
//               buffers of                       together at most WINDOW_BYTES
//               the sender
//
// Bytes are split into chunks at random positions, regardless of write boundaries, and arrive in order. If
// the receiver pauses, the window fills up and further bytes stay unsent, which signals backpressure to the
// sender.
//
// The pipe deliberately exposes buffer misuse. It copies a write buffer only when it sends the bytes, so a
// caller that modifies the buffer too early corrupts the stream. It also overwrites a read buffer as soon as
// `data` returns.
//
// Invariants:
// - The handler's `closed` callback is called exactly once, unless the process at that end crashes. It is the
//   last callback, and it is never called synchronously from a Connection method.

import type { Address, Connection, ConnectionHandler } from '../network.ts';
import type { SeededRandom } from './seeded-random.ts';

/** The maximum number of bytes between sender and receiver. Models the socket buffers. */
const WINDOW_BYTES = 64 * 1024;

/**
 * The sender waits until this many bytes, or all of its unsent bytes, fit into the window. This avoids many
 * tiny chunks.
 */
const SENDABLE_BYTES = WINDOW_BYTES / 4;

/**
 * The possible size limits of a chunk. One is picked at random for each chunk. The small limits produce
 * single bytes and header-sized chunks.
 */
const CHUNK_LIMITS = [1, 7, 100, 1460, ...new Array<number>(12).fill(WINDOW_BYTES)];

/** The filler byte that overwrites a read buffer after `data` returns. */
const REUSED_BYTE = 0xdb;

/** The services that the simulated network provides to its connections. */
export interface SimulatedWire {
  readonly random: SeededRandom;
  /** Runs `arrive` after a random network latency. */
  travel(arrive: () => void): void;
  /** Runs `task` asynchronously at the current simulated time. */
  soon(task: () => void): void;
  /** Reports that this end of a connection has closed. */
  onClosed(connection: SimulatedConnection): void;
}

/** `write` returns false when at least this many bytes are unsent. */
const HIGH_WATER_BYTES = 64 * 1024;

export class SimulatedConnection implements Connection {
  readonly local: Address;
  readonly remote: Address;
  readonly #wire: SimulatedWire;
  #peer!: SimulatedConnection;
  #outgoing!: SimulatedPipe;
  #handler: ConnectionHandler | undefined;
  #paused = false;
  #ending = false;
  #isClosed = false;
  #error: Error | undefined;
  #needsDrain = false;

  constructor(wire: SimulatedWire, local: Address, remote: Address) {
    this.#wire = wire;
    this.local = local;
    this.remote = remote;
  }

  /** Creates both ends of a connection. */
  static pair(
    wire: SimulatedWire,
    client: Address,
    server: Address,
  ): [SimulatedConnection, SimulatedConnection] {
    const clientEnd = new SimulatedConnection(wire, client, server);
    const serverEnd = new SimulatedConnection(wire, server, client);
    clientEnd.#connectTo(serverEnd);
    serverEnd.#connectTo(clientEnd);
    return [clientEnd, serverEnd];
  }

  #connectTo(peer: SimulatedConnection): void {
    this.#peer = peer;
    this.#outgoing = new SimulatedPipe(this.#wire.random, {
      travel: (arrive) => this.#wire.travel(arrive),
      ready: () => peer.#handler !== undefined && !peer.#isClosed && (!peer.#paused || peer.#ending),
      receive: (bytes) => peer.#receive(bytes),
      receiveEnd: () => peer.#finish(undefined),
      allSent: () => this.#allSent(),
    });
  }

  /** Sets the handler and immediately delivers any data that has already arrived. */
  open(handler: ConnectionHandler): void {
    this.#handler = handler;
    if (this.#isClosed) {
      this.#wire.soon(() => handler.closed(this.#error));
    } else {
      this.#peer.#outgoing.deliver();
    }
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get unsentBytes(): number {
    return this.#outgoing.unsentBytes;
  }

  write(buffers: readonly Uint8Array[], onSent?: () => void): boolean {
    if (this.#isClosed || this.#ending) {
      onSent?.();
      return false;
    }
    this.#outgoing.write(buffers, onSent);
    const canWriteMore = this.unsentBytes < HIGH_WATER_BYTES;
    this.#needsDrain ||= !canWriteMore;
    return canWriteMore;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (this.#paused) {
      this.#paused = false;
      // Deliver asynchronously, as a real socket does.
      this.#wire.soon(() => this.#peer.#outgoing.deliver());
    }
  }

  end(): void {
    if (this.#isClosed || this.#ending) {
      return;
    }
    this.#ending = true;
    this.#outgoing.end();
    // Drain the data that arrived while the connection was paused. `#receive` discards it, because this end
    // is closing.
    this.#wire.soon(() => this.#peer.#outgoing.deliver());
    if (this.unsentBytes === 0) {
      this.#wire.soon(() => this.#finish(undefined));
    }
  }

  destroy(error?: Error): void {
    if (this.#isClosed) {
      return;
    }
    this.#ending = true;
    const reset = this.#wire.random.integer(2) === 0;
    this.#outgoing.abort(!reset);
    if (reset) {
      this.#wire.travel(() => this.#peer.reset());
    }
    this.#wire.soon(() => this.#finish(error));
  }

  /** Closes this end with ECONNRESET. */
  reset(): void {
    this.#finish(Object.assign(new Error('read ECONNRESET (simulated)'), { code: 'ECONNRESET' }));
  }

  /** Simulates a crash of the process at this end. Its handler receives no further callbacks. */
  crash(): void {
    this.#isClosed = true;
    this.#outgoing.close();
    this.#wire.travel(() => this.#peer.reset());
  }

  setBlocked(blocked: boolean): void {
    this.#outgoing.setBlocked(blocked);
  }

  #receive(bytes: Uint8Array): void {
    if (this.#ending) {
      return;
    }
    const readBuffer = this.#handler?.readBuffer?.();
    if (readBuffer === undefined || readBuffer.length < bytes.length) {
      this.#handler?.data(bytes);
      return;
    }
    readBuffer.set(bytes);
    this.#handler?.data(readBuffer.subarray(0, bytes.length));
  }

  #allSent(): void {
    if (this.#needsDrain) {
      this.#needsDrain = false;
      this.#wire.soon(() => {
        if (!this.#isClosed && !this.#ending) {
          this.#handler?.drain();
        }
      });
    }
    if (this.#ending) {
      this.#wire.soon(() => this.#finish(undefined));
    }
  }

  #finish(error: Error | undefined): void {
    if (this.#isClosed) {
      return;
    }
    this.#isClosed = true;
    this.#error = error;
    // Discard incoming bytes. Bytes that this end has already sent are still delivered.
    this.#peer.#outgoing.close();
    if (!this.#ending) {
      this.#outgoing.abort(error === undefined);
    }
    this.#wire.onClosed(this);
    this.#handler?.closed(error);
  }
}

export interface PipeCallbacks {
  /** Runs `arrive` after the simulated network latency. */
  travel(arrive: () => void): void;
  /** Whether the receiver currently accepts data. */
  ready(): boolean;
  receive(bytes: Uint8Array): void;
  /** Called when the sender has closed and all bytes have been received. */
  receiveEnd(): void;
  /** Called when no unsent bytes remain. */
  allSent(): void;
}

/** One direction of a simulated connection. */
export class SimulatedPipe {
  readonly #callbacks: PipeCallbacks;
  readonly #random: SeededRandom;
  #queue: Uint8Array[] = [];
  #unsentBytes = 0;
  #written = 0;
  readonly #sentCallbacks: { readonly upTo: number; readonly onSent: () => void }[] = [];
  #usedWindowBytes = 0;
  readonly #inFlight: (Uint8Array | 'end')[] = [];
  readonly #arrived: (Uint8Array | 'end')[] = [];
  #ending = false;
  #blocked = false;
  #closed = false;

  constructor(random: SeededRandom, callbacks: PipeCallbacks) {
    this.#random = random;
    this.#callbacks = callbacks;
  }

  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  /** @param onSent called when all buffers have been sent or discarded */
  write(buffers: readonly Uint8Array[], onSent?: () => void): void {
    for (const buffer of buffers) {
      if (buffer.length > 0) {
        this.#queue.push(buffer);
        this.#unsentBytes += buffer.length;
        this.#written += buffer.length;
      }
    }
    if (onSent !== undefined) {
      this.#sentCallbacks.push({ upTo: this.#written, onSent });
    }
    // The operating system accepts bytes for a peer that has closed, and discards them.
    if (this.#closed) return this.#dropUnsent();
    this.#send();
    this.#notifySent();
  }

  /** Calls the callbacks of all writes that have been sent or discarded. */
  #notifySent(): void {
    while (
      this.#sentCallbacks.length > 0 &&
      this.#sentCallbacks[0]!.upTo <= this.#written - this.#unsentBytes
    ) {
      this.#sentCallbacks.shift()!.onSent();
    }
  }

  /** Sends an end-of-stream marker after the queued bytes. */
  end(): void {
    this.#ending = true;
    this.#send();
  }

  /** Discards unsent bytes. If `graceful` is set, sends an end-of-stream marker. */
  abort(graceful: boolean): void {
    this.#dropUnsent();
    if (graceful) {
      this.end();
    }
  }

  /** Closes the pipe. Nothing more is delivered. */
  close(): void {
    this.#closed = true;
    this.#dropUnsent();
  }

  #dropUnsent(): void {
    this.#queue = [];
    this.#unsentBytes = 0;
    this.#notifySent();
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
    while (!this.#closed && !this.#blocked && this.#callbacks.ready()) {
      const item = this.#arrived.shift();
      if (item === undefined) {
        return;
      }
      if (item === 'end') {
        this.#callbacks.receiveEnd();
        return;
      }
      this.#usedWindowBytes -= item.length;
      this.#callbacks.receive(item);
      item.fill(REUSED_BYTE);
      this.#send();
    }
  }

  #send(): void {
    if (this.#closed || this.#blocked) {
      return;
    }
    const hadUnsent = this.#unsentBytes > 0;
    while (
      this.#unsentBytes > 0 &&
      WINDOW_BYTES - this.#usedWindowBytes >= Math.min(this.#unsentBytes, SENDABLE_BYTES)
    ) {
      const limit = CHUNK_LIMITS[this.#random.integer(CHUNK_LIMITS.length)]!;
      const maxLength = Math.min(limit, this.#unsentBytes, WINDOW_BYTES - this.#usedWindowBytes);
      // Use the maximum size half of the time, so that large transfers also get large chunks.
      const length = this.#random.integer(2) === 0 ? maxLength : 1 + this.#random.integer(maxLength);
      this.#usedWindowBytes += length;
      this.#transmit(this.#takeUnsent(length));
    }
    if (this.#unsentBytes > 0) {
      return;
    }
    if (this.#ending) {
      this.#ending = false;
      this.#transmit('end');
    }
    if (hadUnsent) {
      this.#callbacks.allSent();
    }
  }

  #transmit(item: Uint8Array | 'end'): void {
    this.#inFlight.push(item);
    // Each timer delivers the oldest in-flight chunk, whichever chunk it was set for. This keeps the chunks
    // in order despite random latencies.
    this.#callbacks.travel(() => {
      this.#arrived.push(this.#inFlight.shift()!);
      this.deliver();
    });
  }

  #takeUnsent(length: number): Uint8Array {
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
    this.#unsentBytes -= length;
    this.#notifySent();
    return chunk;
  }
}
