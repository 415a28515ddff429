import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records';

import { TransactionOutcomes } from './batch-cleaner.ts';

const aborted = (producerId: number, firstOffset: number, lastOffset: number) => ({
  producerId,
  firstOffset,
  lastOffset,
  lastStableOffset: lastOffset + 1,
});

function data(
  outcomes: TransactionOutcomes,
  producerId: number,
  baseOffset: number,
  transactional = true,
): boolean {
  const options = { baseOffset, producerId, producerEpoch: 0, baseSequence: 0, transactional };
  return outcomes.onData(buildBatch({ ...options, records: [{ key: Buffer.from('k') }] }), 0);
}

function marker(
  outcomes: TransactionOutcomes,
  producerId: number,
  baseOffset: number,
  type: 'commit' | 'abort',
) {
  const options = { type, coordinatorEpoch: 0, producerId, producerEpoch: 0, timestamp: 1, baseOffset };
  const { removable, aborted: entry } = outcomes.onControl(buildEndTransactionBatch(options), 0);
  return [removable, entry?.lastOffset];
}

describe('TransactionOutcomes', () => {
  it("treats a producer's batches as aborted from the first offset to the marker", () => {
    const outcomes = new TransactionOutcomes([aborted(7, 10, 14), aborted(7, 20, 22)]);
    assert.equal(data(outcomes, 7, 5), false, 'an earlier, committed transaction');
    assert.deepEqual(marker(outcomes, 7, 6, 'commit'), [false, undefined]);
    assert.equal(data(outcomes, 7, 10), true);
    assert.equal(data(outcomes, 8, 11), false);
    assert.equal(data(outcomes, 7, 12, false), false, 'a non-transactional batch');
    assert.equal(data(outcomes, 7, 13), true);
    assert.deepEqual(marker(outcomes, 7, 14, 'abort'), [false, 14], 'consumers still need the aborted entry');
    assert.equal(data(outcomes, 7, 16), false);
    assert.deepEqual(marker(outcomes, 7, 17, 'commit'), [false, undefined]);
    assert.deepEqual(marker(outcomes, 8, 18, 'commit'), [false, undefined]);
    assert.equal(data(outcomes, 7, 20), true);
    assert.deepEqual(marker(outcomes, 7, 22, 'abort'), [false, 22]);
  });

  it('reports a marker as removable when its transaction has no data', () => {
    const outcomes = new TransactionOutcomes([aborted(7, 10, 14)]);
    assert.deepEqual(marker(outcomes, 7, 14, 'abort'), [true, undefined]);
    assert.deepEqual(marker(outcomes, 7, 15, 'commit'), [true, undefined]);
    assert.equal(data(outcomes, 7, 16), false);
    assert.deepEqual(marker(outcomes, 7, 17, 'commit'), [false, undefined]);
    assert.deepEqual(marker(outcomes, 7, 18, 'commit'), [true, undefined]);
  });
});
