import assert from 'node:assert/strict';
import { it } from 'node:test';
import { wentBack } from './only-grows.ts';

it('finds a value that is lower than one received before the request', () => {
  const from = { asked: 0, told: 5, value: 100 };
  const to = { asked: 6, told: 8, value: 90 };
  assert.deepEqual(wentBack([to, { asked: 1, told: 9, value: 95 }, from]), { from, to });
});

it('does not compare concurrent observations', () => {
  assert.equal(
    wentBack([
      { asked: 0, told: 5, value: 100 },
      { asked: 5, told: 8, value: 90 },
    ]),
    undefined,
  );
});

it('accepts a late acknowledgement but treats it as a lower bound for later requests', () => {
  const late = { asked: -Infinity, told: 10, value: 50 };
  assert.equal(wentBack([{ asked: 0, told: 5, value: 100 }, late]), undefined);
  const less = { asked: 11, told: 12, value: 49 };
  assert.deepEqual(wentBack([late, less]), { from: late, to: less });
});
