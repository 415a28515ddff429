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
