// When compaction removes a record. compaction.test.ts has the concurrent operations and the disk failures.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPACTED, readContent } from '../../../../test-support/storage/compaction-fixture.ts';
import { createCompactedLog } from '../../../../test-support/storage/local-log-fixture.ts';
import type { LogConfig } from '../../partition-log.ts';
import type { LocalPartitionLog } from '../partition/local-partition-log.ts';

/** Gives each batch its own segment. */
const TINY_SEGMENTS = { segmentBytes: 100 };

/** Creates a log with one batch per record, such as `a=1`. A key alone is a tombstone. */
async function createLog(config: Partial<LogConfig>, ...records: string[]) {
  const { fixture, log, writer } = await createCompactedLog({ ...COMPACTED, ...config });
  for (const record of records) {
    const [key, value = null] = record.split('=');
    writer.write({ records: [[key!, value]] });
  }
  await fixture.runFor(100);
  const read = async (): Promise<string[]> =>
    (await readContent(fixture, log)).records.map(({ key, value }) =>
      value === null ? key : `${key}=${value}`,
    );
  return { fixture, log: log as LocalPartitionLog, nowMs: Math.floor(fixture.scheduler.clock.now()), read };
}

test('compacts the active segment of an idle log once its first append is max.compaction.lag.ms old', async () => {
  const { fixture, log, nowMs, read } = await createLog({ maxCompactionLagMs: 5000 }, 'a=1', 'a=2');
  assert.equal((await fixture.run(log.dirtiness(nowMs + 4000))).isDue, false, 'despite old timestamps');
  assert.equal((await fixture.run(log.dirtiness(nowMs + 5000))).isDue, true);
  await fixture.run(log.compact(nowMs + 5000));
  assert.deepEqual(await read(), ['a=2']);
});

test('names when its next tombstone expires, and removes it then from a log without new records', async () => {
  const config = { ...TINY_SEGMENTS, deleteRetentionMs: 1000 };
  const { fixture, log, nowMs, read } = await createLog(config, 'a=1', 'a', 'b=1', 'c=1');
  const { deleteHorizonMs } = await fixture.run(log.compact(nowMs));
  assert.equal(deleteHorizonMs, nowMs + 1000);
  assert.equal((await fixture.run(log.compact(deleteHorizonMs, true))).deleteHorizonMs, Infinity);
  assert.deepEqual(await read(), ['b=1', 'c=1']);
});

test('keeps a tombstone for delete.retention.ms after the expiry has caught up with a clock jump', async () => {
  const config = { ...TINY_SEGMENTS, deleteRetentionMs: 1000 };
  const { fixture, log, nowMs, read } = await createLog(config, 'a', 'b=1');
  Object.assign(fixture.scheduler.clock, { expiryLagMs: () => 60_000 });
  await fixture.run(log.compact(nowMs - 60_000));
  await fixture.run(log.compact(nowMs + 999, true));
  assert.deepEqual(await read(), ['a', 'b=1']);
});

for (const cause of ['cleanup.policy', 'log.cleaner.enable'])
  test(`removes nothing if ${cause} changes during a compaction`, async () => {
    const { fixture, log, nowMs, read } = await createLog(TINY_SEGMENTS, 'a=1', 'a=2', 'a=3');
    const stalled = fixture.stallAt(/\.log\.cleaned/);
    const compacting = log.compact(nowMs);
    await fixture.run(stalled);
    if (cause === 'cleanup.policy') log.configure({ ...log.config, compacts: false });
    else fixture.cleaner = { ...fixture.cleaner, enabled: false };
    await fixture.run(compacting);
    assert.deepEqual(await read(), ['a=1', 'a=2', 'a=3']);
  });

test('does not merge segments whose newer records would keep the older ones beyond retention.ms', async () => {
  const { fixture, log, writer } = await createCompactedLog({ ...COMPACTED, segmentMs: 1 });
  // Each timestamp is 1000 plus the offset, so the second batch ends more than five seconds after the first.
  writer.write({ records: [['old', '1']] });
  writer.write({ records: Array.from({ length: 5010 }, () => ['new', '1'] as const), codec: 'gzip' });
  writer.write({ records: [['active', '1']] });
  await fixture.runFor(100);
  log.configure({ ...COMPACTED, segmentMs: 1, segmentBytes: 2 ** 20, deletes: true, retentionMs: 1000 });
  await fixture.run(log.compact(3000));
  await fixture.run(log.applyRetention(3000));
  assert.equal(log.startOffset, 1);
});
