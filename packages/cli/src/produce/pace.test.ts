import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from './pace.ts';

test('spaces records evenly from the start and does not delay a late caller', () => {
  const pace = new Pace(10, 1000);
  assert.equal(pace.next(1000), 0);
  assert.equal(pace.next(1000), 100);
  assert.equal(pace.next(1150), 50);
  assert.equal(pace.next(2000), 0);
});
