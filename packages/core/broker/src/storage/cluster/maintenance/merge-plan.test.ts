import assert from 'node:assert/strict';
import { test } from 'node:test';

import { TEST_CONFIG } from '../../../../test-support/storage/log-fixture.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
import type { RowLevel } from '../sequencer/sequencer.ts';
import type { UnmergedRow } from './maintenance.ts';
import { firstPassRuns, groupOutputs, type MergeMember, secondPassRuns } from './merge-plan.ts';

const LIMITS = { ...DEFAULT_CLUSTER_LOG_CONFIG, mergedMaxBytes: 100, mergedInlineMaxBytes: 1 };

/** The offset and the timestamp of a row are its index. */
const rows = (level: RowLevel, sizes: readonly number[]): UnmergedRow[] =>
  sizes.map((length, i) => ({
    logId: 1,
    baseOffset: i,
    nextOffset: i + 1,
    maxTimestamp: i,
    length,
    object: 'a',
    position: 0,
    level,
  }));

const describeGroups = (groups: readonly (readonly { readonly length: number }[])[]): string =>
  groups.map((group) => group.map(({ length }) => length).join(' ')).join(' | ');

test('the first pass builds runs of similar size within the limit and within a period', () => {
  const plan = (sizes: readonly number[], period = Infinity): string =>
    describeGroups(firstPassRuns(rows(0, sizes), LIMITS, (row) => Math.floor(row.maxTimestamp / period)));
  assert.equal(plan([30, 30, 30, 30]), '30 30 | 30 30');
  assert.equal(plan([1, 150, 1, 1]), '1 | 150 | 1 1');
  assert.equal(plan([1, 2, 3], 2), '1 2 | 3');
});

test('the second pass adds earlier rows only if they are small and grow by half', () => {
  const plan = (earlier: readonly number[], fresh: readonly number[], level: RowLevel = 1): string =>
    describeGroups(secondPassRuns(rows(level, [...earlier, ...fresh]), earlier.length, LIMITS, () => 0));
  assert.equal(plan([12, 3], [1, 1]), '3 1 1');
  assert.equal(plan([10, 3], [1, 1]), '10 3 1 1');
  assert.equal(plan([13], [20, 20]), '20 20');
  assert.equal(plan([], [1, 2, 50, 3]), '1 2 | 3');
  assert.equal(plan([], [1, 2], 2), '');
});

test('a lasting object has one retention class, and the runs of a partition stay in order', () => {
  const member = (logId: number, retentionMs: number): MergeMember => ({
    logId,
    leaderEpoch: 0,
    name: '',
    durableEndOffset: 0,
    compactingEnd: 0,
    inactive: false,
    config: { ...TEST_CONFIG, retentionMs },
  });
  const run = (owner: MergeMember, length: number) => ({ member: owner, length, rows: rows(1, [length]) });
  const [a, b, c] = [member(1, -1), member(2, 1000), member(3, -1)];
  assert.equal(describeGroups(groupOutputs([run(a, 2), run(b, 3), run(c, 4)], LIMITS)), '2 4 | 3');
  assert.equal(describeGroups(groupOutputs([run(a, 2), run(c, 60), run(c, 4)], LIMITS)), '2 | 60 | 4');
});
