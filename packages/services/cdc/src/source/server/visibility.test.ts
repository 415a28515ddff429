import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Visibility } from './visibility.ts';

test('compares transaction ids across their wraparound', () => {
  const wrap = 2 ** 32;
  const visibility = new Visibility(`${wrap - 2}:${wrap + 5}:${wrap - 2},${wrap + 3}`);
  const ids = [wrap - 3, wrap - 2, wrap - 1, 3, 4, 5];
  assert.deepEqual(
    ids.filter((xid) => visibility.includes(xid)),
    [wrap - 3, wrap - 1, 4],
  );
});
