import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { NodeClock } from '@moldau/runtime/node';
import {
  type MeasuredThread,
  siblingProgram,
  type ThreadEvents,
  type ThreadUsage,
} from '@moldau/runtime/node/worker-thread';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { GuardedWorker, type WorkerLimits } from './guarded-worker.ts';

const LIMITS: WorkerLimits = {
  maxJobCpuMs: 1000,
  maxHeapMb: 32,
  maxQueuedJobs: 6,
  maxQueuedBytes: 100,
  idleMs: 5000,
};

/** A thread whose events and resource usage the test controls. */
class ScriptedThread implements MeasuredThread<string> {
  readonly events: ThreadEvents<string>;
  readonly jobs: string[] = [];
  used: ThreadUsage = { cpuMs: 0, heapBytes: 0 };
  isStopped = false;

  constructor(events: ThreadEvents<string>) {
    this.events = events;
  }

  post(job: string): void {
    this.jobs.push(job);
  }

  poll(): void {}

  usage(): Promise<ThreadUsage> {
    return Promise.resolve(this.used);
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return Promise.resolve();
  }
}

class Fixture {
  readonly clock = new SimulatedClock();
  readonly threads: ScriptedThread[] = [];
  readonly worker = new GuardedWorker<string, string>({
    program: '',
    clock: this.clock,
    limits: LIMITS,
    startThread: (_, events) => {
      this.threads.push(new ScriptedThread(events as ThreadEvents<string>));
      return this.thread as MeasuredThread<never>;
    },
  });

  get thread(): ScriptedThread {
    return this.threads.at(-1)!;
  }

  /** Resolves to the result, or to the name of the error. A job's first letter is its owner. */
  run(job: string, bytes = 1): Promise<string> {
    return this.worker.run(job, { owner: job[0]!, bytes }).catch((error: Error) => error.name);
  }

  /** Lets time pass while the thread uses a fraction of a core. */
  async elapse(ms: number, cpuFraction: number): Promise<void> {
    for (let elapsed = 0; elapsed < ms; elapsed += 100) {
      this.thread.used = { ...this.thread.used, cpuMs: this.thread.used.cpuMs + 100 * cpuFraction };
      this.clock.advance(100);
      await setImmediate();
    }
  }
}

void test('starts the thread with the first job, and stops it when idle', async () => {
  const fixture = new Fixture();
  assert.equal(fixture.threads.length, 0);
  const result = fixture.run('a');
  fixture.thread.events.onReady();
  fixture.thread.events.onResult('done');
  assert.equal(await result, 'done');
  fixture.clock.advance(LIMITS.idleMs - 1);
  assert.equal(fixture.thread.isStopped, false);
  fixture.clock.advance(1);
  assert.equal(fixture.thread.isStopped, true);
  void fixture.run('b');
  assert.equal(fixture.threads.length, 2);
});

void test('fails only the job that exceeds the CPU limit, and replaces the thread', async () => {
  const fixture = new Fixture();
  const results = [fixture.run('a'), fixture.run('b')];
  const first = fixture.thread;
  first.events.onReady();
  await fixture.elapse(1200, 1);
  assert.equal(first.isStopped, true);
  first.events.onResult('late');
  first.events.onExit(new Error('terminated'));
  fixture.thread.events.onReady();
  fixture.thread.events.onResult('done');
  assert.deepEqual(await Promise.all(results), ['JobLimitError', 'done']);
});

void test('does not count the startup, a starved machine or a jump of the clock against a job', async () => {
  const fixture = new Fixture();
  const result = fixture.run('a');
  await fixture.elapse(5000, 1);
  fixture.thread.events.onReady();
  await fixture.elapse(9000, 0.1);
  fixture.clock.advance(3_600_000);
  await setImmediate();
  fixture.thread.events.onResult('done');
  assert.equal(await result, 'done');
});

void test('fails a job as retriable if it gets almost no CPU time', async () => {
  const fixture = new Fixture();
  const result = fixture.run('a');
  fixture.thread.events.onReady();
  await fixture.elapse(31_000, 0.01);
  assert.equal(await result, 'WorkerBusyError');
});

void test('enforces the heap limit if V8 does not', async () => {
  const fixture = new Fixture();
  const result = fixture.run('a');
  fixture.thread.events.onReady();
  fixture.thread.used = { cpuMs: 0, heapBytes: 100 * 2 ** 20 };
  await fixture.elapse(100, 0);
  assert.equal(await result, 'JobLimitError');
});

void test('serves owners round-robin, and lets one owner fill only half of the queue', async () => {
  const fixture = new Fixture();
  for (const job of ['a1', 'a2', 'a3', 'a4']) void fixture.run(job);
  assert.equal(await fixture.run('a5'), 'WorkerBusyError');
  void fixture.run('b1', 50);
  assert.equal(await fixture.run('b2'), 'WorkerBusyError');
  for (const job of ['c1', 'd1']) void fixture.run(job);
  assert.equal(await fixture.run('e1'), 'WorkerBusyError');
  fixture.thread.events.onReady();
  for (let count = 0; count < 6; count++) fixture.thread.events.onResult('done');
  assert.deepEqual(fixture.thread.jobs, ['a1', 'a2', 'b1', 'c1', 'd1', 'a3', 'a4']);
});

void test('fails all jobs if the thread cannot start, or if the worker is closed', async () => {
  const fixture = new Fixture();
  const results = [fixture.run('a'), fixture.run('b')];
  fixture.thread.events.onExit(new Error('no such file'));
  results.push(fixture.run('c'), fixture.run('d'));
  await fixture.worker.close();
  results.push(fixture.run('e'));
  assert.deepEqual(await Promise.all(results), [
    'Error',
    'Error',
    'WorkerBusyError',
    'WorkerBusyError',
    'WorkerBusyError',
  ]);
  assert.deepEqual(
    fixture.threads.map(({ isStopped }) => isStopped),
    [true, true],
  );
});

for (const [job, limits, message] of [
  ['spin', { maxJobCpuMs: 100 }, /100 ms of CPU time/],
  ['allocate', { maxJobCpuMs: 60_000 }, /32 MB of memory/],
] as const)
  void test(`stops a real thread that runs the job "${job}"`, async (context) => {
    const worker = new GuardedWorker<string, string>({
      program: siblingProgram(import.meta.url, '../../test-support/runaway-worker'),
      clock: new NodeClock(),
      limits: { ...LIMITS, ...limits },
    });
    context.after(() => worker.close());
    await assert.rejects(worker.run(job, { owner: 'a', bytes: 1 }), { name: 'JobLimitError', message });
  });
