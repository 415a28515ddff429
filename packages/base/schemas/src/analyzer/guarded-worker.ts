// Runs untrusted jobs in one worker thread, one at a time, with limits on CPU time and memory.
//
//   (none) --job--> starting --> ready --idle, job exceeds a limit, or thread exits--> (none)
//                       +--exits--> (none); all waiting jobs fail
//
// The time limit counts the thread's CPU time, which is sampled while a job runs. Neither the thread's
// startup, nor an overloaded machine, nor a jump of the clock counts against a job.
//
// The broker's WorkerPool has the opposite policy. Its jobs are trusted, and run on the event loop if no
// thread is free.
//
// Invariants:
// - A job never runs on the caller's thread.
// - Every job is resolved or rejected exactly once. A job that exceeds a limit fails alone.
// - Waiting jobs are served round-robin by owner. One owner can fill at most half of the queue.

import { FairQueue } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { type MeasuredThread, startWorkerThread } from '@moldau/runtime/node/worker-thread';

const SAMPLE_INTERVAL_MS = 100;
/** A job that gets less than this fraction of a core fails with WorkerBusyError instead of running on. */
const MIN_CPU_FRACTION = 1 / 30;
const YOUNG_GENERATION_MB = 16;

export interface WorkerLimits {
  /** The CPU time of one job, in milliseconds. A job can exceed it by two sample intervals. */
  readonly maxJobCpuMs: number;
  /** The heap of the thread, including its caches, in MiB. */
  readonly maxHeapMb: number;
  readonly maxQueuedJobs: number;
  readonly maxQueuedBytes: number;
  /** The thread stops after this many milliseconds without a job. */
  readonly idleMs: number;
}

export interface GuardedWorkerOptions {
  /** The path of a program that calls `serveJobs`. See `siblingProgram`. */
  readonly program: string;
  readonly clock: Clock;
  readonly limits: WorkerLimits;
  /** Default: startWorkerThread. */
  readonly startThread?: typeof startWorkerThread;
}

interface PendingJob<Job, Result> {
  readonly job: Job;
  readonly owner: string | object;
  readonly bytes: number;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: Error) => void;
}

export class GuardedWorker<Job, Result> {
  readonly #options: GuardedWorkerOptions;
  readonly #queue = new FairQueue<PendingJob<Job, Result>>();
  readonly #queuedBytesByOwner = new Map<string | object, number>();
  #queuedBytes = 0;
  #thread: MeasuredThread<Job> | undefined;
  #isReady = false;
  #running: PendingJob<Job, Result> | undefined;
  /** The next sample if a job is running, and the idle timeout otherwise. */
  #timer: Timer | undefined;
  #stopped: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(options: GuardedWorkerOptions) {
    this.#options = options;
  }

  /**
   * Runs a job. Rejects with JobLimitError, with WorkerBusyError, or with another error if the program throws
   * or cannot start.
   *
   * @param options.owner identifies the client
   * @param options.bytes the approximate size of the job
   */
  run(job: Job, options: { readonly owner: string | object; readonly bytes: number }): Promise<Result> {
    const { owner, bytes } = options;
    if (this.#isClosed) return Promise.reject(new WorkerBusyError('the process is shutting down'));
    const { maxQueuedJobs, maxQueuedBytes } = this.#options.limits;
    const isFull =
      this.#queue.size >= maxQueuedJobs ||
      this.#queuedBytes >= maxQueuedBytes ||
      this.#queue.countFor(owner) >= maxQueuedJobs / 2 ||
      (this.#queuedBytesByOwner.get(owner) ?? 0) >= maxQueuedBytes / 2;
    if (isFull) return Promise.reject(new WorkerBusyError('too many jobs are waiting'));
    return new Promise((resolve, reject) => {
      this.#queue.add(owner, { job, owner, bytes, resolve, reject });
      this.#countQueued(owner, bytes);
      this.#runNext();
    });
  }

  /** Stops the thread. Unfinished jobs fail with WorkerBusyError. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#failAll(new WorkerBusyError('the process is shutting down'));
    await this.#stopped;
  }

  #countQueued(owner: string | object, bytes: number): void {
    this.#queuedBytes += bytes;
    if (this.#queue.countFor(owner) === 0) this.#queuedBytesByOwner.delete(owner);
    else this.#queuedBytesByOwner.set(owner, (this.#queuedBytesByOwner.get(owner) ?? 0) + bytes);
  }

  #dequeue(): PendingJob<Job, Result> | undefined {
    const pending = this.#queue.next();
    if (pending !== undefined) this.#countQueued(pending.owner, -pending.bytes);
    return pending;
  }

  #runNext(): void {
    if (this.#running !== undefined) return;
    this.#timer?.cancel();
    const pending = this.#dequeue();
    if (pending === undefined) {
      if (this.#thread !== undefined)
        this.#timer = this.#options.clock.setTimer(this.#options.limits.idleMs, () => this.#stopThread());
      return;
    }
    this.#running = pending;
    try {
      // The job is posted before the thread is ready, because only a thread with a job keeps the process
      // alive.
      (this.#thread ??= this.#startThread()).post(pending.job, []);
    } catch (cause) {
      return this.#failAll(new Error('the worker thread did not accept the job', { cause }));
    }
    if (this.#isReady) this.#watch();
  }

  #startThread(): MeasuredThread<Job> {
    const { program, limits, startThread = startWorkerThread } = this.#options;
    const thread: MeasuredThread<Job> = startThread<Job, Result>(
      program,
      {
        onReady: () => {
          if (thread !== this.#thread) return;
          this.#isReady = true;
          this.#watch();
        },
        onResult: (result) => {
          if (thread !== this.#thread) return;
          this.#running?.resolve(result);
          this.#running = undefined;
          this.#runNext();
        },
        onExit: (cause) => {
          if (thread === this.#thread) this.#onExit(cause);
        },
      },
      { maxOldGenerationSizeMb: limits.maxHeapMb, maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    );
    return thread;
  }

  #onExit(cause: unknown): void {
    if (!this.#isReady) return this.#failAll(new Error('the worker thread failed to start', { cause }));
    const isOutOfMemory = (cause as { code?: unknown } | undefined)?.code === 'ERR_WORKER_OUT_OF_MEMORY';
    this.#failRunning(isOutOfMemory ? this.#heapError() : new Error('the worker thread exited', { cause }));
  }

  /** Samples the thread until the running job ends or exceeds a limit. */
  #watch(): void {
    const { clock, limits } = this.#options;
    const pending = this.#running;
    const thread = this.#thread!;
    let samples = 0;
    let firstCpuMs: number | undefined;
    const sample = async (): Promise<void> => {
      const usage = await thread.usage();
      // If the event loop was blocked, the result can be waiting.
      thread.poll();
      if (this.#running !== pending) return;
      const elapsedMs = ++samples * SAMPLE_INTERVAL_MS;
      firstCpuMs ??= usage?.cpuMs;
      const cpuMs = usage === undefined ? elapsedMs : usage.cpuMs - firstCpuMs!;
      if (cpuMs > limits.maxJobCpuMs)
        this.#failRunning(new JobLimitError(`${limits.maxJobCpuMs} ms of CPU time`));
      // `--max-old-space-size` overrides the limit that V8 enforces for the thread.
      else if ((usage?.heapBytes ?? 0) > (limits.maxHeapMb + YOUNG_GENERATION_MB) * 2 ** 20)
        this.#failRunning(this.#heapError());
      else if (elapsedMs * MIN_CPU_FRACTION > limits.maxJobCpuMs)
        this.#failRunning(new WorkerBusyError('the machine is overloaded'));
      else schedule();
    };
    const schedule = (): void => {
      this.#timer = clock.setTimer(SAMPLE_INTERVAL_MS, () => void sample());
    };
    schedule();
  }

  #heapError(): JobLimitError {
    return new JobLimitError(`${this.#options.limits.maxHeapMb} MB of memory`);
  }

  #failRunning(error: Error): void {
    this.#running?.reject(error);
    this.#running = undefined;
    this.#stopThread();
    this.#runNext();
  }

  #failAll(error: Error): void {
    for (let pending; (pending = this.#dequeue()) !== undefined;) pending.reject(error);
    this.#failRunning(error);
  }

  #stopThread(): void {
    this.#timer?.cancel();
    this.#stopped = Promise.all([this.#stopped, this.#thread?.stop()]).then(() => undefined);
    this.#thread = undefined;
    this.#isReady = false;
  }
}

/** The job needs too much CPU time or memory. A retry would fail too. */
export class JobLimitError extends Error {
  override readonly name = 'JobLimitError';
  /** The limit with its unit, such as "2000 ms of CPU time". */
  readonly limit: string;

  constructor(limit: string) {
    super(`the job needs more than ${limit}`);
    this.limit = limit;
  }
}

/** The job failed for a reason other than its content. The caller can retry. */
export class WorkerBusyError extends Error {
  override readonly name = 'WorkerBusyError';
}
