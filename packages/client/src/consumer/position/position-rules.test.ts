import assert from 'node:assert/strict';
import { test } from 'node:test';

import { outOfRange } from './out-of-range.ts';
import { truncation } from './truncation.ts';

test('detects truncation below the position from the epoch and end offset', () => {
  assert.deepEqual(truncation(50, 3, { leaderEpoch: 3, endOffset: 60 }), { verdict: 'keep' });
  assert.deepEqual(truncation(50, 3, { leaderEpoch: 3, endOffset: 50 }), { verdict: 'keep' });
  assert.deepEqual(truncation(50, 3, { leaderEpoch: 3, endOffset: 40 }), {
    verdict: 'truncated',
    offset: 40,
    epoch: 3,
  });
  assert.deepEqual(truncation(50, 3, { leaderEpoch: 2, endOffset: 55 }), {
    verdict: 'truncated',
    offset: 50,
    epoch: 2,
  });
  assert.deepEqual(truncation(50, 3, { leaderEpoch: -1, endOffset: -1 }), { verdict: 'unknown' });
});

test('an out-of-range reset never skips existing records', () => {
  assert.equal(outOfRange(2, 6, 'latest'), 'earliest');
  assert.equal(outOfRange(2, 6, 'earliest'), 'earliest');
  assert.equal(outOfRange(90, 6, 'latest'), 'latest');
  assert.equal(outOfRange(90, 6, 'earliest'), 'earliest');
  assert.equal(outOfRange(2, 6, { time: 5 }), 'earliest');
});
