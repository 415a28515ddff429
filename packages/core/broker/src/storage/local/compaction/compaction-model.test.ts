// Tier: slow, because it takes many seconds, and the gate runs its regression seeds.
// Compacts random histories of records, tombstones and transactions, and compares the result with a model.
// Also injects power failures and process crashes at random disk operations.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import {
  checkContent,
  COMPACTED,
  type KeyedWriter,
  readContent,
  toTable,
  writeRandomly,
} from '../../../../test-support/storage/compaction-fixture.ts';
import {
  batchAt,
  createCompactedLog,
  FILES_ONLY,
  type LocalLogFixture,
} from '../../../../test-support/storage/local-log-fixture.ts';
import type { CompactionResult, LogConfig, PartitionLog } from '../../partition-log.ts';

const SEEDS = shortOrLong(6, 15);
/** For a longer run, set `COMPACTION_CRASH_SEEDS=200 COMPACTION_CUTS=30`. */
const FIRST_SEED = Number(process.env['COMPACTION_FIRST_SEED'] ?? 1);
const CRASH_SEEDS = Number(process.env['COMPACTION_CRASH_SEEDS'] ?? shortOrLong(3, 5));
/** The number of crash points per history. */
const CUTS = Number(process.env['COMPACTION_CUTS'] ?? 5);

interface Run {
  readonly fixture: LocalLogFixture;
  readonly writer: KeyedWriter;
  readonly random: SeededRandom;
  readonly config: LogConfig;
  log: PartitionLog;
}

async function startRun(seed: number): Promise<Run> {
  const random = new SeededRandom(seed);
  const config = { ...COMPACTED, segmentBytes: 600 + random.integer(3000), deleteRetentionMs: 40 };
  // Half of the logs use direct writes, so that WAL frames refer to their segments.
  const configs = random.chance(0.5) ? FILES_ONLY : { ...FILES_ONLY, directMinBytes: 1 };
  const { fixture, log, writer } = await createCompactedLog(config, seed, configs);
  // A second partition pins the entire WAL.
  (await fixture.open(1)).append([batchAt(0)]);
  await fixture.runFor(50);
  // The key map ranges from a few keys to all of them.
  fixture.cleaner = {
    ...fixture.cleaner,
    dedupeBufferBytes: random.chance(0.5) ? 24 * (5 + random.integer(15)) : 10_000,
  };
  return { fixture, writer, random, config, log };
}

async function write(run: Run, steps: number): Promise<void> {
  writeRandomly(run.writer, run.random, steps);
  await run.fixture.runFor(50);
}

async function reopen(run: Run): Promise<void> {
  const { fixture, random } = run;
  const restart = (['reopen', 'kill', 'powerCut'] as const)[random.integer(3)]!;
  await fixture[restart]();
  run.log = await fixture.open(0, run.config);
  run.writer.reopened(run.log, fixture.observers[0]!);
}

function expectCompacted(run: Run, result: CompactionResult, nowMs: number): void {
  if (result.compacted) run.writer.applyCompaction(result.cleanedTo, nowMs, run.config.deleteRetentionMs);
}

describe('compaction of random histories', () => {
  it('retains exactly the expected records across reads and restarts', async () => {
    let passes = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const run = await startRun(seed);
      try {
        for (let round = 0; round < 4; round++) {
          await write(run, 10 + run.random.integer(60));
          const nowMs = run.fixture.scheduler.clock.now();
          const result = await run.fixture.run(run.log.compact(nowMs));
          passes = Math.max(passes, result.passes);
          expectCompacted(run, result, nowMs);
          await checkContent(run);
          if (run.random.chance(0.5)) {
            await reopen(run);
            await checkContent(run);
          }
          if (run.random.chance(0.5)) await run.fixture.runFor(60);
        }
        assert.deepEqual(run.fixture.fatal, []);
        assert.deepEqual(run.fixture.warnings, []);
      } catch (error) {
        throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
      }
    }
    assert(passes > 1, 'some logs should need several passes');
  });
});

describe('interrupted compaction', () => {
  /**
   * Crashes at the `cutAt`-th disk operation of a compaction and checks the recovery. If the compaction
   * finishes first, returns its number of operations.
   */
  async function crashDuringCompaction(
    seed: number,
    cutAt: number,
    restart: 'powerCut' | 'kill',
  ): Promise<number | undefined> {
    const run = await startRun(seed);
    const { fixture, writer } = run;
    await write(run, 30);
    if (run.random.chance(0.5)) {
      const nowMs = fixture.scheduler.clock.now();
      expectCompacted(run, await fixture.run(run.log.compact(nowMs)), nowMs);
      await write(run, 30);
    }
    const before = writer.surviving();
    let calls = 0;
    const cut = new Promise<void>((resolve) => {
      fixture.onCall = () => {
        calls += 1;
        if (calls === cutAt) resolve();
      };
    });
    const nowMs = fixture.scheduler.clock.now();
    const compacting = run.log.compact(nowMs);
    compacting.catch(() => {});
    const ended = await fixture.run(Promise.race([cut.then(() => false), compacting.then(() => true)]));
    fixture.onCall = () => {};
    if (ended) return calls;
    await fixture[restart]();
    run.log = await fixture.open(0, run.config);
    writer.reopened(run.log, fixture.observers[0]!);

    // Every segment must be either the old or the new version.
    const content = await readContent(fixture, run.log);
    const all = new Map(before.map((record) => [record.offset, record]));
    for (const record of content.records) assert.deepEqual(record, all.get(record.offset));
    assert.deepEqual(toTable(content.committed), writer.table());
    const names = await fixture.names('topic-0');
    assert.deepEqual(
      names.filter((name) => /cleaned|swap|deleted/.test(name)),
      [],
      'no temporary files remain',
    );

    // A second compaction finishes the work.
    const result = await fixture.run(run.log.compact(nowMs));
    const cleanedTo = Math.max(result.cleanedTo, 0);
    writer.applyCompaction(cleanedTo, nowMs, run.config.deleteRetentionMs);
    await checkContent(run);
    assert.deepEqual(fixture.warnings, []);
    return undefined;
  }

  for (const restart of ['powerCut', 'kill'] as const) {
    it(`leaves the log intact after ${restart === 'kill' ? 'a process crash' : 'a power failure'} at any disk operation`, async () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + CRASH_SEEDS; seed++) {
        const calls = (await crashDuringCompaction(seed, Infinity, restart)) as number;
        const random = new SeededRandom(seed);
        // There is nothing to compact if a transaction is open from the start.
        const cuts = calls === 0 ? 0 : CUTS;
        for (let i = 0; i < cuts; i++) {
          const cutAt = 1 + random.integer(calls);
          await crashDuringCompaction(seed, cutAt, restart).catch((error: Error) => {
            throw new Error(`seed ${seed}, call ${cutAt} of ${calls}: ${error.message}`, { cause: error });
          });
        }
      }
    });
  }
});
