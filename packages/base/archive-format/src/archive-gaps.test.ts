import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findArchiveGaps } from './archive-gaps.ts';

test('a stored gap can have records up to an hour after it was found, also without a topic', () => {
  const facts = { next: 9, gap: { start: 2, end: 4, foundAtMs: 1000 }, logStart: undefined, sinkStart: 0 };
  assert.deepEqual(findArchiveGaps(facts), [{ start: 2, end: 4, maxTimeMs: 3_601_000 }]);
});

test("the log start is compared with the archive's position, or else with the sink's start", () => {
  const find = (next: number, sinkStart: number | undefined) =>
    findArchiveGaps({ next, sinkStart, logStart: 5 });
  assert.deepEqual(find(3, 1), [{ start: 3, end: 5, maxTimeMs: Infinity }]);
  assert.deepEqual(find(0, 1), [{ start: 1, end: 5, maxTimeMs: Infinity }]);
  assert.deepEqual([find(5, 1), find(0, 5), find(0, undefined)], [[], [], []]);
});
