import assert from 'node:assert/strict';
import test from 'node:test';
import { buildBatch } from '@moldau/protocol/records/record-writer.ts';
import { loadRecords } from './batch-records.ts';

test('decompresses a small batch with large content off the event loop', async () => {
  const batch = buildBatch({ records: [{ timestamp: 1, value: new Uint8Array(1_000_000) }], codec: 'zstd' });
  assert.ok(batch.length < 1000);
  let done = false;
  const records = loadRecords(batch, 0).finally(() => (done = true));
  for (let i = 0; i < 100; i++) await Promise.resolve();
  assert.equal(done, false, 'it should need an event loop iteration');
  const { at, end } = await records;
  assert.ok(end - at > 1_000_000);
});
