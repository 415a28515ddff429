import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { buildBatch } from '@moldau/protocol/records';
import { KafkaError } from '../errors/kafka-error.ts';
import { readAcquiredRecords } from './held-records.ts';

/** A batch with records at these offsets. */
function batch(offsets: readonly number[]): Uint8Array {
  return buildBatch({
    baseOffset: offsets[0]!,
    records: offsets.map((offset) => ({ offset, value: Buffer.from(`v${offset}`) })),
  });
}

test('returns only acquired records with their delivery counts, and reports the gaps', () => {
  const bytes = Buffer.concat([batch([10, 11, 13]), batch([20, 21])]);
  const gaps: number[] = [];
  const records = readAcquiredRecords(
    bytes,
    [
      { firstOffset: 11, lastOffset: 14, deliveryCount: 1 },
      { firstOffset: 19, lastOffset: 20, deliveryCount: 3 },
      { firstOffset: 22, lastOffset: 23, deliveryCount: 1 },
    ],
    (offset) => gaps.push(offset),
  );
  assert.deepEqual(
    records.map(({ offset, deliveryCount, value }) => [
      offset,
      deliveryCount,
      String(value && Buffer.from(value)),
    ]),
    [
      [11, 1, 'v11'],
      [13, 1, 'v13'],
      [20, 3, 'v20'],
    ],
  );
  assert.deepEqual(gaps, [12, 14, 19, 22, 23]);
});

test('reports every acquired offset once, as a record or a gap', () => {
  const offsets = fc.uniqueArray(fc.nat(60), { minLength: 1 }).map((all) => all.toSorted((a, b) => a - b));
  fc.assert(
    fc.property(offsets, offsets, fc.nat(5), (present, acquired, split) => {
      const cut = Math.min(present.length, split);
      const parts = [present.slice(0, cut), present.slice(cut)].filter((part) => part.length > 0);
      const gaps: number[] = [];
      const records = readAcquiredRecords(
        Buffer.concat(parts.map(batch)),
        acquired.map((offset) => ({ firstOffset: offset, lastOffset: offset, deliveryCount: 1 })),
        (offset) => gaps.push(offset),
      );
      assert.deepEqual(
        records.map(({ offset }) => offset),
        acquired.filter((offset) => present.includes(offset)),
      );
      assert.deepEqual(
        gaps,
        acquired.filter((offset) => !present.includes(offset)),
      );
    }),
  );
});

test('throws PROTOCOL_ERROR for a corrupt batch', () => {
  const bytes = batch([1, 2]);
  bytes[bytes.length - 1]! ^= 1;
  assert.throws(
    () => readAcquiredRecords(bytes, [{ firstOffset: 1, lastOffset: 2, deliveryCount: 1 }], () => {}),
    (error: KafkaError) => error instanceof KafkaError && error.code === 'PROTOCOL_ERROR',
  );
});

test('rejects a huge acquired range without iterating over it', () => {
  const acquired = [
    { firstOffset: 5, lastOffset: 1, deliveryCount: 1 },
    { firstOffset: 0, lastOffset: Number.MAX_SAFE_INTEGER - 1, deliveryCount: 1 },
  ];
  assert.throws(
    () => readAcquiredRecords(batch([10]), acquired, () => assert.fail('no gap is expected')),
    (error) => error instanceof KafkaError && error.code === 'PROTOCOL_ERROR',
  );
});
