// The supervisor's handle of one broker process (broker-process.ts): its IPC messages and its log.
//
//   supervisor --start, probe, call, stop--> process
//              <--ready, status, result, failed--
//              <--stderr: JSON lines--
//
// Invariants:
// - Every call settles: with its result, at its timeout, or when the process exits.
// - The log gets only whole JSON lines. Other output, such as a stack trace, becomes a field of one.
import type { withDynamicConfigs } from '@moldau/broker/config';
import type { ServiceFacts } from '@moldau/broker/health';
import type { Address, Timer } from '@moldau/runtime';
import { VERSION } from '../version.ts';
import type { BrokerOperations, HostDeps } from '../brokers/broker-host.ts';
import { ForkedProcess } from '../supervisor/forked-process.ts';
import type { ProcessEvents, SupervisedProcess } from '../supervisor/supervisor.ts';
import type { ProcessPlan } from './process-plan.ts';

/**
 * Only one process can listen on the debugger's port. With the other flags, the child would run the program
 * that embeds the server, or the test runner, instead of the brokers.
 */
const PARENT_FLAG = /^(?:-(?:e|p|pe)$|--(?:inspect|eval|print|input-type|test))/;
/** A longer line is logged without waiting for its end. */
const MAX_LINE_LENGTH = 1024 * 1024;
const MAX_OUTPUT_LENGTH = 8000;

export interface ProcessStatus {
  readonly notReadyReason: string | undefined;
  /** The dynamic configs of the cluster and of the process's first broker. */
  readonly dynamicConfigs: readonly Parameters<typeof withDynamicConfigs>[1][];
}

export type SupervisorMessage =
  | { readonly type: 'start'; readonly plan: ProcessPlan; readonly version: string }
  | { readonly type: 'probe'; readonly services: ServiceFacts }
  | {
      readonly type: 'call';
      readonly id: number;
      readonly method: keyof BrokerOperations;
      readonly args: readonly unknown[];
    }
  | { readonly type: 'stop' };

export type ChildMessage =
  | {
      readonly type: 'ready';
      readonly addresses: readonly Address[];
      readonly brokerIds: readonly number[];
      readonly status: ProcessStatus;
    }
  | { readonly type: 'status'; readonly status: ProcessStatus | undefined }
  | { readonly type: 'result'; readonly id: number; readonly value?: unknown; readonly error?: string }
  /** Precedes an exit with status 1. */
  | { readonly type: 'failed'; readonly message: string };

export interface ChildDeps extends HostDeps {
  readonly log: { write(line: string): void };
  /** The supervisor runs these services, and each probe tells the process about them. */
  readonly describeServices: () => ServiceFacts;
}

export class BrokerChild implements SupervisedProcess {
  /** Empty until the process is ready. */
  addresses: readonly Address[] = [];
  /** The response to the latest probe. Undefined until the process is ready. */
  status: ProcessStatus | undefined;
  readonly #child: ForkedProcess<SupervisorMessage, ChildMessage>;
  readonly #deps: ChildDeps;
  readonly #calls = new Map<
    number,
    { readonly timer: Timer; readonly result: PromiseWithResolvers<unknown> }
  >();
  #nextCallId = 0;

  constructor(plan: ProcessPlan, events: ProcessEvents, deps: ChildDeps) {
    const { logger, log } = deps;
    const { index, heapMegabytes } = plan;
    this.#deps = deps;
    const flags = listInheritedFlags(process.execArgv);
    const setsHeap = /--max.old.space.size/.test(`${flags.join(' ')} ${process.env['NODE_OPTIONS']}`);
    const readLog = splitLog(
      (line) => log.write(line),
      (output) =>
        logger.warn(
          { event: 'supervisor.process_output', process: index, output },
          'broker process wrote to stderr',
        ),
    );
    this.#child = new ForkedProcess('broker-process', {
      // With more V8 threads than cores, a major garbage collection starves the event loop.
      execArgv: [
        ...flags,
        ...(setsHeap ? [] : [`--max-old-space-size=${heapMegabytes}`]),
        '--v8-pool-size=1',
      ],
      serialization: 'advanced',
      onStderr: readLog,
      onExit: (failure) => {
        readLog('', true);
        for (const id of this.#calls.keys()) this.#settle(id, undefined, 'the process has exited');
        events.onExit(failure);
      },
      onMessage: (message) => {
        events.onResponse();
        if (message.type === 'result') return this.#settle(message.id, message.value, message.error);
        if (message.type === 'failed') return this.#child.explainExit(message.message);
        this.status = message.status;
        if (message.type !== 'ready') return;
        const { addresses, brokerIds } = message;
        this.addresses = addresses;
        logger.info(
          { event: 'supervisor.process_ready', process: index, pid: this.pid, brokerIds, addresses },
          'broker process ready',
        );
        events.onReady();
      },
    });
    this.#child.send({ type: 'start', plan, version: VERSION });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  probe(): void {
    this.#child.send({ type: 'probe', services: this.#deps.describeServices() });
  }

  stop(): void {
    this.#child.send({ type: 'stop' });
  }

  kill(reason: string): void {
    this.#child.kill(reason);
  }

  /** Runs an operation in the process, which must be ready. */
  call<Method extends keyof BrokerOperations>(
    timeoutMs: number,
    method: Method,
    ...args: Parameters<BrokerOperations[Method]>
  ): Promise<Awaited<ReturnType<BrokerOperations[Method]>>> {
    const id = this.#nextCallId++;
    const timer = this.#deps.clock.setTimer(timeoutMs, () =>
      this.#settle(id, undefined, `the process did not respond within ${timeoutMs} ms`),
    );
    const result = Promise.withResolvers<unknown>();
    this.#calls.set(id, { timer, result });
    this.#child.send({ type: 'call', id, method, args });
    return result.promise as Promise<never>;
  }

  #settle(id: number, value: unknown, error: string | undefined): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.timer.cancel();
    if (error === undefined) call?.result.resolve(value);
    else call?.result.reject(new Error(error));
  }
}

/** Returns a function that splits the stderr of a process into log lines and other output. */
export function splitLog(onLine: (line: string) => void, onOutput: (text: string) => void) {
  let rest = '';
  return (text: string, isLast = false): void => {
    const lines = (rest + text).split('\n');
    rest = lines.pop()!;
    let output = '';
    for (const line of lines) {
      if (line.startsWith('{"level":') && line.endsWith('}')) onLine(`${line}\n`);
      else output += `${line}\n`;
    }
    if (isLast || rest.length > MAX_LINE_LENGTH) [output, rest] = [output + rest, ''];
    if (output.trim() !== '') onOutput(output.trim().slice(0, MAX_OUTPUT_LENGTH));
  };
}

/** Returns the flags of Node.js, with their values, that a broker process takes from this process. */
export function listInheritedFlags(execArgv: readonly string[]): string[] {
  let flag = '';
  return execArgv.filter((argument) => {
    if (argument.startsWith('-')) flag = argument;
    return !PARENT_FLAG.test(flag);
  });
}
