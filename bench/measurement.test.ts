import assert from 'node:assert/strict';
import { test } from 'node:test';
import { median } from './measurement.ts';

test('the median of an even number of values is the mean of the two in the middle', () => {
  assert.equal(median([9, 1, 5]), 5);
  assert.equal(median([1, 9, 3, 5]), 4);
  assert.throws(() => median([]), RangeError);
});
