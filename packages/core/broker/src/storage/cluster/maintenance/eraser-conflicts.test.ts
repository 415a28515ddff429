// Tests that an erasure stays in the queue until its records are really gone.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { testBatch } from '../../../../test-support/batches.ts';
import { Eraser, type EraserDeps } from './eraser.ts';

const BATCH = testBatch(['erased', 'kept']);
const ROW = {
  logId: 1,
  baseOffset: 0,
  nextOffset: 2,
  level: 0,
  position: 0,
  length: BATCH.length,
  bytes: BATCH,
};

for (const { behavior, row = {}, isMoved = true, expected } of [
  { behavior: 'finishes an erasure after it has trimmed the row', expected: ['move', 'finish'] },
  {
    behavior: 'keeps an erasure if a merge has replaced the row meanwhile',
    isMoved: false,
    expected: ['move'],
  },
  {
    behavior: 'keeps an erasure if the row is in a bucket that this process does not use yet',
    row: { object: 'o' },
    expected: [],
  },
])
  test(behavior, async () => {
    const calls: string[] = [];
    const queue = [{ kind: 'partition', logId: 1, startOffset: 1 }];
    const tables = {
      oldestErasureMs: async () => 60_000,
      claimErasure: async () => queue.pop(),
      prepareErasure: async () => [{ ...ROW, ...row }],
      moveRows: async () => calls.push('move') > 0 && isMoved,
      finishErasure: async () => void calls.push('finish'),
    };
    const clock = new SimulatedClock();
    const metrics = { maintenanceFailures: { erasure: 0 } };
    const config = { gcIntervalMs: 1000, graceMs: 0 };
    const eraser = new Eraser({
      clock,
      tables,
      metrics,
      config,
      usesBucket: () => false,
    } as unknown as EraserDeps);
    clock.advance(config.gcIntervalMs);
    await setImmediate();
    await eraser.stop();
    assert.deepEqual([calls, metrics.maintenanceFailures.erasure], [expected, 0]);
  });
