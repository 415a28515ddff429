import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestClock } from './test-clock.ts';

test('a short timer fires after an advance has overtaken a long one', async () => {
  const clock = new TestClock('real');
  clock.setTimer(3_600_000, () => {});
  await clock.advance(86_400_000);
  const fired = Promise.withResolvers<void>();
  clock.setTimer(1, fired.resolve);
  // The clock's timers do not keep the process alive.
  const keepAlive = setInterval(() => {}, 1000);
  await fired.promise;
  clearInterval(keepAlive);
  clock.stop();
});

test('an advance stops at each of thousands of occurrences', async () => {
  const clock = new TestClock('manual', undefined, (nowMs) => nowMs + 1000);
  let occurrences = 0;
  const onDue = (): void => {
    occurrences++;
    clock.setTimer(1000, onDue);
  };
  clock.setTimer(1000, onDue);
  await clock.advance(2_500_000);
  clock.stop();
  assert.equal(occurrences, 2500);
});
