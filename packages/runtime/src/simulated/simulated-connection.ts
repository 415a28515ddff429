// One end of a simulated connection.
//
//   opening --handler set--> open --end()--> ending --all sent--> closed
//                             |  \--peer closed, reset, destroy()------^
//
// Invariants: `closed` is called exactly once, as the last callback, and never synchronously from a
// Connection method.

import type { Address, Connection, ConnectionHandler } from '../network.ts';
import { SimulatedPipe } from './simulated-pipe.ts';
import type { SimulatedWire } from './simulated-wire.ts';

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
  #wantsDrain = false;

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

  write(buffers: readonly Uint8Array[], sent?: () => void): boolean {
    if (this.#isClosed || this.#ending) {
      sent?.();
      return false;
    }
    this.#outgoing.write(buffers, sent);
    const canWriteMore = this.unsentBytes < HIGH_WATER_BYTES;
    this.#wantsDrain ||= !canWriteMore;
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
    // Discard data that arrived while the connection was paused.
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
    if (this.#wantsDrain) {
      this.#wantsDrain = false;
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
