import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BusyLoopDetector, CALLBACKS_PER_RESULT, MAX_CALLBACKS_PER_MINUTE } from './busy-loop-detector.ts';
import { MINUTE, simulate } from './world.ts';

/** Returns a function that reports callbacks, and the results that they have produced. */
function setUp() {
  let total = 0;
  const detector = new BusyLoopDetector(() => total);
  return (nowMs: number, callbacks: number, results = 0): void => {
    total += results;
    detector.check(nowMs, callbacks);
  };
}

test('limits the callbacks without results in each minute', () => {
  const report = setUp();
  report(0, MAX_CALLBACKS_PER_MINUTE);
  report(MINUTE, MAX_CALLBACKS_PER_MINUTE);
  assert.throws(() => report(2 * MINUTE - 1, 1), /busy loop/);
});

test('accepts any amount of work that produces results', () => {
  const report = setUp();
  for (let turn = 0; turn < 10; turn++)
    assert.doesNotThrow(() => report(0, 1000 * CALLBACKS_PER_RESULT, 1000));
});

test('detects a loop that runs while results arrive', () => {
  const report = setUp();
  report(0, MAX_CALLBACKS_PER_MINUTE + CALLBACKS_PER_RESULT, 1);
  assert.throws(() => report(0, CALLBACKS_PER_RESULT + 1, 1), /busy loop/);
});

test('detects a loop that follows many cheap results', () => {
  const report = setUp();
  report(0, 1, 1_000_000);
  assert.throws(() => report(0, MAX_CALLBACKS_PER_MINUTE + 1), /busy loop/);
});

test('fails a simulation in which a callback keeps scheduling itself', async () => {
  const running = simulate({}, async (world) => {
    world.busyLoopDetector = new BusyLoopDetector();
    let remaining = 2 * MAX_CALLBACKS_PER_MINUTE;
    const repeat = (): void => {
      if (remaining-- > 0) world.clock.defer(repeat);
    };
    repeat();
    await world.sleep(1);
  });
  await assert.rejects(running, /busy loop/);
});
