import assert from 'node:assert/strict';
import { it } from 'node:test';
import { PauseTracker } from './pauses.ts';

it('reports the pause of one partition while others make progress', () => {
  const pauses = new PauseTracker();
  for (let time = 0; time <= 1000; time += 100) pauses.mark('a-0', time);
  pauses.mark('a-1', 100);
  pauses.mark('a-1', 800);
  assert.deepEqual(pauses.longest(1000), { key: 'a-1', ms: 700 });
});

it('counts an unfinished pause from its start before the reset', () => {
  const pauses = new PauseTracker();
  pauses.mark('a-0', 0);
  pauses.mark('a-0', 50);
  pauses.reset();
  assert.deepEqual(pauses.longest(950), { key: 'a-0', ms: 900 });
  assert.deepEqual(pauses.idleSince(60), ['a-0']);
  pauses.mark('a-0', 60);
  assert.deepEqual(pauses.idleSince(60), []);
});

it('ignores out-of-order reports', () => {
  const pauses = new PauseTracker();
  for (const time of [0, 30, 10, 40]) pauses.mark('a-0', time);
  assert.deepEqual(pauses.longest(40), { key: 'a-0', ms: 30 });
});
