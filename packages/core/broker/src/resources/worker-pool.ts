// Runs CPU-heavy, pure jobs on other cores.
//
// The pool has no queue of its own. If no thread can accept a job, the caller runs the job itself. The
// event loop therefore does part of the work, and no job waits for a thread to start. The pool adds a thread
// once it has declined enough work within a second, and stops a thread that has been idle.
//
//   (none) --declined work--> starting --> ready --idle--> (none)
//                                 |          +--exited--> (none); its unfinished jobs fail
//                                 +--exited--> (none); no thread starts for START_RETRY_MS
//
// The cost of a job is the number of compressed bytes that take as long to validate.
//
// Invariants:
// - There are at most `maxThreads` threads. A pool under light load has none.
// - A job waits for fewer than MAX_BACKLOG_JOBS jobs, whose total cost is below MAX_BACKLOG_COST.
// - Every accepted job is resolved or rejected exactly once.
import type { Clock, Timer } from '@moldau/runtime';
import type { ThreadEvents, WorkerThread } from '@moldau/runtime/node/worker-thread';

/** A thread needs a backlog to stay busy while the event loop does something else. */
const MAX_BACKLOG_COST = 512 * 1024;
const MAX_BACKLOG_JOBS = 8;
/** Declined work of this cost within LOAD_WINDOW_MS starts a thread. It takes 5 to 10% of a core. */
const START_COST = 16 * 1024 * 1024;
const LOAD_WINDOW_MS = 1000;
/** A thread stops after one to two of these intervals without a job. */
const IDLE_CHECK_MS = 15_000;
const START_RETRY_MS = 10 * 60_000;
/** With more threads than this, the event loop is the bottleneck. */
const MAX_DEFAULT_THREADS = 4;
/** A thread that recompresses can hold about this much garbage, so a small container gets fewer threads. */
const MEMORY_PER_DEFAULT_THREAD = 128 * 1024 * 1024;

/** Runs one job on the thread that `WorkerPool.find` has chosen. Rejects if the thread exits first. */
export type RunJob<Job, Result> = (job: Job, transfer: ArrayBuffer[]) => Promise<Result>;

export interface WorkerPoolOptions<Job, Result> {
  readonly maxThreads: number;
  readonly clock: Clock;
  readonly logger: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
  readonly startThread: (events: ThreadEvents<Result>) => WorkerThread<Job>;
}

interface PendingJob<Result> {
  readonly cost: number;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: Error) => void;
}

interface Member<Job, Result> {
  readonly thread: WorkerThread<Job>;
  readonly backlog: PendingJob<Result>[];
  backlogCost: number;
  isReady: boolean;
  /** True if the thread has started or has received a job since the last idle check. */
  wasUsed: boolean;
}

export class WorkerPool<Job, Result> {
  readonly #options: WorkerPoolOptions<Job, Result>;
  readonly #members = new Set<Member<Job, Result>>();
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #declinedCost = 0;
  #noStartBeforeMs = Number.NEGATIVE_INFINITY;
  #idleTimer: Timer | undefined;

  constructor(options: WorkerPoolOptions<Job, Result>) {
    this.#options = options;
  }

  /**
   * Finds the least busy thread with capacity. The caller must call the returned function immediately. If the
   * result is undefined, the caller runs the job itself.
   */
  find(cost: number): RunJob<Job, Result> | undefined {
    let best: Member<Job, Result> | undefined;
    for (const member of this.#members) {
      if (member.backlog.length > 0) member.thread.poll();
      const hasRoom = member.isReady && member.backlog.length < MAX_BACKLOG_JOBS;
      if (hasRoom && member.backlogCost < (best?.backlogCost ?? MAX_BACKLOG_COST)) best = member;
    }
    if (best === undefined) {
      if (this.#members.size < this.#options.maxThreads) this.#countDeclined(cost);
      return undefined;
    }
    const member = best;
    return (job, transfer) =>
      new Promise((resolve, reject) => {
        member.thread.post(job, transfer);
        member.backlog.push({ cost, resolve, reject });
        member.backlogCost += cost;
        member.wasUsed = true;
      });
  }

  /** Stops all threads. Their unfinished jobs fail. */
  async close(): Promise<void> {
    this.#noStartBeforeMs = Number.POSITIVE_INFINITY;
    this.#idleTimer?.cancel();
    await Promise.all([...this.#members].map((member) => this.#stop(member)));
  }

  #countDeclined(cost: number): void {
    const nowMs = this.#options.clock.monotonic();
    if (nowMs < this.#noStartBeforeMs || this.#members.values().some(({ isReady }) => !isReady)) return;
    if (nowMs - this.#windowStartMs > LOAD_WINDOW_MS) {
      this.#windowStartMs = nowMs;
      this.#declinedCost = 0;
    }
    this.#declinedCost += cost;
    if (this.#declinedCost < START_COST) return;
    this.#declinedCost = 0;
    try {
      this.#start();
    } catch (error) {
      this.#onStartFailed(error);
    }
  }

  #start(): void {
    const member: Member<Job, Result> = {
      thread: this.#options.startThread({
        onReady: () => void (member.isReady = true),
        onResult: (result) => {
          const { cost, resolve } = member.backlog.shift()!;
          member.backlogCost -= cost;
          resolve(result);
        },
        onExit: (cause) => this.#onExit(member, cause),
      }),
      backlog: [],
      backlogCost: 0,
      isReady: false,
      wasUsed: true,
    };
    this.#members.add(member);
    this.#scheduleIdleCheck();
  }

  #onExit(member: Member<Job, Result>, cause: unknown): void {
    const jobs = member.backlog.splice(0);
    for (const { reject } of jobs) reject(new Error('the worker thread exited', { cause }));
    const wasStopped = !this.#members.delete(member);
    if (wasStopped) return;
    if (!member.isReady) return this.#onStartFailed(cause);
    this.#options.logger.warn(
      { event: 'worker_thread.exited', err: cause, failedJobs: jobs.length },
      'worker thread exited unexpectedly, will be replaced',
    );
  }

  #onStartFailed(err: unknown): void {
    const { clock, logger } = this.#options;
    this.#noStartBeforeMs = clock.monotonic() + START_RETRY_MS;
    logger.warn({ event: 'worker_thread.start_failed', err }, 'worker thread failed to start, will retry');
  }

  #scheduleIdleCheck(): void {
    this.#idleTimer ??= this.#options.clock.setTimer(IDLE_CHECK_MS, () => {
      this.#idleTimer = undefined;
      for (const member of this.#members) {
        if (!member.wasUsed && member.backlog.length === 0) void this.#stop(member);
        member.wasUsed = false;
      }
      if (this.#members.size > 0) this.#scheduleIdleCheck();
    });
  }

  #stop(member: Member<Job, Result>): Promise<void> {
    this.#members.delete(member);
    return member.thread.stop();
  }
}

/**
 * Returns the maximum number of worker threads.
 * @param configured `moldau.worker.threads`
 * @param cores the number of cores that the process may use
 * @param memoryBytes the effective `moldau.memory.max.bytes`
 */
export function maxWorkerThreads(configured: number, cores: number, memoryBytes: number): number {
  if (configured >= 0) return configured;
  return Math.min(cores - 1, Math.floor(memoryBytes / MEMORY_PER_DEFAULT_THREAD), MAX_DEFAULT_THREADS);
}
