import assert from 'node:assert/strict';
import test from 'node:test';
import type { PartitionLog } from '../../partition-log.ts';
import {
  KB,
  LocalLogFixture,
  appendMany,
  sliceBaseOffsets,
  range,
} from '../../../../test-support/storage/local-log-fixture.ts';

const BATCHES = 50;
const ONE_BATCH = { maxBytes: KB, atLeastOneBatch: true, upToOffset: Infinity };

/** Creates twelve flushed partitions. Each chunk is one batch, and read-ahead holds at most eight chunks. */
async function stored(): Promise<{ fixture: LocalLogFixture; logs: PartitionLog[] }> {
  const fixture = await LocalLogFixture.start({
    readAheadBytes: KB,
    readCacheBytes: 16 * KB,
    tailMaxBytes: 0,
    flushBytes: 0,
  });
  const logs: PartitionLog[] = [];
  for (const partition of range(0, 12)) logs.push(await fixture.open(partition));
  for (const log of logs) appendMany(log, BATCHES, { size: KB });
  await fixture.runFor(500);
  return { fixture, logs };
}

async function read(fixture: LocalLogFixture, log: PartitionLog, offset: number): Promise<void> {
  assert.deepEqual(sliceBaseOffsets(await fixture.run(Promise.resolve(log.read(offset, ONE_BATCH)))), [
    offset,
  ]);
  await fixture.runFor();
}

test('reading more partitions than read-ahead holds reads each chunk about once', async () => {
  const { fixture, logs } = await stored();
  for (const offset of range(0, BATCHES)) for (const log of logs) await read(fixture, log, offset);
  const reads = fixture.count('read ');
  assert.ok(reads <= 1.1 * logs.length * BATCHES, `${reads} reads`);
});

test('chunks prefetched for stopped consumers do not block read-ahead', async () => {
  const { fixture, logs } = await stored();
  for (const log of logs) await read(fixture, log, 0);
  const log = logs.at(-1)!;
  for (const offset of range(1, BATCHES - 1)) await read(fixture, log, offset);
  const reads = fixture.count('read ');
  await read(fixture, log, BATCHES - 1);
  assert.equal(fixture.count('read '), reads);
});
