import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { FieldBudget } from './field-budget.ts';

test('forged keys get no field beyond the open part, and repeated requests only one per hour', () => {
  const clock = new SimulatedClock();
  const budget = new FieldBudget(clock);
  const paths = Array.from({ length: 100 }, (_, n) => `f${n}`);
  const send = (key: string, timestamp: number): number =>
    paths.filter((path) => budget.admits({ index: 'clicks', path, record: { key, timestamp }, usage: 0.5 }))
      .length;
  assert.deepEqual([send('a', 1), send('b', 1), send('c', 1), send('d', 1)], [0, 0, 0, 0]);
  assert.deepEqual([send('a', 2), send('a', 3), send('a', 4)], [0, 24, 24]);
  clock.advance(3_600_001);
  assert.equal(send('a', 5), 25);
});
