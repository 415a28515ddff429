// Proxies between one broker and its services, so that each broker's network path can fail independently:
//
//   broker ==> proxy ==> PostgreSQL's primary
//          ==> proxy ==> its standby
//          ==> proxy ==> the S3 store
import { DEFAULT_PLAN, FlakyProxy, NO_FAULTS_PLAN, type Fault } from '../client/faults/flaky-proxy.ts';
import { BUCKET, type Services } from './services.ts';

const DATABASE = 'postgres';
const SLOW_MS = [20, 120] as const;
/** Longer than any fault lasts. `restore` ends the black hole. */
const FOREVER_MS = [600_000, 600_000] as const;

export class ServiceProxies {
  readonly #postgres: readonly FlakyProxy[];
  readonly #store: FlakyProxy;

  private constructor(postgres: readonly FlakyProxy[], store: FlakyProxy) {
    this.#postgres = postgres;
    this.#store = store;
  }

  static async open(services: Services, seed: number): Promise<ServiceProxies> {
    const ports = [services.primaryPort, services.standbyPort, services.storePort];
    const proxies = await Promise.all(
      ports.map((port, i) => FlakyProxy.listen(0, { host: '127.0.0.1', port }, NO_FAULTS_PLAN, seed + i)),
    );
    return new ServiceProxies(proxies.slice(0, 2), proxies[2] as FlakyProxy);
  }

  /** Flags that point `moldau serve` at the proxies. */
  get flags(): string[] {
    const hosts = this.#postgres.map(({ port }) => `127.0.0.1:${port}`).join(',');
    const cluster = `postgres://postgres@${hosts}/${DATABASE}`;
    const endpoint = `http://127.0.0.1:${this.#store.port}`;
    return ['--cluster', cluster, '--bucket', `s3://${BUCKET}`, '--s3-endpoint', endpoint];
  }

  /** Closes open connections. New connections succeed. */
  disconnect(): void {
    for (const proxy of this.#all) proxy.resetAll();
  }

  /** Applies the fault to all current and future connections until `restore` is called. */
  injectFault(fault: Exclude<Fault, 'none' | 'half-close'>): void {
    const probabilities = {
      cut: fault === 'cut' ? 1 : 0,
      delay: fault === 'delay' ? 1 : 0,
      blackHole: fault === 'black hole' ? 1 : 0,
      lostResponses: fault === 'lost responses' ? 1 : 0,
    };
    for (const proxy of this.#all) {
      proxy.plan = {
        ...DEFAULT_PLAN,
        ...probabilities,
        halfClose: 0,
        afterMs: [0, 0],
        delayMs: SLOW_MS,
        blackHoleMs: FOREVER_MS,
      };
      proxy.injectAll(fault);
    }
  }

  restore(): void {
    for (const proxy of this.#all) {
      proxy.plan = NO_FAULTS_PLAN;
      proxy.resetAll();
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#all.map((proxy) => proxy.close()));
  }

  get #all(): FlakyProxy[] {
    return [...this.#postgres, this.#store];
  }
}
