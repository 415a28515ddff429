import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LazyMap } from './lazy-map.ts';

test('can be emptied during an iteration, and filled again', () => {
  const map = new LazyMap<string, number>();
  assert.deepEqual([map.size, map.get('a'), map.delete('a'), [...map]], [0, undefined, false, []]);
  map.set('a', 1);
  map.set('b', 2);
  for (const key of map.keys()) assert(map.delete(key));
  map.set('c', 3);
  assert.deepEqual([map.size, map.get('c'), [...map]], [1, 3, [['c', 3]]]);
});
