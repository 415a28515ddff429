import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Histogram } from '@moldau/metrics';
import { schedulerMetrics } from './scheduler-metrics.ts';

test('reports the counts only of the tasks that have loaded their topic', () => {
  const starting = { state: 'starting', pending: undefined, failed: undefined, overdueMs: 0 } as const;
  const running = { state: 'running', pending: 2, failed: 3, overdueMs: 1500 } as const;
  const tasks = [
    { target: 'a', status: starting, delivered: 0 },
    { target: 'b', status: running, delivered: 7 },
  ];
  const families = schedulerMetrics(tasks, new Histogram([1]));
  assert.deepEqual(
    families.slice(0, -1).map(({ name, labelValues, values }) => [name, labelValues, values]),
    [
      ['moldau_scheduler_up', ['a', 'b'], [0, 1]],
      ['moldau_scheduler_pending_records', ['b'], [2]],
      ['moldau_scheduler_failed_records', ['b'], [3]],
      ['moldau_scheduler_overdue_seconds', ['a', 'b'], [0, 1.5]],
      ['moldau_scheduler_delivered_records_total', ['a', 'b'], [0, 7]],
    ],
  );
  assert.deepEqual(schedulerMetrics([], new Histogram([1])), families.slice(-1));
});
