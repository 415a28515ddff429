// Tier: slow, because it takes many seconds.
// Verifies that the disk simulation is deterministic, and that it can detect a bug.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withoutSync } from '@moldau/broker/test-support/storage';
import { FIRST_SWARM_SEED, Swarm } from '@moldau/broker/test-support/swarm';
import { runDiskSimulation } from './disk-simulation.ts';

describe('the disk simulation', () => {
  it('gives the same history for the same seed', async () => {
    const [first, second] = [new Swarm(FIRST_SWARM_SEED), new Swarm(FIRST_SWARM_SEED)];
    for (const swarm of [first, second]) await runDiskSimulation(swarm);
    assert.deepEqual(second.history, first.history);
  });

  const removedSyncs = {
    'a WAL file': ['writeDurably', /\.wal$/],
    'a later WAL file': ['writeDurably', /00002\.wal$/],
    'a segment at a checkpoint': ['sync', /\.log$/],
    'a direct write': ['writeDurably', /\.log$/],
  } as const;
  for (const [name, [method, paths]] of Object.entries(removedSyncs)) {
    it(`fails if the store does not sync ${name}`, async () => {
      await assert.rejects(async () => {
        for (let i = 0; i < 200; i++)
          await runDiskSimulation(new Swarm(FIRST_SWARM_SEED + i), (disk) =>
            withoutSync(disk, method, paths),
          );
      }, /acknowledged|corrupt|replayed out of order/);
    });
  }
});
