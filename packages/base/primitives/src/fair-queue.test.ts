import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FairQueue } from './fair-queue.ts';

test('serves owners round-robin and each owner in FIFO order', () => {
  const queue = new FairQueue<string>();
  const [a, b, c] = [{}, {}, {}];
  for (const item of ['a1', 'a2', 'a3', 'a4']) queue.add(a, item);
  for (const item of ['b1', 'b2']) queue.add(b, item);
  queue.add(c, 'c1');
  assert.equal(queue.size, 7);
  const taken = Array.from({ length: 4 }, () => queue.next());
  // A returning owner joins at the back.
  queue.add(c, 'c2');
  while (queue.size > 0) taken.push(queue.next());
  assert.deepEqual(taken, ['a1', 'b1', 'c1', 'a2', 'b2', 'a3', 'c2', 'a4']);
  assert.equal(queue.next(), undefined);
});
