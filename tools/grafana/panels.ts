// The rows, panels and queries of the Grafana dashboard. `npm run gen` writes deploy/grafana/moldau.json.
//
// Invariants:
// - Every query returns data in the monitoring suite. No query hides a missing metric with `or vector(0)`.
// - A panel with a series per topic, group or API shows only the largest ones.

import {
  CLUSTER,
  GROUP_TOPICS,
  GROUPS,
  NON_WAITING,
  PROCESSES,
  PRODUCE,
  quantile,
  rate,
  ratio,
  sum,
  top,
  TOPICS,
  WORKERS,
  type Row,
} from './panel.ts';
import { STORAGE_ROWS } from './storage-panels.ts';

export const ROWS: readonly Row[] = [
  {
    title: 'Overview',
    collapsed: false,
    panels: [
      {
        title: 'Brokers',
        description: 'Live brokers in the cluster.',
        unit: 'none',
        queries: { '': sum('kafka_controller_kafkacontroller_activebrokercount', '', CLUSTER) },
        stat: 'neutral',
      },
      {
        title: 'Health problems',
        description: 'Failed health checks of all processes. /health describes each problem.',
        unit: 'none',
        queries: { '': sum('moldau_health_problem', '', CLUSTER) },
        stat: 'critical',
      },
      {
        title: 'Offline partitions',
        description: 'Partitions that cannot be read or written.',
        unit: 'none',
        queries: { '': sum('kafka_controller_kafkacontroller_offlinepartitionscount', '', CLUSTER) },
        stat: 'critical',
      },
      {
        title: 'Under-replicated',
        description: 'Partitions with an offline replica. No data is at risk, because brokers share storage.',
        unit: 'none',
        queries: { '': sum('kafka_server_replicamanager_underreplicatedpartitions', '', CLUSTER) },
        stat: 'warning',
      },
      {
        title: 'Topics',
        description: 'Topics, including internal ones.',
        unit: 'none',
        queries: { '': sum('kafka_controller_kafkacontroller_globaltopiccount', '', CLUSTER) },
        stat: 'neutral',
      },
      {
        title: 'Partitions',
        description: 'Partitions of all topics.',
        unit: 'none',
        queries: { '': sum('kafka_controller_kafkacontroller_globalpartitioncount', '', CLUSTER) },
        stat: 'neutral',
      },
      {
        title: 'Stored',
        description: 'Size of all partitions. Each record counts once, regardless of the replication factor.',
        unit: 'decbytes',
        queries: { '': sum('kafka_log_log_size', '', CLUSTER) },
        stat: 'neutral',
      },
      {
        title: 'Groups',
        description: 'Consumer, share and Streams groups, including empty ones.',
        unit: 'none',
        queries: { '': sum('moldau_groups', '', CLUSTER) },
        stat: 'neutral',
      },
      {
        title: 'Throughput',
        description: 'Bytes of record batches written and read, after compression.',
        unit: 'Bps',
        queries: {
          in: rate('kafka_server_brokertopicmetrics_bytesin_total'),
          out: rate('kafka_server_brokertopicmetrics_bytesout_total'),
        },
      },
      {
        title: 'Produce latency',
        description: 'Time until a write is durable and its response is ready.',
        unit: 's',
        queries: {
          p99: quantile(0.99, 'moldau_request_duration_seconds', '', PRODUCE),
          p50: quantile(0.5, 'moldau_request_duration_seconds', '', PRODUCE),
        },
      },
      {
        title: 'Firing alerts',
        description: 'Alerts of deploy/prometheus/alerts.yml. docs/operations/runbook.md explains each one.',
        unit: 'none',
        queries: { '{{alertname}}': sum('ALERTS', 'alertname', `${CLUSTER}, alertstate="firing"`) },
        noValue: 'No alerts',
      },
    ],
  },
  {
    title: 'Topics',
    collapsed: false,
    panels: [
      {
        title: 'Bytes in',
        description: 'Bytes written to the busiest topics.',
        unit: 'Bps',
        queries: { '{{topic}}': top(rate('kafka_server_brokertopicmetrics_bytesin_total', 'topic', TOPICS)) },
      },
      {
        title: 'Bytes out',
        description: 'Bytes that consumers read from the busiest topics.',
        unit: 'Bps',
        queries: {
          '{{topic}}': top(rate('kafka_server_brokertopicmetrics_bytesout_total', 'topic', TOPICS)),
        },
      },
      {
        title: 'Records in',
        description: 'Records written to the busiest topics.',
        unit: 'cps',
        queries: {
          '{{topic}}': top(rate('kafka_server_brokertopicmetrics_messagesin_total', 'topic', TOPICS)),
        },
      },
      {
        title: 'Topic size',
        description: 'Size of the largest topics.',
        unit: 'decbytes',
        queries: { '{{topic}}': top(sum('kafka_log_log_size', 'topic', TOPICS)) },
      },
      {
        title: 'Failed appends and reads',
        description: 'Storage and internal errors. Errors that a client causes are under Requests.',
        unit: 'ops',
        queries: {
          appends: rate('kafka_server_brokertopicmetrics_failedproducerequests_total', '', TOPICS),
          reads: rate('kafka_server_brokertopicmetrics_failedfetchrequests_total', '', TOPICS),
        },
      },
      {
        title: 'Leaders',
        description: 'Partitions that each broker leads. The numbers should be similar.',
        unit: 'none',
        queries: { 'broker {{broker}}': sum('kafka_server_replicamanager_leadercount', 'broker') },
      },
    ],
  },
  {
    title: 'Consumer groups',
    collapsed: false,
    panels: [
      {
        title: 'Lag in seconds',
        description: 'Time since the oldest record that the group has not committed was appended.',
        unit: 's',
        queries: {
          '{{consumergroup}} / {{topic}}': top(
            `max by (consumergroup, topic) (moldau_consumergroup_lag_seconds{${GROUP_TOPICS}})`,
          ),
        },
      },
      {
        title: 'Lag in records',
        description: 'Log end offsets minus committed offsets.',
        unit: 'short',
        queries: {
          '{{consumergroup}} / {{topic}}': top(
            sum('kafka_consumergroup_lag_sum', 'consumergroup, topic', GROUP_TOPICS),
          ),
        },
      },
      {
        title: 'Committed records',
        description: 'How fast the committed offsets advance. Resetting offsets causes a spike.',
        unit: 'cps',
        queries: {
          '{{consumergroup}} / {{topic}}': top(
            rate('kafka_consumergroup_current_offset_sum', 'consumergroup, topic', GROUP_TOPICS),
          ),
        },
      },
      {
        title: 'Members',
        description: 'Members of the largest groups.',
        unit: 'none',
        queries: { '{{consumergroup}}': top(sum('kafka_consumergroup_members', 'consumergroup', GROUPS)) },
      },
      {
        title: 'Groups by state',
        description: 'A group that stays in a rebalancing state has a slow or failing member.',
        unit: 'none',
        queries: { '{{type}} {{state}}': `${sum('moldau_groups', 'type, state')} > 0` },
      },
      {
        title: 'Rebalances',
        description: 'Rebalances by group protocol.',
        unit: 'ops',
        queries: { '{{type}}': rate('moldau_group_rebalances_total', 'type') },
      },
    ],
  },
  {
    title: 'Requests',
    collapsed: false,
    panels: [
      {
        title: 'Requests',
        description: 'Requests for the most frequent APIs.',
        unit: 'reqps',
        queries: { '{{api}}': top(rate('moldau_request_duration_seconds_count', 'api')) },
      },
      {
        title: 'Latency (p99)',
        description: 'The slowest APIs. Those that wait by design, such as Fetch and JoinGroup, are omitted.',
        unit: 's',
        queries: {
          '{{api}}': top(`${quantile(0.99, 'moldau_request_duration_seconds', 'api', NON_WAITING)} > 0`),
        },
      },
      {
        title: 'Errors',
        description:
          'Error codes in responses. Retriable errors are normal during a failover or a rebalance.',
        unit: 'ops',
        queries: { '{{api}} {{error}}': top(rate('moldau_request_errors_total', 'api, error')) },
        noValue: 'No errors',
      },
    ],
  },
  {
    title: 'Processes',
    collapsed: false,
    panels: [
      {
        title: 'Event loop utilization',
        description: 'One event loop handles all requests of a process. Near 100%, the process is saturated.',
        unit: 'percentunit',
        queries: {
          '{{instance}} {{process}}': rate('moldau_event_loop_busy_seconds_total', 'instance, process'),
        },
      },
      {
        title: 'Event loop delay (p99)',
        description: 'How long a request waits before the process looks at it.',
        unit: 's',
        queries: {
          '{{instance}} {{process}}': quantile(0.99, 'moldau_event_loop_delay_seconds', 'instance, process'),
        },
      },
      {
        title: 'CPU',
        description: 'CPU time of all threads. 100% is one core.',
        unit: 'percentunit',
        queries: { '{{instance}}': rate('process_cpu_seconds_total', 'instance') },
      },
      {
        title: 'Resident memory',
        description: 'Memory that the process occupies.',
        unit: 'bytes',
        queries: { '{{instance}}': sum('process_resident_memory_bytes', 'instance') },
      },
      {
        title: 'Heap usage',
        description: 'JavaScript heap in use, relative to its limit. At the limit, the process exits.',
        unit: 'percentunit',
        queries: {
          '{{instance}} {{process}}': ratio(
            sum('nodejs_heap_size_used_bytes', 'instance, process'),
            sum('nodejs_heap_size_limit_bytes', 'instance, process'),
          ),
        },
      },
      {
        title: 'Memory budgets',
        description: 'Usage of each budget in the process where it is highest. See docs/reference/limits.md.',
        unit: 'percentunit',
        queries: {
          '{{budget}}': `max by (budget) (${ratio(sum('moldau_memory_budget_used_bytes', 'instance, process, budget'), sum('moldau_memory_budget_limit_bytes', 'instance, process, budget'))})`,
        },
      },
    ],
  },
  {
    title: 'Transactions and share groups',
    collapsed: true,
    panels: [
      {
        title: 'Open transactions',
        description: 'Transactions that the coordinators have not completed.',
        unit: 'none',
        queries: { '{{instance}}': sum('moldau_transactions_open', 'instance') },
      },
      {
        title: 'Oldest open transaction',
        description:
          'An open transaction blocks read_committed consumers. If only the partitions report it, it is ' +
          'hanging.',
        unit: 's',
        queries: {
          'in partitions': `max(moldau_partition_transaction_oldest_age_seconds{${PROCESSES}})`,
          'in coordinators': `max(moldau_transaction_oldest_age_seconds{${PROCESSES}})`,
        },
      },
      {
        title: 'Share group backlog',
        description: 'Records that a share group has yet to process.',
        unit: 'short',
        queries: {
          '{{group}} / {{topic}}': top(sum('moldau_sharegroup_backlog_records', 'group, topic', TOPICS)),
        },
        noValue: 'No share groups',
      },
      {
        title: 'Share group lag in seconds',
        description: "The age of the oldest record in a share group's backlog.",
        unit: 's',
        queries: {
          '{{group}} / {{topic}}': top(sum('moldau_sharegroup_lag_seconds', 'group, topic', TOPICS)),
        },
        noValue: 'No share groups',
      },
      {
        title: 'Groups that have never committed',
        description: 'Records in topics that a group subscribes to, but in which it has no committed offset.',
        unit: 'short',
        queries: {
          '{{consumergroup}} / {{topic}}': top(
            sum('moldau_consumergroup_uncommitted_lag_records', 'consumergroup, topic', TOPICS),
          ),
        },
        noValue: 'None',
      },
      {
        title: 'Dead jobs',
        description: 'Jobs that have failed all their attempts, and were neither redriven nor purged.',
        unit: 'short',
        queries: { '{{group}}': top(sum('moldau_sharegroup_dead_jobs', 'group')) },
        noValue: 'None',
      },
      {
        title: 'Dead letters',
        description: 'Records of share groups that were copied to a dead-letter topic, or could not be.',
        unit: 'cps',
        queries: {
          written: rate('moldau_sharegroup_dead_letters_total'),
          failed: rate('moldau_sharegroup_dead_letter_failures_total'),
        },
      },
    ],
  },
  ...STORAGE_ROWS,
  {
    title: 'Connections, quotas and security',
    collapsed: true,
    panels: [
      {
        title: 'Connections',
        description: 'Open connections.',
        unit: 'none',
        queries: {
          '{{instance}} {{listener}}': sum(
            'kafka_server_socket_server_metrics_connection_count',
            'instance, listener',
          ),
        },
      },
      {
        title: 'New connections',
        description: 'A high rate means that clients do not reuse their connections.',
        unit: 'ops',
        queries: {
          accepted: rate('kafka_server_socket_server_metrics_connection_creation_total'),
          rejected: rate('moldau_connections_rejected_total'),
        },
      },
      {
        title: 'Open files',
        description: 'File descriptors in use, relative to the limit.',
        unit: 'percentunit',
        queries: {
          '{{instance}} {{process}}': ratio(
            sum('process_open_fds', 'instance, process'),
            sum('process_max_fds', 'instance, process'),
          ),
        },
      },
      {
        title: 'Throttled requests',
        description: 'Requests that exceeded a quota.',
        unit: 'reqps',
        queries: { '{{api}}': rate('moldau_throttled_requests_total', 'api') },
        noValue: 'No throttling',
      },
      {
        title: 'Authentication failures',
        description: 'Failed SASL authentications. The audit log has the users and addresses.',
        unit: 'ops',
        queries: { '{{listener}}': rate('moldau_authentication_failures_total', 'listener') },
        noValue: 'No failures',
      },
      {
        title: 'Metric series',
        description: 'Series per scrape, and series omitted because of moldau.metrics.max.series.',
        unit: 'short',
        queries: {
          '{{instance}}': sum('moldau_metrics_series', 'instance'),
          dropped: sum('moldau_metrics_dropped_series'),
        },
      },
    ],
  },
  {
    title: 'Mirrors',
    collapsed: true,
    panels: [
      {
        title: 'Mirror lag in seconds',
        description: 'How long ago the copy had every record of its source. A failover loses that time.',
        unit: 's',
        queries: {
          '{{mirror}} {{topic}}': top(`max by (mirror, topic) (moldau_mirror_lag_seconds{${TOPICS}})`),
        },
        noValue: 'No mirrors',
      },
      {
        title: 'Mirror lag in records',
        description: 'Offsets that the source is known to have beyond the copy.',
        unit: 'short',
        queries: { '{{mirror}} {{topic}}': top(sum('moldau_mirror_lag_records', 'mirror, topic', TOPICS)) },
        noValue: 'No mirrors',
      },
      {
        title: 'Mirrored bytes',
        description: 'Bytes fetched from the source.',
        unit: 'Bps',
        queries: { '{{mirror}}': rate('moldau_mirror_fetched_bytes_total', 'mirror') },
        noValue: 'No mirrors',
      },
      {
        title: 'Mirror problems',
        description: 'Stopped partitions, and other failures. "moldau mirror status" explains them.',
        unit: 'none',
        queries: {
          '{{mirror}} stopped partitions': sum('moldau_mirror_stopped_partitions', 'mirror', CLUSTER),
          '{{mirror}} problems': sum('moldau_mirror_problems', 'mirror', CLUSTER),
        },
        noValue: 'No mirrors',
      },
    ],
  },
  {
    title: 'Connect workers',
    collapsed: true,
    panels: [
      {
        title: 'Tasks',
        description: 'Connector tasks by state.',
        unit: 'none',
        queries: { '{{status}}': sum('kafka_connect_connector_status', 'status', `${WORKERS}, task!=""`) },
      },
      {
        title: 'Stalled tasks',
        description:
          'Tasks that retry after an error, or that wait for Kafka or for a call that does not return.',
        unit: 'none',
        queries: { '{{connector}}': top(sum('moldau_connect_task_stalled', 'connector', WORKERS)) },
      },
      {
        title: 'Sink lag',
        description: 'Records that a sink has yet to deliver.',
        unit: 'short',
        queries: { '{{connector}}': top(sum('moldau_connect_sink_lag_records', 'connector', WORKERS)) },
      },
      {
        title: 'Sink records',
        description: 'Records that sinks read from topics.',
        unit: 'cps',
        queries: {
          '{{connector}}': top(rate('kafka_connect_sink_task_sink_record_read_total', 'connector', WORKERS)),
        },
      },
      {
        title: 'Source records',
        description: 'Records written to topics.',
        unit: 'cps',
        queries: {
          '{{connector}}': top(
            rate('kafka_connect_source_task_source_record_write_total', 'connector', WORKERS),
          ),
        },
      },
      {
        title: 'Rejected records',
        description: 'Records that a connector skipped, and records sent to a dead-letter topic.',
        unit: 'cps',
        queries: {
          skipped: rate('kafka_connect_task_error_total_records_skipped', '', WORKERS),
          'dead letters': rate('kafka_connect_task_error_deadletterqueue_produce_requests', '', WORKERS),
        },
      },
    ],
  },
];
