# Unit tests for alerts.yml: `promtool test rules alerts.test.yml`. The monitoring suite runs them.
#
# Each test lists all firing alerts before, during and after a problem, so it also fails if an unrelated alert
# fires. There is one sample per minute.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: one process is down, and so is a target that is not Moldau
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="b"}', values: 1 0x9 1x10 }
      - { series: 'up{job="kafka",instance="k"}', values: 0x20 }
    promql_expr_test:
      - eval_time: 3m
        expr: &firing sum without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauProcessDown",severity="warning",job="m",instance="b"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: one supervised process is down, and another keeps restarting
    interval: 1m
    input_series:
      - { series: 'moldau_supervised_process_up{job="m",instance="a",process="0"}', values: 1 0x9 1x20 }
      - {
          series: 'moldau_supervised_process_restarts_total{job="m",instance="a",process="1"}',
          values: 0+1x10 10x20,
        }
    promql_expr_test:
      - { eval_time: 3m, expr: *firing, exp_samples: [] }
      - eval_time: 9m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauProcessDown",severity="warning",job="m",instance="a",process="0"}'
            value: 1
          - labels: '{alertname="MoldauProcessDown",severity="warning",job="m",instance="a",process="1"}'
            value: 1
      - { eval_time: 25m, expr: *firing, exp_samples: [] }

  - name: the only process is down
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1 stale _x19 1x5 }
      - { series: 'up{job="m",instance="a"}', values: 1 0x19 1x5 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauClusterDown",severity="critical",job="m"}'
            value: 1
          - labels: '{alertname="MoldauProcessDown",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 21m, expr: *firing, exp_samples: [] }

  - name: all targets of one namespace disappear from service discovery
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a",namespace="x"}', values: 1 stale }
      - { series: 'up{job="m",instance="a",namespace="x"}', values: 1 stale }
      - { series: 'up{job="m",instance="b",namespace="y"}', values: 1x10 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauClusterDown",severity="critical",job="m",namespace="x"}'
            value: 1

  - name: partitions are offline, also in a Kafka cluster
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="m",instance="a"}'
        values: 0 1x9 0x10
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="kafka",instance="k"}'
        values: 0 1x9 0x10
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauOfflinePartitions",severity="critical",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: partitions are under-replicated, also in a Kafka cluster
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{job="m",instance="a"}'
        values: 0 1x9 0x10
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{job="kafka",instance="k"}'
        values: 0 1x9 0x10
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauUnderReplicatedPartitions",severity="warning",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: a process loses its lease
    interval: 1m
    input_series:
      - { series: 'moldau_health_problem{job="m",instance="a",check="lease"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="a",check="postgres"}', values: 0x15 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauLeaseLost",severity="warning",job="m",instance="a",check="lease"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: repeated failovers raise an alert, but one failover of many processes does not
    interval: 1m
    input_series:
      - series: 'moldau_cluster_failovers_total{job="m",instance="a",reason="disconnected"}'
        values: 0 1x4 2x4 3x4 4x4 5x20
      - series: 'moldau_cluster_failovers_total{job="m",instance="a",reason="lease_expired"}'
        values: 0 16x40
    promql_expr_test:
      - { eval_time: 20m, expr: *firing, exp_samples: [] }
      - eval_time: 22m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauRepeatedFailovers",severity="warning",job="m",reason="disconnected"}'
            value: 1
      - { eval_time: 32m, expr: *firing, exp_samples: [] }

  - name: a PostgreSQL outage raises one alert, although every process loses its lease
    interval: 1m
    input_series:
      - { series: 'moldau_health_problem{job="m",instance="a",check="postgres"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="a",check="lease"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="b",check="postgres"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="b",check="lease"}', values: 0 1x9 0x5 }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauPostgresUnavailable",severity="critical",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: a standby that stays away raises one alert for all processes
    interval: 1m
    input_series:
      - { series: 'moldau_postgres_synchronous_standby{job="m",instance="a"}', values: 1 0x9 1x5 }
      - { series: 'moldau_postgres_synchronous_standby{job="m",instance="b"}', values: 1 0x9 1x5 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauPostgresNoSynchronousStandby",severity="warning",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: an old snapshot raises one alert for all processes
    interval: 1m
    input_series:
      - { series: 'moldau_health_problem{job="m",instance="a",check="postgres_snapshot"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="b",check="postgres_snapshot"}', values: 0 1x9 0x5 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauPostgresSnapshotOld",severity="warning",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: a cluster without a bucket stays near its advised limit
    interval: 1m
    input_series:
      - {
          series: 'moldau_health_problem{job="m",instance="a",check="postgres_capacity"}',
          values: 0 1x39 0x5,
        }
    promql_expr_test:
      - { eval_time: 30m, expr: *firing, exp_samples: [] }
      - eval_time: 40m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauPostgresCapacity",severity="warning",job="m"}'
            value: 1
      - { eval_time: 41m, expr: *firing, exp_samples: [] }

  - name: one process cannot reach object storage
    interval: 1m
    input_series:
      - { series: 'moldau_health_problem{job="m",instance="a",check="object_storage"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="b",check="object_storage"}', values: 0x15 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauObjectStorageUnavailable",severity="critical",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: one process cannot reach another
    interval: 1m
    input_series:
      - { series: 'moldau_health_problem{job="m",instance="a",check="peers"}', values: 0 1x9 0x5 }
      - { series: 'moldau_health_problem{job="m",instance="b",check="peers"}', values: 0x15 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauBrokerUnreachable",severity="critical",job="m"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: the disk is full
    interval: 1m
    input_series:
      - { series: 'moldau_storage_disk_full{job="m",instance="a"}', values: 0 1x9 0x5 }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauDiskFull",severity="critical",job="m",instance="a"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: free disk space falls below 10%
    interval: 1m
    input_series:
      - { series: 'moldau_storage_disk_free_bytes{job="m",instance="a"}', values: 11 9x9 11x5 }
      - { series: 'moldau_storage_disk_size_bytes{job="m",instance="a"}', values: 100x15 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauDiskSpaceLow",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: merging stays behind without failing
    interval: 1m
    input_series:
      - { series: 'moldau_storage_merge_backlog_ratio{job="m",instance="a"}', values: 0.5+0.05x20 0x5 }
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauMaintenanceFailing",severity="warning",job="m",instance="a",task="merge"}'
            value: 1
      - { eval_time: 22m, expr: *firing, exp_samples: [] }

  - name: an erasure is overdue
    interval: 1m
    input_series:
      - { series: 'moldau_storage_erasure_overdue_seconds{job="m",instance="a"}', values: 0+60x20 0x5 }
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauMaintenanceFailing",severity="warning",job="m",instance="a",task="erasure"}'
            value: 1
      - { eval_time: 22m, expr: *firing, exp_samples: [] }

  - name: garbage collection stays behind without failing
    interval: 1m
    input_series:
      - { series: 'moldau_storage_gc_backlog_seconds{job="m",instance="a"}', values: 3600+60x20 0x5 }
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauMaintenanceFailing",severity="warning",job="m",instance="a",task="gc"}'
            value: 1
      - { eval_time: 22m, expr: *firing, exp_samples: [] }

  - name: retention fails repeatedly, and compaction fails once
    interval: 1m
    input_series:
      - series: 'moldau_storage_maintenance_failures_total{job="m",instance="a",task="retention"}'
        values: 0 1x4 2x4 3x4 4x25
      - series: 'moldau_storage_maintenance_failures_total{job="m",instance="a",task="compaction"}'
        values: 0 1x40
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauMaintenanceFailing",severity="warning",job="m",instance="a",task="retention"}'
            value: 1
      - { eval_time: 27m, expr: *firing, exp_samples: [] }

  - name: appends fail, also in a Kafka cluster
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - series: 'kafka_server_brokertopicmetrics_failedproducerequests_total{job="m",instance="a"}'
        values: 0+5x10 50x10
      - series: 'kafka_server_brokertopicmetrics_failedproducerequests_total{job="kafka",instance="k"}'
        values: 0+5x10 50x10
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauProduceErrors",severity="critical",job="m"}'
            value: 1
      - { eval_time: 13m, expr: *firing, exp_samples: [] }

  - name: reads fail, also in a Kafka cluster
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - series: 'kafka_server_brokertopicmetrics_failedfetchrequests_total{job="m",instance="a"}'
        values: 0+5x10 50x10
      - series: 'kafka_server_brokertopicmetrics_failedfetchrequests_total{job="kafka",instance="k"}'
        values: 0+5x10 50x10
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauFetchErrors",severity="critical",job="m"}'
            value: 1
      - { eval_time: 13m, expr: *firing, exp_samples: [] }

  - name: produce requests are slow, and fetch requests wait as intended
    interval: 1m
    input_series:
      - series: 'moldau_request_duration_seconds_bucket{job="m",instance="a",api="Produce",le="1"}'
        values: 0+90x20 1900+100x10
      - series: 'moldau_request_duration_seconds_bucket{job="m",instance="a",api="Produce",le="5"}'
        values: 0+100x31
      - series: 'moldau_request_duration_seconds_bucket{job="m",instance="a",api="Produce",le="+Inf"}'
        values: 0+100x31
      - series: 'moldau_request_duration_seconds_bucket{job="m",instance="a",api="Fetch",le="1"}'
        values: 0+90x20 1900+100x10
      - series: 'moldau_request_duration_seconds_bucket{job="m",instance="a",api="Fetch",le="5"}'
        values: 0+100x31
      - series: 'moldau_request_duration_seconds_bucket{job="m",instance="a",api="Fetch",le="+Inf"}'
        values: 0+100x31
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauProduceLatencyHigh",severity="warning",job="m",instance="a",api="Produce"}'
            value: 1
      - { eval_time: 23m, expr: *firing, exp_samples: [] }

  - name: a listener rejects connections
    interval: 1m
    input_series:
      - series: 'moldau_connections_rejected_total{job="m",instance="a",listener="L"}'
        values: 0+5x10 50x10
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConnectionsRejected",severity="warning",job="m",instance="a",listener="L"}'
            value: 1
      - { eval_time: 13m, expr: *firing, exp_samples: [] }

  - name: a group with members stops committing, and an idle group has nothing to commit
    interval: 1m
    input_series:
      - series: 'moldau_consumergroup_lag_seconds{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 0+60x11 0x5
      - series: 'kafka_consumergroup_current_offset_sum{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 7x11 8+1x5
      - { series: 'kafka_consumergroup_members{job="m",instance="a",consumergroup="g"}', values: 1x17 }
      - series: 'moldau_consumergroup_lag_seconds{job="m",instance="a",consumergroup="idle",topic="t"}'
        values: 0x17
      - series: 'kafka_consumergroup_current_offset_sum{job="m",instance="a",consumergroup="idle",topic="t"}'
        values: 7x17
      - { series: 'kafka_consumergroup_members{job="m",instance="a",consumergroup="idle"}', values: 1x17 }
    promql_expr_test:
      - { eval_time: 7m, expr: *firing, exp_samples: [] }
      - eval_time: 8m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConsumerGroupStuck",severity="warning",job="m",consumergroup="g",topic="t"}'
            value: 1
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConsumerGroupStuck",severity="warning",job="m",consumergroup="g",topic="t"}'
            value: 1
          - labels: '{alertname="MoldauConsumerGroupLagging",severity="warning",job="m",consumergroup="g",topic="t"}'
            value: 1
      - { eval_time: 12m, expr: *firing, exp_samples: [] }

  - name: a group commits but is behind, while its coordinator moves
    interval: 1m
    input_series:
      - series: 'moldau_consumergroup_lag_seconds{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 400x2 stale
      - series: 'kafka_consumergroup_current_offset_sum{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 0+1x2 stale
      - { series: 'kafka_consumergroup_members{job="m",instance="a",consumergroup="g"}', values: 1x2 stale }
      - series: 'moldau_consumergroup_lag_seconds{job="m",instance="b",consumergroup="g",topic="t"}'
        values: _x3 400x5 200x5
      - series: 'kafka_consumergroup_current_offset_sum{job="m",instance="b",consumergroup="g",topic="t"}'
        values: _x3 3+1x11
      - { series: 'kafka_consumergroup_members{job="m",instance="b",consumergroup="g"}', values: _x3 1x11 }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConsumerGroupLagging",severity="warning",job="m",consumergroup="g",topic="t"}'
            value: 1
      - { eval_time: 9m, expr: *firing, exp_samples: [] }

  - name: a group has members and never commits
    interval: 1m
    input_series:
      - series: 'moldau_consumergroup_uncommitted_lag_records{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 0 50x16 stale
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConsumerGroupNeverCommitted",severity="warning",job="m",consumergroup="g",topic="t"}'
            value: 1
      - { eval_time: 18m, expr: *firing, exp_samples: [] }

  - name: a share group has members and stops
    interval: 1m
    input_series:
      - series: 'moldau_sharegroup_lag_seconds{job="m",instance="a",group="g",topic="t"}'
        values: 0+60x11 0x5
      - series: 'moldau_sharegroup_position_sum{job="m",instance="a",group="g",topic="t"}'
        values: 7x11 8+1x5
      - series: 'moldau_sharegroup_members{job="m",instance="a",group="g"}'
        values: 1x17
    promql_expr_test:
      - { eval_time: 7m, expr: *firing, exp_samples: [] }
      - eval_time: 8m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauShareGroupStuck",severity="warning",job="m",group="g",topic="t"}'
            value: 1
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauShareGroupStuck",severity="warning",job="m",group="g",topic="t"}'
            value: 1
          - labels: '{alertname="MoldauShareGroupLagging",severity="warning",job="m",group="g",topic="t"}'
            value: 1
      - { eval_time: 12m, expr: *firing, exp_samples: [] }

  - name: a share group loses its members, and an abandoned one never had any
    interval: 1m
    input_series:
      - series: 'moldau_sharegroup_lag_seconds{job="m",instance="a",group="g",topic="t"}'
        values: 0+60x11 0x5
      - series: 'moldau_sharegroup_position_sum{job="m",instance="a",group="g",topic="t"}'
        values: 7x11 8+1x5
      - series: 'moldau_sharegroup_members{job="m",instance="a",group="g"}'
        values: 1 0x10 1x5
      - series: 'moldau_sharegroup_lag_seconds{job="m",instance="a",group="abandoned",topic="t"}'
        values: 9000+60x17
      - series: 'moldau_sharegroup_position_sum{job="m",instance="a",group="abandoned",topic="t"}'
        values: 7x17
      - series: 'moldau_sharegroup_members{job="m",instance="a",group="abandoned"}'
        values: 0x17
    promql_expr_test:
      - { eval_time: 7m, expr: *firing, exp_samples: [] }
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauShareGroupStuck",severity="warning",job="m",group="g",topic="t"}'
            value: 1
      - { eval_time: 12m, expr: *firing, exp_samples: [] }

  - name: one queue is paused, and one runs a long job
    interval: 1m
    input_series:
      - { series: 'moldau_sharegroup_lag_seconds{job="m",group="paused",topic="t"}', values: 0+60x30 }
      - { series: 'moldau_sharegroup_position_sum{job="m",group="paused",topic="t"}', values: 7x30 }
      - { series: 'moldau_sharegroup_members{job="m",group="paused"}', values: 1x30 }
      - { series: 'moldau_sharegroup_paused{job="m",group="paused"}', values: 1x30 }
      - { series: 'moldau_sharegroup_lag_seconds{job="m",group="long",topic="t"}', values: 0x30 }
      - { series: 'moldau_sharegroup_position_sum{job="m",group="long",topic="t"}', values: 7x30 }
      - { series: 'moldau_sharegroup_members{job="m",group="long"}', values: 1x30 }
    promql_expr_test:
      - { eval_time: 30m, expr: *firing, exp_samples: [] }

  - name: jobs die before the first scrape and are redriven, and retention deletes others
    interval: 1m
    input_series:
      - { series: 'moldau_sharegroup_dead_jobs{job="m",group="g",partition="0"}', values: 20x5 0x15 }
      - { series: 'moldau_sharegroup_lost_records_total{job="m",instance="a"}', values: 0 3x20 }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauJobsDead",severity="warning",job="m",group="g"}'
            value: 1
          - labels: '{alertname="MoldauJobsLost",severity="critical",job="m",instance="a"}'
            value: 1
      - { eval_time: 12m, expr: *firing, exp_samples: [] }

  - name: a share group makes progress but is behind
    interval: 1m
    input_series:
      - series: 'moldau_sharegroup_lag_seconds{job="m",instance="a",group="g",topic="t"}'
        values: 400x8 200x5
      - series: 'moldau_sharegroup_position_sum{job="m",instance="a",group="g",topic="t"}'
        values: 0+1x14
      - series: 'moldau_sharegroup_members{job="m",instance="a",group="g"}'
        values: 1x14
    promql_expr_test:
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauShareGroupLagging",severity="warning",job="m",group="g",topic="t"}'
            value: 1
      - { eval_time: 9m, expr: *firing, exp_samples: [] }

  - name: a group loses its members, and an abandoned group never had any
    interval: 1m
    input_series:
      - series: 'moldau_consumergroup_lag_seconds{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 0+60x11 0x5
      - series: 'kafka_consumergroup_current_offset_sum{job="m",instance="a",consumergroup="g",topic="t"}'
        values: 7x11 8+1x5
      - { series: 'kafka_consumergroup_members{job="m",instance="a",consumergroup="g"}', values: 1 0x10 1x5 }
      - series: 'moldau_consumergroup_lag_seconds{job="m",instance="a",consumergroup="abandoned",topic="t"}'
        values: 9000+60x17
      - series: 'kafka_consumergroup_current_offset_sum{job="m",instance="a",consumergroup="abandoned",topic="t"}'
        values: 7x17
      - series: 'kafka_consumergroup_members{job="m",instance="a",consumergroup="abandoned"}'
        values: 0x17
    promql_expr_test:
      - { eval_time: 7m, expr: *firing, exp_samples: [] }
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConsumerGroupStopped",severity="warning",job="m",consumergroup="g",topic="t"}'
            value: 1
      - { eval_time: 12m, expr: *firing, exp_samples: [] }

  - name: a transaction stays open for longer than the maximum timeout
    interval: 1m
    input_series:
      - series: 'moldau_partition_open_transaction_age_seconds{job="m",instance="a",topic="t",partition="0"}'
        values: 0+60x20 stale
      - series: 'moldau_partition_open_transaction_age_seconds{job="m",instance="a",topic="t",partition="1"}'
        values: 890x25
    promql_expr_test:
      - { eval_time: 17m, expr: *firing, exp_samples: [] }
      - eval_time: 18m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauTransactionHanging",severity="critical",job="m",topic="t",partition="0"}'
            value: 1
      - { eval_time: 21m, expr: *firing, exp_samples: [] }

  - name: one dead letter cannot be written
    interval: 1m
    input_series:
      - { series: 'moldau_sharegroup_dead_letter_failures_total{job="m",instance="a"}', values: 0 1x20 }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauDeadLettersFailing",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 12m, expr: *firing, exp_samples: [] }

  - name: one topic's deliveries are late, one scheduler cannot work, and one has a short failover
    interval: 1m
    input_series:
      - { series: 'moldau_scheduler_overdue_seconds{job="m",instance="a",topic="late"}', values: 0+61x5 0x3 }
      - { series: 'moldau_scheduler_up{job="m",instance="a",topic="broken"}', values: 1 0x4 1x3 }
      - { series: 'moldau_scheduler_up{job="m",instance="a",topic="moved"}', values: 1 1 1 0 1x5 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauScheduledDeliveryLate",severity="warning",job="m",topic="late"}'
            value: 1
          - labels: '{alertname="MoldauScheduledDeliveryLate",severity="warning",job="m",topic="broken"}'
            value: 1
      - { eval_time: 7m, expr: *firing, exp_samples: [] }

  - name: a schedule has failed, and is canceled later
    interval: 1m
    input_series:
      - { series: 'moldau_scheduler_failed_records{job="m",instance="a",topic="t"}', values: 0 1x3 0x2 }
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauSchedulesFailed",severity="warning",job="m",topic="t"}'
            value: 1
      - { eval_time: 6m, expr: *firing, exp_samples: [] }

  - name: one schema registry is down for five minutes, and another for one
    interval: 1m
    input_series:
      - { series: 'moldau_schema_registry_up{job="m",instance="a"}', values: 1 0x4 1x5 }
      - { series: 'moldau_schema_registry_up{job="m",instance="b"}', values: 1 1 1 0 1x7 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauSchemaRegistryDown",severity="critical",job="m",instance="a"}'
            value: 1
      - { eval_time: 7m, expr: *firing, exp_samples: [] }

  - name: batches cannot be validated for ten minutes
    interval: 1m
    input_series:
      - series: 'moldau_schema_validation_unchecked_batches_total{job="m",instance="a",topic="t",action="retry"}'
        values: 0+60x10 600x10
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 7m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauSchemaValidationUnavailable",severity="warning",job="m",instance="a",topic="t",action="retry"}'
            value: 1
      - { eval_time: 14m, expr: *firing, exp_samples: [] }

  - name: one event loop is 95% busy, and another 80%
    interval: 1m
    input_series:
      - { series: 'moldau_event_loop_busy_seconds_total{job="m",instance="a"}', values: 0+57x40 2290+10x10 }
      - { series: 'moldau_event_loop_busy_seconds_total{job="m",instance="b"}', values: 0+48x50 }
    promql_expr_test:
      - { eval_time: 30m, expr: *firing, exp_samples: [] }
      - eval_time: 36m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauEventLoopSaturated",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 43m, expr: *firing, exp_samples: [] }

  - name: the heap is almost full, also in another Node.js program
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - { series: 'nodejs_heap_size_used_bytes{job="m",instance="a"}', values: 80 90x9 80x5 }
      - { series: 'nodejs_heap_size_limit_bytes{job="m",instance="a"}', values: 100x15 }
      - { series: 'nodejs_heap_size_used_bytes{job="kafka",instance="k"}', values: 80 90x9 80x5 }
      - { series: 'nodejs_heap_size_limit_bytes{job="kafka",instance="k"}', values: 100x15 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauHeapNearLimit",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: file descriptors run out, also in another program
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="m",instance="a"}', values: 1x60 }
      - { series: 'up{job="m",instance="a"}', values: 1x60 }
      - { series: 'process_open_fds{job="m",instance="a"}', values: 85 95x9 85x5 }
      - { series: 'process_max_fds{job="m",instance="a"}', values: 100x15 }
      - { series: 'process_open_fds{job="kafka",instance="k"}', values: 85 95x9 85x5 }
      - { series: 'process_max_fds{job="kafka",instance="k"}', values: 100x15 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauOpenFilesNearLimit",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: a certificate has 14 days left, and is then renewed
    interval: 1m
    input_series:
      - series: 'moldau_tls_certificate_expiry_timestamp_seconds{job="m",instance="a",listener="L"}'
        values: 1209600x10 9000000x5
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauCertificateExpiring",severity="warning",job="m",instance="a",listener="L"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: a broker is a drill, and then takes over
    interval: 1m
    input_series:
      - { series: 'moldau_health_problem{job="m",instance="a",check="drill"}', values: 1x6 0x3 }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauDrill",severity="critical",job="m",instance="a",check="drill"}'
            value: 1
      - { eval_time: 8m, expr: *firing, exp_samples: [] }

  - name: a backup falls behind, and then catches up
    interval: 1m
    input_series:
      - { series: 'moldau_backup_age_seconds{job="m",instance="a"}', values: 5 65+60x14 5x5 }
    promql_expr_test:
      - { eval_time: 10m, expr: *firing, exp_samples: [] }
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauBackupStale",severity="warning",job="m",instance="a"}'
            value: 1
      - { eval_time: 16m, expr: *firing, exp_samples: [] }

  - name: one process drops series, and a collector of another fails
    interval: 1m
    input_series:
      - { series: 'moldau_metrics_dropped_series{job="m",instance="a"}', values: 0 5x19 0x5 }
      - { series: 'moldau_metrics_callback_errors_total{job="m",instance="b"}', values: 0+1x20 20x5 }
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauMetricsIncomplete",severity="warning",job="m",instance="a"}'
            value: 1
          - labels: '{alertname="MoldauMetricsIncomplete",severity="warning",job="m",instance="b"}'
            value: 1
      - { eval_time: 23m, expr: *firing, exp_samples: [] }

  - name: a connector task fails, and is restarted
    interval: 1m
    input_series:
      - series: 'kafka_connect_connector_status{job="connect",instance="w",connector="c",task="0",status="failed"}'
        values: _ 1x9 stale
      - series: 'kafka_connect_connector_status{job="connect",instance="w",connector="c",task="0",status="running"}'
        values: 1 stale _x9 1x5
      - { series: 'moldau_build_info{job="connect",instance="w"}', values: 1x16 }
      - { series: 'up{job="connect",instance="w"}', values: 1x16 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConnectorFailed",severity="critical",job="connect",connector="c"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: a sink rejects one record before its first scrape, misses a scrape, and rejects another
    interval: 1m
    input_series:
      - series: 'kafka_connect_task_error_total_records_skipped{job="connect",instance="w",connector="c",task="0"}'
        values: 1x2 stale 1x5 2x9
      - { series: 'moldau_build_info{job="connect",instance="w"}', values: 1x19 }
      - { series: 'up{job="connect",instance="w"}', values: 1x19 }
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: &deadLetters
          - labels: '{alertname="MoldauConnectorDeadLetters",severity="warning",job="connect",connector="c"}'
            value: 1
      - { eval_time: 8m, expr: *firing, exp_samples: [] }
      - { eval_time: 11m, expr: *firing, exp_samples: *deadLetters }
      - { eval_time: 17m, expr: *firing, exp_samples: [] }

  - name: a connector task is stalled
    interval: 1m
    input_series:
      - series: 'moldau_connect_task_stalled{job="connect",instance="w",connector="c",task="0"}'
        values: 0 1x14 0x5
    promql_expr_test:
      - { eval_time: 10m, expr: *firing, exp_samples: [] }
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConnectorStalled",severity="warning",job="connect",connector="c"}'
            value: 1
      - { eval_time: 16m, expr: *firing, exp_samples: [] }

  - name: the built-in worker keeps crashing
    interval: 1m
    input_series:
      - series: 'moldau_health_problem{job="moldau",instance="a",check="connect"}'
        values: 0 1x14
    promql_expr_test:
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConnectorStalled",severity="warning",job="moldau",connector="*"}'
            value: 1

  - name: a sink has a gap, and retention waits for a sink
    interval: 1m
    input_series:
      - { series: 'moldau_build_info{job="moldau",instance="a"}', values: 1x15 }
      - { series: 'up{job="moldau",instance="a"}', values: 1x15 }
      - { series: 'moldau_health_problem{job="moldau",instance="a",check="sink_gap"}', values: 0 1x14 }
      - { series: 'moldau_health_problem{job="moldau",instance="a",check="retention_waits"}', values: 0 1x14 }
    promql_expr_test:
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauConnectorDeadLetters",severity="warning",job="moldau",connector="*"}'
            value: 1
          - labels: '{alertname="MoldauConnectorStalled",severity="warning",job="moldau",connector="*"}'
            value: 1

  - name: one source retains WAL for long, and one after a large transaction
    interval: 1m
    input_series:
      - series: 'moldau_connect_source_retained_bytes{job="connect",instance="w",connector="c",task="0"}'
        values: 0 2e9x17 0x3
      - series: 'moldau_connect_source_retained_bytes{job="connect",instance="w",connector="busy",task="0"}'
        values: 0x10 2e9x7 0x3
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
      - eval_time: 17m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauSourceRetainsWal",severity="warning",job="connect",connector="c"}'
            value: 1
      - { eval_time: 20m, expr: *firing, exp_samples: [] }

  - name: a collector refuses many events for one reason, a few for another, and one burst
    interval: 1m
    input_series:
      - series: 'kafka_connect_source_task_source_record_write_total{job="connect",connector="c",task="0"}'
        values: 0+1000x25
      - series: 'moldau_connect_source_refused_total{job="connect",connector="c",task="0",reason="schema"}'
        values: 0+50x15 750x9
      - series: 'moldau_connect_source_refused_total{job="connect",connector="c",task="0",reason="json"}'
        values: 0+5x25
      - series: 'moldau_connect_source_refused_total{job="connect",connector="c",task="0",reason="rate"}'
        values: 0 9000x24
      - series: 'moldau_connect_source_refused_total{job="connect",connector="c",task="0",reason="method"}'
        values: 0+50x25
    promql_expr_test:
      - { eval_time: 9m, expr: *firing, exp_samples: [] }
      - eval_time: 13m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauCollectorRefusesEvents",severity="warning",job="connect",connector="c",reason="schema"}'
            value: 1
      - { eval_time: 22m, expr: *firing, exp_samples: [] }

  - name: a source and a sink are paused
    interval: 1m
    input_series:
      - series: 'moldau_connect_source_retained_bytes{job="connect",instance="w",connector="c",task="0"}'
        values: 5 stale
      - series: 'kafka_connect_connector_status{job="connect",connector="c",task="0",status="paused"}'
        values: _ 1x17 stale
      - series: 'kafka_connect_connector_status{job="connect",connector="sink",task="0",status="paused"}'
        values: 1x20
    promql_expr_test:
      - eval_time: 17m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauSourceRetainsWal",severity="warning",job="connect",connector="c"}'
            value: 1
      - { eval_time: 20m, expr: *firing, exp_samples: [] }

  - name: the source of a mirror is unreachable, and another mirror lags briefly
    interval: 1m
    input_series:
      - series: 'moldau_mirror_lag_seconds{job="m",instance="a",mirror="old",topic="t"}'
        values: 0+60x14 0x5
      - series: 'moldau_mirror_lag_seconds{job="m",instance="b",mirror="old",topic="t"}'
        values: 0+60x14 0x5
      - { series: 'moldau_mirror_problems{job="m",instance="a",mirror="old"}', values: 0 1x13 0x5 }
      - { series: 'moldau_mirror_problems{job="m",instance="b",mirror="old"}', values: 0x20 }
      - series: 'moldau_mirror_lag_seconds{job="m",instance="a",mirror="busy",topic="u"}'
        values: 30x8 90x3 30x8
    promql_expr_test:
      - { eval_time: 6m, expr: *firing, exp_samples: [] }
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="MoldauMirrorLagging",severity="warning",job="m",mirror="old"}', value: 1 }
          - labels: '{alertname="MoldauMirrorIncomplete",severity="warning",job="m",mirror="old"}'
            value: 1
      - { eval_time: 15m, expr: *firing, exp_samples: [] }

  - name: a mirror has stopped a partition on one of two processes
    interval: 1m
    input_series:
      - series: 'moldau_mirror_stopped_partitions{job="m",instance="a",mirror="old",topic="t"}'
        values: 0 1x4 stale
      - series: 'moldau_mirror_stopped_partitions{job="m",instance="b",mirror="old",topic="t"}'
        values: 0x10
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauMirrorStopped",severity="warning",job="m",mirror="old",topic="t"}'
            value: 1
      - { eval_time: 7m, expr: *firing, exp_samples: [] }

  - name: one record is late in a stream processing application, and none in another
    interval: 1m
    input_series:
      - series: 'moldau_streams_records_late_total{job="s",instance="a",messaging_consumer_group_name="shop"}'
        values: 0x4 1x15
      - series: 'moldau_streams_records_late_total{job="s",instance="b",messaging_consumer_group_name="ads"}'
        values: 7x20
    promql_expr_test:
      - { eval_time: 6m, expr: *firing, exp_samples: [] }
      - eval_time: 7m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauStreamsRecordsLate",severity="warning",job="s",messaging_consumer_group_name="shop"}'
            value: 1
      - { eval_time: 11m, expr: *firing, exp_samples: [] }

  - name: two watermarks stand still, and a third waits briefly after an idle hour
    interval: 1m
    input_series:
      - series: 'moldau_streams_task_held_seconds{job="s",messaging_consumer_group_name="shop",moldau_streams_held_by="p-0"}'
        values: 0+60x12 0x7
      - series: 'moldau_streams_task_held{job="s",messaging_consumer_group_name="ads",moldau_streams_held_by="c-1"}'
        values: 0+60x12 0x7
      - series: 'moldau_streams_task_held_seconds{job="s",messaging_consumer_group_name="rare",moldau_streams_held_by="r-0"}'
        values: 0x5 3600 0x13
    promql_expr_test:
      - { eval_time: 8m, expr: *firing, exp_samples: [] }
      - eval_time: 9m
        expr: *firing
        exp_samples:
          - labels: '{alertname="MoldauStreamsWatermarkHeld",severity="warning",job="s",messaging_consumer_group_name="shop",moldau_streams_held_by="p-0"}'
            value: 1
          - labels: '{alertname="MoldauStreamsWatermarkHeld",severity="warning",job="s",messaging_consumer_group_name="ads",moldau_streams_held_by="c-1"}'
            value: 1
      - { eval_time: 15m, expr: *firing, exp_samples: [] }
