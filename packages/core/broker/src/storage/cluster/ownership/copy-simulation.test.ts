// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
// `npm run simulate` runs more seeds.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';
import { Swarm } from '../../../../test-support/simulation/swarm.ts';
import { simulateCopies } from '../../../../test-support/storage/cluster/copy-simulation.ts';

const SEEDS = shortOrLong(2, 4);

describe('a simulated cluster whose database is copied, restored and failed over', () => {
  it('never deletes a needed object, and never loses a batch silently', async (t) => {
    const totals = new Map<string, number>();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { problems, counts } = await simulateCopies({
        swarm: new Swarm(seed),
        hasBucket: seed % 2 === 1,
      });
      assert.deepEqual(problems, [], `seed ${seed}`);
      for (const [event, count] of Object.entries(counts))
        totals.set(event, count + (totals.get(event) ?? 0));
    }
    t.diagnostic(JSON.stringify(Object.fromEntries(totals)));
  });
});
