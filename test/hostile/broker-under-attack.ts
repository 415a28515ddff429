// The broker process under attack, from this checkout or another. It can be restarted on its data directory
// after an attack has crashed or hung it.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createAuthority, issue } from '@moldau/broker/security/certificates/authority.ts';
import { BrokerProcess } from '../crash/broker-process.ts';
import { processorMs } from './process-figures.ts';

export interface BrokerOptions {
  /** Root directory of the checkout that provides the broker. */
  readonly root: string;
  readonly port: number;
  /** V8 heap limit, in MB. */
  readonly heapMb: number;
}

/** Offsets from the plaintext port. The idle broker uses the ports in between. */
const LOGIN_PORT = 2;
const TLS_PORT = 4;
const CERTIFICATE = 'broker.pem';

export class BrokerUnderAttack {
  readonly #options: BrokerOptions;
  #data: string;
  #process: BrokerProcess;
  /** CPU time of the earlier processes, in ms. */
  #workedBefore = 0;

  private constructor(options: BrokerOptions, data: string) {
    this.#options = options;
    this.#data = data;
    this.#process = this.#over(data);
  }

  static async start(options: BrokerOptions): Promise<BrokerUnderAttack> {
    const broker = new BrokerUnderAttack(options, await newFolder());
    try {
      await broker.#process.start();
    } catch (error) {
      await broker.end();
      throw error;
    }
    return broker;
  }

  get port(): number {
    return this.#process.port;
  }

  /** Port of the SASL listener. */
  get loginPort(): number {
    return this.port + LOGIN_PORT;
  }

  /** Port of the TLS listener. */
  get tlsPort(): number {
    return this.port + TLS_PORT;
  }

  get pid(): number {
    return this.#process.pid;
  }

  /** Total CPU time across restarts, in ms. */
  get workedMs(): number {
    return this.#workedBefore + processorMs(this.pid);
  }

  get log(): string {
    return this.#process.log;
  }

  get alive(): boolean {
    return this.#process.running;
  }

  /**
   * Restarts the broker on the same data. Sends SIGKILL, or SIGTERM if `graceful` is set.
   * @throws if the broker does not become ready
   */
  async restart(politely = false): Promise<void> {
    this.#workedBefore = this.workedMs;
    await (politely ? this.#process.stop() : this.#process.kill());
    await this.#process.start();
  }

  /** Kills the broker and starts a new one on an empty directory. */
  async startAnew(): Promise<void> {
    this.#workedBefore = this.workedMs;
    await this.#process.kill();
    await rm(this.#data, { recursive: true, force: true });
    this.#data = await newFolder();
    this.#process = this.#over(this.#data);
    await this.#process.start();
  }

  async end(): Promise<void> {
    await this.#process.kill();
    await rm(this.#data, { recursive: true, force: true });
  }

  #over(data: string): BrokerProcess {
    const { root, port, heapMb } = this.#options;
    const command = [
      process.execPath,
      `--max-old-space-size=${heapMb}`,
      join(root, 'tools', 'run.mjs'),
      'packages/cli/src/main.ts serve --listen 127.0.0.1:{port} --data {data} --set group.initial.rebalance.delay.ms=0',
      `--set listeners=PLAINTEXT://127.0.0.1:{port},LOGIN://127.0.0.1:${port + LOGIN_PORT},TLS://127.0.0.1:${port + TLS_PORT}`,
      '--set listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,TLS:SSL',
      `--set ssl.keystore.type=PEM --set ssl.keystore.location=${join(data, CERTIFICATE)}`,
      '--set sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
    ].join(' ');
    return new BrokerProcess(data, port, [], { command });
  }
}

async function newFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'moldau-hostile-'));
  const times = { nowMs: Date.now(), days: 2 };
  const authority = createAuthority({ name: 'hostile', ...times });
  const { key, certificate } = issue(authority, { name: 'broker', hosts: ['localhost'], ...times });
  await writeFile(join(folder, CERTIFICATE), key + certificate);
  return folder;
}
