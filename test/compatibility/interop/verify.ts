// Verifies that consumed records match the produced rows. Every record must appear once with its content, and
// each key must stay in one partition and in produce order. At-least-once scenarios remove redeliveries
// first.
import assert from 'node:assert/strict';
import type { InteropClient, ReceivedRecord } from './client.ts';
import type { Row } from './dataset.ts';

/**
 * Removes redeliveries of the same partition and offset. Throws if a redelivered record differs from the
 * first.
 */
export function distinct(records: readonly ReceivedRecord[]): ReceivedRecord[] {
  const seen = new Map<string, ReceivedRecord>();
  for (const record of records) {
    const position = `${record.partition}:${record.offset}`;
    const first = seen.get(position);
    if (first === undefined) seen.set(position, record);
    else
      assert.deepEqual(
        record,
        first,
        `offset ${position} (partition:offset) was delivered twice with different content`,
      );
  }
  return [...seen.values()];
}

/**
 * Checks `records` against the produced rows. Throws an AssertionError if any are missing, extra, altered or
 * out of order. With `keysMayMove`, a key may span partitions (because the partition count changed), and its
 * order is then not checked.
 */
export function verifyRecords(
  client: InteropClient,
  records: readonly ReceivedRecord[],
  rows: readonly Row[],
  options: { readonly keysMayMove?: boolean } = {},
): void {
  assert.equal(records.length, rows.length, 'number of records');
  const actual = byKey(records);
  const expected = byKey(rows);
  assert.deepEqual([...actual.keys()].sort(), [...expected.keys()].sort(), 'keys');
  for (const [key, keyRecords] of actual) {
    const sent = (expected.get(key) ?? []).map((row) => content(row.value, client.headersFor(row)));
    const partitions = new Set(keyRecords.map((record) => record.partition));
    const ordered = keyRecords.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset);
    const received = ordered.map((record) => content(record.value, record.headers));
    if (options.keysMayMove === true && partitions.size > 1) {
      assert.deepEqual(received.sort(), sent.sort(), `records of key ${key}`);
    } else {
      assert.equal(partitions.size, 1, `key ${key} is in partitions ${[...partitions].join(', ')}`);
      assert.deepEqual(received, sent, `records of key ${key}, in order`);
    }
  }
}

/** Checks that each partition's records were delivered in offset order, without duplicates. */
export function verifyDeliveryOrder(records: readonly ReceivedRecord[]): void {
  const last = new Map<number, number>();
  for (const { partition, offset } of records) {
    const before = last.get(partition) ?? -1;
    assert.ok(offset > before, `partition ${partition}: offset ${offset} came after ${before}`);
    last.set(partition, offset);
  }
}

function content(value: string, headers: Readonly<Record<string, string>>): string {
  return `${value} ${JSON.stringify(Object.entries(headers).sort(([a], [b]) => (a < b ? -1 : 1)))}`;
}

function byKey<T extends { readonly key: string }>(items: readonly T[]): Map<string, T[]> {
  return Map.groupBy(items, (item) => item.key);
}
