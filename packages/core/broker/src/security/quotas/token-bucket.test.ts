import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TokenBucket } from './token-bucket.ts';

describe('TokenBucket', () => {
  it('starts full and refills at its rate, up to the burst size', () => {
    const bucket = new TokenBucket(10, 0);
    bucket.take(8, 2, 10, 0);
    assert.equal(bucket.tokens(2, 10, 0), 2);
    assert.equal(bucket.tokens(2, 10, 1500), 5);
    assert.equal(bucket.tokens(2, 10, 60_000), 10);
  });

  it('can go negative and recovers at its rate', () => {
    const bucket = new TokenBucket(10, 0);
    bucket.take(70, 5, 10, 0);
    assert.equal(bucket.tokens(5, 10, 0), -60);
    assert.equal(bucket.tokens(5, 10, 12_000), 0);
  });

  it('accepts refunds up to the burst size', () => {
    const bucket = new TokenBucket(10, 0);
    bucket.take(6, 1, 10, 0);
    bucket.take(-6, 1, 10, 0);
    bucket.take(-6, 1, 10, 0);
    assert.equal(bucket.tokens(1, 10, 0), 10);
  });
});
