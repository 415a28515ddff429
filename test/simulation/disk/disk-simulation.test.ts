// Tier: ci, because it is slow.
// Runs a few seeds of the simulated crash test as a quick check, and verifies that the test can detect a bug.
// `npm run simulate` runs more seeds.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { type RemovedSync, runSimulatedCrash, STORE_VARIANTS } from './disk-simulation.ts';

describe('the log store on a failing disk', () => {
  it('keeps all acknowledged data', async () => {
    for (let seed = 1; seed <= 25; seed++) await runSimulatedCrash(seed);
  });

  const removedSyncs: Record<string, RemovedSync & { variant: number }> = {
    'a preallocated WAL file': { method: 'writeDurably', suffix: '.wal', variant: 0 },
    'a sparse WAL file': { method: 'writeDurably', suffix: '00002.wal', variant: 1 },
    'a segment at a checkpoint': { method: 'sync', suffix: '.log', variant: 1 },
    'a direct write': { method: 'writeDurably', suffix: '.log', variant: 2 },
  };
  for (const [name, removedSync] of Object.entries(removedSyncs)) {
    it(`fails the test if it does not sync ${name}`, async () => {
      await assert.rejects(async () => {
        for (let i = 1; i <= 10; i++)
          await runSimulatedCrash(i * STORE_VARIANTS.length + removedSync.variant, { removedSync });
      }, /acknowledged|corrupt/);
    });
  }
});
