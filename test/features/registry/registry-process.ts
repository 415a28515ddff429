// Runs `moldau registry serve` as a process that can be killed and restarted on the same port.
import { ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { CLI } from '../../harness/serve-command.ts';

export const MOLDAU = [process.execPath, CLI] as const;

export class RegistryProcess implements AsyncDisposable {
  url = '';
  readonly #flags: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  #program: ProgramProcess | undefined;

  constructor(flags: readonly string[], env: Readonly<Record<string, string>> = {}) {
    this.#flags = flags;
    this.#env = { ...process.env, ...env };
  }

  /** The end of the process's stderr. */
  get log(): string {
    return this.#program?.log ?? '';
  }

  async start(): Promise<this> {
    const listen = URL.parse(this.url)?.host ?? '127.0.0.1:0';
    const command = [...MOLDAU, 'registry', 'serve', '--listen', listen, ...this.#flags];
    this.#program = new ProgramProcess({
      name: 'the registry',
      command,
      env: this.#env,
      readyPattern: READY_LINE,
      signalAtExit: 'SIGKILL',
    });
    this.url = await this.#program.ready();
    return this;
  }

  async kill(): Promise<void> {
    await this.#program?.kill();
  }

  /** Sends SIGTERM. Resolves to a description of the exit. */
  stop(): Promise<string> {
    return this.#program!.terminate();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}
