import assert from 'node:assert/strict';
import test from 'node:test';
import { pairedRatio } from './paired-ratio.ts';

test("uses the sign test's interval, regardless of outliers", () => {
  const ratios = Array.from({ length: 100 }, (_, i) => 100 - i);
  assert.deepEqual(pairedRatio(ratios.with(0, 1e9)), { median: 50.5, lower: 40, upper: 61 });
  assert.deepEqual(pairedRatio([3, 1, 2]), { median: 2, lower: 1, upper: 3 });
});
