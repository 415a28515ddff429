// Runs jobs in a worker thread. node:worker_threads is loaded with the first thread.
//
//   main thread:    startWorkerThread  --- job, job ... --->           worker thread: serveJobs
//                                      <-- READY, result, result ... --
//
// Invariants:
// - Results arrive in the order of the jobs.
// - Only a thread that has unfinished jobs keeps the process alive.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { MessagePort, ResourceLimits } from 'node:worker_threads';

const READY = 'ready';

export interface ThreadEvents<Result> {
  onReady(): void;
  /** Reports the result of the oldest unfinished job. */
  onResult(result: Result): void;
  /** The last event of a thread. */
  onExit(cause: unknown): void;
}

export interface WorkerThread<Job> {
  /** Sends a job. The buffers in `transfer` move to the thread. */
  post(job: Job, transfer: ArrayBuffer[]): void;
  /** Reports the results that are ready, without waiting for the event loop to deliver them. */
  poll(): void;
  stop(): Promise<void>;
}

export interface ThreadUsage {
  /** The CPU time of the thread since its start, in milliseconds. */
  readonly cpuMs: number;
  readonly heapBytes: number;
}

export interface MeasuredThread<Job> extends WorkerThread<Job> {
  /** Resolves to undefined if the thread has exited, or if Node.js is older than 22.19. */
  usage(): Promise<ThreadUsage | undefined>;
}

/** Starts a thread that runs `file`, which must call `serveJobs`. */
export function startWorkerThread<Job, Result>(
  file: string,
  events: ThreadEvents<Result>,
  resourceLimits: ResourceLimits,
): MeasuredThread<Job> {
  const { MessageChannel, receiveMessageOnPort, Worker } = process.getBuiltinModule('node:worker_threads');
  // A Worker's own port cannot be read synchronously, so the thread gets a separate channel.
  const { port1: port, port2: workerPort } = new MessageChannel();
  const worker = new Worker(file, {
    workerData: workerPort,
    transferList: [workerPort],
    // Options of the host program, such as `--import` or `--eval`, do not apply to the thread.
    execArgv: [],
    resourceLimits,
  });
  let unfinished = 0;
  let failure: unknown;
  const onMessage = (message: unknown): void => {
    if (message === READY) return events.onReady();
    if (--unfinished === 0) worker.unref();
    events.onResult(message as Result);
  };
  const poll = (): void => {
    for (let next; (next = receiveMessageOnPort(port)) !== undefined;) onMessage(next.message);
  };
  port.on('message', onMessage).unref();
  worker.on('error', (error) => (failure = error));
  worker.on('exit', (code) => {
    poll();
    port.close();
    events.onExit(failure ?? new Error(`the thread exited with code ${code}`));
  });
  worker.unref();
  return {
    post(job, transfer) {
      port.postMessage(job, transfer);
      if (unfinished++ === 0) worker.ref();
    },
    poll,
    async usage() {
      try {
        const [cpu, heap] = await Promise.all([worker.cpuUsage(), worker.getHeapStatistics()]);
        return { cpuMs: (cpu.user + cpu.system) / 1000, heapBytes: heap.used_heap_size };
      } catch {
        return undefined;
      }
    },
    stop: async () => void (await worker.terminate()),
  };
}

/** Runs in the worker thread. If `run` throws, the thread exits. */
export function serveJobs(run: (job: never) => unknown): void {
  const port = process.getBuiltinModule('node:worker_threads').workerData as MessagePort;
  port.on('message', (job: unknown) => port.postMessage(run(job as never)));
  port.postMessage(READY);
}

/**
 * Returns the path of a thread's program, in the source tree or in a bundle. The program must be listed in
 * tools/bundle-package.ts.
 *
 * @param moduleUrl the `import.meta.url` of a module in the program's directory
 * @param name the program's file name, without the extension
 */
export function siblingProgram(moduleUrl: string, name: string): string {
  // In the CommonJS build, `import.meta.url` is a path.
  const directory = dirname(moduleUrl.startsWith('file:') ? fileURLToPath(moduleUrl) : moduleUrl);
  return join(directory, `${name}.${moduleUrl.endsWith('.ts') ? 'ts' : 'js'}`);
}
