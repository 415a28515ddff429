import assert from 'node:assert/strict';
import { it } from 'node:test';

import type { ObjectRange } from '@moldau/runtime';
import { ObjectBlockCache } from './stored-batches.ts';

const MB = 1024 * 1024;
const object = Buffer.from(Array.from({ length: 3 * MB + 100 }, (_, i) => (i * 7 + (i >> 12)) & 0xff));

function setUp(objectBlockBytes = 2 * MB): {
  blocks: ObjectBlockCache;
  gets: number[];
  fail: { next: boolean };
} {
  const gets: number[] = [];
  const fail = { next: false };
  const get = async (_key: string, range?: ObjectRange): Promise<Uint8Array> => {
    const { start, length, into = new Uint8Array(length) } = range!;
    gets.push(start / MB);
    if (fail.next) {
      fail.next = false;
      throw new Error('lost');
    }
    const found = object.subarray(start, start + length);
    into.set(found);
    return into.subarray(0, found.length);
  };
  return { blocks: new ObjectBlockCache({ get }, { objectBlockBytes }), gets, fail };
}

it('serves small ranges from cached blocks and reads large ranges concurrently', async () => {
  const { blocks, gets } = setUp();
  for (const [start, length] of [
    [10, 20],
    [MB - 5, 10],
    [MB + 1000, 3000],
    [3 * MB + 50, 50],
    [5, 2 * MB],
  ] as const) {
    const found = new Uint8Array(length);
    assert.equal(await blocks.read('a', start, found), length);
    assert(object.subarray(start, start + length).equals(found), `${length} bytes from ${start} on`);
  }
  assert.deepEqual(gets, [0, 1, 3, 5 / MB, 1 + 5 / MB]);
});

it('evicts the least recently used block and does not cache failures', async () => {
  const { blocks, gets, fail } = setUp();
  for (const block of [0, 1, 0, 2, 0, 1]) await blocks.read('a', block * MB, new Uint8Array(10));
  assert.deepEqual(gets, [0, 1, 2, 1]);
  fail.next = true;
  await assert.rejects(blocks.read('b', 0, new Uint8Array(10)), /lost/);
  await blocks.read('b', 0, new Uint8Array(10));
  assert.equal(gets.length, 6);
});
