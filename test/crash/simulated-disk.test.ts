// Runs a few seeds of the simulated crash test as a quick check, and verifies that the test can detect a bug.
// `npm run suite -- crash` runs a thousand seeds.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { runSimulatedCrash } from './simulated-disk.ts';

describe('the log store on a failing disk', () => {
  it('keeps all acknowledged data', async () => {
    for (let seed = 1; seed <= 25; seed++) await runSimulatedCrash(seed);
  });

  it('fails the test if it acknowledges before syncing', async () => {
    let broken = 0;
    for (let seed = 1; seed <= 10; seed++) {
      await runSimulatedCrash(seed, { acknowledgeBeforeSync: true }).catch(() => {
        broken += 1;
      });
    }
    assert(broken >= 3, `only ${broken} of 10 runs detected the bug`);
  });
});
