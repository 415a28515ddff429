import assert from 'node:assert/strict';
import test from 'node:test';
import { UpcomingReads } from './upcoming-reads.ts';

test('prefetches each following partition once, as many as fit and at most eight', () => {
  let announced = '';
  const upcoming = new UpcomingReads('abcdefghijklmnop', (target) => (announced += target));
  for (const [number, fitting, expected] of [
    [1, 0.9, ''],
    [2, 2, 'cd'],
    [3, 100, 'efghijk'],
    [4, 1, ''],
    [14, 100, 'op'],
  ] as const) {
    announced = '';
    upcoming.reading(number, fitting);
    assert.equal(announced, expected);
  }
});
