// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import test from 'node:test';
import { runMachinesSimulation, runMachinesTransactions } from './machines-simulation.ts';
import { Swarm } from '../simulation/swarm.ts';

/** `npm run simulate` runs more seeds. */
const SEEDS = 2;
/**
 * Regression seeds: a process described a partition that it had released to the next leader, without its open
 * transactions.
 */
const TRANSACTION_SEEDS = [10, 18];

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`all guarantees hold on three machines, seed ${seed}`, async () => {
    const result = await runMachinesSimulation(new Swarm(seed));
    assert.deepEqual(result.violations, []);
    assert.ok(
      result.acknowledged > 50 && result.commits > 0,
      `the run made too little progress: ${JSON.stringify(result)}`,
    );
  });
}

for (const seed of TRANSACTION_SEEDS) {
  test(`transactional copying is exactly once on three machines, seed ${seed}`, async () => {
    const result = await runMachinesTransactions(new Swarm(seed));
    assert.deepEqual(result.violations, []);
    assert.ok(result.committed > 10, `the run made too little progress: ${JSON.stringify(result)}`);
  });
}

test('the same seed gives the same run', async () => {
  assert.deepEqual(await runMachinesSimulation(new Swarm(3)), await runMachinesSimulation(new Swarm(3)));
});
