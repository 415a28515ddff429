# Prometheus alert rules for Moldau. docs/operations/monitoring.md explains how to install them, and
# docs/operations/runbook.md has an entry for each alert.
#
# The rules assume one job per Moldau cluster (in each Kubernetes namespace), and a scrape interval of at most
# 30 s. The job can have any name. `and on (namespace, job) moldau_build_info` keeps a rule from matching
# Apache Kafka or other programs that export the same metric.
#
# Write a threshold in minutes as `N * 60`, so that test/operations/monitoring speeds it up with the other
# durations.
groups:
  - name: moldau-availability
    rules:
      - alert: MoldauClusterDown
        expr: |
          group by (namespace, job) (last_over_time(moldau_build_info[1d]))
          unless on (namespace, job) up == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No Moldau process responds.
          description: Prometheus cannot scrape any process of job {{ $labels.job }}.
          runbook_url: docs/operations/runbook.md#moldauclusterdown

      - alert: MoldauProcessDown
        expr: |
          up == 0 and on (namespace, job) last_over_time(moldau_build_info[1d])
          or moldau_supervised_process_up == 0
          or increase(moldau_supervised_process_restarts_total[10m]) > 3
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: A Moldau process does not respond.
          description: >-
            Prometheus cannot scrape {{ $labels.instance }}, or one of its supervised processes is down or
            keeps restarting.
          runbook_url: docs/operations/runbook.md#moldauprocessdown

      - alert: MoldauOfflinePartitions
        expr: |
          sum by (namespace, job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
          and on (namespace, job) moldau_build_info
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Partitions cannot be read or written.
          description: '{{ $value }} partitions of job {{ $labels.job }} are offline.'
          runbook_url: docs/operations/runbook.md#moldauofflinepartitions

      - alert: MoldauUnderReplicatedPartitions
        expr: |
          sum by (namespace, job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
          and on (namespace, job) moldau_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A broker has left the cluster.
          description: '{{ $value }} partitions of job {{ $labels.job }} have an offline replica.'
          runbook_url: docs/operations/runbook.md#moldauunderreplicatedpartitions

      # Without PostgreSQL no process has a lease, and MoldauPostgresUnavailable names the cause.
      - alert: MoldauLeaseLost
        expr: |
          moldau_health_problem{check="lease"} == 1
          unless ignoring (check) moldau_health_problem{check="postgres"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A running process is not a member of its cluster.
          description: '{{ $labels.instance }} has no lease and serves no partitions.'
          runbook_url: docs/operations/runbook.md#moldauleaselost

      # One failover keeps the expression true for only 10 minutes.
      - alert: MoldauRepeatedFailovers
        expr: sum by (namespace, job, reason) (increase(moldau_cluster_failovers_total[10m])) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: Brokers are evicted from the cluster repeatedly.
          description: 'Brokers of job {{ $labels.job }} keep failing over. Reason: {{ $labels.reason }}.'
          runbook_url: docs/operations/runbook.md#moldaurepeatedfailovers

  - name: moldau-storage
    rules:
      - alert: MoldauPostgresUnavailable
        expr: count by (namespace, job) (moldau_health_problem{check="postgres"} == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Brokers cannot reach PostgreSQL.
          description: '{{ $value }} processes of job {{ $labels.job }} cannot acknowledge writes.'
          runbook_url: docs/operations/runbook.md#moldaupostgresunavailable

      - alert: MoldauPostgresNoSynchronousStandby
        expr: count by (namespace, job) (moldau_postgres_synchronous_standby == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A failover of PostgreSQL can lose acknowledged records.
          description: No standby has every commit of job {{ $labels.job }}.
          runbook_url: docs/operations/runbook.md#moldaupostgresnosynchronousstandby

      - alert: MoldauPostgresSnapshotOld
        expr: count by (namespace, job) (moldau_health_problem{check="postgres_snapshot"} == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: An old snapshot prevents PostgreSQL from vacuuming.
          description: The database of job {{ $labels.job }} grows with every commit.
          runbook_url: docs/operations/runbook.md#moldaupostgressnapshotold

      - alert: MoldauPostgresCapacity
        expr: count by (namespace, job) (moldau_health_problem{check="postgres_capacity"} == 1)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A cluster without a bucket is outgrowing PostgreSQL.
          description: Job {{ $labels.job }} has reached 80% of the advised size or write rate.
          runbook_url: docs/operations/runbook.md#moldaupostgrescapacity

      - alert: MoldauObjectStorageUnavailable
        expr: count by (namespace, job) (moldau_health_problem{check="object_storage"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Brokers cannot reach object storage.
          description: >-
            {{ $value }} processes of job {{ $labels.job }} cannot store large writes or read old records.
          runbook_url: docs/operations/runbook.md#moldauobjectstorageunavailable

      - alert: MoldauBrokerUnreachable
        expr: count by (namespace, job) (moldau_health_problem{check="peers"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Brokers cannot reach each other.
          description: '{{ $value }} processes of job {{ $labels.job }} cannot reach another running broker.'
          runbook_url: docs/operations/runbook.md#moldaubrokerunreachable

      - alert: MoldauDiskFull
        expr: moldau_storage_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk is full.
          description: '{{ $labels.instance }} rejects all writes.'
          runbook_url: docs/operations/runbook.md#moldaudiskfull

      - alert: MoldauDiskSpaceLow
        expr: moldau_storage_disk_free_bytes / moldau_storage_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk is almost full.
          description: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free.
          runbook_url: docs/operations/runbook.md#moldaudiskspacelow

      - alert: MoldauMaintenanceFailing
        expr: |
          increase(moldau_storage_maintenance_failures_total[10m]) > 0
          or label_replace(moldau_storage_gc_backlog_seconds > 3600, "task", "gc", "", "")
          or label_replace(moldau_storage_merge_backlog_ratio > 0.5, "task", "merge", "", "")
          or label_replace(moldau_storage_erasure_overdue_seconds > 0, "task", "erasure", "", "")
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A background storage task keeps failing or is behind.
          description: The {{ $labels.task }} task of {{ $labels.instance }} keeps failing or is behind.
          runbook_url: docs/operations/runbook.md#moldaumaintenancefailing

  - name: moldau-requests
    rules:
      - alert: MoldauProduceErrors
        expr: |
          sum by (namespace, job) (rate(kafka_server_brokertopicmetrics_failedproducerequests_total[2m])) > 0
          and on (namespace, job) moldau_build_info
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Writes fail with storage or internal errors.
          description: '{{ $value | printf "%.2f" }} appends per second fail in job {{ $labels.job }}.'
          runbook_url: docs/operations/runbook.md#moldauproduceerrors

      - alert: MoldauFetchErrors
        expr: |
          sum by (namespace, job) (rate(kafka_server_brokertopicmetrics_failedfetchrequests_total[2m])) > 0
          and on (namespace, job) moldau_build_info
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Reads fail with storage or internal errors.
          description: '{{ $value | printf "%.2f" }} partition reads per second fail in job {{ $labels.job }}.'
          runbook_url: docs/operations/runbook.md#moldaufetcherrors

      - alert: MoldauProduceLatencyHigh
        expr: histogram_quantile(0.99, rate(moldau_request_duration_seconds_bucket{api="Produce"}[2m])) > 2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Writes are slow.
          description: >-
            The p99 produce latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/runbook.md#moldauproducelatencyhigh

      - alert: MoldauConnectionsRejected
        expr: rate(moldau_connections_rejected_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A connection limit has been reached.
          description: Listener {{ $labels.listener }} of {{ $labels.instance }} rejects new connections.
          runbook_url: docs/operations/runbook.md#moldauconnectionsrejected

  - name: moldau-consumers
    rules:
      - alert: MoldauConsumerGroupStuck
        expr: |
          max by (namespace, job, consumergroup, topic) (moldau_consumergroup_lag_seconds) > 2 * 60
          and sum by (namespace, job, consumergroup, topic) (changes(kafka_consumergroup_current_offset_sum[2m])) == 0
          and on (namespace, job, consumergroup) kafka_consumergroup_members > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A consumer group has members but makes no progress.
          description: >-
            Group {{ $labels.consumergroup }} does not commit offsets for {{ $labels.topic }}. Its oldest
            unconsumed record is {{ $value | humanizeDuration }} old.
          runbook_url: docs/operations/runbook.md#moldauconsumergroupstuck

      - alert: MoldauConsumerGroupLagging
        expr: |
          max by (namespace, job, consumergroup, topic) (moldau_consumergroup_lag_seconds) > 5 * 60
          and on (namespace, job, consumergroup) kafka_consumergroup_members > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A consumer group is more than five minutes behind.
          description: >-
            Group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind on
            {{ $labels.topic }}.
          runbook_url: docs/operations/runbook.md#moldauconsumergrouplagging

      # An abandoned group keeps its offsets for a week, so only recently active groups count.
      - alert: MoldauConsumerGroupStopped
        expr: |
          max by (namespace, job, consumergroup, topic) (moldau_consumergroup_lag_seconds) > 2 * 60
          and on (namespace, job, consumergroup) kafka_consumergroup_members == 0
          and on (namespace, job, consumergroup) max_over_time(kafka_consumergroup_members[6h]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A consumer group has lost all its members.
          description: >-
            Group {{ $labels.consumergroup }} has no members and is {{ $value | humanizeDuration }} behind
            on {{ $labels.topic }}.
          runbook_url: docs/operations/runbook.md#moldauconsumergroupstopped

      # Some applications never commit by design. Exclude their groups.
      - alert: MoldauConsumerGroupNeverCommitted
        expr: >-
          max by (namespace, job, consumergroup, topic) (
            moldau_consumergroup_uncommitted_lag_records{consumergroup!="moldau-scheduler.members"}
          ) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A consumer group has members but has never committed an offset.
          description: >-
            Group {{ $labels.consumergroup }} has no committed offset in {{ $labels.topic }}, which has
            {{ $value }} records.
          runbook_url: docs/operations/runbook.md#moldauconsumergroupnevercommitted

      # A share group never expires, so only recently active groups count.
      - alert: MoldauShareGroupStuck
        expr: |
          max by (namespace, job, group, topic) (moldau_sharegroup_lag_seconds) > 2 * 60
          and sum by (namespace, job, group, topic) (changes(moldau_sharegroup_position_sum[2m])) == 0
          and on (namespace, job, group) max_over_time(moldau_sharegroup_members[6h]) > 0
          unless on (namespace, job, group) moldau_sharegroup_paused == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A share group makes no progress.
          description: >-
            Share group {{ $labels.group }} finishes no records of {{ $labels.topic }}. Its oldest record is
            {{ $value | humanizeDuration }} old.
          runbook_url: docs/operations/runbook.md#moldausharegroupstuck

      - alert: MoldauShareGroupLagging
        expr: |
          max by (namespace, job, group, topic) (moldau_sharegroup_lag_seconds) > 5 * 60
          and on (namespace, job, group) moldau_sharegroup_members > 0
          unless on (namespace, job, group) moldau_sharegroup_paused == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A share group is more than five minutes behind.
          description: >-
            Share group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}.
          runbook_url: docs/operations/runbook.md#moldausharegrouplagging

      - alert: MoldauJobsDead
        expr: sum by (namespace, job, group) (moldau_sharegroup_dead_jobs) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Jobs have failed all their attempts.
          description: 'The queue {{ $labels.group }} has {{ $value }} dead jobs.'
          runbook_url: docs/operations/runbook.md#moldaujobsdead

      - alert: MoldauJobsLost
        expr: increase(moldau_sharegroup_lost_records_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: Records were deleted before a share group had finished them.
          description: 'The event share.records_lost in the log of {{ $labels.instance }} names the group.'
          runbook_url: docs/operations/runbook.md#moldaujobslost

      # The threshold is the default of transaction.max.timeout.ms. If you raise one, raise the other.
      - alert: MoldauTransactionHanging
        expr: |
          max by (namespace, job, topic, partition) (moldau_partition_open_transaction_age_seconds) > 15 * 60
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A transaction blocks read_committed consumers.
          description: >-
            A transaction in {{ $labels.topic }}-{{ $labels.partition }} has been open for
            {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/runbook.md#moldautransactionhanging

      - alert: MoldauDeadLettersFailing
        expr: increase(moldau_sharegroup_dead_letter_failures_total[5m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Records of a share group did not reach its dead-letter topic.
          description: '{{ $labels.instance }} could not write dead letters, and keeps retrying.'
          runbook_url: docs/operations/runbook.md#moldaudeadlettersfailing

      # A scheduler that cannot read its schedules does not know whether any are due.
      - alert: MoldauScheduledDeliveryLate
        expr: >-
          max by (job, topic) (moldau_scheduler_overdue_seconds) > 60
          or max by (job, topic) (moldau_scheduler_up) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Scheduled records are not delivered on time.
          description: 'The scheduler for {{ $labels.topic }} is more than a minute late, or cannot work.'
          runbook_url: docs/operations/runbook.md#moldauscheduleddeliverylate

      - alert: MoldauSchedulesFailed
        expr: max by (job, topic) (moldau_scheduler_failed_records) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A topic has rejected scheduled records.
          description: '{{ $value }} scheduled records of {{ $labels.topic }} wait for an operator.'
          runbook_url: docs/operations/runbook.md#moldauschedulesfailed

      - alert: MoldauSchemaRegistryDown
        expr: moldau_schema_registry_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The schema registry cannot read its topic.
          description: '{{ $labels.instance }} cannot register schemas or look up subjects.'
          runbook_url: docs/operations/runbook.md#moldauschemaregistrydown

      - alert: MoldauSchemaValidationUnavailable
        expr: rate(moldau_schema_validation_unchecked_batches_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Produced records cannot be validated.
          description: '{{ $labels.instance }} cannot validate the schemas of batches for {{ $labels.topic }}.'
          runbook_url: docs/operations/runbook.md#moldauschemavalidationunavailable

  - name: moldau-process
    rules:
      - alert: MoldauEventLoopSaturated
        expr: rate(moldau_event_loop_busy_seconds_total[5m]) > 0.9
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A process has no CPU capacity left.
          description: >-
            The event loop of {{ $labels.instance }} is busy {{ $value | humanizePercentage }} of the time.
          runbook_url: docs/operations/runbook.md#moldaueventloopsaturated

      - alert: MoldauHeapNearLimit
        expr: |
          nodejs_heap_size_used_bytes / nodejs_heap_size_limit_bytes > 0.85
          and on (namespace, job) moldau_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A process is about to run out of memory.
          description: >-
            {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its JavaScript heap limit.
          runbook_url: docs/operations/runbook.md#moldauheapnearlimit

      - alert: MoldauOpenFilesNearLimit
        expr: process_open_fds / process_max_fds > 0.9 and on (namespace, job) moldau_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A process is about to run out of file descriptors.
          description: >-
            {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open file limit.
          runbook_url: docs/operations/runbook.md#moldauopenfilesnearlimit

      - alert: MoldauCertificateExpiring
        expr: moldau_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A TLS certificate has expired or expires within 14 days.
          description: >-
            Replace the certificate of listener {{ $labels.listener }} on {{ $labels.instance }}.
          runbook_url: docs/operations/runbook.md#moldaucertificateexpiring

      - alert: MoldauDrill
        expr: moldau_health_problem{check="drill"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A broker is not the owner of its data.
          description: '{{ $labels.instance }} writes to no destination and to no backup.'
          runbook_url: docs/operations/runbook.md#moldaudrill

      - alert: MoldauBackupStale
        expr: moldau_backup_age_seconds > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The continuous backup is falling behind.
          description: >-
            A restore of {{ $labels.instance }} would lose the last {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/runbook.md#moldaubackupstale

      - alert: MoldauMetricsIncomplete
        expr: moldau_metrics_dropped_series > 0 or rate(moldau_metrics_callback_errors_total[2m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Some metrics are missing, so other alerts may not fire.
          description: '{{ $labels.instance }} has reached its series limit, or a collector keeps failing.'
          runbook_url: docs/operations/runbook.md#moldaumetricsincomplete

  - name: moldau-mirrors
    rules:
      - alert: MoldauMirrorLagging
        expr: max by (namespace, job, mirror) (moldau_mirror_lag_seconds) > 1 * 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A mirror lags behind its source.
          description: >-
            A failover of mirror {{ $labels.mirror }} would lose the records of the last
            {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/runbook.md#moldaumirrorlagging

      - alert: MoldauMirrorStopped
        expr: sum by (namespace, job, mirror, topic) (moldau_mirror_stopped_partitions) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A mirror no longer copies some partitions.
          description: >-
            Mirror {{ $labels.mirror }} has stopped {{ $value }} partitions of topic {{ $labels.topic }}.
          runbook_url: docs/operations/runbook.md#moldaumirrorstopped

      - alert: MoldauMirrorIncomplete
        expr: max by (namespace, job, mirror) (moldau_mirror_problems) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A mirror fails to copy topics, group offsets, ACLs or users.
          description: 'Mirror {{ $labels.mirror }} has {{ $value }} problems, which its status lists.'
          runbook_url: docs/operations/runbook.md#moldaumirrorincomplete

  - name: moldau-connect
    rules:
      - alert: MoldauConnectorFailed
        expr: |
          count by (namespace, job, connector) (kafka_connect_connector_status{status="failed"} == 1)
          and on (namespace, job) moldau_build_info
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A connector has failed.
          description: >-
            Connector {{ $labels.connector }} has a failed task, which stays stopped until you restart it.
          runbook_url: docs/operations/runbook.md#moldauconnectorfailed

      - alert: MoldauConnectorDeadLetters
        # A new task can skip records before its first scrape, which increase() does not count.
        # A task whose scrapes have failed for a while is not new. The health report names the connector "*".
        expr: |
          sum by (namespace, job, connector) (
            increase(kafka_connect_task_error_total_records_skipped[5m]) > 0
            or kafka_connect_task_error_total_records_skipped > 0
            unless last_over_time(kafka_connect_task_error_total_records_skipped[1h] offset 5m)
            or label_replace(moldau_health_problem{check="sink_gap"} == 1, "connector", "*", "", "")
            or label_replace(moldau_health_problem{check="dead_letters"} == 1, "connector", "*", "", "")
          )
          and on (namespace, job) moldau_build_info
        labels: { severity: warning }
        annotations:
          summary: A sink has set records aside.
          description: The destination of connector {{ $labels.connector }} lacks rejected or deleted records.
          runbook_url: docs/operations/runbook.md#moldauconnectordeadletters

      - alert: MoldauConnectorStalled
        # A built-in worker that keeps crashing reports no tasks, so its broker reports the connector "*".
        # The same applies to a sink for which retention waits.
        expr: |
          count by (namespace, job, connector) (
            moldau_connect_task_stalled == 1
            or label_replace(moldau_health_problem{check="connect"} == 1, "connector", "*", "", "")
            or label_replace(moldau_health_problem{check="retention_waits"} == 1, "connector", "*", "", "")
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A connector is stalled.
          description: '{{ $value }} tasks of connector {{ $labels.connector }} make no progress.'
          runbook_url: docs/operations/runbook.md#moldauconnectorstalled

      - alert: MoldauSourceRetainsWal
        # A task that is paused, or cannot reach Kafka, no longer reports the WAL that it retains.
        expr: |
          max by (namespace, job, connector) (moldau_connect_source_retained_bytes) > 2 ^ 30
          or max by (namespace, job, connector) (last_over_time(moldau_connect_source_retained_bytes[7d]))
          and on (namespace, job, connector) kafka_connect_connector_status{status=~"paused|unassigned"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: PostgreSQL keeps a large amount of WAL for a source.
          description: 'Connector {{ $labels.connector }} retains more than 1 GiB of WAL, or is not running.'
          runbook_url: docs/operations/runbook.md#moldausourceretainswal

      - alert: MoldauCollectorRefusesEvents
        # A public address always gets some junk, and crawlers send GET.
        expr: |
          sum by (namespace, job, connector, reason) (
            rate(moldau_connect_source_refused_total{reason!="method"}[5m])
          )
          > on (namespace, job, connector) group_left
          0.01 * sum by (namespace, job, connector) (
            rate(kafka_connect_source_task_source_record_write_total[5m])
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A collector refuses events.
          description: >-
            Connector {{ $labels.connector }} refuses over 1% of its events with the reason
            {{ $labels.reason }}.
          runbook_url: docs/operations/runbook.md#moldaucollectorrefusesevents

  # An application exports these metrics itself. Some OpenTelemetry exporters append the unit to a name.
  - name: moldau-streams
    rules:
      - alert: MoldauStreamsRecordsLate
        expr: |
          sum by (namespace, job, messaging_consumer_group_name) (
            increase(moldau_streams_records_late_total[5m])
          ) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The results of a stream processing application lack late records.
          description: >-
            In five minutes, about {{ $value | humanize }} records have missed their windows in application
            {{ $labels.messaging_consumer_group_name }}.
          runbook_url: docs/operations/runbook.md#moldaustreamsrecordslate

      - alert: MoldauStreamsWatermarkHeld
        expr: |
          max by (namespace, job, messaging_consumer_group_name, moldau_streams_held_by) (
            max_over_time({__name__=~"moldau_streams_task_held(_seconds)?"}[2m])
          ) > 5 * 60
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: The watermark of a stream processing application does not advance.
          description: >-
            Application {{ $labels.messaging_consumer_group_name }} has waited
            {{ $value | humanizeDuration }} for {{ $labels.moldau_streams_held_by }}.
          runbook_url: docs/operations/runbook.md#moldaustreamswatermarkheld
