import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testBatch } from '../../test-support/batches.ts';
import { parseBatches } from './backup-point.ts';

const batchAt = (baseOffset: number): Uint8Array => testBatch(['a', 'b'], { baseOffset });

test('accepts batches that end at the end offset, with a gap between them', () => {
  assert.equal(parseBatches(Buffer.concat([batchAt(10), batchAt(18)]), 10, 20)?.length, 2);
});

const INVALID: Record<string, Uint8Array[]> = {
  'whose records were changed before the upload': [batchAt(10).with(batchAt(10).length - 2, 0)],
  'that repeats an offset of an earlier chunk': [batchAt(9)],
  'that repeats an offset of the batch before it': [batchAt(10), batchAt(11)],
  'that ends after the point': [batchAt(19)],
};

for (const [problem, batches] of Object.entries(INVALID))
  test(`rejects a batch ${problem}`, () => {
    assert.equal(parseBatches(Buffer.concat(batches), 10, 20), undefined);
  });
