// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
// `npm run simulate` runs more seeds.
import assert from 'node:assert/strict';
import { it } from 'node:test';

import { Swarm } from '../../../../test-support/simulation/swarm.ts';
import { simulateReads } from '../../../../test-support/storage/cluster/read-simulation.ts';

const SEEDS = 2;

it('reads ahead correctly during merges, compaction, retention, faults and leader changes', async () => {
  const exercised = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const counts = await simulateReads(new Swarm(seed)).catch((cause: unknown) => {
      throw new Error(`seed ${seed} failed`, { cause });
    });
    for (const [name, count] of Object.entries(counts)) if (count > 0) exercised.add(name);
  }
  assert.deepEqual([...exercised].sort(), ['badReads', 'compactedRecords', 'deletedRecords', 'records']);
});
