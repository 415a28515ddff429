import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chooseOutOfRangeReset, detectTruncation } from './offset-fetcher.ts';

test('detects truncation below the position from the epoch and end offset', () => {
  assert.deepEqual(detectTruncation(50, 3, { leaderEpoch: 3, endOffset: 60 }), { kind: 'keep' });
  assert.deepEqual(detectTruncation(50, 3, { leaderEpoch: 3, endOffset: 50 }), { kind: 'keep' });
  assert.deepEqual(detectTruncation(50, 3, { leaderEpoch: 3, endOffset: 40 }), {
    kind: 'truncated',
    offset: 40,
    epoch: 3,
  });
  assert.deepEqual(detectTruncation(50, 3, { leaderEpoch: 2, endOffset: 55 }), {
    kind: 'truncated',
    offset: 50,
    epoch: 2,
  });
  assert.deepEqual(detectTruncation(50, 3, { leaderEpoch: -1, endOffset: -1 }), { kind: 'unknown' });
});

test('an out-of-range reset never skips existing records', () => {
  assert.equal(chooseOutOfRangeReset(2, 6, 'latest'), 'earliest');
  assert.equal(chooseOutOfRangeReset(2, 6, 'earliest'), 'earliest');
  assert.equal(chooseOutOfRangeReset(90, 6, 'latest'), 'latest');
  assert.equal(chooseOutOfRangeReset(90, 6, 'earliest'), 'earliest');
  assert.equal(chooseOutOfRangeReset(2, 6, { time: 5 }), 'earliest');
  assert.equal(chooseOutOfRangeReset(90, 6, 'latest', true), 'earliest');
  assert.deepEqual(chooseOutOfRangeReset(90, 6, { time: 5 }, true), { time: 5 });
});
