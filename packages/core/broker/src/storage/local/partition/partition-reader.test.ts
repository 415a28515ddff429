// Lookups by timestamp with failing disk calls, corrupt indexes and concurrent deletions.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  appendMany,
  batchAt,
  DIRECTORY,
  FILES_ONLY,
  LocalLogFixture,
  range,
  TEST_CONFIG,
} from '../../../../test-support/storage/local-log-fixture.ts';
import { LogError, type PartitionLog } from '../../partition-log.ts';
import { OFFSET_INDEX_ENTRY_BYTES, TIME_INDEX_ENTRY_BYTES } from '../segment/index-files.ts';
import type { LocalPartitionLog } from './local-partition-log.ts';

const CONFIG = { ...TEST_CONFIG, segmentBytes: 2000, indexIntervalBytes: 300, fileDeleteDelayMs: 10 };
const FIRST = 'topic-0/00000000000000000000';

/** Writes one batch for each timestamp, ten to a segment, and restarts. */
async function restarted(timestamps = range(0, 25).map((offset) => 1000 + offset)) {
  const fixture = await LocalLogFixture.start(FILES_ONLY);
  const log = await fixture.open(0, CONFIG);
  for (const timestamp of timestamps) log.append([batchAt(log.endOffset, { timestamp })]);
  await fixture.runFor(30);
  await fixture.reopen();
  return { fixture, log: await fixture.open(0, CONFIG) };
}

for (const [name, lookUp, expectedAfterDeletion] of [
  ['findByTimestamp', (log: PartitionLog) => log.findByTimestamp(1005), 20],
  ['findMaxTimestamp', (log: PartitionLog) => log.findMaxTimestamp(), 24],
] as const) {
  describe(name, () => {
    it('converts a disk error to a LogError', async () => {
      const { fixture, log } = await restarted();
      fixture.disk.faults.fail({ operation: 'read', path: `${FIRST}.log` });
      await assert.rejects(fixture.run(lookUp(log)), (error) => error instanceof LogError);
    });

    it('skips a segment that is deleted during the lookup', async () => {
      const { fixture, log } = await restarted();
      fixture.disk.faults.at(/^open .*0\.index/, 0, () => 500);
      const found = lookUp(log);
      await fixture.runFor(10);
      await fixture.run(log.deleteBefore(20));
      assert.equal((await fixture.run(found))?.baseOffset, expectedAfterDeletion);
    });
  });
}

describe('findByTimestamp', () => {
  it('finds the first batch, whichever bit of the indexes is flipped', async () => {
    const timestamps = range(0, 12).map((offset) => 1000 + 16 * offset);
    const { fixture } = await restarted(timestamps);
    for (const path of [`${FIRST}.timeindex`, `${FIRST}.index`]) {
      const intact = await fixture.content(path);
      // Only a change in the lowest byte of a field can keep the entries in order.
      for (let at = 3; at < intact.length; at += 4)
        for (const mask of [1, 32]) {
          await fixture.overwrite(path, 0, intact.with(at, intact[at]! ^ mask));
          await fixture.reopen();
          const log = await fixture.open(0, CONFIG);
          for (const [offset, timestamp] of timestamps.entries()) {
            const found = await fixture.run(log.findByTimestamp(timestamp));
            assert.equal(found?.baseOffset, offset, `${path}, byte ${at}, mask ${mask}`);
          }
        }
      await fixture.overwrite(path, 0, intact);
    }
  });

  it('finds a batch whose entry is missing from the time index of the active segment', async () => {
    const config = { ...CONFIG, segmentBytes: 100_000 };
    const { fixture } = await restarted([10, 20, 30, 900, ...range(40, 46)]);
    const file = await fixture.run(fixture.disk.open(`${DIRECTORY}/${FIRST}.timeindex`, { mode: 'write' }));
    await fixture.run(file.truncate(TIME_INDEX_ENTRY_BYTES));
    await fixture.reopen();
    const log = await fixture.open(0, config);
    // These batches get index entries when the indexes are next loaded.
    appendMany(log, 30, { timestamp: 50 });
    await fixture.runFor(30);
    await fixture.run((log as LocalPartitionLog).sync(true));
    await fixture.run((log as LocalPartitionLog).state.context.awaitCheckpoint(log as LocalPartitionLog));
    await fixture.kill();
    const again = await fixture.open(0, config);
    assert.equal((await fixture.run(again.findByTimestamp(800)))?.baseOffset, 3);
  });
});

it('rewrites the index files if the indexes are rebuilt while they are being written', async () => {
  const fixture = await LocalLogFixture.start(FILES_ONLY);
  const log = (await fixture.open(0, { ...TEST_CONFIG, indexIntervalBytes: 300 })) as LocalPartitionLog;
  appendMany(log, 30);
  await fixture.runFor(30);
  const { indexes } = log.state.segments.active!;
  fixture.disk.faults.at(/^open .*timeindex/, 0, () => 100);
  await fixture.run(Promise.all([indexes.write(true), indexes.rebuild()]));
  await fixture.run(indexes.write(true));
  // A rebuild uses the default interval of 4 kB.
  assert.equal((await fixture.content(`${FIRST}.index`)).length, OFFSET_INDEX_ENTRY_BYTES);
});

it('reports IO and stays online after a failed fsync, which can have lost batches of a segment', async () => {
  const fixture = await LocalLogFixture.start(FILES_ONLY);
  const log = (await fixture.open()) as LocalPartitionLog;
  appendMany(log, 20);
  await fixture.runFor(30);
  fixture.disk.faults.fail({ operation: 'sync', path: `${FIRST}.log` });
  await assert.rejects(fixture.run(log.state.context.awaitCheckpoint(log)), { code: 'FAILED' });
  await assert.rejects(fixture.run(log.findByTimestamp(1019)), { code: 'IO' });
  const read = log.read(19, { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity });
  await assert.rejects(fixture.run(Promise.resolve(read)), { code: 'IO' });
  assert.equal(log.offlineError, undefined);
});

it('reports OFFLINE instead of an empty log if the partition goes offline during a read', async () => {
  const { fixture, log } = await restarted();
  fixture.disk.faults.at(/^open .*\.log$/, 0, () => 10);
  const limits = { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity };
  const read = assert.rejects(Promise.resolve(log.read(0, limits)), { code: 'OFFLINE' });
  await fixture.runFor(5);
  fixture.disk.faults.fail({ operation: 'open', path: '/topic-0/', code: 'DENIED', times: Infinity });
  appendMany(log, 1);
  await fixture.run(read);
});
