// The limits of retention, and when segments end. segments.test.ts has the ordinary cases and the crashes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  appendMany,
  batchAt,
  FILES_ONLY,
  LocalLogFixture,
  TEST_CONFIG,
} from '../../../../test-support/storage/local-log-fixture.ts';
import type { LogConfig } from '../../partition-log.ts';
import type { LocalPartitionLog } from './local-partition-log.ts';
import { MAX_DROPPED_SEGMENTS } from './retention.ts';

const BATCH_BYTES = 200;

/** Creates a log with one batch per timestamp. By default, each batch has its own segment. */
async function createLog(config: Partial<LogConfig>, timestamps = [1000, 2000, 3000]) {
  const fixture = await LocalLogFixture.start({ ...FILES_ONLY, checksRetentionEarly: true });
  const log = await fixture.open(0, { ...TEST_CONFIG, segmentBytes: BATCH_BYTES, ...config });
  for (const timestamp of timestamps) log.append([batchAt(log.endOffset, { timestamp, size: BATCH_BYTES })]);
  await fixture.runFor(200);
  const countFiles = async (suffix: string): Promise<number> =>
    (await fixture.names('topic-0')).filter((name) => name.endsWith(suffix)).length;
  return { fixture, log: log as LocalPartitionLog, countFiles };
}

const START_OFFSETS: Record<string, [config: Partial<LogConfig>, expected: number]> = {
  'retention.ms=0 deletes every older record': [{ retentionMs: 0 }, 3],
  'retention.bytes=0 deletes every record': [{ retentionBytes: 0 }, 3],
  'a record that is exactly retention.ms old stays': [{ retentionMs: 2000 }, 1],
  'a log can shrink to exactly retention.bytes': [{ retentionBytes: 2 * BATCH_BYTES }, 1],
  'retention.ms applies although retention.bytes deletes less': [
    { retentionMs: 1500, retentionBytes: 400 },
    2,
  ],
  'retention.bytes applies although retention.ms deletes less': [
    { retentionMs: 2500, retentionBytes: 200 },
    2,
  ],
};

for (const [name, [config, expected]] of Object.entries(START_OFFSETS))
  test(name, async () => {
    const { fixture, log } = await createLog(config);
    await fixture.run(log.applyRetention(4000));
    assert.equal(log.startOffset, expected);
  });

test('an expired segment does not take the unexpired one before it along', async () => {
  const { fixture, log } = await createLog({ retentionMs: 1000 }, [1000, 5000, 1000, 5000]);
  await fixture.run(log.applyRetention(4000));
  assert.equal(log.startOffset, 1);
});

test('does not move the start offset past a batch that is not durable', async () => {
  const { fixture, log } = await createLog({ retentionBytes: 0 });
  await fixture.run(log.findRetentionStart(0));
  fixture.disk.faults.setLatencies({ sync: { minMs: 1000, maxMs: 1000 } });
  appendMany(log, 1);
  assert.equal(await fixture.run(log.findRetentionStart(0)), 3);
  await assert.rejects(fixture.run(log.deleteBefore(4)), RangeError);
});

test('deletes a backlog of segments in one check', async () => {
  const count = 2 * MAX_DROPPED_SEGMENTS + 1;
  const { fixture, log } = await createLog({ retentionMs: 0 }, new Array<number>(count).fill(1000));
  assert.equal(await fixture.run(log.applyRetention(4000)), count);
});

test('keeps the files of a deleted segment for file.delete.delay.ms', async () => {
  const { fixture, log, countFiles } = await createLog({ fileDeleteDelayMs: 5000 });
  await fixture.run(log.deleteBefore(1));
  await fixture.runFor(4900);
  assert.equal(await countFiles('.log.deleted'), 1);
  await fixture.runFor(200);
  assert.equal(await countFiles('.log.deleted'), 0);
});

test('applies a short retention.ms to an idle log before the next check of all logs', async () => {
  const { fixture, log } = await createLog({});
  log.configure({ ...log.config, retentionMs: 1000 });
  await fixture.runFor(6000);
  assert.equal(log.startOffset, 3);
});

test('applies retention.bytes to a log that has grown before the next check of all logs', async () => {
  const { fixture, log } = await createLog({ retentionBytes: 1000 });
  appendMany(log, 12);
  await fixture.runFor(2000);
  assert.equal(log.sizeInBytes, 1000);
});

const SEGMENT_COUNTS: Record<string, [config: Partial<LogConfig>, expected: number]> = {
  'at the size that retention.bytes needs': [{ rollBytes: 2 * BATCH_BYTES }, 2],
  'after max.compaction.lag.ms': [{ compacts: true, maxCompactionLagMs: 500 }, 3],
  'never after max.compaction.lag.ms unless the log is compacted': [{ maxCompactionLagMs: 500 }, 1],
  'early by a part of segment.jitter.ms': [{ segmentMs: 2000, segmentJitterMs: 1000 }, 2],
};

for (const [condition, [config, expected]] of Object.entries(SEGMENT_COUNTS))
  test(`a segment ends ${condition}`, async () => {
    const { countFiles } = await createLog({ segmentBytes: TEST_CONFIG.segmentBytes, ...config });
    assert.equal(await countFiles('.log'), expected);
  });
