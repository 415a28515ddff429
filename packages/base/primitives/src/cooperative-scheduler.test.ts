import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CooperativeScheduler } from './cooperative-scheduler.ts';

/** A clock that advances as work is done, with an event loop that the test steps manually. */
class ManualClock {
  #nowMs = 0;
  #deferred: (() => void)[] = [];

  monotonic(): number {
    return this.#nowMs;
  }

  defer(callback: () => void): void {
    this.#deferred.push(callback);
  }

  work(ms: number): void {
    this.#nowMs += ms;
  }

  /** Runs one event loop iteration. Returns false if there was nothing to run. */
  async runIteration(): Promise<boolean> {
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const callback of deferred) {
      callback();
      // Drain microtasks before the next callback, as Node.js does.
      for (let i = 0; i < 5; i++) await Promise.resolve();
    }
    return deferred.length > 0;
  }
}

function setUp(): { clock: ManualClock; scheduler: CooperativeScheduler; log: string[] } {
  const clock = new ManualClock();
  return { clock, scheduler: new CooperativeScheduler(clock, 2), log: [] };
}

/** Runs a task whose steps take 1 ms each. */
async function work(
  { clock, scheduler, log }: ReturnType<typeof setUp>,
  owner: object,
  name: string,
  steps: number,
) {
  for (let step = 1; step <= steps; step++) {
    const yielded = scheduler.yieldIfNeeded(owner);
    if (yielded !== undefined) await yielded;
    clock.work(1);
    log.push(`${name}${step}`);
  }
}

test('a short task never yields', async () => {
  const fixture = setUp();
  await work(fixture, {}, 'a', 2);
  assert.deepEqual(fixture.log, ['a1', 'a2']);
  assert.equal(fixture.scheduler.waiting, 0);
});

test('a long task yields to the event loop after each slice', async () => {
  const fixture = setUp();
  const done = work(fixture, {}, 'a', 6);
  const perIteration: number[] = [fixture.log.length];
  while (await fixture.clock.runIteration()) perIteration.push(fixture.log.length);
  await done;
  assert.deepEqual(perIteration, [2, 4, 6, 6]);
});

test('forEach visits each item once, in order, across slices', async () => {
  const { clock, scheduler, log } = setUp();
  const done = scheduler.forEach({}, 'abcde', (item) => {
    clock.work(1);
    log.push(item);
  });
  const perIteration: string[] = [log.join('')];
  while (await clock.runIteration()) perIteration.push(log.join(''));
  await done;
  assert.deepEqual(perIteration, ['ab', 'abcd', 'abcde', 'abcde']);
});

test('an owner with many tasks does not starve other owners', async () => {
  const fixture = setUp();
  const greedy = {};
  const tasks = ['a', 'b', 'c'].map((name) => work(fixture, greedy, name, 4));
  tasks.push(work(fixture, {}, 'z', 4));
  while (await fixture.clock.runIteration()) {
    // Run until no task is waiting.
  }
  await Promise.all(tasks);
  const order = fixture.log.filter((_, index) => index % 2 === 0).map((entry) => entry[0]);
  assert.deepEqual(order, ['a', 'a', 'z', 'b', 'z', 'c', 'b', 'c']);
});
