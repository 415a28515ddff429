// The broker process under attack, from this checkout or another. It can be restarted on its data directory
// after an attack has crashed or hung it.
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { maxResidentBytes } from '@moldau/broker/test-support/internals';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { threadSeconds } from '../../harness/process-tree.ts';
import { configFlags } from '../../harness/serve-command.ts';

export interface BrokerOptions {
  /** Root directory of the checkout that provides the broker. */
  readonly root: string;
  readonly port: number;
  /** V8 heap limit, in MB. */
  readonly heapMb: number;
}

/** Offsets from the plaintext port. */
const SASL_PORT_OFFSET = 1;
const TLS_PORT_OFFSET = 2;
const HTTP_PORT_OFFSET = 3;
export const BROKER_PORTS = 4;
const CERTIFICATE = 'broker.pem';
const TURNS_FILE = 'turns.txt';

export class BrokerUnderAttack {
  readonly #options: BrokerOptions;
  #data: string;
  #process: BrokerProcess;
  /** The number of lines of the turns file that have been read. */
  #turnsRead = 0;

  private constructor(options: BrokerOptions, data: string) {
    this.#options = options;
    this.#data = data;
    this.#process = this.#createProcess(data);
  }

  static async start(options: BrokerOptions): Promise<BrokerUnderAttack> {
    const broker = new BrokerUnderAttack(options, await createDataDirectory());
    try {
      await broker.#process.start();
    } catch (error) {
      await broker.stop();
      throw error;
    }
    return broker;
  }

  get port(): number {
    return this.#process.port;
  }

  /** Port of the SASL listener. */
  get saslPort(): number {
    return this.port + SASL_PORT_OFFSET;
  }

  /** Port of the TLS listener. */
  get tlsPort(): number {
    return this.port + TLS_PORT_OFFSET;
  }

  get httpPort(): number {
    return this.port + HTTP_PORT_OFFSET;
  }

  get pid(): number {
    return this.#process.pid;
  }

  /** The CPU time of the current process, or 0 if it has exited. Other load does not affect it. */
  get cpuMs(): number {
    return 1000 * threadSeconds([this.pid]);
  }

  /** Returns the CPU time of the longest event loop turn since the previous call, in ms. */
  takeLongestTurnMs(): number {
    const file = join(this.#data, TURNS_FILE);
    const turns = existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1).map(Number) : [];
    const longestMs = Math.max(0, ...turns.slice(this.#turnsRead));
    this.#turnsRead = turns.length;
    return longestMs;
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
  async restart(graceful = false): Promise<void> {
    await (graceful ? this.#process.stop() : this.#process.kill());
    await this.#process.start();
  }

  /** Kills the broker and starts a new one on an empty directory. */
  async startEmpty(): Promise<void> {
    await this.#process.kill();
    await rm(this.#data, { recursive: true, force: true });
    this.#data = await createDataDirectory();
    this.#turnsRead = 0;
    this.#process = this.#createProcess(this.#data);
    await this.#process.start();
  }

  async stop(): Promise<void> {
    await this.#process.kill();
    await rm(this.#data, { recursive: true, force: true });
  }

  #createProcess(data: string): BrokerProcess {
    const { root, port, heapMb } = this.#options;
    const command = [
      process.execPath,
      `--max-old-space-size=${heapMb}`,
      '--disable-warning=ExperimentalWarning',
      `--import=${import.meta.resolve('./load-type-stripper.mjs')}`,
      `--import=${import.meta.resolve('./turn-monitor.mjs')}`,
      join(root, 'tools', 'run.mjs'),
      'packages/apps/cli/src/main.ts',
      'serve',
      '--listen=127.0.0.1:{port}',
      `--data=${data}`,
      `--http=127.0.0.1:${port + HTTP_PORT_OFFSET}`,
      '--http-tls=off',
      ...configFlags([
        'group.initial.rebalance.delay.ms=0',
        `listeners=PLAINTEXT://127.0.0.1:{port},LOGIN://127.0.0.1:${port + SASL_PORT_OFFSET},TLS://127.0.0.1:${port + TLS_PORT_OFFSET}`,
        'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,TLS:SSL',
        'ssl.keystore.type=PEM',
        `ssl.keystore.location=${join(data, CERTIFICATE)}`,
        'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
        'listener.name.login.plain.sasl.jaas.config=PlainLoginModule required user_guest="guest";',
        'super.users=User:ANONYMOUS;User:alice;User:mallory',
        'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'moldau.console.niceness=0',
      ]),
    ];
    return new BrokerProcess(data, port, [], { command, env: { MOLDAU_TURNS_FILE: join(data, TURNS_FILE) } });
  }
}

async function createDataDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'moldau-hostile-'));
  const validity = { nowMs: Date.now(), days: 2 };
  const ca = createCa({ name: 'hostile', ...validity });
  const { key, certificate } = issueCertificate(ca, { name: 'broker', hosts: ['localhost'], ...validity });
  await writeFile(join(directory, CERTIFICATE), key + certificate);
  return directory;
}

const MB = 2 ** 20;

/**
 * Returns the memory limit of docs/reference/limits.md in bytes, for the default configs. Assumes that the
 * heap is the scarcest resource.
 */
export function documentedMemoryLimit(heapMb: number): number {
  return maxResidentBytes({
    memoryMaxBytes: (heapMb * MB) / 2,
    queuedMaxRequestBytes: -1,
    socketRequestMaxBytes: 100 * MB,
  });
}
