import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestClock } from './test-clock.ts';

test('a short timer fires after an advance has overtaken a long one', async () => {
  const clock = new TestClock('real');
  clock.setTimer(3_600_000, () => {});
  await clock.advance(86_400_000);
  const fired = Promise.withResolvers<string>();
  clock.setTimer(1, () => fired.resolve('fired'));
  // The clock's timers do not keep the process alive.
  const deadline = setTimeout(() => fired.resolve('timed out'), 60_000);
  assert.equal(await fired.promise, 'fired');
  clearTimeout(deadline);
  clock.stop();
});
