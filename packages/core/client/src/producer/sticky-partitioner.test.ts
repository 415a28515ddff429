import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SeededRandom } from '@moldau/runtime/simulated';

import { StickyPartitioner } from './partitioner.ts';

const ALL = [0, 1, 2, 3];

test('switches after batchSize bytes if the batch is full, and after twice that regardless', () => {
  const sticky = new StickyPartitioner(new SeededRandom(1));
  const chosen = sticky.choose(ALL, () => 0);
  sticky.appended(99, 100, true);
  sticky.appended(50, 100, false);
  assert.equal(sticky.partition, chosen);
  sticky.appended(1, 100, true);
  assert.equal(sticky.partition, -1);
  sticky.choose(ALL, () => 0);
  sticky.appended(200, 100, false);
  assert.equal(sticky.partition, -1);
});

test('chooses equal queues evenly, and longer queues less often but not never', () => {
  const sticky = new StickyPartitioner(new SeededRandom(2));
  const even = ALL.map(() => 0);
  const skewed = ALL.map(() => 0);
  for (let count = 0; count < 4000; count++) {
    even[sticky.choose(ALL, () => 3)]!++;
    skewed[sticky.choose(ALL, (partition) => (partition === 0 ? 4 : 0))]!++;
  }
  for (const times of even) assert.ok(times > 850 && times < 1150, String(even));
  // Weights 1, 5, 5, 5.
  assert.ok(skewed[0]! > 150 && skewed[0]! < 350, String(skewed));
});
