// Tier: slow, because it takes many seconds.
// Disables one guard at a time, to show that the checker of the copy simulation finds the loss.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Swarm } from '../../../../test-support/simulation/swarm.ts';
import { simulateCopies, type EventKind } from '../../../../test-support/storage/cluster/copy-simulation.ts';
import type { SimulatedGuards } from '../../../../test-support/storage/cluster/simulated-brokers.ts';

/** The search starts at a seed that is likely to find the loss, because each seed takes about a second. */
const MUTATIONS: readonly (readonly [keyof SimulatedGuards, EventKind, RegExp, firstSeed: number])[] = [
  ['revisions', 'copy', /the owner references a deleted object/, 2],
  ['probation', 'copy', /the owner references a deleted object/, 10],
  ['databaseIdentity', 'copy', /a copy \(dump\) served/, 1],
  ['deletionProof', 'restore', /references a deleted object/, 8],
  ['grace', 'restore', /the owner references a deleted object/, 1],
  ['lagLimit', 'old-standby', /the owner references a deleted object/, 1],
  ['acknowledged', 'failover', /lost silently/, 7],
  ['doubts', 'failover', /lost silently/, 1],
];

/** A bucket often reveals the same faults as these guards. */
const WITHOUT_BUCKET: ReadonlySet<keyof SimulatedGuards> = new Set([
  'databaseIdentity',
  'acknowledged',
  'doubts',
]);

describe('the checker of the copy simulation', () => {
  for (const [guard, event, expected, firstSeed] of MUTATIONS) {
    it(`finds the loss without the guard "${guard}"`, async () => {
      for (let seed = firstSeed; seed < firstSeed + 100; seed++) {
        const { problems } = await simulateCopies({
          swarm: new Swarm(seed),
          disabled: { [guard]: true },
          events: [event],
          hasBucket: !WITHOUT_BUCKET.has(guard),
        });
        if (problems.some((problem) => expected.test(problem))) return;
      }
      assert.fail('the checker found nothing in 100 seeds');
    });
  }
});
