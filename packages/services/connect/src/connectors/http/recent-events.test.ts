import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecentEvents } from './recent-events.ts';

const STORED = Promise.resolve(true);

test('takes an event for a repetition only if its id has 12 to 64 characters', () => {
  const recent = new RecentEvents();
  const ids = [undefined, 1, ...[11, 12, 64, 65].map((length) => 'x'.repeat(length))];
  const findRepeated = () => ids.filter((id) => recent.findOrAdd(id, STORED) !== undefined);
  assert.deepEqual([findRepeated(), findRepeated()], [[], ['x'.repeat(12), 'x'.repeat(64)]]);
});

test('remembers an id after 100,000 others, unless its request has failed', () => {
  const recent = new RecentEvents();
  const add = (n: number) => recent.findOrAdd(`click-number-${n}`, STORED);
  for (let n = 0; n < 100_002; n++) void add(n);
  recent.forget('click-number-1');
  assert.deepEqual([add(0), add(1)], [STORED, undefined]);
});
