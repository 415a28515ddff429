// A TCP proxy for one broker that injects network faults according to a seeded plan.
//   client == socket ==> [ proxy ] == socket ==> broker
//
//   cut              resets both sides at an arbitrary point
//   half-close       closes one direction and keeps the other open
//   delay            delays all bytes of the connection, in order
//   black hole       silently stops forwarding in both directions, like a pulled cable
//   lost responses   forwards requests but silently drops responses
//
// Each new connection draws a fault at random. A fault can also be injected into all open connections. The
// proxy does not inspect the bytes.
//
// Invariants:
// - Bytes are never changed, reordered or invented within a connection.
// - A closed proxy holds no sockets.
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';

export type Fault = 'none' | 'cut' | 'half-close' | 'delay' | 'black hole' | 'lost responses';

/** The probability of each fault per connection, from 0 to 1. The remaining connections have no fault. */
export interface FaultPlan {
  readonly cut: number;
  readonly halfClose: number;
  readonly delay: number;
  readonly blackHole: number;
  readonly lostResponses: number;
  /** The range of the time from connecting until the fault, in ms. */
  readonly afterMs: readonly [min: number, max: number];
  /** The range of the injected delay, in ms. */
  readonly delayMs: readonly [min: number, max: number];
  /** The range of the time that a black hole or response loss lasts before the connection is reset, in ms. */
  readonly blackHoleMs: readonly [min: number, max: number];
}

export const DEFAULT_PLAN: FaultPlan = {
  cut: 0.35,
  halfClose: 0.2,
  delay: 0.25,
  blackHole: 0.1,
  lostResponses: 0,
  afterMs: [200, 6000],
  delayMs: [5, 300],
  blackHoleMs: [3000, 12_000],
};

export const NO_FAULTS_PLAN: FaultPlan = {
  ...DEFAULT_PLAN,
  cut: 0,
  halfClose: 0,
  delay: 0,
  blackHole: 0,
  lostResponses: 0,
};

/** The number of delayed bytes per direction above which the proxy stops reading. */
const MAX_HELD_BYTES = 1024 * 1024;

export class FlakyProxy {
  readonly port: number;
  /** The number of connections per fault. */
  readonly faultCounts: Record<Fault, number> = {
    none: 0,
    cut: 0,
    'half-close': 0,
    delay: 0,
    'black hole': 0,
    'lost responses': 0,
  };
  /** The target of new connections. */
  target: { readonly host: string; readonly port: number };
  plan: FaultPlan;
  /** Called when a fault is injected. */
  onFault: (fault: Fault) => void = () => {};
  readonly #server: Server;
  readonly #random: SeededRandom;
  readonly #links = new Set<Link>();

  private constructor(
    server: Server,
    port: number,
    target: FlakyProxy['target'],
    plan: FaultPlan,
    seed: number,
  ) {
    this.#server = server;
    this.port = port;
    this.target = target;
    this.plan = plan;
    this.#random = new SeededRandom(seed);
    server.on('connection', (socket) => this.#accept(socket));
  }

  static async listen(
    port: number,
    target: FlakyProxy['target'],
    plan: FaultPlan,
    seed: number,
  ): Promise<FlakyProxy> {
    const server = createServer({ allowHalfOpen: true, noDelay: true });
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(port, '127.0.0.1', resolve);
    });
    return new FlakyProxy(server, (server.address() as AddressInfo).port, target, plan, seed);
  }

  get connections(): number {
    return this.#links.size;
  }

  /** Resets all open connections. */
  resetAll(): void {
    for (const link of this.#links) link.cut();
  }

  /** Injects the fault into all open connections immediately. */
  injectAll(fault: Fault): void {
    for (const link of this.#links) this.#inject(link, fault);
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.resetAll();
    await closed;
  }

  #accept(client: Socket): void {
    const link: Link = new Link(client, this.target, () => this.#links.delete(link));
    this.#links.add(link);
    const fault = this.#pickFault();
    const afterMs = this.#between(this.plan.afterMs);
    if (fault === 'none') this.faultCounts.none += 1;
    else link.after(afterMs, () => this.#inject(link, fault));
  }

  #inject(link: Link, fault: Fault): void {
    this.faultCounts[fault] += 1;
    if (fault === 'none') return;
    if (fault === 'cut') link.cut();
    else if (fault === 'half-close') link.halfClose(this.#random.integer(2) === 0);
    else if (fault === 'delay') link.delayMs = this.#between(this.plan.delayMs);
    else {
      if (fault === 'lost responses') link.dropResponses();
      else link.blackHole();
      link.after(this.#between(this.plan.blackHoleMs), () => link.cut());
    }
    this.onFault(fault);
  }

  #pickFault(): Fault {
    const { cut, halfClose, delay, blackHole, lostResponses } = this.plan;
    const faults = [
      ['cut', cut],
      ['half-close', halfClose],
      ['delay', delay],
      ['black hole', blackHole],
      ['lost responses', lostResponses],
    ] as const;
    let drawn = this.#random.integer(1_000_000) / 1_000_000;
    for (const [fault, probability] of faults) {
      if (drawn < probability) return fault;
      drawn -= probability;
    }
    return 'none';
  }

  #between([min, max]: readonly [number, number]): number {
    return min + this.#random.integer(max - min + 1);
  }
}

/** A client connection and its upstream connection. */
class Link {
  readonly #client: Socket;
  readonly #broker: Socket;
  readonly #timers = new Set<NodeJS.Timeout>();
  readonly #onClosed: () => void;
  /** The delay for all further bytes. */
  delayMs = 0;
  #blackHoled = false;
  #forwardsResponses = true;
  #isClosed = false;

  constructor(client: Socket, target: FlakyProxy['target'], onClosed: () => void) {
    this.#client = client;
    this.#onClosed = onClosed;
    this.#broker = connect({ ...target, allowHalfOpen: true, noDelay: true });
    this.#forward(client, this.#broker);
    this.#forward(this.#broker, client);
    for (const socket of [client, this.#broker]) {
      socket.on('error', () => this.cut());
      socket.on('close', () => this.#closed());
    }
  }

  after(ms: number, action: () => void): void {
    if (this.#isClosed) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      action();
    }, ms);
    this.#timers.add(timer);
  }

  cut(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const timer of this.#timers) clearTimeout(timer);
    this.#client.resetAndDestroy();
    this.#broker.resetAndDestroy();
    this.#onClosed();
  }

  /** Propagates a graceful close from one side to the other. */
  #closed(): void {
    if (this.#client.destroyed && this.#broker.destroyed) this.cut();
    else for (const socket of [this.#client, this.#broker]) if (socket.writable) socket.end();
  }

  halfClose(toClient: boolean): void {
    (toClient ? this.#client : this.#broker).end();
  }

  blackHole(): void {
    this.#blackHoled = true;
    this.#client.pause();
    this.#broker.pause();
  }

  dropResponses(): void {
    this.#forwardsResponses = false;
  }

  #forward(from: Socket, to: Socket): void {
    let held = 0;
    let lastDueMs = 0;
    /** Schedules an action after all delayed bytes, to preserve the order. */
    const later = (action: () => void): void => {
      lastDueMs = Math.max(lastDueMs, performance.now() + this.delayMs);
      this.after(Math.max(0, lastDueMs - performance.now()), action);
    };
    from.on('data', (bytes) => {
      if (this.#blackHoled || (to === this.#client && !this.#forwardsResponses)) return;
      if (this.delayMs === 0 && held === 0) {
        if (!to.write(bytes)) from.pause();
        return;
      }
      held += bytes.length;
      if (held > MAX_HELD_BYTES) from.pause();
      later(() => {
        held -= bytes.length;
        if (to.writable && to.write(bytes) && held < MAX_HELD_BYTES && !this.#blackHoled) from.resume();
      });
    });
    from.on('end', () => {
      if (!this.#blackHoled) later(() => to.end());
    });
    to.on('drain', () => {
      if (!this.#blackHoled && held < MAX_HELD_BYTES) from.resume();
    });
  }
}
