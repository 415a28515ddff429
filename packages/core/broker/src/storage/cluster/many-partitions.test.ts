import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';

import {
  KB,
  appendMany,
  sliceBaseOffsets,
  batchAt,
  range,
  readAll,
} from '../../../test-support/storage/log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { BufferPool } from '../buffer-pool.ts';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';

const PARTITIONS = 120;
const ROUNDS = 16;
const LIMITS = { maxBytes: 1024 * KB, atLeastOneBatch: true, upToOffset: Infinity };

test('reading many partitions fetches each megabyte about once', async (t) => {
  const config = {
    inlineBytesPerSecond: 1,
    readCacheBytes: 9 * 1024 * KB,
  };
  const fixture = new ClusterFixture({ ...config, mergeIntervalMs: 1e9 });
  const writer = fixture.start();
  const logs: PartitionLog[] = [];
  for (let partition = 0; partition < PARTITIONS; partition++) logs.push(await writer.lead(partition));
  for (let round = 0; round < ROUNDS; round++) {
    // Vary the order in each round, as real clients do.
    for (const at of logs.keys())
      appendMany(logs[(at * 37 + round * 11) % PARTITIONS]!, 1, { size: 20 * KB });
    await fixture.runFor(2_000);
  }
  await fixture.materializeJournal();
  const reader = fixture.start();
  const read: number[][] = [];
  const readerLogs: PartitionLog[] = [];
  for (let partition = 0; partition < PARTITIONS; partition++) {
    readerLogs.push(await reader.lead(partition, 1));
    read.push([]);
  }
  const stored = [...fixture.objects.objects.values()].reduce((sum, { length }) => sum + length, 0);
  const gets = t.mock.method(SimulatedObjectStore.prototype, 'get').mock;
  while (read.some(({ length }) => length < ROUNDS)) {
    for (const [partition, log] of readerLogs.entries()) log.prefetch!(read[partition]!.length, reader);
    for (const [partition, log] of readerLogs.entries()) {
      const slice = await fixture.run(Promise.resolve(log.read(read[partition]!.length, LIMITS)));
      read[partition]!.push(...sliceBaseOffsets(slice));
    }
  }
  for (const bases of read) assert.deepEqual(bases, range(0, ROUNDS));
  const minRequests = stored / (1024 * KB) + fixture.objects.objects.size;
  assert(
    gets.callCount() < 2 * minRequests,
    `${gets.callCount()} GET requests, but ${minRequests} would read everything`,
  );
});

/** Appends one batch to each of 40 partitions, exceeding the inline budget. The last batch is tiny. */
async function appendBurst(fixture: ClusterFixture): Promise<PartitionLog[]> {
  const writer = fixture.start();
  const logs: PartitionLog[] = [];
  for (const partition of range(0, 40)) logs.push(await writer.lead(partition));
  for (const log of logs) appendMany(log, 1, { size: log === logs.at(-1) ? 100 : 300 * KB });
  return logs;
}

test('only small batches are committed inline when an object is needed anyway', async () => {
  const fixture = new ClusterFixture();
  const logs = await appendBurst(fixture);
  await fixture.runFor(500);
  assert(logs.every(({ durableEndOffset }) => durableEndOffset === 1));
  assert.equal(Buffer.concat(fixture.sequencer.entries.map(({ bytes }) => bytes)).length, 100);
  assert.equal(fixture.objects.requests.put, 1);
});

test('batches stuck in an upload during an outage are committed inline, exactly once', async () => {
  const fixture = new ClusterFixture();
  fixture.objects.setAvailable(false);
  const logs = await appendBurst(fixture);
  await fixture.runFor(100);
  for (const log of logs) appendMany(log, 1, { size: 20 * KB });
  await fixture.runFor(3000);
  assert(logs.every(({ durableEndOffset }) => durableEndOffset === 2));
  fixture.objects.setAvailable(true);
  await fixture.runFor(20_000);
  appendMany(logs[0]!, 1);
  await fixture.runFor();
  assert.deepEqual(await readAll(fixture, await fixture.start().lead(0, 1)), [0, 1, 2]);
});

test('does not reuse the buffer of a batch committed inline while its upload is being retried', async () => {
  const fixture = new ClusterFixture({ tailMaxBytes: 0, objectBytes: 512 * KB });
  const writer = fixture.start();
  const logs = [await writer.lead(0), await writer.lead(1)];
  fixture.objects.setAvailable(false);
  const pool = new BufferPool(Infinity);
  for (const log of logs) {
    const memory = pool.allocate(320 * KB)!;
    log.append([{ ...batchAt(0, { size: 320 * KB }), memory }]);
    memory.release();
  }
  await fixture.runFor(3000);
  assert.deepEqual([logs[1]!.durableEndOffset, pool.idleBytes], [1, 0]);
  fixture.objects.setAvailable(true);
  await fixture.runFor(20_000);
  assert.equal(pool.idleBytes, 640 * KB);
});
