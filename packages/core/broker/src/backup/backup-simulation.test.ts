// Tier: ci, because it is slow, and `ci` runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runBackupSimulation } from '../../test-support/backup/backup-simulation.ts';
import { Swarm } from '../../test-support/simulation/swarm.ts';

for (const seed of [1, 2]) {
  test(`every restored point has the right total, with crashes and store faults (seed ${seed})`, async () => {
    assert((await runBackupSimulation(new Swarm(seed))) >= 10, 'the backup has too few points');
  });
}
