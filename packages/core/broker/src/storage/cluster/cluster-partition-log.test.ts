import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';
import { appendMany, batchAt, TEST_CONFIG } from '../../../test-support/storage/log-fixture.ts';
import type { LogConfig } from '../partition-log.ts';
import type { ClusterPartitionLog } from './cluster-partition-log.ts';
import { EXPIRY_PERIOD_MS } from './maintenance/retention-class.ts';

/** Creates a log with one row, which has a batch of each age. */
async function createLog(agesMs = [0, 0, 0], config: Partial<LogConfig> = {}) {
  const fixture = new ClusterFixture();
  const process = fixture.start();
  const log = (await process.lead(0, 0, { ...TEST_CONFIG, ...config })) as ClusterPartitionLog;
  const nowMs = Math.floor(fixture.scheduler.clock.now());
  log.append(agesMs.map((ageMs, offset) => batchAt(offset, { timestamp: nowMs - ageMs })));
  await fixture.runFor();
  await fixture.materializeJournal();
  return { fixture, log, nowMs, observer: process.observers[0]! };
}

test('a former leader finds out about its successor when it confirms its leadership', async () => {
  const { fixture, log } = await createLog();
  await fixture.run(log.confirmLeadership());
  await fixture.start().lead(0, 1);
  await assert.rejects(fixture.run(log.confirmLeadership()), { code: 'FENCED' });
  assert.throws(() => appendMany(log, 1), { code: 'FENCED' });
});

test('rejects a batch that was validated for another leader epoch', async () => {
  const { log } = await createLog();
  assert.throws(() => appendMany(log, 1, { epoch: 1 }), { code: 'FENCED' });
});

test('saves a producer snapshot before it deletes batches that the next leader would replay', async () => {
  const { fixture, log, observer } = await createLog();
  observer.snapshot = Buffer.from('producers');
  await fixture.run(log.deleteBefore(2));
  const next = fixture.start();
  await next.lead(0, 1);
  assert.deepEqual(next.observers[0]!.events, ['restore producers at 3']);
});

test('compacts only before the producer snapshot and the first open transaction', async () => {
  const { log, observer } = await createLog();
  assert.equal(log.compactableEnd, 0);
  log.snapshotSaved(2);
  assert.equal(log.compactableEnd, 2);
  observer.stableEnd = 1;
  assert.equal(log.compactableEnd, 1);
});

test('does not move the start offset past a batch that is not committed', async () => {
  const { fixture, log } = await createLog();
  appendMany(log, 1);
  await assert.rejects(fixture.run(log.deleteBefore(4)), RangeError);
});

const OVERDUE_MS = 2 * EXPIRY_PERIOD_MS;
const ROWS: Record<string, [agesMs: number[], retentionMs: number, startOffset: number]> = {
  'deletes all expired batches of a row once the first is overdue': [[OVERDUE_MS, 1001, 1000], 1000, 2],
  'keeps an expired batch that follows an unexpired one': [[OVERDUE_MS, 0, OVERDUE_MS], 1000, 1],
  'keeps old batches if retention.ms is unlimited': [[OVERDUE_MS, 0], -1, 0],
};

for (const [name, [agesMs, retentionMs, startOffset]] of Object.entries(ROWS))
  test(name, async () => {
    const { fixture, log, nowMs } = await createLog(agesMs, { retentionMs });
    await fixture.run(log.applyRetention(nowMs));
    assert.equal(log.startOffset, startOffset);
  });
