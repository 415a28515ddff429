// A connection that exceeded its address's connection creation rate (KIP-612). It is never served. It stays
// open for the throttle time before it is closed, because a client that is rejected immediately reconnects
// immediately.
import type { Clock, Connection, ConnectionHandler, Timer } from '@moldau/runtime';

export class ThrottledConnection implements ConnectionHandler {
  readonly #connection: Connection;
  readonly #release: () => void;
  readonly #timer: Timer;
  #isClosed = false;

  /** @param release called once, when the connection closes */
  constructor(connection: Connection, clock: Clock, delayMs: number, release: () => void) {
    this.#connection = connection;
    this.#release = release;
    this.#timer = clock.setTimer(delayMs, () => this.end());
  }

  end(): void {
    this.#timer.cancel();
    this.#connection.destroy();
    this.closed();
  }

  /** Incoming data is discarded. */
  data(): void {}

  drain(): void {}

  closed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer.cancel();
    this.#release();
  }
}
