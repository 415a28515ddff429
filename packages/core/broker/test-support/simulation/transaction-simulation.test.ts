// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import test from 'node:test';
import { withoutSync } from './without-sync.ts';
import { runTransactionSimulation } from './transaction-simulation.ts';
import { Swarm } from './swarm.ts';

/**
 * Regression seeds. `npm run simulate` runs more.
 *
 * - 8 and 23: setting the clock back before a restart kept transactions open.
 * - 56: a metadata log frame was trusted although its sync had failed.
 */
const SEEDS = [8, 23, 56];

for (const seed of SEEDS) {
  test(`transactional copying is exactly once, seed ${seed}`, async () => {
    const result = await runTransactionSimulation(new Swarm(seed));
    assert.deepEqual(result.violations, []);
    assert.ok(result.committed > 10, `the run made too little progress: ${JSON.stringify(result)}`);
  });
}

test('the same seed gives the same run', async () => {
  assert.deepEqual(
    await runTransactionSimulation(new Swarm(2)),
    await runTransactionSimulation(new Swarm(2)),
  );
});

test('detects transactions that are acknowledged before they are durable', async () => {
  let detected = 0;
  for (let seed = 1; seed <= 6 && detected < 2; seed++) {
    const { violations } = await runTransactionSimulation(new Swarm(seed), { wrapDisk: withoutSync });
    if (violations.length > 0) detected += 1;
  }
  assert.ok(detected >= 2, `detected in ${detected} of 6 runs`);
});
