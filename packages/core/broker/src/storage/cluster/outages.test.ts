// What each operation of the cluster engine does if PostgreSQL or object storage fails under it.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ClusterFixture, partitionId } from '../../../test-support/storage/cluster/cluster-fixture.ts';
import { COMPACTED, KeyedWriter, readContent } from '../../../test-support/storage/compaction-fixture.ts';
import {
  appendMany,
  range,
  readAll,
  RecordingObserver,
  TEST_CONFIG,
} from '../../../test-support/storage/log-fixture.ts';
import type { ClusterLogConfig } from './config.ts';

/** Returns a leader with ten batches in partition 0. */
async function leader(config: Partial<ClusterLogConfig> = {}) {
  const fixture = new ClusterFixture(config);
  const process = fixture.start();
  const log = await process.lead(0);
  appendMany(log, 10);
  await fixture.runFor(500);
  return { fixture, process, log };
}

describe('opening a partition', () => {
  it('waits until PostgreSQL is available', async () => {
    const { fixture } = await leader();
    fixture.faults.fail({ operation: 'open', times: 3 });
    assert.equal((await fixture.start().lead(0, 1)).endOffset, 10);
  });

  it('fails if the store is closed during an outage', async () => {
    const fixture = new ClusterFixture();
    fixture.faults.fail({ operation: 'open', times: Infinity });
    const { store } = fixture.start();
    const opening = store.open(partitionId(0), TEST_CONFIG, new RecordingObserver(), 0);
    const rejected = assert.rejects(opening, { code: 'CLOSED' });
    await fixture.runFor(100);
    await fixture.run(Promise.all([store.close(), rejected]));
  });

  it('names the partition if its batches cannot be replayed, and can be repeated', async () => {
    const { fixture } = await leader({ inlineMaxBytes: 0 });
    const next = fixture.start();
    fixture.objects.faults.fail({ operation: 'get', times: Infinity });
    await assert.rejects(next.lead(0, 1), { code: 'IO', message: /^Cannot become leader of topic-0/ });
    assert(next.warnings.includes('object storage is unavailable'));
    fixture.objects.faults.clear();
    assert.deepEqual(await readAll(fixture, await next.open(0, 1)), range(0, 10));
  });
});

it('a failed query fails the search of a leader, or the opening of a follower, with an I/O error', async () => {
  const { fixture, log } = await leader();
  await fixture.materializeJournal();
  for (const operation of ['findMaxTimestamp', 'describe'] as const) fixture.faults.fail({ operation });
  await assert.rejects(fixture.run(log.findMaxTimestamp()), { name: 'LogError', code: 'IO' });
  const following = fixture.start().store.followed.open(partitionId(0), new RecordingObserver());
  await assert.rejects(fixture.run(following), { name: 'LogError', code: 'IO' });
});

describe('deleting records', () => {
  it('is repeated until its outcome is known, and then ends the outage', async () => {
    const { fixture, process, log } = await leader();
    fixture.faults.fail({ operation: 'moveStart', code: 'LOST', times: 2 });
    await fixture.run(log.deleteBefore(4));
    assert.equal(log.startOffset, 4);
    assert.deepEqual(process.warnings, ['PostgreSQL is unavailable']);
    assert(process.infos.includes('PostgreSQL is available again'));
  });

  it('fails if the journal contradicts the partition, and the next commit stops the store', async () => {
    const { fixture, process, log } = await leader();
    fixture.sequencer.partitions[0]!.nextOffset = 3;
    await assert.rejects(fixture.scheduler.run(log.deleteBefore(4), { limitMs: 60_000 }), { code: 'FAILED' });
    appendMany(log, 1);
    await fixture.runFor(500);
    assert.deepEqual([process.fatal.length, log.durableEndOffset], [1, 10]);
  });
});

describe('the next run repeats', () => {
  it('a failed retention check', async () => {
    const { fixture, process, log } = await leader({ retentionCheckIntervalMs: 10_000 });
    log.configure({ ...TEST_CONFIG, retentionBytes: 0 });
    fixture.faults.fail({ operation: 'spans' });
    await fixture.runFor(25_000);
    assert.deepEqual([process.warnings, log.startOffset], [['log retention failed'], 10]);
  });

  it('a failed garbage collection', async () => {
    const { fixture, process, log } = await leader({ inlineMaxBytes: 0, gcIntervalMs: 2000, graceMs: 1000 });
    await fixture.run(log.deleteBefore(10));
    const stored = () => [...fixture.objects.objects.keys()].filter((key) => key.startsWith('log/'));
    assert.equal(stored().length, 1);
    fixture.faults.fail({ operation: 'markForDeletion' });
    await fixture.runFor(20_000);
    assert.deepEqual([process.warnings, stored()], [['storage garbage collection failed, will retry'], []]);
  });

  it('a failed save of a snapshot', async () => {
    const { fixture } = await leader({ snapshotIntervalMs: 2000 });
    fixture.faults.fail({ operation: 'saveSnapshots', times: 2 });
    await fixture.runFor(20_000);
    assert.equal(fixture.sequencer.partitions[0]!.snapshot?.offset, 10);
  });
});

it('a compaction finds out that its replacement succeeded although the responses were lost', async () => {
  const fixture = new ClusterFixture({ snapshotIntervalMs: 500 });
  fixture.cleaner = { backoffMs: 1e12 };
  const process = fixture.start();
  const log = await process.lead(0, 0, { ...COMPACTED, maxCompactionLagMs: 100 });
  const writer = new KeyedWriter(log, process.observers[0]!);
  for (const value of ['older', 'newer']) writer.write({ records: [['key', value]] });
  await fixture.runFor(2500);
  fixture.faults.fail({ operation: 'replace', code: 'LOST', times: 2 });
  assert.equal((await fixture.run(log.compact(fixture.scheduler.clock.now()))).compacted, true);
  assert.deepEqual(
    (await readContent(fixture, log)).records.map(({ value }) => value),
    ['newer'],
  );
  assert(process.infos.includes('PostgreSQL is available again'));
});
