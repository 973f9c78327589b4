# Each alert fires in its first case and does not in its second.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: "up{job=\"hyperbytedb\",instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="NodeDown", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "up{job=\"hyperbytedb\",instance=\"a\"}", values: "0 1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="NodeDown", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "up{job=\"replicator\",instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="ReplicatorDown", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "up{job=\"replicator\",instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="ReplicatorDown", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_healthy{instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="NodeUnhealthy", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_healthy{instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="NodeUnhealthy", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_writes_refused_total{instance=\"a\"}", values: "0+10x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="WritesRefused", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_writes_refused_total{instance=\"a\"}", values: "7x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="WritesRefused", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_wal_errors_total{instance=\"a\"}", values: "0+1x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="LogFailing", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_wal_errors_total{instance=\"a\"}", values: "3x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="LogFailing", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_memtable_bytes{instance=\"a\"}", values: "90x30"}
      - {series: "hyperbytedb_memtable_limit_bytes{instance=\"a\"}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="MemoryNearLimit", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_memtable_bytes{instance=\"a\"}", values: "79x30"}
      - {series: "hyperbytedb_memtable_limit_bytes{instance=\"a\"}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="MemoryNearLimit", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_queries_waiting{instance=\"a\"}", values: "3x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="QueriesWait", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_queries_waiting{instance=\"a\"}", values: "3x5 0 3x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="QueriesWait", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_subscription_points_lost_total{instance=\"a\"}", values: "0+5x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="SubscriptionLosesPoints", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_subscription_points_lost_total{instance=\"a\"}", values: "7x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="SubscriptionLosesPoints", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_compaction_errors_total{instance=\"a\"}", values: "0+1x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="CompactionFailing", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_compaction_errors_total{instance=\"a\"}", values: "0+1x2 2x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="CompactionFailing", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_put_aside_total{instance=\"a\"}", values: "0 1x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_damaged_total{instance=\"a\"}", values: "0 1x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_put_aside_total{instance=\"a\"}", values: "1x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_damaged{instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_damaged{instance=\"a\"}", values: "1x5 0x15"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_wal_corrupt{instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="WalCorrupt", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_wal_corrupt{instance=\"a\"}", values: "1x5 0x15"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="WalCorrupt", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_clock_doubted{instance=\"a\"}", values: "1x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="ClockDoubted", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_clock_doubted{instance=\"a\"}", values: "0x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="ClockDoubted", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_cq_errors_total{instance=\"a\"}", values: "0+1x40"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="ContinuousQueriesFail", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_cq_errors_total{instance=\"a\"}", values: "0+1x4 4x40"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="ContinuousQueriesFail", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tasks_failing{instance=\"a\"}", values: "1x30"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="TasksFail", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tasks_failing{instance=\"a\"}", values: "0x10 1x20"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="TasksFail", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_notifications_total{instance=\"a\",result=\"rejected\"}", values: "0x80 3x20"}
      - {series: "hyperbytedb_notifications_total{instance=\"a\",result=\"failed\"}", values: "0x80 1x20"}
    promql_expr_test:
      - eval_time: 90m
        expr: count(ALERTS{alertname="NotificationsUndelivered", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 2}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_notifications_total{instance=\"a\",result=\"stale\"}", values: "0x10 _x70 5x20"}
      - {series: "hyperbytedb_uptime_seconds{instance=\"a\"}", values: "9000+60x10 _x70 30+60x20"}
    promql_expr_test:
      - eval_time: 90m
        expr: count(ALERTS{alertname="NotificationsUndelivered", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_notifications_total{instance=\"a\",result=\"delivered\"}", values: "0+1x100"}
      - {series: "hyperbytedb_notifications_total{instance=\"a\",result=\"rejected\"}", values: "0x10 3x90"}
      # A scrape has failed an hour ago.
      - {series: "hyperbytedb_notifications_total{instance=\"a\",result=\"failed\"}", values: "2x29 stale 2x70"}
      - {series: "hyperbytedb_uptime_seconds{instance=\"a\"}", values: "9000+60x100"}
    promql_expr_test:
      - eval_time: 90m
        expr: count(ALERTS{alertname="NotificationsUndelivered", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_refused_points_total{instance=\"a\"}", values: "0x10 3x20"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="StreamPointsRefused", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_refused_points_total{instance=\"a\"}", values: "3x30"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="StreamPointsRefused", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_expired_points_total{instance=\"a\"}", values: "0x70 3x20"}
    promql_expr_test:
      - eval_time: 80m
        expr: count(ALERTS{alertname="StreamPointsExpired", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  # A node that was off for long gives up points before its first scrape.
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_expired_points_total{instance=\"a\"}", values: "_x10 3x20"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="StreamPointsExpired", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_expired_points_total{instance=\"a\"}", values: "3x90"}
    promql_expr_test:
      - eval_time: 80m
        expr: count(ALERTS{alertname="StreamPointsExpired", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_lag_seconds{instance=\"a\"}", values: "700x30"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="StreamBehind", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_lag_seconds{instance=\"a\"}", values: "2x30"}
    promql_expr_test:
      - eval_time: 20m
        expr: count(ALERTS{alertname="StreamBehind", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_raft_is_leader{instance=\"a\"}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{instance=\"b\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="NoLeader", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_raft_is_leader{instance=\"a\"}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{instance=\"b\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="NoLeader", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"unjoined\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"syncing\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: []
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeSyncing", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"member\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: []
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeSyncing", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"moved\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"leaving\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"excluded\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{instance=\"a\",state=\"removed\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_blocked{instance=\"a\",peer=\"b\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="PeerRejected", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_blocked{instance=\"a\",peer=\"b\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="PeerRejected", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_cluster_unconfirmed{instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="ClusterUnconfirmed", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_cluster_unconfirmed{instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="ClusterUnconfirmed", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_loss_warnings{instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="PointsMayBeLost", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_loss_warnings{instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="PointsMayBeLost", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tables_incomplete{instance=\"a\"}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="TableIncomplete", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tables_incomplete{instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count(ALERTS{alertname="TableIncomplete", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_lag_seconds{instance=\"a\",peer=\"b\"}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="PeerBehind", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_lag_seconds{instance=\"a\",peer=\"b\"}", values: "50x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="PeerBehind", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_hints_cut_total{instance=\"a\"}", values: "0+5x70"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="HintsLost", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_hints_cut_total{instance=\"a\"}", values: "5x70"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="HintsLost", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_gaps{instance=\"a\"}", values: "1x60"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="DataMissing", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_gaps{instance=\"a\"}", values: "1x10 0x60"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="DataMissing", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_clock_offset_seconds{instance=\"a\"}", values: "-20x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="ClockWrong", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_clock_offset_seconds{instance=\"a\"}", values: "5x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="ClockWrong", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_disk_free_bytes{instance=\"a\",disk=\"wal\"}", values: "199x30"}
      - {series: "hyperbytedb_disk_free_limit_bytes{instance=\"a\"}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="DiskFull", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_disk_free_bytes{instance=\"a\",disk=\"wal\"}", values: "201x30"}
      - {series: "hyperbytedb_disk_free_limit_bytes{instance=\"a\"}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="DiskFull", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_uptime_seconds{instance=\"a\"}", values: "0+60x10 0+60x10 0+60x10 0+60x20"}
    promql_expr_test:
      - eval_time: 50m
        expr: count(ALERTS{alertname="RestartLoop", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_uptime_seconds{instance=\"a\"}", values: "0+60x10 0+60x10 0+60x40"}
    promql_expr_test:
      - eval_time: 50m
        expr: count(ALERTS{alertname="RestartLoop", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tls_certificate_expires_timestamp_seconds{instance=\"a\"}", values: "1209600x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="CertificateExpires", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tls_certificate_expires_timestamp_seconds{instance=\"a\"}", values: "1210600x30"}
      - {series: "hyperbytedb_tls_certificate_expires_timestamp_seconds{instance=\"b\"}", values: "0x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="CertificateExpires", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_bucket_failures_total{instance=\"a\"}", values: "0+1x90"}
      - {series: "hyperbytedb_bucket_waiting_files{instance=\"a\"}", values: "5x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="BucketUnreachable", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_bucket_failures_total{instance=\"a\"}", values: "0+1x10 10x80"}
      - {series: "hyperbytedb_bucket_waiting_files{instance=\"a\"}", values: "5x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count(ALERTS{alertname="BucketUnreachable", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_query_duration_seconds_bucket{instance=\"a\",statement=\"select\",le=\"10\"}", values: "0+90x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{instance=\"a\",statement=\"select\",le=\"30\"}", values: "0+100x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{instance=\"a\",statement=\"select\",le=\"+Inf\"}", values: "0+100x60"}
    promql_expr_test:
      - eval_time: 30m
        expr: count(ALERTS{alertname="SlowQueries", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_query_duration_seconds_bucket{instance=\"a\",statement=\"select\",le=\"10\"}", values: "0+995x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{instance=\"a\",statement=\"select\",le=\"30\"}", values: "0+1000x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{instance=\"a\",statement=\"select\",le=\"+Inf\"}", values: "0+1000x60"}
    promql_expr_test:
      - eval_time: 30m
        expr: count(ALERTS{alertname="SlowQueries", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_compaction_debt_files{instance=\"a\"}", values: "600x1440 1201x120"}
    promql_expr_test:
      - eval_time: 1d1h30m
        expr: count(ALERTS{alertname="CompactionBehind", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_compaction_debt_files{instance=\"a\"}", values: "600x1440 1200x120"}
    promql_expr_test:
      - eval_time: 1d1h30m
        expr: count(ALERTS{alertname="CompactionBehind", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_series_of_one_database{instance=\"a\"}", values: "81x30"}
      - {series: "hyperbytedb_series_of_one_database_limit{instance=\"a\"}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="SeriesNearLimit", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_series_of_one_database{instance=\"a\"}", values: "80x30"}
      - {series: "hyperbytedb_series_of_one_database_limit{instance=\"a\"}", values: "100x30"}
      - {series: "hyperbytedb_series_of_one_database{instance=\"b\"}", values: "81x30"}
      - {series: "hyperbytedb_series_of_one_database_limit{instance=\"b\"}", values: "0x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="SeriesNearLimit", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_agreement_differing_total{instance=\"a\"}", values: "0+1x120"}
    promql_expr_test:
      - eval_time: 1h40m
        expr: count(ALERTS{alertname="ReplicaDiffers", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_agreement_differing_total{instance=\"a\"}", values: "0+1x50 50x20 50+1x50"}
    promql_expr_test:
      - eval_time: 1h40m
        expr: count(ALERTS{alertname="ReplicaDiffers", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_lag_seconds{instance=\"a\",peer=\"b\"}", values: "43201x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="HintsOld", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_lag_seconds{instance=\"a\",peer=\"b\"}", values: "43200x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="HintsOld", alertstate="firing"})
        exp_samples: []
  # Taken an hour after 1970, then started again: two days later it is old.
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_backup_taken_timestamp_seconds{instance=\"a\"}", values: "3600x100 0x2900"}
    promql_expr_test:
      - eval_time: 49h10m
        expr: count(ALERTS{alertname="BackupOld", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_backup_taken_timestamp_seconds{instance=\"a\"}", values: "3600x100 0x2900"}
      - {series: "hyperbytedb_backup_taken_timestamp_seconds{instance=\"b\"}", values: "0x3000"}
    promql_expr_test:
      - eval_time: 48h50m
        expr: count(ALERTS{alertname="BackupOld", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_lag_seconds{instance=\"a\"}", values: "11401x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"a\"}", values: "3600x60"}
      - {series: "hyperbytedb_iceberg_lag_seconds{instance=\"b\"}", values: "Inf+0x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"b\"}", values: "3600x60"}
    promql_expr_test:
      - eval_time: 40m
        expr: count(ALERTS{alertname="IcebergLagging", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 2}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_lag_seconds{instance=\"a\"}", values: "11400x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"a\"}", values: "3600x60"}
      - {series: "hyperbytedb_iceberg_lag_seconds{instance=\"b\"}", values: "99999x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"b\"}", values: "0x60"}
    promql_expr_test:
      - eval_time: 40m
        expr: count(ALERTS{alertname="IcebergLagging", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_last_run_failed{instance=\"a\"}", values: "1x60"}
    promql_expr_test:
      - eval_time: 40m
        expr: count(ALERTS{alertname="IcebergExportFails", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_last_run_failed{instance=\"a\"}", values: "1x20 0 1x40"}
    promql_expr_test:
      - eval_time: 40m
        expr: count(ALERTS{alertname="IcebergExportFails", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_exporter{instance=\"a\"}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"a\"}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{instance=\"b\"}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"b\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="IcebergNoExporter", alertstate="firing"})
        exp_samples: [{labels: "{}", value: 1}]
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_exporter{instance=\"a\"}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"a\"}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{instance=\"b\"}", values: "1x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"b\"}", values: "3600x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="IcebergNoExporter", alertstate="firing"})
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_exporter{instance=\"a\"}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{instance=\"a\"}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count(ALERTS{alertname="IcebergNoExporter", alertstate="firing"})
        exp_samples: []
