# The cases of an alert are installations in one Prometheus, whose instances have the same names. It fires in the
# namespaces `trouble-N`, and not in their twins, `quiet-N`.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: "up{namespace='trouble-1',job='hyperbytedb',instance='a'}", values: "0x20"}
      - {series: "up{namespace='quiet-1',job='hyperbytedb',instance='a'}", values: "0 1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="NodeDown", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "up{namespace='trouble-1',job='replicator',instance='a'}", values: "0x20"}
      - {series: "up{namespace='quiet-1',job='replicator',instance='a'}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="ReplicatorDown", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_healthy{namespace='trouble-1',instance='a'}", values: "0x20"}
      - {series: "hyperbytedb_healthy{namespace='quiet-1',instance='a'}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="NodeUnhealthy", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_writes_refused_total{namespace='trouble-1',instance='a'}", values: "0+10x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-2',instance='a',route='/write',method='POST',status='5xx'}", values: "0+11x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-2',instance='a',route='/write',method='POST',status='2xx'}", values: "0+89x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-3',instance='a',route='/api/v2/write',method='POST',status='5xx'}", values: "0+11x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-3',instance='a',route='/api/v2/write',method='POST',status='2xx'}", values: "0+89x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-4',instance='a',route='/api/v3/write_lp',method='POST',status='5xx'}", values: "0+11x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-4',instance='a',route='/api/v3/write_lp',method='POST',status='2xx'}", values: "0+89x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-5',instance='a',route='/api/v1/prom/write',method='POST',status='5xx'}", values: "0+11x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-5',instance='a',route='/api/v1/prom/write',method='POST',status='2xx'}", values: "0+89x30"}
      - {series: "hyperbytedb_writes_refused_total{namespace='quiet-1',instance='a'}", values: "7x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='quiet-2',instance='a',route='/write',method='POST',status='5xx'}", values: "0+9x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='quiet-2',instance='a',route='/write',method='POST',status='2xx'}", values: "0+91x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='quiet-2',instance='a',route='/query',method='POST',status='5xx'}", values: "0+100x30"}
      # Peers write far more than the clients.
      - {series: "hyperbytedb_http_writes_failed_total{namespace='trouble-6',instance='a',cause='server'}", values: "0+11x30"}
      - {series: "hyperbytedb_http_writes_total{namespace='trouble-6',instance='a'}", values: "0+100x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-6',instance='a',route='/write',method='POST',status='5xx'}", values: "0+11x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='trouble-6',instance='a',route='/write',method='POST',status='2xx'}", values: "0+9000x30"}
      # Only peers are refused for long.
      - {series: "hyperbytedb_http_writes_failed_total{namespace='quiet-3',instance='a',cause='server'}", values: "0+9x30"}
      - {series: "hyperbytedb_http_writes_total{namespace='quiet-3',instance='a'}", values: "0+100x30"}
      - {series: "hyperbytedb_http_requests_total{namespace='quiet-3',instance='a',route='/write',method='POST',status='5xx'}", values: "0+900x30"}
      # All writes fail for three minutes.
      - {series: "hyperbytedb_http_writes_failed_total{namespace='quiet-4',instance='a',cause='server'}", values: "0x9 100+100x2 300x20"}
      - {series: "hyperbytedb_http_writes_total{namespace='quiet-4',instance='a'}", values: "0+100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="WritesRefused", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
          - {labels: "{namespace='trouble-3'}", value: 1}
          - {labels: "{namespace='trouble-4'}", value: 1}
          - {labels: "{namespace='trouble-5'}", value: 1}
          - {labels: "{namespace='trouble-6'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_wal_errors_total{namespace='trouble-1',instance='a'}", values: "0+1x30"}
      - {series: "hyperbytedb_wal_errors_total{namespace='quiet-1',instance='a'}", values: "3x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="LogFailing", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_memtable_bytes{namespace='trouble-1',instance='a'}", values: "90x30"}
      - {series: "hyperbytedb_memtable_limit_bytes{namespace='trouble-1',instance='a'}", values: "100x30"}
      - {series: "hyperbytedb_memtable_bytes{namespace='quiet-1',instance='a'}", values: "79x30"}
      - {series: "hyperbytedb_memtable_limit_bytes{namespace='quiet-1',instance='a'}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="MemoryNearLimit", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_queries_waiting{namespace='trouble-1',instance='a'}", values: "3x30"}
      - {series: "hyperbytedb_queries_waiting{namespace='quiet-1',instance='a'}", values: "3x5 0 3x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="QueriesWait", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_subscription_points_lost_total{namespace='trouble-1',instance='a'}", values: "0+5x30"}
      - {series: "hyperbytedb_subscription_points_lost_total{namespace='quiet-1',instance='a'}", values: "7x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="SubscriptionLosesPoints", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_compaction_errors_total{namespace='trouble-1',instance='a'}", values: "0+1x90"}
      - {series: "hyperbytedb_compaction_failing_tables{namespace='trouble-2',instance='a'}", values: "1x90"}
      - {series: "hyperbytedb_compaction_errors_total{namespace='quiet-1',instance='a'}", values: "0+1x2 2x90"}
      - {series: "hyperbytedb_compaction_failing_tables{namespace='quiet-2',instance='a'}", values: "0x54 1x30"}
    promql_expr_test:
      - eval_time: 1h
        expr: count by (namespace) (ALERTS{alertname="CompactionFailing", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_put_aside_total{namespace='trouble-1',instance='a'}", values: "0 1x90"}
      - {series: "hyperbytedb_files_damaged_total{namespace='trouble-2',instance='a'}", values: "0 1x90"}
      - {series: "hyperbytedb_files_put_aside_total{namespace='quiet-1',instance='a'}", values: "1x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count by (namespace) (ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_files_damaged{namespace='trouble-1',instance='a'}", values: "1x20"}
      - {series: "hyperbytedb_files_damaged{namespace='quiet-1',instance='a'}", values: "1x5 0x15"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="FileDamaged", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_wal_corrupt{namespace='trouble-1',instance='a'}", values: "1x20"}
      - {series: "hyperbytedb_wal_corrupt{namespace='quiet-1',instance='a'}", values: "1x5 0x15"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="WalCorrupt", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_clock_doubted{namespace='trouble-1',instance='a'}", values: "1x30"}
      - {series: "hyperbytedb_clock_doubted{namespace='quiet-1',instance='a'}", values: "0x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="ClockDoubted", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_cq_errors_total{namespace='trouble-1',instance='a'}", values: "0+1x40"}
      - {series: "hyperbytedb_cq_failing{namespace='trouble-2',instance='a'}", values: "1x90"}
      - {series: "hyperbytedb_cq_errors_total{namespace='quiet-1',instance='a'}", values: "0+1x4 4x40"}
      - {series: "hyperbytedb_cq_failing{namespace='quiet-2',instance='a'}", values: "0x54 1x30"}
    promql_expr_test:
      - eval_time: 1h
        expr: count by (namespace) (ALERTS{alertname="ContinuousQueriesFail", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tasks_failing{namespace='trouble-1',instance='a'}", values: "1x30"}
      - {series: "hyperbytedb_tasks_failing{namespace='quiet-1',instance='a'}", values: "0x10 1x20"}
    promql_expr_test:
      - eval_time: 20m
        expr: count by (namespace) (ALERTS{alertname="TasksFail", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_notifications_total{namespace='trouble-1',instance='a',result='rejected'}", values: "0x80 3x20"}
      - {series: "hyperbytedb_notifications_total{namespace='trouble-1',instance='a',result='failed'}", values: "0x80 1x20"}
      - {series: "hyperbytedb_notifications_total{namespace='trouble-2',instance='a',result='stale'}", values: "0x10 _x70 5x20"}
      - {series: "hyperbytedb_uptime_seconds{namespace='trouble-2',instance='a'}", values: "9000+60x10 _x70 30+60x20"}
      # A scrape has failed an hour ago.
      - {series: "hyperbytedb_notifications_total{namespace='quiet-1',instance='a',result='delivered'}", values: "0+1x100"}
      - {series: "hyperbytedb_notifications_total{namespace='quiet-1',instance='a',result='rejected'}", values: "0x10 3x90"}
      - {series: "hyperbytedb_notifications_total{namespace='quiet-1',instance='a',result='failed'}", values: "2x29 stale 2x70"}
      - {series: "hyperbytedb_uptime_seconds{namespace='quiet-1',instance='a'}", values: "9000+60x100"}
    promql_expr_test:
      - eval_time: 90m
        expr: count by (namespace) (ALERTS{alertname="NotificationsUndelivered", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 2}
          - {labels: "{namespace='trouble-2'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_refused_points_total{namespace='trouble-1',instance='a'}", values: "0x10 3x20"}
      - {series: "hyperbytedb_stream_refused_points_total{namespace='quiet-1',instance='a'}", values: "3x30"}
    promql_expr_test:
      - eval_time: 20m
        expr: count by (namespace) (ALERTS{alertname="StreamPointsRefused", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_expired_points_total{namespace='trouble-1',instance='a'}", values: "0x70 3x20"}
      # A node that was off for long gives up points before its first scrape.
      - {series: "hyperbytedb_stream_expired_points_total{namespace='trouble-2',instance='a'}", values: "_x70 3x20"}
      - {series: "hyperbytedb_stream_expired_points_total{namespace='quiet-1',instance='a'}", values: "3x90"}
    promql_expr_test:
      - eval_time: 80m
        expr: count by (namespace) (ALERTS{alertname="StreamPointsExpired", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_stream_lag_seconds{namespace='trouble-1',instance='a'}", values: "700x30"}
      - {series: "hyperbytedb_stream_lag_seconds{namespace='quiet-1',instance='a'}", values: "2x30"}
    promql_expr_test:
      - eval_time: 20m
        expr: count by (namespace) (ALERTS{alertname="StreamBehind", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-1',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-1',instance='b',node='2'}", values: "0x20"}
      # Two clusters that differ only in `service`.
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-2',service='x',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-2',service='x',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-2',service='y',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-2',service='y',instance='b',node='2'}", values: "1x20"}
      # Two clusters that differ only in `cluster`.
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-3',cluster='x',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-3',cluster='x',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-3',cluster='y',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-3',cluster='y',instance='b',node='2'}", values: "1x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='quiet-1',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='quiet-1',instance='b',node='2'}", values: "1x20"}
      # Each node is a service of its own.
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='quiet-2',service='a',instance='a'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_has_leader{namespace='quiet-2',service='a',instance='a'}", values: "1x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='quiet-2',service='b',instance='b'}", values: "1x20"}
      - {series: "hyperbytedb_replicator_raft_has_leader{namespace='quiet-2',service='b',instance='b'}", values: "1x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-4',service='a',instance='a'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_has_leader{namespace='trouble-4',service='a',instance='a'}", values: "0x20"}
      # No node leads, although one believes in a leader.
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-5',instance='a'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_has_leader{namespace='trouble-5',instance='a'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_is_leader{namespace='trouble-5',instance='b'}", values: "0x20"}
      - {series: "hyperbytedb_replicator_raft_has_leader{namespace='trouble-5',instance='b'}", values: "1x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="NoLeader", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
          - {labels: "{namespace='trouble-3'}", value: 1}
          - {labels: "{namespace='trouble-4'}", value: 1}
          - {labels: "{namespace='trouble-5'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{namespace='trouble-1',instance='a',state='unjoined'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='trouble-2',instance='a',state='moved'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='trouble-3',instance='a',state='leaving'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='trouble-4',instance='a',state='excluded'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='trouble-5',instance='a',state='removed'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='quiet-1',instance='a',state='syncing'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='quiet-2',instance='a',state='member'}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="NodeNotMember", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
          - {labels: "{namespace='trouble-3'}", value: 1}
          - {labels: "{namespace='trouble-4'}", value: 1}
          - {labels: "{namespace='trouble-5'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_member_state{namespace='trouble-1',instance='a',state='syncing'}", values: "1x20"}
      - {series: "hyperbytedb_member_state{namespace='quiet-1',instance='a',state='member'}", values: "1x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="NodeSyncing", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_blocked{namespace='trouble-1',instance='a',peer='b'}", values: "1x20"}
      - {series: "hyperbytedb_replicator_peer_blocked{namespace='quiet-1',instance='a',peer='b'}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="PeerRejected", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_cluster_unconfirmed{namespace='trouble-1',instance='a'}", values: "1x20"}
      - {series: "hyperbytedb_cluster_unconfirmed{namespace='quiet-1',instance='a'}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="ClusterUnconfirmed", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_loss_warnings{namespace='trouble-1',instance='a'}", values: "1x20"}
      - {series: "hyperbytedb_loss_warnings{namespace='quiet-1',instance='a'}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="PointsMayBeLost", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tables_incomplete{namespace='trouble-1',instance='a'}", values: "1x20"}
      - {series: "hyperbytedb_tables_incomplete{namespace='quiet-1',instance='a'}", values: "0x20"}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="TableIncomplete", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_lag_seconds{namespace='trouble-1',instance='a',peer='b'}", values: "100x30"}
      - {series: "hyperbytedb_replicator_peer_lag_seconds{namespace='quiet-1',instance='a',peer='b'}", values: "50x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="PeerBehind", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_hints_cut_total{namespace='trouble-1',instance='a'}", values: "0+5x70"}
      - {series: "hyperbytedb_replicator_hints_cut_total{namespace='quiet-1',instance='a'}", values: "5x70"}
    promql_expr_test:
      - eval_time: 1h
        expr: count by (namespace) (ALERTS{alertname="HintsLost", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_gaps{namespace='trouble-1',instance='a'}", values: "1x60"}
      - {series: "hyperbytedb_replicator_gaps{namespace='quiet-1',instance='a'}", values: "1x10 0x60"}
    promql_expr_test:
      - eval_time: 1h
        expr: count by (namespace) (ALERTS{alertname="DataMissing", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_clock_offset_seconds{namespace='trouble-1',instance='a'}", values: "-20x30"}
      - {series: "hyperbytedb_replicator_clock_offset_seconds{namespace='quiet-1',instance='a'}", values: "5x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="ClockWrong", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_disk_free_bytes{namespace='trouble-1',instance='a',disk='wal'}", values: "199x30"}
      - {series: "hyperbytedb_disk_free_limit_bytes{namespace='trouble-1',instance='a'}", values: "100x30"}
      - {series: "hyperbytedb_disk_free_bytes{namespace='quiet-1',instance='a',disk='wal'}", values: "201x30"}
      - {series: "hyperbytedb_disk_free_limit_bytes{namespace='quiet-1',instance='a'}", values: "100x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="DiskFull", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_uptime_seconds{namespace='trouble-1',instance='a'}", values: "0+60x10 0+60x10 0+60x10 0+60x20"}
      - {series: "hyperbytedb_replicator_uptime_seconds{namespace='trouble-2',instance='a'}", values: "0+60x10 0+60x10 0+60x10 0+60x20"}
      - {series: "hyperbytedb_uptime_seconds{namespace='quiet-1',instance='a'}", values: "0+60x10 0+60x10 0+60x40"}
      - {series: "hyperbytedb_replicator_uptime_seconds{namespace='quiet-2',instance='a'}", values: "0+60x10 0+60x10 0+60x40"}
    promql_expr_test:
      - eval_time: 50m
        expr: count by (namespace) (ALERTS{alertname="RestartLoop", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_tls_certificate_expires_timestamp_seconds{namespace='trouble-1',instance='a'}", values: "1209600x30"}
      - {series: "hyperbytedb_tls_certificate_expires_timestamp_seconds{namespace='quiet-1',instance='a'}", values: "1210600x30"}
      - {series: "hyperbytedb_tls_certificate_expires_timestamp_seconds{namespace='quiet-1',instance='b'}", values: "0x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="CertificateExpires", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_bucket_failures_total{namespace='trouble-1',instance='a'}", values: "0+1x90"}
      - {series: "hyperbytedb_bucket_waiting_files{namespace='trouble-1',instance='a'}", values: "0x90"}
      - {series: "hyperbytedb_bucket_failures_total{namespace='quiet-1',instance='a'}", values: "0+1x10 10x80"}
      - {series: "hyperbytedb_bucket_waiting_files{namespace='quiet-1',instance='a'}", values: "5x90"}
    promql_expr_test:
      - eval_time: 1h
        expr: count by (namespace) (ALERTS{alertname="BucketUnreachable", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_query_duration_seconds_bucket{namespace='trouble-1',instance='a',statement='select',le='10'}", values: "0+90x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{namespace='trouble-1',instance='a',statement='select',le='30'}", values: "0+100x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{namespace='trouble-1',instance='a',statement='select',le='+Inf'}", values: "0+100x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{namespace='quiet-1',instance='a',statement='select',le='10'}", values: "0+995x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{namespace='quiet-1',instance='a',statement='select',le='30'}", values: "0+1000x60"}
      - {series: "hyperbytedb_query_duration_seconds_bucket{namespace='quiet-1',instance='a',statement='select',le='+Inf'}", values: "0+1000x60"}
    promql_expr_test:
      - eval_time: 30m
        expr: count by (namespace) (ALERTS{alertname="SlowQueries", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_compaction_debt_files{namespace='trouble-1',instance='a'}", values: "600x1440 1201x120"}
      - {series: "hyperbytedb_compaction_debt_files{namespace='quiet-1',instance='a'}", values: "600x1440 1200x120"}
    promql_expr_test:
      - eval_time: 1d1h30m
        expr: count by (namespace) (ALERTS{alertname="CompactionBehind", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_series_of_one_database{namespace='trouble-1',instance='a'}", values: "81x30"}
      - {series: "hyperbytedb_series_of_one_database_limit{namespace='trouble-1',instance='a'}", values: "100x30"}
      - {series: "hyperbytedb_series_of_one_database{namespace='quiet-1',instance='a'}", values: "80x30"}
      - {series: "hyperbytedb_series_of_one_database_limit{namespace='quiet-1',instance='a'}", values: "100x30"}
      - {series: "hyperbytedb_series_of_one_database{namespace='quiet-1',instance='b'}", values: "81x30"}
      - {series: "hyperbytedb_series_of_one_database_limit{namespace='quiet-1',instance='b'}", values: "0x30"}
      - {series: "hyperbytedb_series_memory_bytes{namespace='trouble-1',instance='b'}", values: "81x30"}
      - {series: "hyperbytedb_series_memory_limit_bytes{namespace='trouble-1',instance='b'}", values: "100x30"}
      - {series: "hyperbytedb_series_memory_bytes{namespace='quiet-1',instance='b'}", values: "81x30"}
      - {series: "hyperbytedb_series_memory_limit_bytes{namespace='quiet-1',instance='b'}", values: "0x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="SeriesNearLimit", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 2}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_agreement_differing_total{namespace='trouble-1',instance='a'}", values: "0+1x120"}
      - {series: "hyperbytedb_replicator_agreement_differing_total{namespace='quiet-1',instance='a'}", values: "0+1x50 50x20 50+1x50"}
    promql_expr_test:
      - eval_time: 1h40m
        expr: count by (namespace) (ALERTS{alertname="ReplicaDiffers", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_replicator_peer_lag_seconds{namespace='trouble-1',instance='a',peer='b'}", values: "43201x30"}
      - {series: "hyperbytedb_replicator_peer_lag_seconds{namespace='quiet-1',instance='a',peer='b'}", values: "43200x30"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="HintsOld", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      # Taken an hour after 1970, then started again: two days later it is old.
      - {series: "hyperbytedb_backup_taken_timestamp_seconds{namespace='trouble-1',instance='a'}", values: "3600x100 0x2900"}
      - {series: "hyperbytedb_backup_taken_timestamp_seconds{namespace='quiet-1',instance='a'}", values: "4800x100 0x2900"}
      - {series: "hyperbytedb_backup_taken_timestamp_seconds{namespace='quiet-1',instance='b'}", values: "0x3000"}
    promql_expr_test:
      - eval_time: 49h10m
        expr: count by (namespace) (ALERTS{alertname="BackupOld", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_lag_seconds{namespace='trouble-1',instance='a'}", values: "11401x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-1',instance='a'}", values: "3600x60"}
      - {series: "hyperbytedb_iceberg_lag_seconds{namespace='trouble-1',instance='b'}", values: "Inf+0x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-1',instance='b'}", values: "3600x60"}
      - {series: "hyperbytedb_iceberg_lag_seconds{namespace='quiet-1',instance='a'}", values: "11400x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='quiet-1',instance='a'}", values: "3600x60"}
      - {series: "hyperbytedb_iceberg_lag_seconds{namespace='quiet-1',instance='b'}", values: "99999x60"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='quiet-1',instance='b'}", values: "0x60"}
    promql_expr_test:
      - eval_time: 40m
        expr: count by (namespace) (ALERTS{alertname="IcebergLagging", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 2}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_last_run_failed{namespace='trouble-1',instance='a'}", values: "1x60"}
      - {series: "hyperbytedb_iceberg_last_run_failed{namespace='quiet-1',instance='a'}", values: "1x20 0 1x40"}
    promql_expr_test:
      - eval_time: 40m
        expr: count by (namespace) (ALERTS{alertname="IcebergExportFails", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-1',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-1',instance='a',node='1'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-1',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-1',instance='b',node='2'}", values: "0x20"}
      # Two clusters that differ only in `service`.
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-2',service='x',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-2',service='x',instance='a',node='1'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-2',service='x',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-2',service='x',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-2',service='y',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-2',service='y',instance='a',node='1'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-2',service='y',instance='b',node='2'}", values: "1x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-2',service='y',instance='b',node='2'}", values: "3600x20"}
      # Two clusters that differ only in `cluster`.
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-3',cluster='x',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-3',cluster='x',instance='a',node='1'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-3',cluster='x',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-3',cluster='x',instance='b',node='2'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-3',cluster='y',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-3',cluster='y',instance='a',node='1'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='trouble-3',cluster='y',instance='b',node='2'}", values: "1x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='trouble-3',cluster='y',instance='b',node='2'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='quiet-1',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='quiet-1',instance='a',node='1'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='quiet-1',instance='b',node='2'}", values: "1x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='quiet-1',instance='b',node='2'}", values: "3600x20"}
      - {series: "hyperbytedb_iceberg_exporter{namespace='quiet-2',instance='a',node='1'}", values: "0x20"}
      - {series: "hyperbytedb_iceberg_interval_seconds{namespace='quiet-2',instance='a',node='1'}", values: "0x20"}
    promql_expr_test:
      - eval_time: 15m
        expr: count by (namespace) (ALERTS{alertname="IcebergNoExporter", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
          - {labels: "{namespace='trouble-3'}", value: 1}
  - interval: 1m
    input_series:
      - {series: "hyperbytedb_ingestion_points_dropped_total{namespace='trouble-1',instance='a'}", values: "0+1x40"}
      - {series: "hyperbytedb_http_writes_failed_total{namespace='trouble-2',instance='a',cause='client'}", values: "0+1x40"}
      - {series: "hyperbytedb_listener_losses_total{namespace='trouble-3',instance='a',protocol='udp',address='u'}", values: "0+1x40"}
      # A single mistake.
      - {series: "hyperbytedb_ingestion_points_dropped_total{namespace='quiet-1',instance='a'}", values: "0x16 5000x20"}
      # Healthy senders of exemplars and NaN.
      - {series: "hyperbytedb_http_writes_failed_total{namespace='quiet-2',instance='a',cause='unsupported_values'}", values: "0+1x40"}
      - {series: "hyperbytedb_listener_points_dropped_total{namespace='quiet-2',instance='a',protocol='graphite',address='g'}", values: "0+1x40"}
      - {series: "hyperbytedb_listener_losses_total{namespace='quiet-2',instance='a',protocol='graphite',address='g'}", values: "0x40"}
    promql_expr_test:
      - eval_time: 30m
        expr: count by (namespace) (ALERTS{alertname="PointsRejected", alertstate="firing"})
        exp_samples:
          - {labels: "{namespace='trouble-1'}", value: 1}
          - {labels: "{namespace='trouble-2'}", value: 1}
          - {labels: "{namespace='trouble-3'}", value: 1}
