import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { LogError } from '../partition-log.ts';
import { StorageMetrics } from '../storage-metrics.ts';
import { Compactor, type CompactableLog } from './compactor.ts';

const BACKOFF_MS = 1000;
const COMPACTED = {
  compacts: true,
  minCompactionLagMs: 0,
  maxCompactionLagMs: Infinity,
  minCleanableDirtyRatio: 0.5,
};

/** Returns how often a log is checked in ten rounds if the first check fails with this cause. */
async function countChecksAfter(cause: string, metrics = new StorageMetrics()): Promise<number> {
  const scheduler = SimulatedScheduler.fromSeed(1);
  let checks = 0;
  const log: CompactableLog = {
    name: 'a-0',
    config: COMPACTED,
    closed: false,
    async dirtiness() {
      checks += 1;
      if (checks > 1) return { isDue: false, ratio: 0 };
      throw new LogError('IO', 'read failed', { cause: Object.assign(new Error(), { code: cause }) });
    },
    compact: () => assert.fail('no compaction is due'),
  };
  const cleaner = (): never => ({ enabled: true, backoffMs: BACKOFF_MS }) as never;
  const compactor = new Compactor({
    clock: scheduler.clock,
    logger: undefined,
    metrics,
    logs: () => [log],
    cleaner,
  });
  await scheduler.runFor(10.5 * BACKOFF_MS);
  await scheduler.run(compactor.stop());
  return checks;
}

it('skips an unreadable log permanently, but retries after a database outage', async () => {
  assert.equal(await countChecksAfter('NOT_FOUND'), 1);
  assert.equal(await countChecksAfter('UNAVAILABLE'), 10);
});

it('counts a failed compaction, but not a database outage', async () => {
  const metrics = new StorageMetrics();
  await countChecksAfter('NOT_FOUND', metrics);
  await countChecksAfter('UNAVAILABLE', metrics);
  assert.equal(metrics.maintenanceFailures.compaction, 1);
});

it('compacts the other logs after the compaction of the dirtiest one has failed', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const attempts: string[] = [];
  const logs = ['failing', 'healthy'].map((name, i): CompactableLog => ({
    name,
    config: COMPACTED,
    closed: false,
    dirtiness: async () => ({ isDue: true, ratio: 1 - i / 2 }),
    async compact() {
      attempts.push(name);
      if (name === 'failing') throw new LogError('NO_SPACE', 'the disk is full');
      return {
        compacted: false,
        cleanedTo: 0,
        bytesBefore: 0,
        bytesAfter: 0,
        passes: 0,
        deleteHorizonMs: Infinity,
      };
    },
  }));
  const cleaner = (): never => ({ enabled: true, backoffMs: BACKOFF_MS }) as never;
  const compactor = new Compactor({ clock: scheduler.clock, logger: undefined, logs: () => logs, cleaner });
  await scheduler.runFor(2.5 * BACKOFF_MS);
  await scheduler.run(compactor.stop());
  assert.deepEqual(attempts, ['failing', 'healthy', 'failing', 'healthy']);
});

it('lets a log rest whose old timestamps make it overdue at every check, unless it is dirty enough', async () => {
  for (const [ratio, expected] of [
    [0.1, 4],
    [0.9, 100],
  ] as const) {
    const scheduler = SimulatedScheduler.fromSeed(1);
    let compactions = 0;
    const log: CompactableLog = {
      name: 'a-0',
      config: { ...COMPACTED, maxCompactionLagMs: 100 * BACKOFF_MS },
      closed: false,
      // A record arrives between any two checks.
      dirtiness: async (nowMs) => ({ isDue: nowMs > compactedMs, ratio }),
      async compact(nowMs) {
        compactions += 1;
        compactedMs = nowMs;
        return { compacted: true, deleteHorizonMs: Infinity } as never;
      },
    };
    let compactedMs = 0;
    const cleaner = (): never => ({ enabled: true, backoffMs: BACKOFF_MS }) as never;
    const compactor = new Compactor({
      clock: scheduler.clock,
      logger: undefined,
      logs: () => [log],
      cleaner,
    });
    await scheduler.runFor(100.5 * BACKOFF_MS);
    await scheduler.run(compactor.stop());
    assert.equal(compactions, expected);
  }
});

it('checks each of many due logs only a few times', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const compacted = new Set<number>();
  let checks = 0;
  const logs = Array.from({ length: 1000 }, (_, index): CompactableLog => ({
    name: `a-${index}`,
    config: COMPACTED,
    closed: false,
    dirtiness: async () => ({ isDue: ++checks > 0 && !compacted.has(index), ratio: 1 / (1 + index) }),
    compact: async () => ({ compacted: compacted.add(index).size > 0 }) as never,
  }));
  const cleaner = (): never => ({ enabled: true, backoffMs: BACKOFF_MS }) as never;
  const compactor = new Compactor({ clock: scheduler.clock, logger: undefined, logs: () => logs, cleaner });
  await scheduler.runFor(1.5 * BACKOFF_MS);
  await scheduler.run(compactor.stop());
  assert.deepEqual([...compacted], [...logs.keys()]);
  assert(checks < 60 * logs.length, `${checks} checks`);
});

it('revisits a clean log after a start and when a tombstone expires, if it has a maximum lag', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const startMs = scheduler.clock.now();
  const rounds: number[] = [];
  // The first visit finds a tombstone, and the second one removes it.
  const horizons = [startMs + 30 * BACKOFF_MS, Infinity];
  const log: CompactableLog = {
    name: 'a-0',
    config: { ...COMPACTED, maxCompactionLagMs: 8 * BACKOFF_MS },
    closed: false,
    dirtiness: async () => ({ isDue: false, ratio: 0 }),
    async compact(nowMs, revisits) {
      if (revisits) rounds.push(Math.round((nowMs - startMs) / BACKOFF_MS));
      return { compacted: true, deleteHorizonMs: horizons.shift() } as never;
    },
  };
  const cleaner = (): never => ({ enabled: true, backoffMs: BACKOFF_MS }) as never;
  const compactor = new Compactor({ clock: scheduler.clock, logger: undefined, logs: () => [log], cleaner });
  await scheduler.runFor(60 * BACKOFF_MS);
  await scheduler.run(compactor.stop());
  assert.deepEqual(rounds, [10, 31]);
});

it('ranks and compacts by the time before a jump of the clock, so that no tombstone expires early', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const clock = Object.assign(scheduler.clock, { expiryLagMs: () => 5000 });
  const lags: number[] = [];
  const log: CompactableLog = {
    name: 'a-0',
    config: COMPACTED,
    closed: false,
    async dirtiness(nowMs) {
      lags.push(clock.now() - nowMs);
      return { isDue: true, ratio: 1 };
    },
    async compact(nowMs) {
      lags.push(clock.now() - nowMs);
      return { compacted: false } as never;
    },
  };
  const cleaner = (): never => ({ enabled: true, backoffMs: BACKOFF_MS }) as never;
  const compactor = new Compactor({ clock, logger: undefined, logs: () => [log], cleaner });
  await scheduler.runFor(1.5 * BACKOFF_MS);
  await scheduler.run(compactor.stop());
  assert.deepEqual(lags, [5000, 5000]);
});
