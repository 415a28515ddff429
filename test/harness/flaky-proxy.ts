// A TCP proxy for one broker that injects network faults according to a seeded plan.
//
//   cut              resets both sides at an arbitrary point
//   half-close       closes one direction and keeps the other open
//   delay            delays all bytes of the connection, in order
//   black hole       silently stops forwarding in both directions, like a pulled cable
//   lost responses   forwards requests but silently drops responses
//
// Each new connection draws a fault at random. A fault can also be injected into all open connections. The
// proxy does not inspect the bytes.
import { SeededRandom } from '@moldau/runtime/simulated';
import { type ProxyLink, type ProxyTarget, TcpProxy } from '@moldau/runtime/test-support';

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
  plan: FaultPlan;
  /** Called when a fault is injected. */
  onFault: (fault: Fault) => void = () => {};
  readonly #proxy: TcpProxy;
  readonly #random: SeededRandom;

  private constructor(proxy: TcpProxy, plan: FaultPlan, seed: number) {
    this.#proxy = proxy;
    this.port = proxy.port;
    this.plan = plan;
    this.#random = new SeededRandom(seed);
    proxy.onConnection = (link) => this.#accept(link);
  }

  static async listen(port: number, target: ProxyTarget, plan: FaultPlan, seed: number): Promise<FlakyProxy> {
    return new FlakyProxy(await TcpProxy.start(target, { port, allowHalfOpen: true }), plan, seed);
  }

  /** Sets the target of new connections. */
  setTarget(target: ProxyTarget): void {
    this.#proxy.target = target;
  }

  get connections(): number {
    return this.#proxy.links.size;
  }

  /** Resets all open connections. */
  resetAll(): void {
    for (const link of this.#proxy.links) link.reset();
  }

  /** Injects the fault into all open connections immediately. */
  injectAll(fault: Fault): void {
    for (const link of this.#proxy.links) this.#inject(link, fault);
  }

  async close(): Promise<void> {
    this.resetAll();
    await this.#proxy.close();
  }

  #accept(link: ProxyLink): void {
    const fault = this.#pickFault();
    const afterMs = this.#between(this.plan.afterMs);
    if (fault === 'none') this.faultCounts.none += 1;
    else link.after(afterMs, () => this.#inject(link, fault));
  }

  #inject(link: ProxyLink, fault: Fault): void {
    this.faultCounts[fault] += 1;
    if (fault === 'none') return;
    if (fault === 'cut') link.reset();
    else if (fault === 'half-close') link.halfClose(this.#random.integer(2) === 0);
    else if (fault === 'delay') link.delayMs = this.#between(this.plan.delayMs);
    else {
      if (fault === 'lost responses') link.onResponse = () => undefined;
      else link.blackHole();
      link.after(this.#between(this.plan.blackHoleMs), () => link.reset());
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
