import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { compileBoundedPattern } from './bounded-pattern.ts';

describe('compileBoundedPattern', () => {
  it('matches ordinary patterns', () => {
    const uuid = compileBoundedPattern('app-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}');
    assert.equal(uuid?.matches('app-0a0a0a0a-0a0a-0a0a-0a0a-0a0a0a0a0a0a'), true);
    assert.equal(uuid?.matches('app-'), false);
    assert.equal(compileBoundedPattern('orders-.*')?.matches('orders-'.padEnd(1000, 'x')), true);
  });

  for (const expression of [
    '(a?){1000}',
    '((a?){30}){30}b',
    `(${'a?'.repeat(10_000)})*b`,
    '(.*a){500}c',
    `[${'ab'.repeat(1000)}]`,
    '[',
  ])
    it(`rejects an invalid or oversized pattern: ${expression.slice(0, 20)}`, () => {
      assert.equal(compileBoundedPattern(expression), undefined);
    });

  it('does not match an input that exceeds the work limit', () => {
    const pattern = compileBoundedPattern('(a?){50}a*');
    assert.deepEqual(
      [pattern?.matches('a'.repeat(100)), pattern?.matches('a'.repeat(30_000))],
      [true, false],
    );
  });
});
