// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runShareSimulation } from './share-simulation.ts';
import { Swarm } from './swarm.ts';
import { withoutSync } from './without-sync.ts';

for (const seed of [1, 2, 3])
  test(`share group guarantees hold under repeated crashes, seed ${seed}`, async () => {
    const { violations, deliveries, crashes } = await runShareSimulation(new Swarm(seed));
    assert.deepEqual(violations, []);
    assert.ok(deliveries > 60 && crashes > 3, 'the run made too little progress');
  });

test('detects acknowledgements that are confirmed before they are durable', async () => {
  const expected = /was delivered after it was completed/;
  const detected: string[] = [];
  for (let seed = 1; seed <= 10 && !expected.test(detected.join('\n')); seed++) {
    // Sometimes the broker detects the corruption itself and fails to restart.
    const run = runShareSimulation(new Swarm(seed), { wrapDisk: withoutSync });
    detected.push(...(await run.catch(() => ({ violations: [] }))).violations);
  }
  assert.match(detected.join('\n'), expected);
});
