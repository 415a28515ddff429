import assert from 'node:assert/strict';
import test from 'node:test';
import type { PartitionLog } from '../../partition-log.ts';
import { KB, LogWorld, appendMany, basesOf, range } from '../log-fixture.ts';

const BATCHES = 50;
const ONE_BATCH = { maxBytes: KB, atLeastOneBatch: true, upToOffset: Infinity };

/** Creates twelve flushed partitions. Each chunk is one batch, and read-ahead holds at most eight chunks. */
async function stored(): Promise<{ world: LogWorld; logs: PartitionLog[] }> {
  const world = await LogWorld.start({
    readAheadBytes: KB,
    readCacheBytes: 16 * KB,
    tailMaxBytes: 0,
    flushBytes: 0,
  });
  const logs: PartitionLog[] = [];
  for (const partition of range(0, 12)) logs.push(await world.open(partition));
  for (const log of logs) appendMany(log, BATCHES, { size: KB });
  await world.settle(500);
  return { world, logs };
}

async function read(world: LogWorld, log: PartitionLog, offset: number): Promise<void> {
  assert.deepEqual(basesOf(await world.run(Promise.resolve(log.read(offset, ONE_BATCH)))), [offset]);
  await world.settle();
}

test('reading more partitions than read-ahead holds reads each chunk about once', async () => {
  const { world, logs } = await stored();
  for (const offset of range(0, BATCHES)) for (const log of logs) await read(world, log, offset);
  const reads = world.count('read ');
  assert.ok(reads <= 1.1 * logs.length * BATCHES, `${reads} reads`);
});

test('chunks prefetched for stopped consumers do not block read-ahead', async () => {
  const { world, logs } = await stored();
  for (const log of logs) await read(world, log, 0);
  const log = logs.at(-1)!;
  for (const offset of range(1, BATCHES - 1)) await read(world, log, offset);
  const reads = world.count('read ');
  await read(world, log, BATCHES - 1);
  assert.equal(world.count('read '), reads);
});
