// Starts the brokers for a cluster test. In cluster mode, each broker is a separate process that uses the
// shared PostgreSQL and S3 services. In embedded mode, one process runs all brokers on a local data
// directory.
//
// Proxies let each broker's network path to its services fail independently:
//
//   broker ==> proxy ==> PostgreSQL's primary
//          ==> proxy ==> its standby
//          ==> proxy ==> the S3 store, if it runs
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '@moldau/runtime/test-support';
import { DEFAULT_PLAN, type Fault, FlakyProxy, NO_FAULTS_PLAN } from './flaky-proxy.ts';
import { BrokerProcess } from './broker-process.ts';
import { BUCKET, type Services, UPLOAD_LARGE_BATCHES } from './services.ts';

const DATABASE = 'postgres';
const SLOW_MS = [20, 120] as const;
/** Longer than any fault lasts. `restore` ends the black hole. */
const FOREVER_MS = [600_000, 600_000] as const;

export interface BrokersOptions {
  /** Undefined in embedded mode. */
  readonly services: Services | undefined;
  /**
   * Embedded mode only: a command that starts a broker other than Moldau. See BrokerProcess for the format.
   */
  readonly command?: string | undefined;
  readonly count: number;
  /** Directory that receives a data directory and a log file for each process. */
  readonly directory: string;
  /** Additional flags for `moldau serve`. */
  readonly flags: readonly string[];
  readonly seed: number;
}

export class Brokers {
  readonly processes: readonly BrokerProcess[];
  /** The service proxies of each process. Empty in embedded mode. */
  readonly proxies: readonly ServiceProxies[];

  private constructor(processes: readonly BrokerProcess[], proxies: readonly ServiceProxies[]) {
    this.processes = processes;
    this.proxies = proxies;
  }

  static async start(options: BrokersOptions): Promise<Brokers> {
    const { services, count, directory, seed, flags } = options;
    const proxies: ServiceProxies[] = [];
    if (services !== undefined)
      for (let i = 0; i < count; i++) proxies.push(await ServiceProxies.open(services, seed + i * 10));
    const first = await freePorts(count);
    const processes = Array.from({ length: services === undefined ? 1 : count }, (_, i) => {
      const engine = proxies[i]?.flags ?? ['--brokers', String(count)];
      return new BrokerProcess(join(directory, `broker-${i}`), first + i, [...engine, ...flags], {
        command: options.command,
        env: services?.credentials ?? {},
        logFile: join(directory, `broker-${i}.log`),
      });
    });
    await mkdir(directory, { recursive: true });
    const brokers = new Brokers(processes, proxies);
    try {
      // Start the processes concurrently, so that they race to create the schema.
      await Promise.all(processes.map((process) => process.start()));
    } catch (error) {
      await brokers.stop();
      throw error;
    }
    return brokers;
  }

  get bootstrap(): string {
    return this.processes.map(({ bootstrap }) => bootstrap).join(',');
  }

  /** The tail of each process's log. */
  get log(): string {
    return this.processes.map(({ log }, i) => `broker ${i}: ${log.slice(-1500)}`).join('\n');
  }

  async stop(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.kill()));
    await Promise.all(this.proxies.map((proxies) => proxies.close()));
  }
}

export class ServiceProxies {
  readonly #postgres: readonly FlakyProxy[];
  readonly #store: FlakyProxy | undefined;

  private constructor(postgres: readonly FlakyProxy[], store: FlakyProxy | undefined) {
    this.#postgres = postgres;
    this.#store = store;
  }

  static async open(services: Services, seed: number): Promise<ServiceProxies> {
    const ports = [
      services.primaryPort,
      services.standbyPort,
      ...(services.hasStore ? [services.storePort] : []),
    ];
    const proxies = await Promise.all(
      ports.map((port, i) => FlakyProxy.listen(0, { host: '127.0.0.1', port }, NO_FAULTS_PLAN, seed + i)),
    );
    return new ServiceProxies(proxies.slice(0, 2), proxies[2]);
  }

  /** Flags that point `moldau serve` at the proxies. */
  get flags(): string[] {
    const hosts = this.#postgres.map(({ port }) => `127.0.0.1:${port}`).join(',');
    const cluster = `postgres://postgres@${hosts}/${DATABASE}`;
    if (this.#store === undefined) return ['--cluster', cluster];
    const endpoint = `http://127.0.0.1:${this.#store.port}`;
    return [
      '--cluster',
      cluster,
      '--bucket',
      `s3://${BUCKET}`,
      '--s3-endpoint',
      endpoint,
      ...UPLOAD_LARGE_BATCHES,
    ];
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
    return [...this.#postgres, this.#store ?? []].flat();
  }
}
