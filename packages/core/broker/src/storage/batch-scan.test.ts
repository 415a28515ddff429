import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { batchBaseOffset, buildBatch } from '@moldau/protocol/records';
import { SimulatedDisk } from '@moldau/runtime/simulated';

import { batchAt } from '@moldau/storage-tools/test-support';
import { scanBatches, type ScanResult } from './batch-scan.ts';

async function scan(content: Uint8Array, from?: number): Promise<ScanResult & { offsets: number[] }> {
  const disk = new SimulatedDisk();
  const file = await disk.open('/file', { mode: 'create' });
  await file.write([content], 0);
  const offsets: number[] = [];
  const end = await scanBatches(file, (bytes, at) => void offsets.push(batchBaseOffset(bytes, at)), from);
  return { ...end, offsets };
}

test('visits every batch, including batches larger than a block', async () => {
  const large = buildBatch({ baseOffset: 5, records: [{ timestamp: 1, value: new Uint8Array(3_000_000) }] });
  const content = Buffer.concat([batchAt(0, 5), large, batchAt(6, 1), large.subarray(0, 2_000_000)]);
  const { offsets, position, problem } = await scan(content);
  assert.deepEqual(offsets, [0, 5, 6]);
  assert.equal(position, content.length - 2_000_000);
  assert.equal(problem, 'too-short');
  assert.deepEqual((await scan(content, batchAt(0, 5).length)).offsets, [5, 6]);
});

test('distinguishes zeros and garbage from a legacy message by its checksum', async () => {
  const valid = batchAt(0, 1);
  const scanWithSuffix = async (tail: Uint8Array): Promise<string | undefined> =>
    (await scan(Buffer.concat([valid, tail]))).problem;
  assert.equal(await scanWithSuffix(new Uint8Array(400)), 'length-out-of-bounds');
  const old = Buffer.alloc(26);
  old.writeInt32BE(14, 8);
  old.writeUInt32BE(crc32(old.subarray(16)), 12);
  assert.equal(await scanWithSuffix(old), 'old-magic');
  old[20] = 7;
  assert.equal(await scanWithSuffix(old), 'length-out-of-bounds');
});

test('stops when the visitor returns false, and rejects an implausibly large batch', async () => {
  const disk = new SimulatedDisk();
  const file = await disk.open('/file', { mode: 'create' });
  const first = batchAt(0, 1);
  const huge = Buffer.from(batchAt(1, 1));
  huge.writeInt32BE(0x7fff_ffff, 8);
  await file.write([first, huge], 0);
  assert.deepEqual(await scanBatches(file, () => false), { position: first.length, problem: undefined });
  await file.truncate(2 ** 32);
  const { position, problem } = await scanBatches(file, () => {});
  assert.deepEqual([position, problem], [first.length, 'length-out-of-bounds']);
});
