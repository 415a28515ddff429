// Subscribes to one LISTEN/NOTIFY channel on a dedicated connection, and reconnects when that connection
// fails. A periodic ping detects a connection that has died silently.
//
// Invariants: the callback also runs after every connect, so notifications missed while disconnected are not
// lost.
import type { Clock, Timer } from '@moldau/runtime';
import type { Connect, Connection } from './connection.ts';

const RETRY_MS = 500;
const PING_INTERVAL_MS = 10_000;
const PING = { name: 'still_there', text: 'select 1 as one', limitMs: 3000 };

export class NotificationListener {
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #channel: string;
  readonly #onNotification: () => void;
  #connection: Connection | undefined;
  #timer: Timer | undefined;
  #closed = false;

  constructor(clock: Clock, connect: Connect, channel: string, onNotification: () => void) {
    this.#clock = clock;
    this.#connect = connect;
    this.#channel = channel;
    this.#onNotification = onNotification;
    void this.#connectAndListen();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#connection?.close();
  }

  /** Never rejects. */
  async #connectAndListen(): Promise<void> {
    try {
      const connection = await this.#connect(false);
      this.#connection = connection;
      connection.onNotification(() => this.#onNotification());
      connection.onEnded(() => this.#scheduleReconnect());
      if (this.#closed) connection.close();
      else {
        await connection.query({ name: '', text: `listen "${this.#channel}"` });
        this.#onNotification();
        this.#schedulePing(connection);
      }
    } catch {
      // Notifications only reduce latency. Other users of the database report the outage.
      if (this.#connection === undefined) this.#scheduleReconnect();
      else this.#connection.close();
    }
  }

  #scheduleReconnect(): void {
    this.#connection = undefined;
    this.#timer?.cancel();
    if (!this.#closed) this.#timer = this.#clock.setTimer(RETRY_MS, () => void this.#connectAndListen());
  }

  #schedulePing(connection: Connection): void {
    if (connection.ended) return;
    this.#timer = this.#clock.setTimer(PING_INTERVAL_MS, () => {
      connection.query(PING).then(
        () => this.#schedulePing(connection),
        () => connection.close(),
      );
    });
  }
}
