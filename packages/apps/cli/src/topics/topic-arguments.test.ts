import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePartition } from './topic-arguments.ts';

test('parses topic:partition and returns undefined for anything else', () => {
  assert.deepEqual(parsePartition('orders:3'), { topic: 'orders', partition: 3 });
  for (const text of ['orders', 'orders:', 'orders:x', ':3', 'a:1:2'])
    assert.equal(parsePartition(text), undefined, text);
});
