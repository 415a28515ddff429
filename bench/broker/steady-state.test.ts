import assert from 'node:assert/strict';
import { test } from 'node:test';
import { untilSteady } from './steady-state.ts';

/** Returns the number of runs. Each run takes 2 s, and is given as its rate and its compiler load. */
async function countRuns(limitSeconds: number, ...trials: [number, number][]): Promise<number> {
  let runs = 0;
  await untilSteady(limitSeconds, () => {
    const [recordsPerSecond, compilerCore] = trials[runs++]!;
    return Promise.resolve({ recordsPerSecond, compilerCore, seconds: 2 });
  });
  return runs;
}

test('warms up until the rate stops rising', async () => {
  assert.equal(await countRuns(60, [50, 0], [80, 0], [100, 0], [104, 0]), 4);
});

test('continues at a flat rate while a JIT compiler is busy', async () => {
  assert.equal(await countRuns(60, [100, 40], [100, 2], [100, 20], [100, 2], [100, 2], [100, 2]), 6);
});

test('does not count the recovery from a slow run as a gain', async () => {
  assert.equal(await countRuns(60, [100, 40], [50, 2], [50, 2], [100, 2]), 4);
});

test('stops at the time limit if the load never becomes steady', async () => {
  assert.equal(await countRuns(4, [100, 40], [200, 40], [400, 40]), 2);
});
