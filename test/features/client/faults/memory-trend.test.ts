import assert from 'node:assert/strict';
import { it } from 'node:test';
import { memoryTrend } from './memory-trend.ts';

const MIB = 1024 * 1024;
const samples = (mebibytes: readonly number[]) =>
  mebibytes.map((bytes, i) => ({ atMs: i * 1000, bytes: bytes * MIB }));

it('treats memory that levels off after warm-up as flat', () => {
  assert.equal(memoryTrend(samples([10, 40, 60, 62, 58, 61, 60, 63]))?.flat, true);
});

it('detects continuous growth', () => {
  const growing = Array.from({ length: 40 }, (_, i) => 60 + i * 2);
  assert.equal(memoryTrend(samples(growing))?.flat, false);
});

it('ignores a single peak', () => {
  const peak = Array.from({ length: 40 }, (_, i) => (i === 38 ? 500 : 60));
  assert.equal(memoryTrend(samples(peak))?.flat, true);
});

it('returns undefined for too few samples', () => {
  assert.equal(memoryTrend(samples([1, 100])), undefined);
});
