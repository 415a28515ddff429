// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';
import { runBackupSimulation } from '../../test-support/backup/backup-simulation.ts';
import { Swarm } from '../../test-support/simulation/swarm.ts';

// An even seed has a key. The regression seed has none.
for (const seed of shortOrLong([2], [1, 2])) {
  test(`every restored point has the right total, with crashes and store faults (seed ${seed})`, async () => {
    assert((await runBackupSimulation(new Swarm(seed))) >= 10, 'the backup has too few points');
  });
}
