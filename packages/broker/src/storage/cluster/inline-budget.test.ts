import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';

import { InlineBudget } from './group-commit.ts';

const KB = 1024;

it('limits the sustained inline rate but always allows a minimum', () => {
  const clock = new SimulatedClock();
  const budget = new InlineBudget(clock, { inlineMaxBytes: 500 * KB, inlineBytesPerSecond: 1000 * KB });
  assert.equal(budget.availableBytes, 500 * KB);
  budget.spend(400 * KB);
  assert.equal(budget.availableBytes, 100 * KB);
  budget.spend(100 * KB);
  assert.equal(budget.availableBytes, 64 * KB);
  clock.advance(200);
  assert.equal(budget.availableBytes, 200 * KB);
  clock.advance(60_000);
  assert.equal(budget.availableBytes, 500 * KB);
  budget.spend(450 * KB);
  assert.equal(budget.availableBytes, 64 * KB, 'a long idle period does not exceed the burst capacity');
});
