import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CredentialCache, MAX_CACHED_CREDENTIALS } from './credential-cache.ts';

function setUp() {
  const timers: (() => void)[] = [];
  const setTimer = (_: number, callback: () => void) => (timers.push(callback), { cancel() {} });
  const cache = new CredentialCache({ setTimer }, 1000);
  const verified: string[] = [];
  const get = (key: string) =>
    cache.get(key, async () => {
      verified.push(key);
      if (key === 'broken') throw new Error('unavailable');
      return key === 'wrong' ? undefined : key;
    });
  return { get, verified, expire: () => timers.splice(0).forEach((callback) => callback()) };
}

test('verifies credentials once until they expire', async () => {
  const { get, verified, expire } = setUp();
  assert.deepEqual(await Promise.all([get('a'), get('a'), get('b')]), ['a', 'a', 'b']);
  await get('a');
  expire();
  await get('a');
  assert.deepEqual(verified, ['a', 'b', 'a']);
});

test('does not remember a failure, or a success beyond its limit', async () => {
  const { get, verified } = setUp();
  for (const key of ['wrong', 'wrong', 'broken', 'broken']) await get(key).catch(() => {});
  assert.equal(verified.length, 4);
  for (let i = 0; i < MAX_CACHED_CREDENTIALS; i++) await get(String(i));
  await get('late');
  await get('late');
  assert.deepEqual(verified.slice(-2), ['late', 'late']);
});
