import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '@moldau/runtime';
import { Turns } from './turns.ts';

/** A clock that advances as work is done, with an event loop that the test steps manually. */
class WorkingClock implements Pick<Clock, 'monotonic' | 'defer'> {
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
  async pass(): Promise<boolean> {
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

function scene(): { clock: WorkingClock; turns: Turns; log: string[] } {
  const clock = new WorkingClock();
  return { clock, turns: new Turns(clock as unknown as Clock, 2), log: [] };
}

/** Runs a task whose steps take 1 ms each. */
async function work(
  { clock, turns, log }: ReturnType<typeof scene>,
  owner: object,
  name: string,
  pieces: number,
) {
  for (let piece = 1; piece <= pieces; piece++) {
    const pause = turns.pause(owner);
    if (pause !== undefined) await pause;
    clock.work(1);
    log.push(`${name}${piece}`);
  }
}

test('a short task never yields', async () => {
  const all = scene();
  await work(all, {}, 'a', 2);
  assert.deepEqual(all.log, ['a1', 'a2']);
  assert.equal(all.turns.waiting, 0);
});

test('a long task yields to the event loop after each slice', async () => {
  const all = scene();
  const done = work(all, {}, 'a', 6);
  const perPass: number[] = [all.log.length];
  while (await all.clock.pass()) perPass.push(all.log.length);
  await done;
  assert.deepEqual(perPass, [2, 4, 6, 6]);
});

test('forEach visits each item once, in order, across slices', async () => {
  const { clock, turns, log } = scene();
  const done = turns.each({}, 'abcde', (item) => {
    clock.work(1);
    log.push(item);
  });
  const perPass: string[] = [log.join('')];
  while (await clock.pass()) perPass.push(log.join(''));
  await done;
  assert.deepEqual(perPass, ['ab', 'abcd', 'abcde', 'abcde']);
});

test('an owner with many tasks does not starve other owners', async () => {
  const all = scene();
  const greedy = {};
  const works = ['a', 'b', 'c'].map((name) => work(all, greedy, name, 4));
  works.push(work(all, {}, 'z', 4));
  while (await all.clock.pass()) {
    // Run until no task is waiting.
  }
  await Promise.all(works);
  const order = all.log.filter((_, index) => index % 2 === 0).map((entry) => entry[0]);
  assert.deepEqual(order, ['a', 'a', 'z', 'b', 'z', 'c', 'b', 'c']);
});
