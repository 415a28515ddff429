import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import type { ThreadEvents } from '@moldau/runtime/node/worker-thread';
import { maxWorkerThreads, WorkerPool } from './worker-pool.ts';

const MB = 1024 * 1024;

/** A thread that doubles numbers. The test decides when a job finishes. */
class FakeThread {
  readonly events: ThreadEvents<number>;
  readonly jobs: number[] = [];
  /** The number of jobs that have finished, but whose results the event loop has not delivered. */
  undelivered = 0;
  isStopped = false;

  constructor(events: ThreadEvents<number>) {
    this.events = events;
  }

  post(job: number): void {
    this.jobs.push(job);
  }

  poll(): void {
    for (; this.undelivered > 0; this.undelivered--) this.events.onResult(this.jobs.shift()! * 2);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.events.onExit(new Error('stopped'));
  }
}

function setUp(maxThreads: number) {
  const clock = new SimulatedClock();
  const threads: FakeThread[] = [];
  const warnings: unknown[] = [];
  const pool = new WorkerPool<number, number>({
    maxThreads,
    clock,
    logger: { warn: (fields: unknown) => void warnings.push((fields as { event: string }).event) },
    startThread: (events) => threads[threads.push(new FakeThread(events)) - 1]!,
  });
  const overload = (): void => assert.equal(pool.find(16 * MB), undefined);
  const addThread = (): FakeThread => {
    overload();
    threads.at(-1)!.events.onReady();
    return threads.at(-1)!;
  };
  const run = (job: number, cost = 1) => pool.find(cost)?.(job, []);
  return { clock, threads, warnings, pool, overload, addThread, run };
}

describe('the worker pool', () => {
  it('defaults to one thread less than the cores, at most 4, and fewer with little memory', () => {
    assert.deepEqual(
      [1, 2, 16].map((cores) => maxWorkerThreads(-1, cores, 1024 * MB)),
      [0, 1, 4],
    );
    assert.deepEqual([maxWorkerThreads(0, 16, 512 * MB), maxWorkerThreads(8, 2, 64 * MB)], [0, 8]);
    assert.deepEqual(
      [64, 256].map((mb) => maxWorkerThreads(-1, 16, mb * MB)),
      [0, 2],
    );
  });

  it('starts no thread under light load', () => {
    const { clock, pool, threads } = setUp(2);
    for (let i = 0; i < 100; i++, clock.advance(100)) assert.equal(pool.find(MB), undefined);
    assert.deepEqual([threads.length, clock.pending], [0, 0]);
  });

  it('starts one thread at a time, up to the limit, and prefers the least busy', () => {
    const { threads, overload, addThread, run } = setUp(2);
    overload();
    overload();
    assert.equal(threads.length, 1);
    threads[0]!.events.onReady();
    void run(1, MB);
    addThread();
    void run(2, MB);
    overload();
    assert.equal(threads.length, 2);
    for (const thread of threads) thread.undelivered = 1;
    for (const [job, cost] of [100, 10, 20, 200, 5].entries()) void run(job, cost);
    assert.deepEqual(
      threads.map(({ jobs }) => jobs),
      [
        [0, 4],
        [1, 2, 3],
      ],
    );
  });

  it('declines a job if the backlog is full, until a job finishes', async () => {
    const { addThread, run } = setUp(1);
    const thread = addThread();
    const results = [1, 2, 3, 4, 5, 6, 7, 8].map((job) => run(job)!);
    assert.equal(run(9), undefined);
    thread.undelivered = 2;
    assert.notEqual(run(9), undefined);
    assert.deepEqual(await Promise.all(results.slice(0, 2)), [2, 4]);
  });

  it('fails the jobs of a thread that exits, and replaces the thread', async () => {
    const { threads, warnings, addThread, run } = setUp(1);
    addThread();
    const jobs = [run(1)!, run(2)!];
    threads[0]!.events.onExit(new Error('out of memory'));
    for (const job of jobs) await assert.rejects(job, /worker thread exited/);
    assert.deepEqual(warnings, ['worker_thread.exited']);
    const replacement = addThread();
    void run(3);
    assert.deepEqual([threads.length, replacement.jobs], [2, [3]]);
  });

  it('backs off if a thread fails to start', () => {
    const { clock, threads, warnings, overload } = setUp(1);
    overload();
    threads[0]!.events.onExit(new Error('no such file'));
    overload();
    assert.deepEqual([threads.length, warnings], [1, ['worker_thread.start_failed']]);
    clock.advance(10 * 60_000);
    overload();
    assert.equal(threads.length, 2);
  });

  it('stops a thread only after it has been idle', () => {
    const { clock, warnings, addThread, run } = setUp(1);
    const thread = addThread();
    void run(1);
    clock.advance(60_000);
    assert.equal(thread.isStopped, false);
    thread.undelivered = 1;
    thread.poll();
    clock.advance(30_000);
    assert.deepEqual([thread.isStopped, clock.pending, warnings], [true, 0, []]);
  });

  it('starts no thread after it is closed', async () => {
    const { pool, threads, overload, addThread, run } = setUp(1);
    addThread();
    await Promise.all([assert.rejects(run(1)!), pool.close()]);
    overload();
    assert.deepEqual(
      threads.map(({ isStopped }) => isStopped),
      [true],
    );
  });
});
