import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextInt32 } from './int32-counter.ts';

test('counts up to 2^31 - 1, and then continues at 1', () => {
  assert.deepEqual(
    [0, 2 ** 31 - 2, 2 ** 31 - 1].map((value) => nextInt32(value)),
    [1, 2 ** 31 - 1, 1],
  );
});
