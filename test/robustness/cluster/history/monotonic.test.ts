import assert from 'node:assert/strict';
import { it } from 'node:test';
import { findDecrease } from './monotonic.ts';

it('finds a value that is lower than one received before the request', () => {
  const from = { requestedAt: 0, receivedAt: 5, value: 100 };
  const to = { requestedAt: 6, receivedAt: 8, value: 90 };
  assert.deepEqual(findDecrease([to, { requestedAt: 1, receivedAt: 9, value: 95 }, from]), { from, to });
});

it('does not compare concurrent observations', () => {
  assert.equal(
    findDecrease([
      { requestedAt: 0, receivedAt: 5, value: 100 },
      { requestedAt: 5, receivedAt: 8, value: 90 },
    ]),
    undefined,
  );
});

it('accepts a late acknowledgement but treats it as a lower bound for later requests', () => {
  const late = { requestedAt: -Infinity, receivedAt: 10, value: 50 };
  assert.equal(findDecrease([{ requestedAt: 0, receivedAt: 5, value: 100 }, late]), undefined);
  const less = { requestedAt: 11, receivedAt: 12, value: 49 };
  assert.deepEqual(findDecrease([late, less]), { from: late, to: less });
});
