// A broker process that can be killed and restarted on the same data directory and port. It runs Moldau, or
// any command that prints "READY host:port,..." on stdout (such as Apache Kafka, as an oracle).
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** Startup timeout, including recovery. It is generous because a busy machine starves the process of CPU. */
const START_TIMEOUT_MS = 120_000;

/** The running brokers. They are killed when this process exits, unless it is itself killed with SIGKILL. */
const running = new Set<BrokerProcess>();
process.once('exit', () => {
  for (const broker of running) broker.killNow();
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));

export interface BrokerProcessOptions {
  /** A shell command to run instead of Moldau, with `{port}` and `{data}` placeholders. */
  readonly command?: string | undefined;
  /** Added to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** A file that receives the broker's stderr, across restarts. */
  readonly logFile?: string;
}

export class BrokerProcess {
  readonly #data: string;
  readonly #flags: readonly string[];
  readonly #options: BrokerProcessOptions;
  #port: number;
  #bootstrap = '';
  #child: ChildProcess | undefined;
  #log = '';

  /** @param port 0 selects a free port, which is then reused on restart */
  constructor(data: string, port = 0, flags: readonly string[] = [], options: BrokerProcessOptions = {}) {
    this.#data = data;
    this.#port = port;
    this.#flags = flags;
    this.#options = options;
  }

  get port(): number {
    return this.#port;
  }

  /** The `host:port[,host:port...]` list from the last READY line. */
  get bootstrap(): string {
    return this.#bootstrap;
  }

  /** PID of the current or most recent process. */
  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  /** False if the process was not started, was stopped, or has exited. */
  get running(): boolean {
    return this.#child !== undefined && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** The last 8,000 characters of stderr. */
  get log(): string {
    return this.#log;
  }

  /** Starts the process and resolves when it is ready. */
  async start(): Promise<void> {
    const child = this.#spawn();
    this.#child = child;
    running.add(this);
    child.stderr?.on('data', (bytes: Buffer) => {
      this.#log = (this.#log + bytes.toString()).slice(-8000);
    });
    const { logFile } = this.#options;
    if (logFile !== undefined) child.stderr?.pipe(createWriteStream(logFile, { flags: 'a' }));
    const timer = setTimeout(() => this.#signal(child, 'SIGKILL'), START_TIMEOUT_MS);
    try {
      for await (const line of createInterface({ input: child.stdout as NodeJS.ReadableStream })) {
        const ready = /^READY ([^:]+:(\d+)\S*)/.exec(line);
        if (ready === null) continue;
        this.#bootstrap = ready[1] as string;
        this.#port = Number(ready[2]);
        return;
      }
      throw new Error(`the broker did not become ready:\n${this.#log}`);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    await this.#terminate('SIGKILL');
  }

  /** Sends SIGTERM and resolves to a description of the exit. A clean exit is `ended with status 0`. */
  stop(): Promise<string> {
    return this.#terminate('SIGTERM');
  }

  /** Sends SIGSTOP. The process's connections stay open. */
  pause(): void {
    if (this.#child !== undefined) this.#signal(this.#child, 'SIGSTOP');
  }

  resume(): void {
    if (this.#child !== undefined) this.#signal(this.#child, 'SIGCONT');
  }

  /** Sends SIGKILL without waiting. */
  killNow(): void {
    const child = this.#child;
    if (child !== undefined && child.exitCode === null) this.#signal(child, 'SIGKILL');
  }

  #spawn(): ChildProcess {
    const stdio = ['ignore', 'pipe', 'pipe'] as const;
    const env = { ...process.env, ...this.#options.env };
    if (this.#options.command !== undefined) {
      const command = this.#options.command
        .replaceAll('{port}', String(this.#port))
        .replaceAll('{data}', this.#data);
      // Use a separate process group, so that signals also reach the shell's children.
      return spawn('sh', ['-c', `exec ${command}`], { stdio: [...stdio], env, detached: true });
    }
    const serve = ['serve', '--listen', `127.0.0.1:${this.#port}`, '--data', this.#data, ...this.#flags];
    const program = [join(root, 'tools', 'run.mjs'), 'packages/cli/src/main.ts', ...serve];
    return spawn(process.execPath, program, { cwd: root, stdio: [...stdio], env });
  }

  async #terminate(signal: NodeJS.Signals): Promise<string> {
    const child = this.#child;
    this.#child = undefined;
    running.delete(this);
    if (child === undefined) return 'did not run';
    if (child.exitCode === null && child.signalCode === null) {
      const exited = once(child, 'exit');
      this.#signal(child, signal);
      await exited;
    }
    return child.signalCode === null ? `ended with status ${child.exitCode}` : `ended by ${child.signalCode}`;
  }

  #signal(child: ChildProcess, signal: NodeJS.Signals): void {
    if (this.#options.command === undefined || child.pid === undefined) return void child.kill(signal);
    try {
      process.kill(-child.pid, signal);
    } catch {
      // The process group has already exited.
    }
  }
}
