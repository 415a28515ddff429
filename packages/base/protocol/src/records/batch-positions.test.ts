import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { batchEnd, batchPositions, hasCompleteHeader, completeBatchesSize } from './batch-positions.ts';
import { buildBatch } from './record-writer.ts';

const first = buildBatch({ records: [{ value: new Uint8Array(10) }] });
const second = buildBatch({ records: [{ value: new Uint8Array(1000) }] });
const both = Buffer.concat([first, second]);

test('finds consecutive complete batches', () => {
  assert.deepEqual([...batchPositions(both)], [0, first.length]);
  assert.deepEqual([...batchPositions(both, first.length)], [first.length]);
  assert.equal(batchEnd(both, 0), first.length);
  assert.equal(batchEnd(both, first.length), both.length);
  assert.equal(completeBatchesSize(both), both.length);
});

test('stops at a batch that is truncated at any position', () => {
  for (let end = 0; end < both.length; end++) {
    const completeSize = end < first.length ? 0 : first.length;
    assert.equal(completeBatchesSize(both, 0, end), completeSize);
    assert.equal(completeBatchesSize(both.subarray(0, end)), completeSize);
    assert.equal([...batchPositions(both, 0, end)].length, completeSize === 0 ? 0 : 1);
  }
});

test('stops at an invalid length field', () => {
  for (const length of [-1, 0, 4, -(2 ** 31), 2 ** 31 - 1]) {
    const bytes = Buffer.concat([both, first]);
    bytes.writeInt32BE(length, first.length + 8);
    assert.deepEqual([...batchPositions(bytes)], [0], String(length));
  }
});

test('yields increasing in-range positions for any input', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(50), (bytes, at) => {
      let last = at - 1;
      for (const position of batchPositions(bytes, at)) {
        assert.ok(position > last && position < bytes.length);
        last = position;
      }
    }),
  );
});

test('a complete header needs 61 bytes', () => {
  assert.equal(hasCompleteHeader(10, 71), true);
  assert.equal(hasCompleteHeader(10, 70), false);
});
