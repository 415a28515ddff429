// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import test from 'node:test';
import { runClusterSimulation } from './cluster-simulation.ts';
import { Swarm } from './swarm.ts';
import { withoutSync } from './without-sync.ts';

/** `npm run simulate` runs more seeds. */
const SEEDS = 2;

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`all guarantees hold under faults, seed ${seed}`, async () => {
    const result = await runClusterSimulation(new Swarm(seed));
    assert.deepEqual(result.violations, []);
    assert.ok(
      result.acknowledged > 50 && result.commits > 0,
      `the run made too little progress: ${JSON.stringify(result)}`,
    );
  });
}

test('the same seed gives the same run', async () => {
  // Seed 3 recompresses batches that a real process would hand to a thread.
  assert.deepEqual(await runClusterSimulation(new Swarm(3)), await runClusterSimulation(new Swarm(3)));
});

test('detects records that are acknowledged before they are durable', async () => {
  let detected = 0;
  for (let seed = 1; seed <= 4 && detected < 2; seed++) {
    if ((await runClusterSimulation(new Swarm(seed), { wrapDisk: withoutSync })).violations.length > 0)
      detected += 1;
  }
  assert.ok(detected >= 2, `detected in ${detected} of 4 runs`);
});
