import assert from 'node:assert/strict';
import test from 'node:test';
import { PartitionPrefetcher } from './read-targets.ts';

test('prefetches each following partition once, as many as fit and at most eight', () => {
  let prefetched = '';
  const prefetcher = new PartitionPrefetcher('abcdefghijklmnop', (target) => (prefetched += target));
  for (const [position, fitting, expected] of [
    [1, 0.9, ''],
    [2, 2, 'cd'],
    [3, 100, 'efghijk'],
    [4, 1, ''],
    [14, 100, 'op'],
  ] as const) {
    prefetched = '';
    prefetcher.onRead(position, fitting);
    assert.equal(prefetched, expected);
  }
});
