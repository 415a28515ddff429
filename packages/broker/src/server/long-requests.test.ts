import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TooManyElements } from '@moldau/protocol';
import { LONG_ELEMENTS, LongRequests } from './long-requests.ts';

const settled = () => new Promise((resolve) => setImmediate(resolve));

/**
 * Starts one request per element count, each on its own connection. Returns the decoded ones and their
 * release functions.
 */
function reading(counts: readonly number[]) {
  const requests = new LongRequests();
  const read: number[] = [];
  const leave = new Map<number, () => void>();
  for (const [index, count] of counts.entries()) {
    const readAtMost = async (most: number): Promise<void> => {
      if (count > most) throw new TooManyElements('topics', 'too many', 0);
      read.push(index);
    };
    void requests.begin({}, 500_000, readAtMost).then((request) => leave.set(index, request.leave));
  }
  return { read, leave };
}

test('admits one huge request and three large requests at a time', async () => {
  const { read, leave } = reading([LONG_ELEMENTS + 1, 500_000, 6000, 7000, 8000, 9000]);
  await settled();
  assert.deepEqual(new Set(read), new Set([0, 2, 3, 4]));
  leave.get(0)?.();
  await settled();
  assert.ok(read.includes(1) && !read.includes(5));
  leave.get(2)?.();
  // A second release has no effect.
  leave.get(2)?.();
  await settled();
  assert.ok(read.includes(5));
});

test('a request that fails to decode releases its permit', async () => {
  const requests = new LongRequests();
  const broken = () => Promise.reject(new Error('broken'));
  for (let times = 0; times < 5; times++) await assert.rejects(requests.begin({}, 500_000, broken), /broken/);
  await requests.begin({}, 500_000, () => Promise.resolve());
});
