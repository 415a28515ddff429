// Slow operations that outlast the files of a segment that compaction or retention has removed.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPACTED } from '../../../../test-support/storage/compaction-fixture.ts';
import { createCompactedLog, sliceBaseOffsets } from '../../../../test-support/storage/local-log-fixture.ts';
import type { LogConfig } from '../../partition-log.ts';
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
