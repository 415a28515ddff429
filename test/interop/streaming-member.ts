// A group member backed by a command-line tool that prints records and rebalances as lines until it is
// stopped.
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { ChangeNotifier } from '../harness/wait.ts';
import { type Member, type ReceivedRecord, ReceivedRecords } from './client.ts';

/** A parsed output line: a record, assigned or revoked partitions, or undefined for any other line. */
export type ToolEvent =
  | { readonly record: ReceivedRecord }
  | { readonly assigned: readonly number[] }
  | { readonly revoked: readonly number[] }
  | undefined;

/** Time allowed for the tool to leave its group after SIGTERM. */
const LEAVE_TIMEOUT_MS = 15_000;

export class StreamingMember implements Member {
  readonly received = new ReceivedRecords();
  readonly assigned = new Set<number>();
  readonly changes = new ChangeNotifier();
  readonly #child: ChildProcess;
  readonly #exited: Promise<void>;
  #stopping = false;
  #stderr = '';

  /** Starts the tool. `parseLine` receives each line of stdout and stderr. */
  constructor(command: string, args: readonly string[], parseLine: (line: string) => ToolEvent) {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#child = child;
    createInterface({ input: child.stdout }).on('line', (line) => this.#onEvent(parseLine(line)));
    createInterface({ input: child.stderr }).on('line', (line) => {
      this.#stderr = `${this.#stderr}\n${line}`.slice(-2000);
      this.#onEvent(parseLine(line));
    });
    this.#exited = new Promise((resolve) => {
      const end = (exit: string): void => {
        if (!this.#stopping) this.changes.fail(new Error(`${command} ${exit}: ${this.#stderr}`));
        resolve();
      };
      child.on('error', (error) => end(`failed to start (${error.message})`));
      child.on('close', (code, signal) => end(`ended with ${signal ?? `status ${code}`}`));
    });
  }

  async leave(): Promise<void> {
    await this.#end('SIGTERM');
  }

  async kill(): Promise<void> {
    await this.#end('SIGKILL');
  }

  async #end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#stopping = true;
    this.#child.kill(signal);
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), LEAVE_TIMEOUT_MS);
    await this.#exited;
    clearTimeout(timer);
  }

  #onEvent(event: ToolEvent): void {
    if (event === undefined) return;
    if ('record' in event) this.received.add(event.record);
    else if ('assigned' in event) for (const partition of event.assigned) this.assigned.add(partition);
    else for (const partition of event.revoked) this.assigned.delete(partition);
    this.changes.notify();
  }
}
