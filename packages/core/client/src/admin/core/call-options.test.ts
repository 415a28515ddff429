import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Clock } from '@moldau/runtime';

import { withSharedDeadline } from './call-options.ts';

test('the steps of a call share one deadline', () => {
  let now = 5_000;
  const clock = { monotonic: () => now } as Clock;
  const shared = withSharedDeadline(clock, { timeout: 1_000 });
  assert.equal(shared.timeout, 1_000);
  now += 700;
  assert.equal({ ...shared }.timeout, 300);
  now += 700;
  assert.equal(shared.timeout, 0);
  assert.equal(withSharedDeadline(clock, {}).timeout, 60_000);
});
