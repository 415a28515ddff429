import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TooManyElements } from '@moldau/protocol';
import { MAX_LARGE_REQUEST_ELEMENTS, LargeRequestLimiter } from './large-request-limiter.ts';

const nextTick = () => new Promise((resolve) => setImmediate(resolve));

/**
 * Starts one request per element count, each on its own connection. Returns the decoded ones and their
 * release functions.
 */
function startRequests(counts: readonly number[]) {
  const limiter = new LargeRequestLimiter();
  const decoded: number[] = [];
  const releases = new Map<number, () => void>();
  for (const [index, count] of counts.entries()) {
    const decode = async (max: number): Promise<void> => {
      if (count > max) throw new TooManyElements('topics', 'too many', 0);
      decoded.push(index);
    };
    void limiter.admit({}, 500_000, decode).then((request) => releases.set(index, request.release));
  }
  return { decoded, releases };
}

test('admits one huge request and three large requests at a time', async () => {
  const { decoded, releases } = startRequests([
    MAX_LARGE_REQUEST_ELEMENTS + 1,
    500_000,
    6000,
    7000,
    8000,
    9000,
  ]);
  await nextTick();
  assert.deepEqual(new Set(decoded), new Set([0, 2, 3, 4]));
  releases.get(0)?.();
  await nextTick();
  assert.ok(decoded.includes(1) && !decoded.includes(5));
  releases.get(2)?.();
  // A second release has no effect.
  releases.get(2)?.();
  await nextTick();
  assert.ok(decoded.includes(5));
});

test('a request that fails to decode releases its permit', async () => {
  const limiter = new LargeRequestLimiter();
  const broken = () => Promise.reject(new Error('broken'));
  for (let times = 0; times < 5; times++) await assert.rejects(limiter.admit({}, 500_000, broken), /broken/);
  await limiter.admit({}, 500_000, () => Promise.resolve());
});
