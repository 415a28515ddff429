// Tests when a renewal may write a request, and when it holds back records.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Renewal } from './renewal.ts';

const OPTIONS = {
  clock: { monotonic: () => 7 },
  holdsDelivery: true,
  isOwned: () => true,
  onReleased: () => {},
};

test('a canceled renewal is retried until a request gets a response', () => {
  const renewal = new Renewal(OPTIONS);
  assert.equal(renewal.heldSince, undefined);
  renewal.onWrite();
  renewal.cancel();
  renewal.check();
  assert.equal(renewal.heldSince, 7);
  renewal.release();
  assert.equal(renewal.heldSince, undefined);
  assert.throws(() => renewal.check(), { code: 'ABORTED' });
});

test('a renewal is not retried for a partition that has another owner', () => {
  const renewal = new Renewal({ ...OPTIONS, isOwned: () => false });
  renewal.onWrite();
  assert.throws(() => renewal.check(), { code: 'ABORTED' });
});
