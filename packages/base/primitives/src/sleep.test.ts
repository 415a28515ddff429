import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { it } from 'node:test';

import { sleep, type TimerSource } from './sleep.ts';

function createClock(): TimerSource & { readonly timers: Map<number, () => void> } {
  const timers = new Map<number, () => void>();
  return {
    timers,
    setTimer(ms, callback) {
      timers.set(ms, callback);
      return { cancel: () => void timers.delete(ms) };
    },
  };
}

it('resolves when the timer fires, and removes its listener', async () => {
  const clock = createClock();
  const { signal } = new AbortController();
  const slept = sleep(clock, 50, signal);
  assert.equal(await Promise.race([slept, Promise.resolve('pending')]), 'pending');
  clock.timers.get(50)!();
  await slept;
  assert.equal(getEventListeners(signal, 'abort').length, 0);
});

it('resolves and cancels the timer when a signal is aborted before or during the delay', async () => {
  const clock = createClock();
  const controller = new AbortController();
  const slept = sleep(clock, 50, undefined, controller.signal);
  controller.abort();
  await slept;
  await sleep(clock, 60, controller.signal);
  assert.equal(clock.timers.size, 0);
});
