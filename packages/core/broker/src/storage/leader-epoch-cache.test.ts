import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { LeaderEpochCache } from './leader-epoch-cache.ts';

const EPOCHS = [
  { epoch: 2, startOffset: 10 },
  { epoch: 4, startOffset: 20 },
  { epoch: 7, startOffset: 30 },
];

describe('leader epoch cache', () => {
  it('ends an epoch at the start of the next, and the latest epoch at the log end offset', () => {
    const epochs = new LeaderEpochCache(EPOCHS);
    assert.deepEqual(epochs.endOffsetFor(7, 50), { epoch: 7, endOffset: 50 });
    assert.deepEqual(epochs.endOffsetFor(4, 50), { epoch: 4, endOffset: 30 });
    assert.deepEqual(
      epochs.endOffsetFor(5, 50),
      { epoch: 4, endOffset: 30 },
      'falls back to the largest lower epoch',
    );
    assert.deepEqual(
      epochs.endOffsetFor(1, 50),
      { epoch: 1, endOffset: 10 },
      'epoch older than the first known epoch',
    );
    assert.equal(epochs.endOffsetFor(8, 50), undefined);
    assert.equal(epochs.endOffsetFor(-1, 50), undefined);
    assert.equal(new LeaderEpochCache().endOffsetFor(0, 50), undefined);
  });

  it('starts an epoch at its first batch', () => {
    const epochs = new LeaderEpochCache();
    assert.deepEqual(
      [epochs.assign(3, 0), epochs.assign(3, 5), epochs.assign(2, 6), epochs.assign(4, 9)],
      [true, false, false, true],
    );
    assert.equal(epochs.latest, 4);
    assert.equal(Buffer.from(epochs.encode()).toString(), '0\n2\n3 0\n4 9\n');
  });

  it('truncates from the start and from the end', () => {
    const epochs = new LeaderEpochCache(EPOCHS);
    epochs.truncateFromStart(25);
    assert.deepEqual(epochs.entries, [{ epoch: 4, startOffset: 25 }, EPOCHS[2]]);
    epochs.truncateFromEnd(30);
    assert.deepEqual(epochs.entries, [{ epoch: 4, startOffset: 25 }]);
  });
});
