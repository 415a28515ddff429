// Implements the threads of a WorkerPool with node:worker_threads. That module is loaded with the first
// thread.
//
//   main thread:    startWorkerThread  --- job, job ... --->           worker thread: serveJobs
//                                      <-- READY, result, result ... --
//
// Invariants:
// - Results arrive in the order of the jobs.
// - Only a thread that has unfinished jobs keeps the process alive.
import type { MessagePort } from 'node:worker_threads';
import type { ThreadEvents, WorkerThread } from './worker-pool.ts';

const READY = 'ready';
/** Jobs allocate little on the heap. V8's default would let each thread grow by tens of MB. */
const YOUNG_GENERATION_MB = 2;

/** Starts a thread that runs `file`, which must call `serveJobs`. */
export function startWorkerThread<Job, Result>(
  file: string,
  events: ThreadEvents<Result>,
): WorkerThread<Job> {
  const { MessageChannel, receiveMessageOnPort, Worker } = process.getBuiltinModule('node:worker_threads');
  // A Worker's own port cannot be read synchronously, so the thread gets a separate channel.
  const { port1: port, port2: workerPort } = new MessageChannel();
  const worker = new Worker(file, {
    workerData: workerPort,
    transferList: [workerPort],
    // Options of the host program, such as `--import` or `--eval`, do not apply to the thread.
    execArgv: [],
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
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
    stop: async () => void (await worker.terminate()),
  };
}

/** Runs in the worker thread. If `run` throws, the thread exits. */
export function serveJobs(run: (job: never) => unknown): void {
  const port = process.getBuiltinModule('node:worker_threads').workerData as MessagePort;
  port.on('message', (job: unknown) => port.postMessage(run(job as never)));
  port.postMessage(READY);
}
