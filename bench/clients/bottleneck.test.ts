import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { describeBottleneck, overlap } from './client-report.ts';

describe('describeBottleneck', () => {
  it('names the side whose core was saturated', () => {
    assert.match(describeBottleneck({ client: 0.98, broker: 0.95 }), /^the client was the bottleneck/);
    assert.match(
      describeBottleneck({ client: 0.3, broker: 0.97 }),
      /^the broker was the bottleneck .*0\.30.*0\.97/,
    );
    assert.match(describeBottleneck({ client: 0.3, broker: 0.4 }), /^neither was saturated/);
  });
});

describe('overlap', () => {
  it('is true if the ranges intersect', () => {
    assert.equal(overlap([1, 3], [2, 4]), true);
    assert.equal(overlap([2, 4], [1, 3]), true);
    assert.equal(overlap([1, 2], [3, 4]), false);
    assert.equal(overlap([3, 4], [1, 2]), false);
  });

  it('is false for a single round', () => {
    assert.equal(overlap([3], [1, 4]), false);
  });
});
