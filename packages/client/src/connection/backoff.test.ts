import assert from 'node:assert/strict';
import { it } from 'node:test';

import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';

import { backoff } from './backoff.ts';

it('doubles with each failure up to the limit, with 20% jitter', () => {
  const random = new SeededRandom(1);
  for (const [failures, middle] of [
    [1, 50],
    [2, 100],
    [5, 800],
    [6, 1000],
    [1000, 1000],
  ] as const) {
    for (let count = 0; count < 50; count++) {
      const ms = backoff({ initial: 50, max: 1000 }, failures, random);
      assert.ok(ms >= middle * 0.8 && ms <= middle * 1.2, `${failures}: ${ms}`);
    }
  }
});
