// Set `SEEDS=500` and `FIRST_SEED` to run more seeds.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { simulateCopies, type EventKind } from '../../../../test-support/storage/cluster/copy-simulation.ts';
import type { SimulatedGuards } from '../../../../test-support/storage/cluster/simulated-brokers.ts';

const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 1);
const SEEDS = Number(process.env['SEEDS'] ?? 3);

const MUTATIONS: readonly (readonly [keyof SimulatedGuards, EventKind, RegExp])[] = [
  ['generations', 'copy', /the owner references a deleted object/],
  ['probation', 'copy', /the owner references a deleted object/],
  ['databaseIdentity', 'copy', /a copy \(dump\) took the bucket/],
  ['deletionProof', 'restore', /references a deleted object/],
  ['grace', 'restore', /the owner references a deleted object/],
  ['acknowledged', 'failover', /lost silently/],
  ['survivorCheck', 'failover', /lost silently/],
];

describe('a simulated cluster whose database is copied, restored and failed over', () => {
  it('never deletes a needed object, and never loses a batch silently', async (t) => {
    const totals = new Map<string, number>();
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const { problems, counts } = await simulateCopies({ seed });
      assert.deepEqual(problems, [], `seed ${seed}`);
      for (const [event, count] of Object.entries(counts))
        totals.set(event, count + (totals.get(event) ?? 0));
    }
    t.diagnostic(JSON.stringify(Object.fromEntries(totals)));
  });

  it('keeps the backups of a stalled original complete after a copy wins the bucket', async () => {
    // Any change to the log store changes what a seed does, so search for one in which the copy wins.
    for (let seed = 9; seed <= 100; seed++) {
      const { problems, counts } = await simulateCopies({ seed, events: ['copy'] });
      assert.deepEqual(problems, [], `seed ${seed}`);
      if (counts['copy won against a stalled original'] === 1) return;
    }
    assert.fail('no copy won the bucket');
  });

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
