import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { Watchers } from './watchers.ts';

/** Waits for a time, which changes after 100 ms. Returns the result and the duration. */
async function wait(before: number | undefined, after: number | undefined | 'abort') {
  const simulation = SimulatedScheduler.fromSeed(1);
  const { clock } = simulation;
  const startMs = clock.now();
  const watchers = new Watchers();
  const controller = new AbortController();
  let delayMs = before;
  const change = clock.setTimer(100, () => {
    if (after === 'abort') controller.abort();
    else delayMs = after;
    watchers.notify();
  });
  const readTimeMs = () => (delayMs === undefined ? undefined : startMs + delayMs);
  const isReached = await simulation.run(watchers.waitForTime(clock, readTimeMs, controller.signal));
  change.cancel();
  assert.deepEqual([clock.nextDue, getEventListeners(controller.signal, 'abort')], [undefined, []]);
  return [isReached, clock.now() - startMs];
}

test('waits until the time, or until a distant time is five seconds away', async () => {
  assert.deepEqual(await wait(0, 0), [true, 0]);
  assert.deepEqual(await wait(300, 300), [true, 300]);
  assert.deepEqual(await wait(60_000, 60_000), [false, 55_000]);
});

test('notices a jump of the wall clock within five seconds', async () => {
  const simulation = SimulatedScheduler.fromSeed(1);
  const { clock } = simulation;
  const timeMs = clock.now() + 60_000;
  const waiting = new Watchers().waitForTime(clock, () => timeMs, new AbortController().signal);
  clock.jump(60_000);
  assert.deepEqual([await simulation.run(waiting), clock.now() - timeMs], [true, 5000]);
});

test('ends early if the time moves forward or the signal is aborted, but not if it is postponed', async () => {
  assert.deepEqual(await wait(300, 50), [true, 100]);
  assert.deepEqual(await wait(300, 200), [false, 100]);
  assert.deepEqual(await wait(undefined, 200), [false, 100]);
  assert.deepEqual(await wait(300, 'abort'), [false, 100]);
  assert.deepEqual(await wait(300, undefined), [false, 300]);
});
