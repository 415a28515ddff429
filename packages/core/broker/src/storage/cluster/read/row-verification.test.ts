import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testBatch } from '../../../../test-support/batches.ts';
import type { RowLevel } from '../sequencer/sequencer.ts';
import { verifyRow } from './row-verification.ts';

/** Verifies an inline row for the offsets 10 to 12. Its checksums do not cover the batches' offsets. */
function verify(level: RowLevel, offsets: readonly number[], missingBytes = 0): number {
  const batches = offsets.map((offset) => {
    const batch = Buffer.from(testBatch(['value']));
    batch.writeBigInt64BE(BigInt(offset));
    return batch;
  });
  const bytes = Buffer.concat(batches);
  const length = bytes.length + missingBytes;
  const row = {
    baseOffset: 10,
    nextOffset: 13,
    maxTimestamp: 0,
    length,
    level,
    object: undefined,
    position: 0,
  };
  return verifyRow(1, row, bytes).length;
}

test('allows gaps between offsets only in a compacted row', () => {
  assert.deepEqual([verify(1, [10, 11, 12]), verify(2, [10, 12])], [3, 2]);
  for (const level of [0, 1] as const) assert.throws(() => verify(level, [10, 12]), { code: 'CORRUPT' });
});

test('rejects offsets that repeat or are outside the row', () => {
  for (const offsets of [
    [10, 10],
    [9, 11],
    [11, 13],
  ])
    assert.throws(() => verify(2, offsets), { code: 'CORRUPT' }, offsets.join());
});

test('rejects a row that ends early, even at the end of a batch', () => {
  assert.throws(() => verify(2, [10, 11], testBatch(['value']).length), /truncated/);
});
