// The test broker's network: real TCP on 127.0.0.1, with ports that persist across restarts and connections
// that can be closed or paused.
//
//   client == TCP == [ persistent listener ] --accept--> broker    up
//                                            --destroy             down: connections are closed immediately
//                    [ paused ]                                    no reads, writes or closes
//
// The listening sockets stay open while the broker is down, so that no other process can take the ports. A
// client therefore sees a closed connection instead of "connection refused".
//
// Invariants:
// - Within a connection, no data is reordered, lost or duplicated.
// - `closed` is called once.
import type {
  Address,
  Connection,
  ConnectionHandler,
  Dialer,
  Listener,
  ListenerTls,
  Network,
  SecuredPeer,
} from '@moldau/runtime';
import { NodeNetwork } from '@moldau/runtime/node/node-network.ts';

type Accept = (connection: Connection) => ConnectionHandler | undefined;

interface HeldListener {
  readonly listener: Listener;
  /** Undefined while the broker is down. */
  accept: Accept | undefined;
  /** The TLS options of the current run. */
  tls: ListenerTls | undefined;
}

export class TestNetwork implements Network {
  readonly #network = new NodeNetwork();
  /** In the order in which the brokers start listening. */
  readonly #held: HeldListener[] = [];
  readonly #links = new Set<PausableConnection>();
  #listening = 0;
  #paused = false;

  async listen(address: Address, accept: Accept, tls?: ListenerTls): Promise<Listener> {
    const held = this.#held[this.#listening++] ?? (await this.#hold(address.host, tls));
    held.accept = accept;
    held.tls = tls;
    return {
      address: held.listener.address,
      close: async () => {
        if (held.accept === accept) held.accept = undefined;
      },
    };
  }

  /** Opens a connection between brokers. It is paused and closed through its accepting side. */
  connect(address: Address, open: (connection: Connection) => ConnectionHandler): Promise<Connection> {
    return this.#network.connect(address, open);
  }

  secured(context: ListenerTls['context']): Dialer {
    return this.#network.secured(context);
  }

  /** Pauses all current and future connections until `resume`. */
  pause(): void {
    this.#paused = true;
    for (const link of this.#links) link.setFrozen(true);
  }

  resume(): void {
    this.#paused = false;
    for (const link of this.#links) link.setFrozen(false);
  }

  /** Closes all connections. */
  cut(): void {
    for (const link of this.#links) link.destroy();
  }

  /** Called when the broker stops. Connections are rejected until the next run listens on the same ports. */
  down(): void {
    for (const held of this.#held) held.accept = undefined;
    this.cut();
    this.#listening = 0;
  }

  async close(): Promise<void> {
    this.down();
    await Promise.all(this.#held.map(({ listener }) => listener.close()));
  }

  async #hold(host: string, tls: ListenerTls | undefined): Promise<HeldListener> {
    const held: Omit<HeldListener, 'listener'> = { accept: undefined, tls };
    const listener = await this.#network.listen(
      { host, port: 0 },
      (connection) => this.#accepted(connection, held.accept),
      tls && { ...tls, context: () => (held.tls ?? tls).context() },
    );
    const whole: HeldListener = Object.assign(held, { listener });
    this.#held.push(whole);
    return whole;
  }

  #accepted(connection: Connection, accept: Accept | undefined): ConnectionHandler | undefined {
    if (accept === undefined) return undefined;
    const link: PausableConnection = new PausableConnection(connection, () => this.#links.delete(link));
    const handler = accept(link);
    if (handler === undefined) return undefined;
    link.handler = handler;
    this.#links.add(link);
    if (this.#paused) link.setFrozen(true);
    return link;
  }
}

interface Unwritten {
  readonly buffers: readonly Uint8Array[];
  readonly sent: (() => void) | undefined;
}

/** A broker-side connection that can be paused. */
class PausableConnection implements Connection, ConnectionHandler {
  readonly #connection: Connection;
  readonly #forget: () => void;
  handler: ConnectionHandler | undefined;
  #still = false;
  /** False while the broker itself has paused reading. */
  #reading = true;
  readonly #received: Uint8Array[] = [];
  readonly #unwritten: Unwritten[] = [];
  #ending = false;
  #closed = false;

  constructor(connection: Connection, forget: () => void) {
    this.#connection = connection;
    this.#forget = forget;
  }

  get secured(): SecuredPeer | undefined {
    return this.#connection.secured;
  }

  get remote(): Address {
    return this.#connection.remote;
  }

  get local(): Address {
    return this.#connection.local;
  }

  get unsent(): number {
    let held = 0;
    for (const { buffers } of this.#unwritten) for (const buffer of buffers) held += buffer.length;
    return held + this.#connection.unsent;
  }

  setFrozen(still: boolean): void {
    if (still === this.#still || this.#closed) return;
    this.#still = still;
    if (still) {
      this.#connection.pause();
      return;
    }
    for (const { buffers, sent } of this.#unwritten.splice(0)) this.#connection.write(buffers, sent);
    if (this.#ending) this.#connection.end();
    while (this.#received.length > 0 && this.#reading && !this.#closed)
      this.handler?.data(this.#received.shift() as Uint8Array);
    if (this.#reading) this.#connection.resume();
    this.handler?.drain();
  }

  write(buffers: readonly Uint8Array[], sent?: () => void): boolean {
    if (!this.#still) return this.#connection.write(buffers, sent);
    this.#unwritten.push({ buffers, sent });
    return false;
  }

  pause(): void {
    this.#reading = false;
    this.#connection.pause();
  }

  resume(): void {
    this.#reading = true;
    if (this.#still) return;
    while (this.#received.length > 0 && this.#reading && !this.#closed)
      this.handler?.data(this.#received.shift() as Uint8Array);
    if (this.#reading) this.#connection.resume();
  }

  end(): void {
    if (this.#still) this.#ending = true;
    else this.#connection.end();
  }

  destroy(error?: Error): void {
    this.#connection.destroy(error);
  }

  /**
   * Buffers data that arrives while paused. It must be copied, because `bytes` is valid only during this
   * call.
   */
  data(bytes: Uint8Array): void {
    if (this.#still || this.#received.length > 0) this.#received.push(bytes.slice());
    else this.handler?.data(bytes);
  }

  drain(): void {
    if (!this.#still) this.handler?.drain();
  }

  closed(error: Error | undefined): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#forget();
    for (const { sent } of this.#unwritten.splice(0)) sent?.();
    this.handler?.closed(error);
  }
}
