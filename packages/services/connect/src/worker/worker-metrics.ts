// The metrics of a Connect worker. A metric that Kafka Connect also has uses the name that Strimzi's rules
// for the JMX exporter give it.
//
// Invariant: a worker reports only its own tasks, so the series of all workers can be summed.

import { type Collection, counter, defineMetrics, gauge, PROCESS_METRICS } from '@moldau/metrics';
import type { ConnectWorker } from './worker.ts';

/** Enough for 10,000 tasks. */
export const MAX_METRIC_SERIES = 150_000;

const TASK = ['connector', 'task'] as const;

export const CONNECT_METRICS = {
  ...PROCESS_METRICS,
  ...defineMetrics('Connect workers', {
    kafka_connect_connector_status: gauge(
      [...TASK, 'status'],
      'Always 1. The status of the task is running, paused, failed or unassigned.',
    ),
    kafka_connect_worker_connector_count: gauge([], 'Connectors whose first task is on this worker.'),
    kafka_connect_worker_task_count: gauge([], 'Tasks on this worker.'),
    kafka_connect_worker_connector_total_task_count: gauge(['connector'], 'Tasks on this worker.'),
    kafka_connect_worker_connector_running_task_count: gauge(['connector'], 'Running tasks.'),
    kafka_connect_worker_connector_paused_task_count: gauge(['connector'], 'Paused tasks.'),
    kafka_connect_worker_connector_failed_task_count: gauge(['connector'], 'Failed tasks.'),
    kafka_connect_worker_connector_unassigned_task_count: gauge(['connector'], 'Tasks that are starting.'),
    kafka_connect_sink_task_sink_record_read_total: counter(TASK, 'Records that a sink task has consumed.'),
    kafka_connect_source_task_source_record_write_total: counter(
      TASK,
      'Records that a source task has produced.',
    ),
    kafka_connect_task_error_total_records_skipped: gauge(
      TASK,
      'Records that a sink task has skipped since it started.',
    ),
    kafka_connect_task_error_deadletterqueue_produce_requests: gauge(
      TASK,
      'Records that a sink task has written to its dead-letter topic since it started.',
    ),
    moldau_connect_sink_lag_records: gauge(
      TASK,
      "Estimated records in a sink task's partitions that are not yet durable in the destination.",
    ),
    moldau_connect_source_retained_bytes: gauge(
      TASK,
      "The WAL that PostgreSQL retains for a source task's replication slot, in bytes.",
    ),
    moldau_connect_source_refused_total: counter([...TASK, 'reason'], 'Events that a collector has refused.'),
    moldau_connect_unrouted_requests_total: counter(
      ['reason'],
      'Requests to an unknown path (`path`), or while their collector was not running (`unavailable`).',
    ),
    moldau_connect_task_stalled: gauge(
      TASK,
      '1 while a task retries after an error, or waits for Kafka or for a call that does not return.',
    ),
    moldau_connect_worker_restarts_total: counter([], 'Unexpected exits of the built-in worker.'),
    moldau_connect_worker_resident_memory_bytes: gauge([], 'The memory of the built-in worker, in bytes.'),
  }),
};

const STATES = ['running', 'paused', 'failed', 'unassigned'] as const;

export function collectWorkerMetrics(
  { assignedTasks: tasks, collectors }: ConnectWorker,
  out: Collection<typeof CONNECT_METRICS>,
): void {
  for (const [reason, requests] of Object.entries(collectors.unrouted))
    out.set('moldau_connect_unrouted_requests_total', requests, reason);
  out.set('kafka_connect_worker_task_count', tasks.length);
  out.set('kafka_connect_worker_connector_count', tasks.filter(({ task }) => task === 0).length);
  for (const [connector, own] of Map.groupBy(tasks, (task) => task.connector)) {
    out.set('kafka_connect_worker_connector_total_task_count', own.length, connector);
    for (const name of STATES) {
      const count = own.filter(({ state }) => state.toLowerCase() === name).length;
      out.set(`kafka_connect_worker_connector_${name}_task_count`, count, connector);
    }
  }
  for (const { connector, task, state, condition, status } of tasks) {
    out.set('kafka_connect_connector_status', 1, connector, task, state.toLowerCase());
    out.set('moldau_connect_task_stalled', Number(condition === 'stalled'), connector, task);
    if (status === undefined) continue;
    if (status.kind === 'source') {
      out.set('kafka_connect_source_task_source_record_write_total', status.records, connector, task);
      for (const [reason, events] of Object.entries(status.rejections ?? {}))
        out.set('moldau_connect_source_refused_total', events, connector, task, reason);
      if (status.retainedBytes !== undefined)
        out.set('moldau_connect_source_retained_bytes', status.retainedBytes, connector, task);
      continue;
    }
    out.set('kafka_connect_sink_task_sink_record_read_total', status.records, connector, task);
    out.set('kafka_connect_task_error_total_records_skipped', status.skipped, connector, task);
    out.set('kafka_connect_task_error_deadletterqueue_produce_requests', status.deadLetters, connector, task);
    out.set('moldau_connect_sink_lag_records', status.lag, connector, task);
  }
}
