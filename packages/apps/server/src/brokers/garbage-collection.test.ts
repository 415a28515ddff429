import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chooseGrowth } from './garbage-collection.ts';

const MB = 2 ** 20;

test('a large heap grows little, unless it produces much garbage', () => {
  const choose = (oldMb: number, garbageMb: number) =>
    Object.values(
      chooseGrowth({ oldBytes: oldMb * MB, youngBytes: 4 * MB, garbagePerSecond: garbageMb * MB }),
    );
  assert.deepEqual(choose(20, 0), [200, false]);
  assert.deepEqual(choose(800, 1), [15, false]);
  assert.deepEqual(choose(100, 15), [100, true]);
});
