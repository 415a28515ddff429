// Slow operations that outlast the files of a segment that compaction or retention has removed.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  COMPACTED,
  type KeyedWriter,
  readContent,
  toTable,
} from '../../../../test-support/storage/compaction-fixture.ts';
import {
  createCompactedLog,
  type LocalLogFixture,
  sliceBaseOffsets,
} from '../../../../test-support/storage/local-log-fixture.ts';
import type { LogConfig, PartitionLog } from '../../partition-log.ts';
import type { LocalPartitionLog } from '../partition/local-partition-log.ts';

const CONFIG: LogConfig = { ...COMPACTED, deletes: true, retentionMs: 0 };

/**
 * Writes several segments with one key and two aborted transactions, and restarts. The record at offset `n`
 * has the timestamp `1000 + n`.
 */
async function restarted(config = CONFIG) {
  const { fixture, writer } = await createCompactedLog(config);
  for (const producerId of [1, 2]) {
    writer.write({ records: [['key', 'aborted']], producerId, transactional: true });
    writer.end(producerId, 'abort');
    for (let i = 0; i < 20; i++) writer.write({ records: [['key', '.'.repeat(60)]] });
  }
  await fixture.runFor(50);
  await fixture.reopen();
  const log = (await fixture.open(0, config)) as LocalPartitionLog;
  const bases = (await fixture.run(log.state.segments.load())).map(({ baseOffset }) => baseOffset);
  /** Starts `operation`, and returns while its first matching disk call is delayed. */
  const stall = async <T>(call: RegExp, operation: () => T | Promise<T>) => {
    const started = Promise.withResolvers<void>();
    fixture.disk.faults.at(call, 0, () => (started.resolve(), 500));
    const result = Promise.resolve(operation());
    await fixture.run(started.promise);
    return () => fixture.run(result);
  };
  const compact = () => log.compact(fixture.scheduler.clock.now());
  return { fixture, log, bases, stall, compact };
}

function writeFullSegment(writer: KeyedWriter): void {
  writer.write({ records: [['filler', '.'.repeat(CONFIG.segmentBytes - 100)]] });
}

/** Compacts the log, and deletes the records before `offset` during the first matching disk call. */
async function compactDuringDeletion(
  fixture: LocalLogFixture,
  log: PartitionLog,
  call: RegExp,
  offset: number,
) {
  fixture.disk.faults.at(call, 0, () => (void log.deleteBefore(offset), 500));
  await fixture.run(log.compact(fixture.scheduler.clock.now()));
  assert.equal(log.startOffset, offset);
}

test('the search for aborted transactions continues in the segment that replaced its own', async () => {
  const { fixture, log, stall, compact } = await restarted();
  const expected = await fixture.run(Promise.resolve(log.abortedTransactions(0, 30)));
  assert.equal(expected.length, 2);
  const finish = await stall(/^metadata .*txnindex/, () => log.abortedTransactions(0, 30));
  await fixture.run(compact());
  assert.deepEqual(await finish(), expected);
  assert.deepEqual(fixture.warnings, []);
});

test('retention does not fail if compaction replaces the segment that it reads', async () => {
  const { fixture, log, stall, compact } = await restarted();
  const finish = await stall(/^open .*\.index/, () => log.applyRetention(0));
  await fixture.run(compact());
  assert.equal(await finish(), 0);
});

test('retention keeps unexpired records that compaction has merged with an expired segment', async () => {
  const config = { ...CONFIG, fileDeleteDelayMs: 60_000 };
  const { fixture, log, bases, stall, compact } = await restarted(config);
  const finish = await stall(/^open .*\.index/, () => log.applyRetention(1000 + bases[2]!));
  await fixture.run(compact());
  await finish();
  assert(log.startOffset <= bases[2]!, `the log starts at ${log.startOffset}`);
});

test('compaction does not fail if retention deletes the segments that it reads', async () => {
  const { fixture, log, bases, stall, compact } = await restarted();
  await fixture.run(log.dirtiness(0));
  const finish = await stall(/^read .*0\.log$/, compact);
  await fixture.run(log.deleteBefore(bases[3]!));
  assert.equal((await finish()).compacted, true);
});

test('a deleted abort marker does not hide a later tombstone of its producer from compaction', async () => {
  const { fixture, log, writer } = await createCompactedLog({ ...CONFIG, deleteRetentionMs: 0 });
  writer.write({ records: [['key', 'aborted']], producerId: 1, transactional: true });
  writer.end(1, 'abort');
  writeFullSegment(writer);
  const value = writer.write({ records: [['key', 'value']] });
  writer.write({ records: [['key', null]], producerId: 1, transactional: true });
  writer.end(1, 'commit');
  for (let round = 0; round < 2; round++) {
    writeFullSegment(writer);
    writeFullSegment(writer);
    await fixture.runFor(50);
    await compactDuringDeletion(fixture, log, /^read .*\.log$/, value.baseOffset);
  }
  assert.deepEqual([...toTable((await readContent(fixture, log)).committed).keys()], ['filler']);
});

test('compaction keeps a tombstone if a deletion prevents it from removing the older value', async () => {
  const config = { ...CONFIG, deleteRetentionMs: 0, fileDeleteDelayMs: 60_000 };
  const { fixture, log, writer } = await createCompactedLog(config);
  // The first three segments are merged. The value leaves no room for the fourth.
  writeFullSegment(writer);
  writeFullSegment(writer);
  writer.write({ records: [['key', 'value']] });
  writer.write({ records: [['other', '.'.repeat(800)]] });
  writer.write({
    records: [
      ['key', null],
      ['filler', '.'.repeat(800)],
    ],
  });
  writeFullSegment(writer);
  await fixture.runFor(50);
  for (const offset of [1, 2]) await compactDuringDeletion(fixture, log, /^write .*cleaned$/, offset);
  assert.deepEqual([...toTable((await readContent(fixture, log)).committed).keys()], ['filler', 'other']);
});

test('the check for cleanable segments does not fail if retention deletes them', async () => {
  const { fixture, log, bases, stall } = await restarted();
  const finish = await stall(/^read .*0\.log$/, () => log.dirtiness(0));
  await fixture.run(log.deleteBefore(bases[3]!));
  assert.equal((await finish()).isDue, true);
});

test('a read in the gap at the end of a segment finds the next one, although the two are merged', async () => {
  const config = { ...CONFIG, fileDeleteDelayMs: 60_000 };
  const { fixture, log, writer } = await createCompactedLog(config);
  const writeAndCompact = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) {
      // Two batches fill a segment, and only the first one survives.
      writer.write({ records: [[`unique-${log.endOffset}`, '.'.repeat(400)]] });
      writer.write({ records: [['key', '.'.repeat(400)]] });
    }
    await fixture.runFor(50);
    await fixture.run(log.compact(fixture.scheduler.clock.now()));
  };
  await writeAndCompact();
  log.configure({ ...config, segmentBytes: 2000 });
  fixture.disk.faults.at(/^open .*0\.index$/, 0, () => 500);
  const read = log.read(1, { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity });
  await writeAndCompact();
  assert.deepEqual(sliceBaseOffsets(await fixture.run(Promise.resolve(read))), [2]);
});
