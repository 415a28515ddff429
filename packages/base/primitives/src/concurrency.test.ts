import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { forEachConcurrent, KeyedMutex, Mutex } from './concurrency.ts';

it('Mutex runs tasks one at a time in order, and continues after a failure', async () => {
  const mutex = new Mutex();
  const log: string[] = [];
  const release = await mutex.acquire();
  const failed = assert.rejects(
    mutex.run(() => Promise.reject(new Error(`task ${log.push('a')}`))),
    /task 1/,
  );
  void mutex.run(() => log.push('b'));
  const idle = mutex.idle().then(() => log.push('idle'));
  await nextTurn();
  assert.equal(log.length, 0);
  release();
  await Promise.all([failed, idle]);
  assert.deepEqual(log, ['a', 'b', 'idle']);
});

it('KeyedMutex serializes each key independently and drops idle keys', async () => {
  const mutex = new KeyedMutex<string>();
  const log: string[] = [];
  const blocked = Promise.withResolvers<void>();
  const failed = assert.rejects(mutex.run('a', () => blocked.promise));
  void mutex.run('a', () => log.push('a'));
  void mutex.run('b', () => log.push('b'));
  await mutex.idle('b');
  assert.deepEqual([log, [...mutex.keys()]], [['b'], ['a']]);
  blocked.reject(new Error('failed'));
  await Promise.all([failed, mutex.idle()]);
  assert.deepEqual([log, [...mutex.keys()]], [['b', 'a'], []]);
});

it('forEachConcurrent starts the items in order and respects the limit', async () => {
  const started: number[] = [];
  let [running, peak] = [0, 0];
  await forEachConcurrent([1, 2, 3, 4, 5], 2, async (item) => {
    started.push(item);
    peak = Math.max(peak, ++running);
    await nextTurn();
    running--;
  });
  assert.deepEqual([started, peak, running], [[1, 2, 3, 4, 5], 2, 0]);
  await assert.rejects(
    forEachConcurrent([1], 2, () => Promise.reject(new Error('failed'))),
    /failed/,
  );
});

it('forEachConcurrent starts no call after a failure, and rejects only when no call is running', async () => {
  const finished: number[] = [];
  const work = async (item: number): Promise<void> => {
    if (item === 1) throw new Error('first');
    await nextTurn();
    finished.push(item);
    if (item === 2) throw new Error('second');
  };
  await assert.rejects(forEachConcurrent([1, 2, 3, 4], 3, work), /first/);
  assert.deepEqual(finished, [2, 3]);
});
