import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runShareSimulation } from './share-simulation.ts';
import { withoutSync } from './simulation/without-sync.ts';

for (const seed of [1, 2, 3])
  test(`a job queue keeps its promises while the broker dies again and again, seed ${seed}`, async () => {
    const { violations, deliveries, crashes } = await runShareSimulation(seed);
    assert.deepEqual(violations, []);
    assert.ok(deliveries > 60 && crashes > 3, 'something has happened');
  });

test('acknowledgements that are answered before they are durable are noticed', async () => {
  const noticed: string[] = [];
  for (let seed = 1; seed <= 10; seed++) {
    // Sometimes the broker detects the corruption itself and fails to restart.
    const run = runShareSimulation(seed, { wrapDisk: withoutSync });
    noticed.push(...(await run.catch(() => ({ violations: [] }))).violations);
  }
  assert.match(noticed.join('\n'), /was delivered though it is done/);
});
