import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedObjectStore } from '@moldau/runtime/simulated/simulated-object-store.ts';

import { KB, appendMany, basesOf, batchAt, range, readAll } from '../log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { ReusedMemory } from '../reused-memory.ts';
import { MAX_EXPECTED } from './read-cache.ts';
import { ClusterWorld } from './shared-log-fixture.ts';

const PARTITIONS = 120;
const ROUNDS = 16;
const BLOCKS = 8;
const LIMITS = { maxBytes: 1024 * KB, atLeastOneBatch: true, upToOffset: Infinity };

test('reading many partitions fetches each object block about once', async (t) => {
  const settings = {
    inlineBytesPerSecond: 1,
    objectBlockBytes: BLOCKS * 1024 * KB,
    readCacheBytes: 1024 * KB,
  };
  const world = new ClusterWorld({ ...settings, mergeIntervalMs: 1e9 });
  const writer = world.start();
  const logs: PartitionLog[] = [];
  for (let partition = 0; partition < PARTITIONS; partition++) logs.push(await writer.lead(partition));
  for (let round = 0; round < ROUNDS; round++) {
    // Vary the order in each round, as real clients do.
    for (const at of logs.keys())
      appendMany(logs[(at * 37 + round * 11) % PARTITIONS]!, 1, { size: 20 * KB });
    await world.settle(2_000);
  }
  await world.emptyJournal();
  const reader = world.start();
  const read: number[][] = [];
  const behind: PartitionLog[] = [];
  for (let partition = 0; partition < PARTITIONS; partition++) {
    behind.push(await reader.lead(partition, 1));
    read.push([]);
  }
  const stored = [...world.objects.objects.values()].reduce((sum, { length }) => sum + length, 0);
  const gets = t.mock.method(SimulatedObjectStore.prototype, 'get').mock;
  while (read.some(({ length }) => length < ROUNDS))
    for (const [partition, log] of behind.entries()) {
      const slice = await world.run(Promise.resolve(log.read(read[partition]!.length, LIMITS)));
      read[partition]!.push(...basesOf(slice));
    }
  for (const bases of read) assert.deepEqual(bases, range(0, ROUNDS));
  const once = stored / (1024 * KB) + world.objects.objects.size;
  assert(gets.callCount() < 2 * once, `${gets.callCount()} GET requests, but ${once} would read everything`);
});

/** Appends one batch to each of 40 partitions, exceeding the inline budget. The last batch is tiny. */
async function crowd(world: ClusterWorld): Promise<PartitionLog[]> {
  const writer = world.start();
  const logs: PartitionLog[] = [];
  for (const partition of range(0, 40)) logs.push(await writer.lead(partition));
  for (const log of logs) appendMany(log, 1, { size: log === logs.at(-1) ? 100 : 300 * KB });
  return logs;
}

test('only small batches are committed inline when an object is needed anyway', async () => {
  const world = new ClusterWorld();
  const logs = await crowd(world);
  await world.settle(500);
  assert(logs.every(({ durableEndOffset }) => durableEndOffset === 1));
  assert.equal(Buffer.concat(world.sequencer.entries.map(({ bytes }) => bytes)).length, 100);
  assert.equal(world.objects.requests.put, 1);
});

test('batches stuck in an upload during an outage are committed inline, exactly once', async () => {
  const world = new ClusterWorld();
  world.objects.setAvailable(false);
  const logs = await crowd(world);
  await world.settle(100);
  for (const log of logs) appendMany(log, 1, { size: 20 * KB });
  await world.settle(3000);
  assert(logs.every(({ durableEndOffset }) => durableEndOffset === 2));
  world.objects.setAvailable(true);
  await world.settle(20_000);
  appendMany(logs[0]!, 1);
  await world.settle();
  assert.deepEqual(await readAll(world, await world.start().lead(0, 1)), [0, 1, 2]);
});

test('prefetches run concurrently, up to the limit, and are not repeated', async () => {
  const world = new ClusterWorld({ tailMaxBytes: 0 });
  const logs = (await crowd(world)).slice(0, -1);
  await world.settle(500);
  for (const log of logs) log.expectRead!(0);
  assert.deepEqual(basesOf(await world.run(Promise.resolve(logs[0]!.read(0, LIMITS)))), [0]);
  await world.settle(500);
  assert.equal(world.objects.requests.get, MAX_EXPECTED);
  assert.equal(logs.filter((log) => !(log.read(0, LIMITS) instanceof Promise)).length, MAX_EXPECTED);
});

test('does not reuse the buffer of a batch committed inline while its upload is being retried', async () => {
  const world = new ClusterWorld({ tailMaxBytes: 0 });
  const writer = world.start();
  const logs = [await writer.lead(0), await writer.lead(1)];
  world.objects.setAvailable(false);
  const pool = new ReusedMemory(Infinity);
  for (const log of logs) {
    const memory = pool.take(320 * KB)!;
    log.append([{ ...batchAt(0, { size: 320 * KB }), memory }]);
    memory.release();
  }
  await world.settle(3000);
  assert.deepEqual([logs[1]!.durableEndOffset, pool.idleBytes], [1, 0]);
  world.objects.setAvailable(true);
  await world.settle(20_000);
  assert.equal(pool.idleBytes, 640 * KB);
});
