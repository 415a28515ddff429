import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { createPacer } from './state-call-pacer.ts';

test('calls that are made at once stop starting when the time slice is used up', async () => {
  let started = 0;
  const nextSlice = Promise.withResolvers<void>();
  const pace = createPacer({ yieldIfNeeded: () => (started === 3 ? nextSlice.promise : undefined) });
  const calls = Array.from({ length: 10 }, () => pace('g', async () => started++));
  await setImmediate();
  assert.equal(started, 3);
  nextSlice.resolve();
  assert.equal((await Promise.all(calls)).length, 10);
});

test('a group with a long ID has few calls in flight, and does not delay other groups', async () => {
  let started = 0;
  const response = Promise.withResolvers<void>();
  const pace = createPacer({ yieldIfNeeded: () => undefined });
  const call = (): Promise<void> => {
    started++;
    return response.promise;
  };
  const calls = Promise.allSettled(Array.from({ length: 100 }, () => pace('g'.repeat(32_767), call)));
  await setImmediate();
  assert.equal(await pace('other', async () => started), 8);
  response.reject(new Error('a failed call also frees its place'));
  await calls;
  assert.equal(started, 100);
});
