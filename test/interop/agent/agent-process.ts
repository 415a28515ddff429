// A running agent. Matches responses to operations and collects the consumer's events.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { ChangeNotifier, DeadlineError, DEFAULT_TIMEOUT_MS, until } from '../../harness/wait.ts';
import { ReceivedRecords } from '../client.ts';
import type { AgentResponse, AgentEvent, AgentOperations } from './agent-messages.ts';

type Operation = keyof AgentOperations;

interface PendingOperation {
  resolve(result: unknown): void;
  reject(error: Error): void;
}

export class AgentProcess {
  readonly received = new ReceivedRecords();
  readonly assigned = new Set<number>();
  readonly changes = new ChangeNotifier();
  version = '';
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #pending = new Map<number, PendingOperation>();
  readonly #exited: Promise<void>;
  #nextId = 1;
  #stderr = '';
  #stopping = false;

  private constructor(command: readonly string[]) {
    const [program, ...args] = command;
    this.#child = spawn(program ?? '', args, { stdio: 'pipe' });
    createInterface({ input: this.#child.stdout }).on('line', (line) => this.#line(line));
    this.#child.stderr.on('data', (bytes: Buffer) => {
      this.#stderr = (this.#stderr + bytes.toString()).slice(-4000);
    });
    this.#child.stdin.on('error', () => {}); // the 'close' event reports the exit
    this.#exited = new Promise((resolve) => {
      const stop = (reason: string): void => {
        const failure = new Error(`agent ${args[0] ?? program}: ${reason}. ${this.#stderr}`.trim());
        for (const pending of this.#pending.values()) pending.reject(failure);
        this.#pending.clear();
        if (!this.#stopping) this.changes.fail(failure);
        resolve();
      };
      this.#child.on('error', (error) => stop(error.message));
      this.#child.on('close', (code, signal) => stop(`ended with ${signal ?? `status ${code}`}`));
    });
  }

  /** Starts the agent and resolves when it is ready. */
  static async start(command: readonly string[]): Promise<AgentProcess> {
    const agent = new AgentProcess(command);
    await until([agent.changes], 'the agent to be ready', () => agent.version !== '');
    return agent;
  }

  /** Runs one operation. Rejects if the agent reports an error, exits or times out. */
  call<O extends Operation>(op: O, args: Parameters<AgentOperations[O]>[0]): ReturnType<AgentOperations[O]> {
    const id = this.#nextId++;
    const response = new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#pending.delete(id);
        reject(
          new DeadlineError(
            `${op}: no response within ${DEFAULT_TIMEOUT_MS / 1000} s. ${this.#stderr}`.trim(),
          ),
        );
      }, DEFAULT_TIMEOUT_MS);
      const withTimerCleared = <T>(settle: (value: T) => void) => {
        return (value: T): void => {
          clearTimeout(timer);
          settle(value);
        };
      };
      this.#pending.set(id, { resolve: withTimerCleared(resolve), reject: withTimerCleared(reject) });
    });
    this.#child.stdin.write(`${JSON.stringify({ id, op, ...args })}\n`);
    return response as ReturnType<AgentOperations[O]>;
  }

  /** Closes stdin and waits for the agent to exit. Kills it after five seconds. */
  async stop(): Promise<void> {
    this.#stopping = true;
    this.#child.stdin.end();
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), 5000);
    await this.#exited;
    clearTimeout(timer);
  }

  async kill(): Promise<void> {
    this.#stopping = true;
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  #line(line: string): void {
    let message: AgentEvent | AgentResponse;
    try {
      message = JSON.parse(line) as AgentEvent | AgentResponse;
    } catch {
      this.#stderr += `(not JSON: ${line})`;
      return;
    }
    if ('event' in message) this.#event(message);
    else {
      const pending = this.#pending.get(message.id);
      this.#pending.delete(message.id);
      if (message.error === undefined) pending?.resolve(message.result);
      else pending?.reject(new Error(message.error));
    }
  }

  #event(message: AgentEvent): void {
    switch (message.event) {
      case 'ready':
        this.version = message.version;
        break;
      case 'record':
        this.received.add(message);
        break;
      case 'assigned':
        this.assigned.clear();
        for (const partition of message.partitions) this.assigned.add(partition);
        break;
      case 'failed':
        this.changes.fail(new Error(`the consumer failed: ${message.error}`));
        break;
    }
    this.changes.notify();
  }
}
