import assert from 'node:assert/strict';
import test from 'node:test';
import type { PartitionLog } from '../../partition-log.ts';
import {
  DIRECTORY,
  KB,
  LocalLogFixture,
  appendMany,
  batchAt,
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

test('a deferred read-ahead starts when the slice is released', async () => {
  const { fixture, logs } = await stored();
  const slice = await fixture.run(Promise.resolve(logs[0]!.read(0, { ...ONE_BATCH, defersReadAhead: true })));
  await fixture.runFor();
  const reads = fixture.count('read ');
  for (const memory of slice.memory ?? []) memory.release();
  await fixture.runFor();
  assert.equal(fixture.count('read '), reads + 1);
});

test('concurrent readers of the same range read each chunk once', async () => {
  const { fixture, logs } = await stored();
  const replay = async (): Promise<void> => {
    for (const offset of range(0, BATCHES))
      assert.deepEqual(sliceBaseOffsets(await logs[0]!.read(offset, ONE_BATCH)), [offset]);
  };
  const before = fixture.count('read ');
  await fixture.run(Promise.all(range(0, 5).map(replay)));
  assert.equal(fixture.count('read ') - before, BATCHES);
});

test("readers at different offsets of a segment do not drop each other's prefetched chunk", async () => {
  const { fixture, logs } = await stored();
  for (const offset of range(0, BATCHES / 2))
    for (const start of [0, BATCHES / 2]) await read(fixture, logs[0]!, start + offset);
  const reads = fixture.count('read ');
  assert.ok(reads <= 1.2 * BATCHES, `${reads} reads`);
});

for (const [field, byte] of Object.entries({
  'high base offset': 3,
  'low base offset': 7,
  length: 11,
  magic: 16,
  CRC: 20,
  records: 62,
})) {
  test(`a read of small batches ends before a flipped bit in the ${field}`, async () => {
    const fixture = await LocalLogFixture.start();
    appendMany(await fixture.open(), 6);
    await fixture.runFor(20);
    await fixture.reopen();
    const log = await fixture.open();
    await fixture.runFor(20);
    const { bytes } = batchAt(3);
    const path = `${DIRECTORY}/topic-0/00000000000000000000.log`;
    const file = await fixture.run(fixture.disk.open(path, { mode: 'write' }));
    await fixture.run(file.write([Uint8Array.of(bytes[byte]! ^ 1)], 3 * bytes.length + byte));
    await fixture.run(file.close());
    const limits = { ...ONE_BATCH, maxBytes: Infinity };
    assert.deepEqual(sliceBaseOffsets(await fixture.run(Promise.resolve(log.read(0, limits)))), [0, 1, 2]);
    await assert.rejects(fixture.run(Promise.resolve(log.read(3, limits))), { code: 'OFFLINE' });
  });
}
