import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { binarySearch } from './binary-search.ts';

void test('finds every point of a short range, and tests only indexes within it', () => {
  for (let to = 3; to < 20; to++)
    for (let point = 3; point <= to; point++) {
      const isBefore = (index: number): boolean => {
        assert.ok(index >= 3 && index < to);
        return index < point;
      };
      assert.equal(binarySearch(3, to, isBefore), point);
    }
});

void test('needs a logarithmic number of steps, also for negative bounds and beyond 32 bits', () => {
  const bound = fc.integer({ min: -(2 ** 50), max: 2 ** 50 });
  fc.assert(
    fc.property(fc.tuple(bound, bound, bound), (numbers) => {
      const [from, point, to] = numbers.toSorted((a, b) => a - b) as [number, number, number];
      let stepsLeft = Math.ceil(Math.log2(to - from + 1)) + 1;
      const isBefore = (index: number): boolean => {
        assert.ok(stepsLeft-- > 0);
        return index < point;
      };
      assert.equal(binarySearch(from, to, isBefore), point);
    }),
  );
});

const isKeyBefore = (index: number, keys: readonly string[], key: string): boolean => keys[index]! < key;

void test('passes the items and the key to the predicate', () => {
  assert.equal(binarySearch(0, 4, isKeyBefore, ['a', 'b', 'b', 'c'], 'b'), 1);
});
