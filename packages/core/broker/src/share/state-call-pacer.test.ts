import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { createPacer } from './state-call-pacer.ts';

test('calls that are made at once stop starting when the time slice is used up', async () => {
  let started = 0;
  const nextSlice = Promise.withResolvers<void>();
  const pace = createPacer({ yieldIfNeeded: () => (started === 3 ? nextSlice.promise : undefined) });
  const calls = Array.from({ length: 10 }, () => pace(async () => started++));
  await setImmediate();
  assert.equal(started, 3);
  nextSlice.resolve();
  assert.equal((await Promise.all(calls)).length, 10);
});
