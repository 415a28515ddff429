import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { buildBatch } from '@moldau/protocol/records';
import { KafkaError } from '../errors/kafka-error.ts';
import { heldRecord } from '../../test-support/consumer/held-record.ts';
import { type HeldRecord, HeldRecords, readAcquiredRecords } from './held-records.ts';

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

/** Holds records that were acquired at time 0 with a lock of 1000 ms, of which the client trusts 950. */
function hold(...records: readonly HeldRecord[]): HeldRecords {
  const held = new HeldRecords();
  held.add(records, 0, 1000);
  return held;
}

test('skips a first delivery shortly before its lock expires, but not a later delivery', () => {
  const polledAt = (now: number): number | undefined =>
    hold(heldRecord(1), heldRecord(2, 2)).poll(now)?.raw.offset;
  assert.deepEqual([polledAt(949), polledAt(950)], [1, 2]);
});

test('delivers a record that is acquired again only once, and ends its earlier lock', (t) => {
  const [first, second] = [heldRecord(1), heldRecord(1, 2)];
  const onLost = (first.onLost = t.mock.fn(() => {}));
  const held = hold(first);
  held.add([second], 10, 1000);
  assert.deepEqual([held.poll(10), held.poll(10), onLost.mock.callCount()], [second, undefined, 1]);
});

test('does not redeliver a record that is acknowledged after it was acquired again', () => {
  const held = hold(heldRecord(1));
  const first = held.poll(0)!;
  held.add([heldRecord(1, 2)], 10, 1000);
  held.remove(first);
  assert.deepEqual([held.poll(10), held.size], [undefined, 0]);
});

// Record 1 is being processed. Record 2 is a buffered first delivery, and record 3 a later one.
for (const [condition, now, limits, expected] of [
  ['early in the lock', 449, {}, 'renew [], release []'],
  ['after half of the lock', 450, {}, 'renew [1,3], release [2]'],
  ['after maxBufferedTime', 100, { maxBufferedTime: 100 }, 'renew [], release [2]'],
  ['after maxProcessingTime', 450, { maxProcessingTime: 450 }, 'renew [], release [2]'],
  ['after the lock has expired', 950, {}, 'renew [], release []'],
] as const)
  test(`${condition}: ${expected}`, () => {
    const held = hold(heldRecord(1), heldRecord(2), heldRecord(3, 2));
    held.poll(0);
    const { renew, release } = held.expiring(
      now,
      { maxProcessingTime: Infinity, maxBufferedTime: Infinity, ...limits },
      false,
    );
    const list = (records: readonly HeldRecord[]): string => records.map(({ raw }) => raw.offset).join();
    assert.equal(`renew [${list(renew)}], release [${list(release)}]`, expected);
  });
