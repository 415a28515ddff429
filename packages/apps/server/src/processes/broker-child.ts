// The supervisor's handle of one broker process (broker-process.ts): its IPC messages and its log.
//
//   supervisor --start, probe, call, stop--> process
//              <--ready, status, result, failed--
//              <--stderr: JSON lines--
//
// Invariants:
// - Every call settles: with its result, at its timeout, or when the process exits.
// - The process is killed if the supervisor exits first.
// - The log gets only whole JSON lines. Other output, such as a stack trace, becomes a field of one.
import { type ChildProcess, fork } from 'node:child_process';
import type { withDynamicConfigs } from '@moldau/broker/config';
import type { ServiceFacts } from '@moldau/broker/health';
import type { Address, Timer } from '@moldau/runtime';
import { killIfOrphaned, sendToChild } from '@moldau/runtime/node/child-program';
import { programPath } from '../program-path.ts';
import { VERSION } from '../version.ts';
import type { BrokerOperations, HostDeps } from '../brokers/broker-host.ts';
import type { ProcessPlan } from './process-plan.ts';
import type { ProcessEvents, SupervisedProcess } from './process-group.ts';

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

/** The processes that have not exited. */
const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export class BrokerChild implements SupervisedProcess {
  /** Empty until the process is ready. */
  addresses: readonly Address[] = [];
  /** The response to the latest probe. Undefined until the process is ready. */
  status: ProcessStatus | undefined;
  readonly #child: ChildProcess;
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
    // Only one process can listen on the debugger's port.
    const flags = process.execArgv.filter((flag) => !flag.startsWith('--inspect'));
    const setsHeap = /--max.old.space.size/.test(`${flags.join(' ')} ${process.env['NODE_OPTIONS']}`);
    const child = (this.#child = fork(programPath('broker-process'), {
      // With more V8 threads than cores, a major garbage collection starves the event loop.
      execArgv: [
        ...flags,
        ...(setsHeap ? [] : [`--max-old-space-size=${heapMegabytes}`]),
        '--v8-pool-size=1',
      ],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      serialization: 'advanced',
    }));
    running.add(child);
    killIfOrphaned(child);
    const readLog = splitLog(
      (line) => log.write(line),
      (output) =>
        logger.warn(
          { event: 'supervisor.process_output', process: index, output },
          'broker process wrote to stderr',
        ),
    );
    child.stderr?.setEncoding('utf8').on('data', (text: string) => readLog(text));
    let failure: string | undefined;
    const onExit = (reason: string | undefined): void => {
      if (!running.delete(child)) return;
      readLog('', true);
      for (const id of this.#calls.keys()) this.#settle(id, undefined, 'the process has exited');
      events.onExit(failure ?? reason);
    };
    child.on('error', (error) => onExit(error.message));
    child.once('close', (code, signal) => onExit(signal ?? (code === 0 ? undefined : `exit code ${code}`)));
    child.on('message', (message: ChildMessage) => {
      if (!running.has(child)) return;
      events.onResponse();
      if (message.type === 'result') return this.#settle(message.id, message.value, message.error);
      if (message.type === 'failed') return void (failure = message.message);
      this.status = message.status;
      if (message.type !== 'ready') return;
      const { addresses, brokerIds } = message;
      this.addresses = addresses;
      logger.info(
        { event: 'supervisor.process_ready', process: index, pid: child.pid, brokerIds, addresses },
        'broker process ready',
      );
      events.onReady();
    });
    this.#send({ type: 'start', plan, version: VERSION });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  probe(): void {
    this.#send({ type: 'probe', services: this.#deps.describeServices() });
  }

  stop(): void {
    this.#send({ type: 'stop' });
  }

  kill(): void {
    this.#child.kill('SIGKILL');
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
    this.#send({ type: 'call', id, method, args });
    return result.promise as Promise<never>;
  }

  #settle(id: number, value: unknown, error: string | undefined): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.timer.cancel();
    if (error === undefined) call?.result.resolve(value);
    else call?.result.reject(new Error(error));
  }

  #send(message: SupervisorMessage): void {
    sendToChild(this.#child, message);
  }
}
