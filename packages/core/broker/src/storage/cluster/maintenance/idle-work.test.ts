// Retention and the cleaner skip their queries while nothing can be due, and still notice when it is.
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { ClusterFixture } from '../../../../test-support/storage/cluster/cluster-fixture.ts';
import { COMPACTED } from '../../../../test-support/storage/compaction-fixture.ts';
import { batchWithId } from '../../../../test-support/storage/cluster/simulation.ts';
import { range, TEST_CONFIG } from '../../../../test-support/storage/log-fixture.ts';
import type { LogConfig } from '../../partition-log.ts';

const MINUTE_MS = 60_000;
const NEVER = Number.MAX_SAFE_INTEGER;

/** Leads a log with ten rows, which are never merged. */
async function lead(t: TestContext, config: LogConfig) {
  const fixture = new ClusterFixture({ mergeIntervalMs: 1e12, compactMinBytes: 1 });
  const spans = t.mock.method(fixture.sequencer, 'spans');
  const log = await fixture.start().lead(0, 0, config);
  const append = async (): Promise<void> => {
    for (const id of range(0, 10)) {
      log.append([batchWithId(id, log.endOffset, 1, 100, 0, fixture.scheduler.clock.now())]);
      await fixture.runFor(100);
      await fixture.materializeJournal();
    }
  };
  await append();
  const isCleaned = (): boolean => fixture.sequencer.partitions[0]!.rows.every(({ level }) => level === 2);
  return { fixture, log, append, isCleaned, queries: () => spans.mock.callCount() };
}

const LAG_MS = 30 * MINUTE_MS;
for (const [name, config] of Object.entries({
  'retention.ms': { ...TEST_CONFIG, retentionMs: LAG_MS },
  'min.compaction.lag.ms': {
    ...COMPACTED,
    minCleanableDirtyRatio: 0.1,
    minCompactionLagMs: LAG_MS,
    maxCompactionLagMs: NEVER,
  },
  'max.compaction.lag.ms': { ...COMPACTED, minCleanableDirtyRatio: 1, maxCompactionLagMs: LAG_MS },
})) {
  it(`sends no query for an idle log until ${name} has passed`, async (t) => {
    const { fixture, append, isCleaned, queries } = await lead(t, config);
    for (const round of range(0, 2)) {
      await fixture.runFor(6 * MINUTE_MS);
      const before = queries();
      await fixture.runFor(20 * MINUTE_MS);
      assert.deepEqual([round, queries(), isCleaned()], [round, before, false]);
      await fixture.runFor(10 * MINUTE_MS);
      assert(isCleaned());
      await append();
    }
  });
}

it('keeps retention.bytes after the response to a deletion is lost', async (t) => {
  const { fixture, log } = await lead(t, TEST_CONFIG);
  const retentionBytes = log.sizeInBytes / 2;
  fixture.faults.fail({ operation: 'moveStart', code: 'LOST' });
  await fixture.run(log.deleteBefore(5));
  log.configure({ ...TEST_CONFIG, retentionBytes });
  await fixture.runFor(11 * MINUTE_MS);
  assert.deepEqual([log.startOffset, log.sizeInBytes], [5, retentionBytes]);
});
