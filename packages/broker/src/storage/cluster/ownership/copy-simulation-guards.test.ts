// Tier: nightly, because it is slow.
// Disables one guard at a time, to show that the checker of the copy simulation finds the loss.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { simulateCopies, type EventKind } from '../../../../test-support/storage/cluster/copy-simulation.ts';
import type { SimulatedGuards } from '../../../../test-support/storage/cluster/simulated-brokers.ts';

const MUTATIONS: readonly (readonly [keyof SimulatedGuards, EventKind, RegExp])[] = [
  ['generations', 'copy', /the owner references a deleted object/],
  ['probation', 'copy', /the owner references a deleted object/],
  ['databaseIdentity', 'copy', /a copy \(dump\) took the bucket/],
  ['deletionProof', 'restore', /references a deleted object/],
  ['grace', 'restore', /the owner references a deleted object/],
  ['acknowledged', 'failover', /lost silently/],
  ['survivorCheck', 'failover', /lost silently/],
];

describe('the checker of the copy simulation', () => {
  for (const [guard, event, expected] of MUTATIONS) {
    it(`finds the loss without the guard "${guard}"`, async () => {
      for (let seed = 1; seed <= 100; seed++) {
        const { problems } = await simulateCopies({ seed, disabled: { [guard]: true }, events: [event] });
        if (problems.some((problem) => expected.test(problem))) return;
      }
      assert.fail('the checker found nothing in 100 seeds');
    });
  }
});
