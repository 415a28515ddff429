// Races between merges, compactions, reads and log start offset changes. Each test delays one operation at
// its most dangerous point.
import assert from 'node:assert/strict';
import test, { type TestContext } from 'node:test';

import { COMPACTED, KeyedWriter } from '../compaction/compaction-fixture.ts';
import { appendMany, range, readAll } from '../log-fixture.ts';
import { ClusterWorld } from './shared-log-fixture.ts';

/** Too large to be stored inline. */
const LARGE = 'x'.repeat(600_000);
const UNTIL_SNAPSHOT_MS = 13_000;
const EVERYTHING = { maxBytes: 1e7, atLeastOneBatch: true, upToOffset: Infinity };

async function compactedLog(mergeIntervalMs = 1e12) {
  const world = new ClusterWorld({ mergeIntervalMs, tailMaxBytes: 0 });
  world.cleaner = { backoffMs: 1e12 };
  const process = world.start();
  const log = await process.lead(0, 0, COMPACTED);
  const writer = new KeyedWriter(log, process.witnesses[0]!);
  return { world, process, log, writer, compact: () => log.compact(world.scheduler.clock.now()) };
}

/** Blocks the next call of the method until the returned function is called. */
function holdBack(t: TestContext, { upkeep }: ClusterWorld, name: 'inlineBytes' | 'replace'): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  const call = upkeep[name].bind(upkeep) as (asked: unknown) => Promise<unknown>;
  t.mock.method(upkeep, name, (asked: unknown) => promise.then(() => call(asked)), { times: 1 });
  return resolve;
}

test('compacting a row that a merge is reading does not shift other rows in the merged object', async (t) => {
  const { world, process, writer, compact } = await compactedLog(5000);
  const neighbour = await process.lead(1);
  const goOn = holdBack(t, world, 'inlineBytes');
  writer.write({ records: [['first', 'v']] });
  for (let i = 0; i < 4; i++) {
    await world.settle(400);
    writer.write({
      records: [
        ['k', LARGE],
        ['k', 'v'],
      ],
    });
    appendMany(neighbour, 1, { size: LARGE.length });
  }
  await world.settle(UNTIL_SNAPSHOT_MS);
  await world.run(compact());
  await world.start().lead(0, 1, COMPACTED);
  goOn();
  await world.settle(UNTIL_SNAPSHOT_MS);
  assert.deepEqual(await readAll(world, await world.start().lead(1, 1)), range(0, 4));
});

test('a delayed merge does not restore compacted records', async (t) => {
  const { world, writer, compact } = await compactedLog(5000);
  const goOn = holdBack(t, world, 'replace');
  writer.write({
    records: [
      ['k', 'x'.repeat(200_000)],
      ['k', 'v'],
    ],
  });
  await world.settle(UNTIL_SNAPSHOT_MS);
  await world.run(compact());
  goOn();
  await world.settle(1000);
  assert.deepEqual(
    world.sequencer.partitions[0]!.rows.map(({ level }) => level),
    [2],
  );
});

test('a deposed leader that is unaware of it does not merge the same rows repeatedly', async () => {
  const { world, log } = await compactedLog(5000);
  appendMany(log, 1, { size: 200_000 });
  await world.settle(100);
  await world.start().lead(0, 1);
  await world.settle(UNTIL_SNAPSHOT_MS);
  assert.equal(world.objects.objects.size, 1);
});

test('a compaction whose rows are deleted concurrently stops without an error', async () => {
  const { world, log, writer, compact } = await compactedLog();
  for (let i = 0; i < 5; i++) {
    writer.write({ records: [['k', LARGE]] });
    await world.settle(400);
  }
  await world.settle(UNTIL_SNAPSHOT_MS);
  await world.emptyJournal();
  const first = compact();
  await world.settle(5);
  await world.run(log.deleteBefore(2));
  assert.equal((await world.run(first)).compacted, false);
  assert.equal((await world.run(compact())).compacted, true);
});

test('a read that overlaps a compaction is not cached', async (t) => {
  const { world, log, writer, compact } = await compactedLog();
  writer.write({
    records: [
      ['k', LARGE],
      ['k', 'v'],
    ],
  });
  await world.settle(UNTIL_SNAPSHOT_MS);
  const goOn = holdBack(t, world, 'replace');
  const compacting = compact();
  await world.settle(1000);
  world.objects.faults.setLatencies({ get: { minMs: 100, maxMs: 100 } });
  const reading = Promise.resolve(log.read(0, EVERYTHING));
  await world.settle(10);
  goOn();
  await world.run(Promise.all([compacting, reading]));
  assert.ok((await world.run(Promise.resolve(log.read(0, EVERYTHING)))).byteLength < 1000);
});

test('a compaction whose rows are merged concurrently retries immediately', async (t) => {
  const { world, writer, compact } = await compactedLog(5000);
  for (let i = 0; i < 4; i++) {
    writer.write({ records: [['k', LARGE]] });
    await world.settle(200);
  }
  const letMerge = holdBack(t, world, 'replace');
  await world.settle(UNTIL_SNAPSHOT_MS);
  const letCompact = holdBack(t, world, 'replace');
  const compaction = compact();
  await world.settle(1000);
  letMerge();
  await world.settle(1000);
  letCompact();
  assert.equal((await world.run(compaction)).compacted, true);
});
