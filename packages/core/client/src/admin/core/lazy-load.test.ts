import assert from 'node:assert/strict';
import { test } from 'node:test';

import { lazyLoad } from './lazy-load.ts';

interface Sample {
  add(a: number, b: number): Promise<number>;
  fail(): Promise<never>;
}

function createSample(): { methods: Sample; loads: () => number } {
  let loads = 0;
  const methods = lazyLoad<Sample>('sample', { add: [true, true], fail: [] }, async () => {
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
  const { methods, loads } = createSample();
  assert.equal(loads(), 0);
  assert.deepEqual(await Promise.all([methods.add(1, 2), methods.add(3, 4)]), [3, 7]);
  assert.equal(loads(), 1);
});

test('rejects when the loaded method throws', async () => {
  await assert.rejects(createSample().methods.fail(), /no/);
});
