import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ExactNumber } from './exact-number.ts';
import { valueKey } from './value-key.ts';

void test('values have the same key if and only if they are equal', () => {
  const groups: readonly (readonly unknown[])[] = [
    [10, 10n, new ExactNumber('10.0'), new ExactNumber('1e1')],
    ['10'],
    [new ExactNumber('9007199254740993')],
    [new ExactNumber('9007199254740992')],
    [new Date(100), new Date(100)],
    [new Date(200)],
    [Uint8Array.of(1), Buffer.of(1)],
    [
      { a: 1, b: 2 },
      { b: 2, a: 1 },
    ],
    [['a,b']],
    [['a', 'b']],
    [null],
    ['null'],
    [Number.NaN],
  ];
  for (const group of groups) assert.equal(new Set(group.map(valueKey)).size, 1);
  assert.equal(new Set(groups.flat().map(valueKey)).size, groups.length);
});
