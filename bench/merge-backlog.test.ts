import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isBacklogSteady } from './merge-backlog.ts';

const samples = (length: number, backlog: (writtenBytes: number) => number) =>
  Array.from({ length }, (_, i) => ({ writtenBytes: 100 * i, backlogBytes: backlog(100 * i) }));

test('a sawtooth is steady, unless a tenth of the load stays unmerged or the run has just started', () => {
  assert.equal(isBacklogSteady(samples(60, (bytes) => bytes % 700)), true);
  assert.equal(isBacklogSteady(samples(60, (bytes) => (bytes % 700) + bytes / 10)), false);
  assert.equal(isBacklogSteady(samples(3, () => 0)), false);
});
