// Races between merges, compactions, reads and log start offset changes. Each test delays one operation at
// its most dangerous point.
import assert from 'node:assert/strict';
import test, { type TestContext } from 'node:test';

import { COMPACTED, KeyedWriter } from '../../../test-support/storage/compaction-fixture.ts';
import { appendMany, range, readAll } from '../../../test-support/storage/log-fixture.ts';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';

/** Too large to be stored inline. */
const LARGE = 'x'.repeat(600_000);
const UNTIL_SNAPSHOT_MS = 13_000;
const EVERYTHING = { maxBytes: 1e7, atLeastOneBatch: true, upToOffset: Infinity };

async function compactedLog(mergeIntervalMs = 1e12) {
  const fixture = new ClusterFixture({ mergeIntervalMs, tailMaxBytes: 0 });
  fixture.cleaner = { backoffMs: 1e12 };
  const process = fixture.start();
  const log = await process.lead(0, 0, COMPACTED);
  const writer = new KeyedWriter(log, process.observers[0]!);
  return { fixture, process, log, writer, compact: () => log.compact(fixture.scheduler.clock.now()) };
}

/** Blocks the next call of the method until the returned function is called. */
function blockNextCall(
  t: TestContext,
  { maintenance }: ClusterFixture,
  name: 'inlineBytes' | 'replace',
): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  const call = maintenance[name].bind(maintenance) as (argument: unknown) => Promise<unknown>;
  t.mock.method(maintenance, name, (argument: unknown) => promise.then(() => call(argument)), { times: 1 });
  return resolve;
}

test('compacting a row that a merge is reading does not shift other rows in the merged object', async (t) => {
  const { fixture, process, writer, compact } = await compactedLog(5000);
  const neighbour = await process.lead(1);
  const resume = blockNextCall(t, fixture, 'inlineBytes');
  writer.write({ records: [['first', 'v']] });
  for (let i = 0; i < 4; i++) {
    await fixture.runFor(400);
    writer.write({
      records: [
        ['k', LARGE],
        ['k', 'v'],
      ],
    });
    appendMany(neighbour, 1, { size: LARGE.length });
  }
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  await fixture.run(compact());
  await fixture.start().lead(0, 1, COMPACTED);
  resume();
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  assert.deepEqual(await readAll(fixture, await fixture.start().lead(1, 1)), range(0, 4));
});

test('a delayed merge does not restore compacted records', async (t) => {
  const { fixture, writer, compact } = await compactedLog(5000);
  const resume = blockNextCall(t, fixture, 'replace');
  writer.write({
    records: [
      ['k', 'x'.repeat(200_000)],
      ['k', 'v'],
    ],
  });
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  await fixture.run(compact());
  resume();
  await fixture.runFor(1000);
  assert.deepEqual(
    fixture.sequencer.partitions[0]!.rows.map(({ level }) => level),
    [2],
  );
});

test('a deposed leader that is unaware of it does not merge the same rows repeatedly', async () => {
  const { fixture, log } = await compactedLog(5000);
  appendMany(log, 1, { size: 200_000 });
  await fixture.runFor(100);
  await fixture.start().lead(0, 1);
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  assert.equal(fixture.objects.objects.size, 1);
});

test('a compaction whose rows are deleted concurrently stops without an error', async () => {
  const { fixture, log, writer, compact } = await compactedLog();
  for (let i = 0; i < 5; i++) {
    writer.write({ records: [['k', LARGE]] });
    await fixture.runFor(400);
  }
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  await fixture.materializeJournal();
  const first = compact();
  await fixture.runFor(5);
  await fixture.run(log.deleteBefore(2));
  assert.equal((await fixture.run(first)).compacted, false);
  assert.equal((await fixture.run(compact())).compacted, true);
});

test('a read that overlaps a compaction is not cached', async (t) => {
  const { fixture, log, writer, compact } = await compactedLog();
  writer.write({
    records: [
      ['k', LARGE],
      ['k', 'v'],
    ],
  });
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  const resume = blockNextCall(t, fixture, 'replace');
  const compacting = compact();
  await fixture.runFor(1000);
  fixture.objects.faults.setLatencies({ get: { minMs: 100, maxMs: 100 } });
  const reading = Promise.resolve(log.read(0, EVERYTHING));
  await fixture.runFor(10);
  resume();
  await fixture.run(Promise.all([compacting, reading]));
  assert.ok((await fixture.run(Promise.resolve(log.read(0, EVERYTHING)))).byteLength < 1000);
});

test('a compaction whose rows are merged concurrently retries immediately', async (t) => {
  const { fixture, writer, compact } = await compactedLog(5000);
  for (let i = 0; i < 4; i++) {
    writer.write({ records: [['k', LARGE]] });
    await fixture.runFor(200);
  }
  const resumeMerge = blockNextCall(t, fixture, 'replace');
  await fixture.runFor(UNTIL_SNAPSHOT_MS);
  const resumeCompaction = blockNextCall(t, fixture, 'replace');
  const compaction = compact();
  await fixture.runFor(1000);
  resumeMerge();
  await fixture.runFor(1000);
  resumeCompaction();
  assert.equal((await fixture.run(compaction)).compacted, true);
});
