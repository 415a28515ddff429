// The metrics of the scheduler. They are plain metric families, because the scheduler is loaded after the
// metric catalog of its process is fixed.

import { counter, defineMetrics, gauge, type Histogram, histogram, type MetricFamily } from '@moldau/metrics';
import type { ScheduleTask } from './delivery/schedule-task.ts';

export const SCHEDULER_METRICS = defineMetrics('Scheduled delivery', {
  moldau_scheduler_up: gauge(
    ['topic'],
    '1 if the scheduler has read the schedules of the topic and has no error, otherwise 0. A process reports ' +
      'the metrics of this section for the topics whose schedules it delivers.',
  ),
  moldau_scheduler_pending_records: gauge(
    ['topic'],
    'Schedules that are neither delivered nor canceled. An estimate if they do not all fit into memory.',
  ),
  moldau_scheduler_failed_records: gauge(['topic'], 'Schedules that the topic has rejected, up to 1,000.'),
  moldau_scheduler_overdue_seconds: gauge(
    ['topic'],
    'Time since the first pending schedule became due, or 0 if none is due.',
  ),
  moldau_scheduler_delivered_records_total: counter(['topic'], 'Delivered schedules.'),
  moldau_scheduler_lateness_seconds: histogram([], 'Time from the due time to the commit of a delivery.'),
});

export function schedulerMetrics(
  tasks: readonly Pick<ScheduleTask, 'target' | 'status' | 'delivered'>[],
  lateness: Histogram,
): MetricFamily[] {
  const all = tasks.map(({ target, status, delivered }) => ({ target, delivered, ...status }));
  const byTopic = (
    name: keyof typeof SCHEDULER_METRICS,
    read: (task: (typeof all)[number]) => number | undefined,
  ): MetricFamily => {
    const known = all.filter((task) => read(task) !== undefined);
    const labelValues = known.map(({ target }) => target);
    return { ...SCHEDULER_METRICS[name], name, values: known.map((task) => read(task)!), labelValues };
  };
  const name = 'moldau_scheduler_lateness_seconds';
  return [
    byTopic('moldau_scheduler_up', ({ state }) => Number(state === 'running')),
    byTopic('moldau_scheduler_pending_records', ({ pending }) => pending),
    byTopic('moldau_scheduler_failed_records', ({ failed }) => failed),
    byTopic('moldau_scheduler_overdue_seconds', ({ overdueMs }) => overdueMs / 1000),
    byTopic('moldau_scheduler_delivered_records_total', ({ delivered }) => delivered),
    { ...SCHEDULER_METRICS[name], name, values: [lateness.plus()], labelValues: [] },
  ].filter(({ values }) => values.length > 0);
}
