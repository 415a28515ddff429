import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { runOrder } from './run-order.ts';

describe('runOrder', () => {
  it('rotates by one with each cell and each round', () => {
    assert.deepEqual(runOrder(['a', 'b', 'c'], 0, 1).order, ['a', 'b', 'c']);
    assert.deepEqual(runOrder(['a', 'b', 'c'], 1, 1).order, ['b', 'c', 'a']);
    assert.deepEqual(runOrder(['a', 'b', 'c'], 1, 3).order, ['a', 'b', 'c']);
  });

  it('gives each library every position once over as many rounds as there are libraries', () => {
    const libraries = ['a', 'b', 'c', 'd'];
    for (let cell = 0; cell < 10; cell++) {
      const orders = [1, 2, 3, 4].map((round) => runOrder(libraries, cell, round).order);
      for (const position of libraries.keys()) {
        assert.equal(new Set(orders.map((order) => order[position])).size, libraries.length);
      }
    }
  });

  it('uses the last library for the warm-up', () => {
    assert.equal(runOrder(['a', 'b', 'c'], 1, 1).warmup, 'a');
    assert.equal(runOrder(['a'], 5, 1).warmup, 'a');
    assert.equal(runOrder([], 5, 1).warmup, undefined);
  });
});
