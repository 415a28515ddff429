import assert from 'node:assert/strict';
import { test } from 'node:test';

import { loadedWhenCalled } from './loaded-when-called.ts';

interface Two {
  add(a: number, b: number): Promise<number>;
  refuse(): Promise<never>;
}

function two(): { methods: Two; loads: () => number } {
  let loads = 0;
  const methods = loadedWhenCalled<Two>({ add: true, refuse: true }, async () => {
    loads++;
    return {
      add: async (a, b) => a + b,
      refuse: () => {
        throw new Error('no');
      },
    };
  });
  return { methods, loads: () => loads };
}

test('nothing is loaded before a call, and all once by the first', async () => {
  const { methods, loads } = two();
  assert.equal(loads(), 0);
  assert.deepEqual(await Promise.all([methods.add(1, 2), methods.add(3, 4)]), [3, 7]);
  assert.equal(loads(), 1);
});

test('what a method throws rejects the call', async () => {
  await assert.rejects(two().methods.refuse(), /no/);
});
