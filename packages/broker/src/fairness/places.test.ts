import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Places } from './places.ts';

test('limits concurrency to its permits and serves owners round-robin', async () => {
  const places = new Places(2);
  const log: string[] = [];
  const work = async (owner: object, name: string) => {
    await places.take(owner);
    log.push(name);
  };
  const greedy = {};
  const all = ['a1', 'a2', 'a3', 'a4'].map((name) => work(greedy, name));
  all.push(work({}, 'b'));
  const settle = async () => {
    for (let i = 0; i < 5; i++) await Promise.resolve();
  };
  await settle();
  assert.deepEqual(log, ['a1', 'a2']);
  for (let i = 0; i < 3; i++) {
    places.leave();
    await settle();
  }
  await Promise.all(all);
  assert.deepEqual(log, ['a1', 'a2', 'a3', 'b', 'a4']);
});
