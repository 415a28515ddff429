// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
// Checks over many seeds that no acknowledged batch is lost, duplicated or moved. Also disables each safety
// check in turn, to prove that the checker detects the result. `npm run simulate` runs more seeds.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';

import { Swarm } from '../../../test-support/simulation/swarm.ts';
import { simulate, type SimulationOptions } from '../../../test-support/storage/cluster/simulation.ts';

const SEEDS = shortOrLong(2, 6);

/**
 * Tries seeds until the checker reports a matching problem.
 * @param firstSeed for a rare problem, a seed that is likely to find it
 */
async function detects(
  disabledChecks: NonNullable<SimulationOptions['disabledChecks']>,
  problem: RegExp,
  firstSeed = 1,
): Promise<boolean> {
  for (let seed = firstSeed; seed < firstSeed + 60; seed++) {
    const { problems } = await simulate({ swarm: new Swarm(seed), ms: 20_000, disabledChecks });
    if (problems.some((found) => problem.test(found))) return true;
  }
  return false;
}

describe('cluster simulation with leader changes and faults', () => {
  it('keeps every acknowledged batch exactly once, at its offset', async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { problems, badReads, hedgesWon } = await simulate({ swarm: new Swarm(seed) });
      assert.ok(badReads > 0);
      assert.ok(hedgesWon.put > 0 && hedgesWon.get > 0, `seed ${seed} hedges no request`);
      assert.deepEqual(problems, [], `seed ${seed}`);
    }
  });

  it('detects two writers when the fencing check is disabled', async () => {
    assert(await detects({ fence: true }, /this process is the only writer/, 8));
  });

  it('loses acknowledged batches when the end offset check is also disabled', async () => {
    assert(await detects({ fence: true, offset: true }, /acknowledged .* is lost/));
  });

  it('loses acknowledged batches when the object intent check is disabled', async () => {
    assert(await detects({ intent: true }, /acknowledged .* is lost/, 3));
  });

  it('deletes fresh records when brokers use their own clocks', async () => {
    assert(await detects({ clusterClock: true }, /retention deleted \d+ fresh records/));
  });

  it("deletes fresh records when a jump of PostgreSQL's clock is trusted immediately", async () => {
    assert(await detects({ jumpGuard: true }, /retention deleted \d+ fresh records/));
  });

  it('serves wrong batches when checksums are not bound to object and partition', async () => {
    assert(await detects({ boundChecksums: true }, /was never written there/, 37));
  });

  it('reports intact data as corrupt when a bad read is not retried', async () => {
    assert(await detects({ readRetries: true }, /are corrupt at byte/));
  });
});
