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

export type Fate = 'none' | 'cut' | 'half-close' | 'delay' | 'black hole' | 'lost responses';

/** The probability of each fault per connection, from 0 to 1. The remaining connections have no fault. */
export interface FatePlan {
  readonly cut: number;
  readonly halfClose: number;
  readonly delay: number;
  readonly blackHole: number;
  readonly lostAnswers: number;
  /** The range of the time from connecting until the fault, in ms. */
  readonly afterMs: readonly [min: number, max: number];
  /** The range of the injected delay, in ms. */
  readonly delayMs: readonly [min: number, max: number];
  /** The range of the time that a black hole or response loss lasts before the connection is reset, in ms. */
  readonly blackHoleMs: readonly [min: number, max: number];
}

export const DEFAULT_PLAN: FatePlan = {
  cut: 0.35,
  halfClose: 0.2,
  delay: 0.25,
  blackHole: 0.1,
  lostAnswers: 0,
  afterMs: [200, 6000],
  delayMs: [5, 300],
  blackHoleMs: [3000, 12_000],
};

export const QUIET_PLAN: FatePlan = {
  ...DEFAULT_PLAN,
  cut: 0,
  halfClose: 0,
  delay: 0,
  blackHole: 0,
  lostAnswers: 0,
};

/** The number of delayed bytes per direction above which the proxy stops reading. */
const MAX_HELD_BYTES = 1024 * 1024;

export class FlakyProxy {
  readonly port: number;
  /** The number of connections per fault. */
  readonly met: Record<Fate, number> = {
    none: 0,
    cut: 0,
    'half-close': 0,
    delay: 0,
    'black hole': 0,
    'lost responses': 0,
  };
  /** The target of new connections. */
  target: { readonly host: string; readonly port: number };
  plan: FatePlan;
  /** Called when a fault is injected. */
  onFate: (fate: Fate) => void = () => {};
  readonly #server: Server;
  readonly #random: SeededRandom;
  readonly #links = new Set<Link>();

  private constructor(
    server: Server,
    port: number,
    target: FlakyProxy['target'],
    plan: FatePlan,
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
    plan: FatePlan,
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
  cutAll(): void {
    for (const link of this.#links) link.cut();
  }

  /** Injects the fault into all open connections immediately. */
  befallAll(fate: Fate): void {
    for (const link of this.#links) this.#befall(link, fate);
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.cutAll();
    await closed;
  }

  #accept(client: Socket): void {
    const link: Link = new Link(client, this.target, () => this.#links.delete(link));
    this.#links.add(link);
    const fate = this.#drawFate();
    const afterMs = this.#between(this.plan.afterMs);
    if (fate === 'none') this.met.none += 1;
    else link.after(afterMs, () => this.#befall(link, fate));
  }

  #befall(link: Link, fate: Fate): void {
    this.met[fate] += 1;
    if (fate === 'none') return;
    if (fate === 'cut') link.cut();
    else if (fate === 'half-close') link.halfClose(this.#random.integer(2) === 0);
    else if (fate === 'delay') link.delayMs = this.#between(this.plan.delayMs);
    else {
      if (fate === 'lost responses') link.loseAnswers();
      else link.swallow();
      link.after(this.#between(this.plan.blackHoleMs), () => link.cut());
    }
    this.onFate(fate);
  }

  #drawFate(): Fate {
    const { cut, halfClose, delay, blackHole, lostAnswers } = this.plan;
    const fates = [
      ['cut', cut],
      ['half-close', halfClose],
      ['delay', delay],
      ['black hole', blackHole],
      ['lost responses', lostAnswers],
    ] as const;
    let drawn = this.#random.integer(1_000_000) / 1_000_000;
    for (const [fate, share] of fates) {
      if (drawn < share) return fate;
      drawn -= share;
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
  readonly #forget: () => void;
  /** The delay for all further bytes. */
  delayMs = 0;
  #swallowing = false;
  #answering = true;
  #over = false;

  constructor(client: Socket, target: FlakyProxy['target'], forget: () => void) {
    this.#client = client;
    this.#forget = forget;
    this.#broker = connect({ ...target, allowHalfOpen: true, noDelay: true });
    this.#pass(client, this.#broker);
    this.#pass(this.#broker, client);
    for (const socket of [client, this.#broker]) {
      socket.on('error', () => this.cut());
      socket.on('close', () => this.#closed());
    }
  }

  after(ms: number, what: () => void): void {
    if (this.#over) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      what();
    }, ms);
    this.#timers.add(timer);
  }

  cut(): void {
    if (this.#over) return;
    this.#over = true;
    for (const timer of this.#timers) clearTimeout(timer);
    this.#client.resetAndDestroy();
    this.#broker.resetAndDestroy();
    this.#forget();
  }

  /** Propagates a graceful close from one side to the other. */
  #closed(): void {
    if (this.#client.destroyed && this.#broker.destroyed) this.cut();
    else for (const socket of [this.#client, this.#broker]) if (socket.writable) socket.end();
  }

  halfClose(toClient: boolean): void {
    (toClient ? this.#client : this.#broker).end();
  }

  swallow(): void {
    this.#swallowing = true;
    this.#client.pause();
    this.#broker.pause();
  }

  loseAnswers(): void {
    this.#answering = false;
  }

  #pass(from: Socket, to: Socket): void {
    let held = 0;
    let lastDueMs = 0;
    /** Schedules an action after all delayed bytes, to preserve the order. */
    const later = (what: () => void): void => {
      lastDueMs = Math.max(lastDueMs, performance.now() + this.delayMs);
      this.after(Math.max(0, lastDueMs - performance.now()), what);
    };
    from.on('data', (bytes) => {
      if (this.#swallowing || (to === this.#client && !this.#answering)) return;
      if (this.delayMs === 0 && held === 0) {
        if (!to.write(bytes)) from.pause();
        return;
      }
      held += bytes.length;
      if (held > MAX_HELD_BYTES) from.pause();
      later(() => {
        held -= bytes.length;
        if (to.writable && to.write(bytes) && held < MAX_HELD_BYTES && !this.#swallowing) from.resume();
      });
    });
    from.on('end', () => {
      if (!this.#swallowing) later(() => to.end());
    });
    to.on('drain', () => {
      if (!this.#swallowing && held < MAX_HELD_BYTES) from.resume();
    });
  }
}
