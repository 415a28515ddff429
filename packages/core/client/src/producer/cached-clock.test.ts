import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Clock } from '@moldau/runtime';

import { CachedClock } from './cached-clock.ts';

function createFixture() {
  const state = { now: 1000, readings: 0, deferred: [] as (() => void)[] };
  const clock = {
    now: () => {
      state.readings++;
      return state.now;
    },
    defer: (callback: () => void) => void state.deferred.push(callback),
  } as unknown as Clock;
  return {
    state,
    time: new CachedClock(clock),
    endTick: () => state.deferred.splice(0).forEach((callback) => callback()),
  };
}

test('shares one reading within a tick', () => {
  const { state, time } = createFixture();
  for (let record = 0; record < 5; record++) assert.equal(time.now(), 1000);
  assert.equal(state.readings, 1);
  assert.equal(state.deferred.length, 1);
});

test('reads the clock again in the next tick', () => {
  const { state, time, endTick } = createFixture();
  time.now();
  endTick();
  state.now = 60_000;
  assert.equal(time.now(), 60_000);
});

test('reads the clock again every 16 records in a long tick', () => {
  const { state, time } = createFixture();
  const times = Array.from({ length: 33 }, () => {
    state.now++;
    return time.now();
  });
  assert.ok(times.every((timestamp, record) => 1001 + record - timestamp < 16));
  assert.equal(state.readings, 3);
});
