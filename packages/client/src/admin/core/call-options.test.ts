import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Clock } from '@moldau/runtime';

import { partsOf } from './call-options.ts';

test('the steps of a call share one deadline', () => {
  let now = 5_000;
  const clock = { monotonic: () => now } as Clock;
  const parts = partsOf(clock, { timeout: 1_000 });
  assert.equal(parts.timeout, 1_000);
  now += 700;
  assert.equal({ ...parts }.timeout, 300);
  now += 700;
  assert.equal(parts.timeout, 0);
  assert.equal(partsOf(clock, {}).timeout, 60_000);
});
