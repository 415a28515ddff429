import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_HEADERS, type RawRecord } from '@moldau/client/records';
import { PackedRecord } from './packed-record.ts';

const BATCH = Uint8Array.of(1, 2, 3, 4, 5, 6);
const PLACE = { topic: 'orders', partition: 1, offset: 2, leaderEpoch: 3, timestamp: 4, headers: NO_HEADERS };

function fieldsOf(record: RawRecord): unknown[] {
  const { topic, partition, offset, leaderEpoch, timestamp, key, value } = record;
  const length = PackedRecord.lengthOf(record);
  return [topic, partition, offset, leaderEpoch, timestamp, key && [...key], value && [...value], length];
}

test('keeps the fields of a record whose key or value is a view, a copy, empty or null', () => {
  const parts = [BATCH.subarray(1, 3), BATCH.subarray(3, 6), BATCH.subarray(2, 2), Uint8Array.of(9), null];
  for (const key of parts)
    for (const value of parts) {
      const record = { ...PLACE, key, value };
      assert.deepEqual(fieldsOf(PackedRecord.pack(record)), fieldsOf(record));
    }
});
