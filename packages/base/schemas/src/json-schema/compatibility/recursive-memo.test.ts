import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecursiveMemo } from './recursive-memo.ts';

void test('discards a success that depended on a check that failed later', () => {
  const memo = new RecursiveMemo(true);
  const outer = (): boolean => memo.get('outer', () => inner() && false);
  const inner = (): boolean => memo.get('inner', outer);
  assert.equal(outer(), false);
  assert.equal(inner(), false);
});
