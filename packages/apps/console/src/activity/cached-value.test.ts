import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { CachedValue } from './cached-value.ts';

/** Returns a cache that holds "first", whose load took `loadMs`. */
async function loadedCache(loadMs = 0) {
  const clock = new SimulatedClock();
  const loads: PromiseWithResolvers<string>[] = [];
  const cache = new CachedValue(clock, () => loads[loads.push(Promise.withResolvers()) - 1]!.promise);
  const callers = [cache.get(), cache.get()];
  clock.advance(loadMs);
  loads[0]!.resolve('first');
  assert.deepEqual([await Promise.all(callers), loads.length], [['first', 'first'], 1]);
  return { clock, loads, cache };
}

test('keeps the result of a slow load for 30 times as long as the load took', async () => {
  const { clock, loads, cache } = await loadedCache(500);
  clock.advance(14_999);
  assert.deepEqual([await cache.get(), loads.length], ['first', 1]);
  clock.advance(1);
  const reloaded = cache.get();
  loads[1]!.resolve('second');
  assert.equal(await reloaded, 'second');
});

test('returns the old value while a reload is slow, but not after it has failed', async () => {
  const { clock, loads, cache } = await loadedCache();
  clock.advance(2000);
  const waiting = cache.get();
  clock.advance(100);
  assert.equal(await waiting, 'first');
  loads[1]!.reject(new Error('down'));
  await assert.rejects(cache.get(), /down/);
  const retry = cache.get();
  clock.advance(100);
  loads[2]!.reject(new Error('still down'));
  await assert.rejects(retry, /still down/);
});

test('does not cache a load that started before the invalidation', async () => {
  const { clock, loads, cache } = await loadedCache();
  clock.advance(2000);
  const early = cache.get();
  cache.invalidate();
  loads[1]!.resolve('before the change');
  await early;
  const late = cache.get();
  loads[2]!.resolve('after the change');
  assert.equal(await late, 'after the change');
});

test('never returns a value that is older than a minute, however slow the reload is', async () => {
  const { clock, loads, cache } = await loadedCache(5000);
  clock.advance(60_001);
  const waiting = cache.get();
  clock.advance(1000);
  loads[1]!.resolve('second');
  assert.equal(await waiting, 'second');
});
