// Starts the brokers for a cluster test. In cluster mode, each broker is a separate process that uses the
// shared PostgreSQL and S3 services. In embedded mode, one process runs all brokers on a local data
// directory.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { BrokerProcess } from '../crash/broker-process.ts';
import { freePorts } from '../crash/free-ports.ts';
import { ServiceProxies } from './routes.ts';
import type { Services } from './services.ts';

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
