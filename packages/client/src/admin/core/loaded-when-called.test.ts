import assert from 'node:assert/strict';
import { test } from 'node:test';

import { loadedWhenCalled } from './loaded-when-called.ts';

interface Two {
  add(a: number, b: number): Promise<number>;
  fail(): Promise<never>;
}

function two(): { methods: Two; loads: () => number } {
  let loads = 0;
  const methods = loadedWhenCalled<Two>({ add: true, fail: true }, async () => {
    loads++;
    return {
      add: async (a, b) => a + b,
      fail: () => {
        throw new Error('no');
      },
    };
  });
  return { methods, loads: () => loads };
}

test('loads once, on the first call', async () => {
  const { methods, loads } = two();
  assert.equal(loads(), 0);
  assert.deepEqual(await Promise.all([methods.add(1, 2), methods.add(3, 4)]), [3, 7]);
  assert.equal(loads(), 1);
});

test('rejects when the loaded method throws', async () => {
  await assert.rejects(two().methods.fail(), /no/);
});
