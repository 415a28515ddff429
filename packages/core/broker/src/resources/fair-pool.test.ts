import assert from 'node:assert/strict';
import test from 'node:test';
import fc from 'fast-check';
import { FairPool } from './fair-pool.ts';

test('more connections do not increase the share of a principal', () => {
  const pool = new FairPool<string>();
  for (const connection of [1, 2, 3, 4]) pool.set(`eve-${connection}`, ['eve', connection]);
  for (const item of ['bob-1', 'bob-2']) pool.set(item, ['bob', 1]);
  assert.equal(pool.victimFor(['bob', 1]), 'eve-1');
  assert.equal(pool.victimFor(['eve', 5]), undefined);
  assert.equal(pool.victimFor(['ada', 1]), 'eve-1');
});

test('connections of one principal share its entries, least recently used first', () => {
  const pool = new FairPool<string>();
  for (const item of ['a', 'b', 'c']) pool.set(item, ['ANONYMOUS', 1]);
  pool.touch('a');
  assert.deepEqual([pool.victimFor(['ANONYMOUS', 2]), pool.victimFor(['ANONYMOUS', 1])], ['b', undefined]);
});

test('holders that keep requesting converge on equal shares and then stop evicting', () => {
  const requests = fc.array(fc.nat(4), { maxLength: 60 });
  fc.assert(
    fc.property(requests, (initial) => {
      const pool = new FairPool<{ holder: number }>();
      const held = [0, 0, 0, 0, 0];
      const request = (holder: number): boolean => {
        if (pool.weight === 20) {
          const victim = pool.victimFor([holder]);
          if (victim === undefined) return false;
          pool.delete(victim);
          held[victim.holder]! -= 1;
        }
        pool.set({ holder }, [holder]);
        held[holder]! += 1;
        return true;
      };
      initial.forEach(request);
      for (let round = 0; round < 20; round++) held.keys().forEach(request);
      assert.deepEqual(held, [4, 4, 4, 4, 4]);
      assert.equal(held.keys().some(request), false);
    }),
  );
});

test('a cache evicts from the dominant holder, and otherwise the least recently used entry', () => {
  const pool = new FairPool<string>();
  for (let user = 0; user < 40; user++) pool.set(`user-${user}`, [user]);
  for (const item of ['eve-1', 'eve-2']) pool.set(item, ['eve']);
  assert.equal(pool.cacheVictim, 'user-0');
  pool.set('eve-3', ['eve']);
  assert.equal(pool.cacheVictim, 'eve-1');
});
