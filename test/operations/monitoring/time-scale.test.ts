import assert from 'node:assert/strict';
import { test } from 'node:test';
import { speedUpRules } from './time-scale.ts';

test('divides pending periods, ranges and thresholds in minutes, and nothing else', () => {
  const rules = ['expr: rate(a[5m]) > 60 and b[1d] > 15 * 60 and c > 2 * 600', '  for: 2m', 'text: for 2m'];
  assert.deepEqual(speedUpRules(rules.join('\n'), { expressions: 20, pendingPeriods: 10 }).split('\n'), [
    'expr: rate(a[15000ms]) > 60 and b[4320000ms] > 15 * 60 / 20 and c > 2 * 600',
    '  for: 12000ms',
    'text: for 2m',
  ]);
});
