import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FairSemaphore } from './fair-semaphore.ts';

test('limits concurrency to its permits and serves owners round-robin', async () => {
  const semaphore = new FairSemaphore(2);
  const log: string[] = [];
  const work = async (owner: object, name: string) => {
    await semaphore.acquire(owner);
    log.push(name);
  };
  const greedy = {};
  const all = ['a1', 'a2', 'a3', 'a4'].map((name) => work(greedy, name));
  all.push(work({}, 'b'));
  const flushMicrotasks = async () => {
    for (let i = 0; i < 5; i++) await Promise.resolve();
  };
  await flushMicrotasks();
  assert.deepEqual(log, ['a1', 'a2']);
  for (let i = 0; i < 3; i++) {
    semaphore.release();
    await flushMicrotasks();
  }
  await Promise.all(all);
  assert.deepEqual(log, ['a1', 'a2', 'a3', 'b', 'a4']);
});
