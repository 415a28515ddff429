import assert from 'node:assert/strict';
import { it } from 'node:test';

import { backoff, fixedJitter, type JitterSource } from './backoff.ts';

const at = (fraction: number): JitterSource => ({
  integer: (bound) => Math.min(bound - 1, Math.floor(bound * fraction)),
});

it('doubles with each failure up to the limit, with 20% jitter', () => {
  for (const [failures, middle] of [
    [1, 50],
    [2, 100],
    [5, 800],
    [6, 1000],
    [1000, 1000],
    [5000, 1000],
  ] as const) {
    const delay = (fraction: number): number => backoff({ initial: 50, max: 1000 }, failures, at(fraction));
    assert.deepEqual([delay(0), delay(0.5), Math.ceil(delay(1))], [middle * 0.8, middle, middle * 1.2]);
  }
});

it('applies a custom factor and jitter, and never returns a negative delay', () => {
  assert.equal(backoff({ initial: 100, factor: 3, jitter: 0.5 }, 3, at(0)), 450);
  assert.equal(backoff({ initial: 100, jitter: 2 }, 1, at(0)), 0);
});

it('keeps an initial delay of 0 after any number of failures', () => {
  assert.equal(backoff({ initial: 0, max: 1000 }, 5000, at(0.5)), 0);
});

it('fixedJitter repeats the first value of each source', () => {
  let next = 0;
  const random = { integer: () => next++ };
  const [a, b] = [fixedJitter(random), fixedJitter(random)];
  assert.deepEqual([a.integer(9), b.integer(9), a.integer(9), b.integer(9)], [0, 1, 0, 1]);
});
