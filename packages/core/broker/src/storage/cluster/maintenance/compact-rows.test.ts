// Runs the local engine's random compaction histories against the cluster engine, with leader changes and
// merges.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';

import {
  COMPACTED,
  KeyedWriter,
  checkContent,
  readContent,
  writeRandomly,
  type CompactedRun,
} from '../../../../test-support/storage/compaction-fixture.ts';
import { silentLogger } from '../../../instrumentation/logger.ts';
import { JumpGuard } from '../../time/jump-guard.ts';
import type { LogConfig, PartitionLog } from '../../partition-log.ts';
import {
  ClusterFixture,
  type ClusterProcess,
} from '../../../../test-support/storage/cluster/cluster-fixture.ts';
import { type CompactableRows, type CompactionDeps, findCleanableRows, mayBeDue } from './compact-rows.ts';

const SEEDS = 15;
const CONFIG = { ...COMPACTED, deleteRetentionMs: 4000 };

interface Run extends CompactedRun {
  readonly fixture: ClusterFixture;
  process: ClusterProcess;
  log: PartitionLog;
}

async function startRun(seed: number): Promise<Run> {
  const random = new SeededRandom(seed);
  const fixture = new ClusterFixture(
    {
      tailMaxBytes: 1000,
      firstReadBytes: 500,
      readAheadBytes: 700,
      snapshotIntervalMs: 500,
      mergeMinRows: 3,
      mergeIntervalMs: random.chance(0.5) ? 300 : 1e12,
      mergedMaxBytes: 600 + random.integer(3000),
      mergedInlineMaxBytes: random.integer(1000),
      inlineMaxBytes: 1000,
      gcIntervalMs: 1000,
      graceMs: 1000,
    },
    seed,
  );
  const cleaner = {
    dedupeBufferBytes: random.chance(0.5) ? 24 * (5 + random.integer(15)) : 10_000,
    backoffMs: 1e12,
  };
  fixture.cleaner = cleaner;
  const process = fixture.start();
  const log = await process.lead(0, 0, CONFIG);
  return { fixture, random, process, log, writer: new KeyedWriter(log, process.observers[0]!) };
}

async function write(run: Run, steps: number): Promise<void> {
  for (let remaining = steps; remaining > 0; remaining -= 5) {
    writeRandomly(run.writer, run.random, 5);
    await run.fixture.runFor(100);
  }
  // Wait for a snapshot.
  await run.fixture.runFor(2500);
}

async function compact(run: Run): Promise<number> {
  const nowMs = run.fixture.scheduler.clock.now();
  const result = await run.fixture.run(run.log.compact(nowMs));
  if (result.compacted) run.writer.applyCompaction(result.cleanedTo, nowMs, CONFIG.deleteRetentionMs);
  return result.passes;
}

async function reopen(run: Run): Promise<void> {
  run.process.database.kill();
  run.process = run.fixture.start();
  run.log = await run.process.open(0, 0, CONFIG);
  run.writer.reopened(run.log, run.process.observers[0]!);
}

describe('compaction in the cluster engine', () => {
  it('retains exactly the expected records across reads and leader changes', async () => {
    let compacted = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const run = await startRun(seed);
      try {
        for (let round = 0; round < 4; round++) {
          await write(run, 10 + run.random.integer(60));
          compacted += await compact(run);
          await checkContent(run);
          if (run.random.chance(0.5)) {
            await reopen(run);
            await checkContent(run);
          }
        }
        assert.deepEqual(run.process.warnings, []);
      } catch (error) {
        throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
      }
    }
    assert(compacted > SEEDS, 'most rounds should compact something');
  });
});

it('applies max.compaction.lag.ms when it is shorter than the snapshot interval', async () => {
  const fixture = new ClusterFixture();
  const process = fixture.start();
  const log = await process.lead(0, 0, { ...CONFIG, maxCompactionLagMs: 100 });
  const writer = new KeyedWriter(log, process.observers[0]!);
  for (const value of ['older', 'newer']) writer.write({ records: [['key', value]] });
  await fixture.runFor(2500);
  assert.equal((await fixture.run(log.compact(fixture.scheduler.clock.now()))).compacted, true);
});

it('keeps a tombstone for delete.retention.ms of elapsed time despite a clock jump', async () => {
  for (const jumpAtMs of [0, 10_000]) {
    const fixture = new ClusterFixture({ compactMinBytes: 0, snapshotIntervalMs: 500 });
    fixture.cleaner = { backoffMs: 1000 };
    const { clock } = fixture.scheduler;
    const guard = new JumpGuard(
      clock,
      { thresholdMs: 1000, delayMs: jumpAtMs === 0 ? 20_000 : 60_000 },
      silentLogger(),
    );
    const process = fixture.start({}, guard);
    const log = await process.lead(0, 0, {
      ...COMPACTED,
      deleteRetentionMs: 60_000,
      maxCompactionLagMs: 100,
    });
    const writer = new KeyedWriter(log, process.observers[0]!);
    writer.write({ records: [['key', null]] });
    const keptAt: number[] = [];
    for (let ms = 0; ms < 90_000; ms += 10_000) {
      if (ms === jumpAtMs) clock.jump(8 * 86_400_000);
      writer.write({ records: [['other', 'value']] });
      await fixture.runFor(10_000);
      if ((await readContent(fixture, log)).records.some(({ key }) => key === 'key'))
        keptAt.push(ms + 10_000);
    }
    assert.ok(
      keptAt.includes(60_000) && !keptAt.includes(90_000),
      `jump at ${jumpAtMs}: kept at ${keptAt.join()}`,
    );
  }
});

describe('the cleanable rows', () => {
  const NOW_MS = 10_000;
  /** One compacted row and three dirty ones, each with ten offsets and 100 bytes. */
  const spans = [1000, -2000, 3000, 4000].map((maxTimestamp, index) => ({
    baseOffset: 10 * index,
    nextOffset: 10 * index + 10,
    maxTimestamp,
    length: 100,
    level: index === 0 ? 2 : 0,
  }));
  const find = async (config: Partial<LogConfig>, compactMinBytes = 0, compactableEnd = 40) => {
    const deps = { sequencer: { spans: async () => spans }, config: { compactMinBytes } };
    const log = { config: { ...COMPACTED, ...config }, startOffset: 0, compactableEnd };
    return findCleanableRows(deps as unknown as CompactionDeps, log as CompactableRows, NOW_MS);
  };

  it('end before the first row that is younger than min.compaction.lag.ms', async () => {
    const ends: number[] = [];
    // A row without a timestamp is as old as its commit.
    for (const minCompactionLagMs of [0, 6000, 6001, 7001, 8001])
      ends.push((await find({ minCompactionLagMs })).endOffset);
    assert.deepEqual(ends, [40, 40, 30, 20, 10]);
  });

  it('end before the first row that is not completely compactable', async () => {
    const { firstDirty, endOffset, ratio, spans: found } = await find({}, 0, 39);
    assert.deepEqual([firstDirty, endOffset, ratio, found.length], [10, 30, 2 / 3, 3]);
  });

  const cases: [string, Partial<LogConfig>, number, boolean][] = [
    ['above min.cleanable.dirty.ratio', { minCleanableDirtyRatio: 0.74 }, 300, true],
    ['at min.cleanable.dirty.ratio', { minCleanableDirtyRatio: 0.75 }, 300, false],
    ['below the minimum size', { minCleanableDirtyRatio: 0, segmentBytes: 301 }, 301, false],
    ['as large as segment.bytes', { minCleanableDirtyRatio: 0, segmentBytes: 300 }, 301, true],
    ['older than max.compaction.lag.ms', { minCleanableDirtyRatio: 1, maxCompactionLagMs: 7999 }, 301, true],
    ['as old as max.compaction.lag.ms', { minCleanableDirtyRatio: 1, maxCompactionLagMs: 8000 }, 301, false],
  ];
  for (const [name, config, minBytes, isDue] of cases)
    it(`are ${isDue ? 'due' : 'not due'} if they are ${name}`, async () => {
      assert.equal((await find(config, minBytes)).isDue, isDue);
    });

  it('are searched again only if time, the config or the log has changed enough to make them due', async () => {
    const { check } = await find({ minCompactionLagMs: 8000 }, 0, 30);
    const { check: withDeadline } = await find({ minCleanableDirtyRatio: 1, maxCompactionLagMs: 8000 });
    const { check: partial } = await find({}, 0, 20);
    const searches = (last: typeof check, changes: object, nowMs = NOW_MS): boolean => {
      const log = { config: last.config, startOffset: 0, compactableEnd: last.checkedEnd, sizeInBytes: 400 };
      const deps = { config: { compactMinBytes: 0 } } as CompactionDeps;
      return mayBeDue(deps, { ...log, ...changes } as never, last, nowMs);
    };
    for (const last of [check, withDeadline, partial]) assert(!searches(last, {}));
    assert(searches(check, {}, NOW_MS + 1000), 'min.compaction.lag.ms has passed');
    assert(searches(withDeadline, {}, NOW_MS + 1), 'max.compaction.lag.ms has passed');
    assert(searches(partial, { config: COMPACTED }), 'the config has changed');
    assert(searches(partial, { startOffset: 10 }), 'the clean row is deleted');
    assert(searches(partial, { compactableEnd: 40 }), 'a transaction has ended');
  });
});
