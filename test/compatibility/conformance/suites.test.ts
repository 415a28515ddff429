import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DIFFERENCES } from './differences.ts';
import { shortName } from './outcome.ts';
import { readTests, selectSlice, SLICES } from './suites.ts';

test('the slices have the smoke tests in common, and divide most other tests without a known difference', () => {
  const smoke = readTests('short');
  const slices = Array.from({ length: SLICES }, (_, index) => selectSlice(2 ** 32 + index));
  for (const slice of slices) assert.deepEqual(slice.slice(0, smoke.length), smoke);
  const others = slices.flatMap((slice) => slice.slice(smoke.length).map(shortName));
  assert.equal(new Set(others).size, others.length);
  assert.ok(others.length > 380, `only ${others.length} tests`);
  assert.ok(!DIFFERENCES.some((difference) => others.includes(difference.test)));
});
