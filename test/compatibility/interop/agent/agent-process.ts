// A running agent. Matches responses to operations and collects the consumer's events.
import { ProgramProcess, TimeoutError } from '@moldau/runtime/test-support';
import { ChangeNotifier, DeadlineError, DEFAULT_TIMEOUT_MS, until } from '../../../harness/wait.ts';
import { ReceivedRecords } from '../client.ts';
import type { AgentResponse, AgentEvent, AgentOperations } from './agent-messages.ts';

type Operation = keyof AgentOperations;

export class AgentProcess {
  readonly received = new ReceivedRecords();
  readonly assigned = new Set<number>();
  readonly changes = new ChangeNotifier();
  version = '';
  readonly #program: ProgramProcess;
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>();
  #nextId = 1;
  /** The lines on stdout that are not JSON, for error messages. */
  #unparsed = '';

  private constructor(command: readonly string[]) {
    const name = `agent ${command[1] ?? command[0]}`;
    this.#program = new ProgramProcess({
      name,
      command,
      onLine: (line) => this.#line(line),
      onFailure: (error) => this.changes.fail(error),
    });
    void this.#program.exited.then((exit) => {
      for (const pending of this.#pending.values())
        pending.reject(new Error(`${name} ${exit}. ${this.#output}`));
      this.#pending.clear();
    });
  }

  get #output(): string {
    return this.#program.log.slice(-4000) + this.#unparsed;
  }

  /** Starts the agent and resolves when it is ready. */
  static async start(command: readonly string[]): Promise<AgentProcess> {
    const agent = new AgentProcess(command);
    await until([agent.changes], 'the agent to be ready', () => agent.version !== '').catch(
      (cause: unknown) => {
        throw cause instanceof DeadlineError ? new TimeoutError(cause.message, { cause }) : cause;
      },
    );
    return agent;
  }

  /** Runs one operation. Rejects if the agent reports an error, exits or times out. */
  call<O extends Operation>(op: O, args: Parameters<AgentOperations[O]>[0]): ReturnType<AgentOperations[O]> {
    const id = this.#nextId++;
    const response = Promise.withResolvers<unknown>();
    const timer = setTimeout(() => {
      this.#pending.delete(id);
      const message = `${op}: no response within ${DEFAULT_TIMEOUT_MS / 1000} s. ${this.#output}`;
      response.reject(new TimeoutError(message.trim()));
    }, DEFAULT_TIMEOUT_MS);
    this.#pending.set(id, response);
    this.#program.writeLine(JSON.stringify({ id, op, ...args }));
    return response.promise.finally(() => clearTimeout(timer)) as ReturnType<AgentOperations[O]>;
  }

  /** Closes stdin and waits for the agent to exit. Kills it after five seconds. */
  async stop(): Promise<void> {
    await this.#program.stop(5000);
  }

  kill(): Promise<void> {
    return this.#program.kill();
  }

  #line(line: string): void {
    let message: AgentEvent | AgentResponse;
    try {
      message = JSON.parse(line) as AgentEvent | AgentResponse;
    } catch {
      this.#unparsed += `(not JSON: ${line})`;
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
