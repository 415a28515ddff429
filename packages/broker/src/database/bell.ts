// Subscribes to one LISTEN/NOTIFY channel on a dedicated connection, and reconnects when that connection
// fails. A periodic ping detects a connection that has died silently.
//
// Invariants: the callback also runs after every connect, so notifications missed while disconnected are not
// lost.
import type { Clock, Timer } from '@moldau/runtime';
import type { Connect, Connection } from './connection.ts';

const RETRY_MS = 500;
const CHECK_MS = 10_000;
const STILL_THERE = { name: 'still_there', text: 'select 1 as one', limitMs: 3000 };

export class Bell {
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #channel: string;
  readonly #ring: () => void;
  #connection: Connection | undefined;
  #timer: Timer | undefined;
  #closed = false;

  constructor(clock: Clock, connect: Connect, channel: string, ring: () => void) {
    this.#clock = clock;
    this.#connect = connect;
    this.#channel = channel;
    this.#ring = ring;
    void this.#begin();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#connection?.close();
  }

  /** Never rejects. */
  async #begin(): Promise<void> {
    try {
      const connection = await this.#connect(false);
      this.#connection = connection;
      connection.onNotified(() => this.#ring());
      connection.onEnded(() => this.#again());
      if (this.#closed) connection.close();
      else {
        await connection.query({ name: '', text: `listen "${this.#channel}"` });
        this.#ring();
        this.#checkLater(connection);
      }
    } catch {
      // Notifications only reduce latency. Other users of the database report the outage.
      if (this.#connection === undefined) this.#again();
      else this.#connection.close();
    }
  }

  #again(): void {
    this.#connection = undefined;
    this.#timer?.cancel();
    if (!this.#closed) this.#timer = this.#clock.setTimer(RETRY_MS, () => void this.#begin());
  }

  #checkLater(connection: Connection): void {
    if (connection.ended) return;
    this.#timer = this.#clock.setTimer(CHECK_MS, () => {
      connection.query(STILL_THERE).then(
        () => this.#checkLater(connection),
        () => connection.close(),
      );
    });
  }
}
