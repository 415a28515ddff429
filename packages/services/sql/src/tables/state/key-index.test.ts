import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyIndex } from './key-index.ts';

test('keeps the last record of each key while it grows', () => {
  const index = new KeyIndex();
  const keys = 9000;
  for (let n = 0; n < 2 * keys; n++)
    index.set(String(n % keys), {
      partition: 0,
      offset: 2 ** 40 + n,
      timestamp: -n,
      sequence: 0,
      encoding: -1,
      effect: 'put',
    });
  assert.deepEqual(
    [...index.values()]
      .flat()
      .map(({ offset }) => offset)
      .sort((a, b) => a - b),
    Array.from({ length: keys }, (_, n) => 2 ** 40 + keys + n),
  );
});
