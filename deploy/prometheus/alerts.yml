# When somebody has to look. Each alert has a case on both sides of its threshold in
# alerts.test.yml, and a section in docs/repair/runbook.md.
#
# One Prometheus may watch several installations whose instances have the same names. A rule about one process
# therefore keeps all labels of its target. A rule about a cluster groups by (namespace, service, cluster): with any
# label of a node, each follower would count as a cluster without a leader.
groups:
  - name: hyperbytedb
    rules:
      - alert: NodeDown
        expr: "up{job=\"hyperbytedb\"} == 0"
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "A database does not answer"
          description: "{{ $labels.instance }} has not answered for two minutes."
          runbook_url: docs/repair/runbook.md#nodedown
      - alert: ReplicatorDown
        expr: "up{job=\"replicator\"} == 0"
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "A replicator does not answer"
          description: "{{ $labels.instance }} has not answered for two minutes."
          runbook_url: docs/repair/runbook.md#replicatordown
      - alert: NodeUnhealthy
        expr: "hyperbytedb_healthy == 0"
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "A node cannot write files"
          description: "{{ $labels.instance }} has failed to write memory into files, and goes on trying."
          runbook_url: docs/repair/runbook.md#nodeunhealthy
      # The last term is for nodes that lack the counters of clients' writes. Its share includes the requests of peers.
      - alert: WritesRefused
        expr: >-
          rate(hyperbytedb_writes_refused_total[5m]) > 0
          or sum without (cause) (rate(hyperbytedb_http_writes_failed_total{cause='server'}[3m]))
          > 0.1 * rate(hyperbytedb_http_writes_total[3m])
          or (sum without (route, method, status) (rate(hyperbytedb_http_requests_total{route=~'/write|/api/v2/write|/api/v3/write_lp|/api/v1/prom/write', status='5xx'}[3m]))
          > 0.1 * sum without (route, method, status) (rate(hyperbytedb_http_requests_total{route=~'/write|/api/v2/write|/api/v3/write_lp|/api/v1/prom/write'}[3m]))
          unless hyperbytedb_http_writes_total)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Writes are refused"
          description: "{{ $labels.instance }} refuses {{ $value | humanize }} writes a second. Its log says why."
          runbook_url: docs/repair/runbook.md#writesrefused
      # The delay exceeds the range, so that a single mistake raises nothing.
      - alert: PointsRejected
        expr: >-
          rate(hyperbytedb_ingestion_points_dropped_total[15m]) > 0
          or sum without (cause) (rate(hyperbytedb_http_writes_failed_total{cause='client'}[15m])) > 0
          or sum without (protocol, address) (rate(hyperbytedb_listener_losses_total[15m])) > 0
        for: 20m
        labels: {severity: ticket}
        annotations:
          summary: "Points are rejected or dropped"
          description: "{{ $labels.instance }} keeps rejecting points that their senders will not send again. Its log or theirs says why."
          runbook_url: docs/repair/runbook.md#pointsrejected
      - alert: LogFailing
        expr: "rate(hyperbytedb_wal_errors_total[5m]) > 0"
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The log cannot be written"
          description: "{{ $labels.instance }} fails to write its log: none of these writes is stored."
          runbook_url: docs/repair/runbook.md#logfailing
      - alert: MemoryNearLimit
        expr: "hyperbytedb_memtable_bytes / hyperbytedb_memtable_limit_bytes > 0.8"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Memory for points is nearly full"
          description: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of it for ten minutes."
          runbook_url: docs/repair/runbook.md#memorynearlimit
      - alert: SubscriptionLosesPoints
        expr: "increase(hyperbytedb_subscription_points_lost_total[10m]) > 0"
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "A subscriber misses points"
          description: "{{ $labels.instance }} could not deliver {{ $value | humanize }} points to a subscription within ten minutes."
          runbook_url: docs/repair/runbook.md#subscriptionlosespoints
      - alert: QueriesWait
        expr: "hyperbytedb_queries_waiting > 0"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Queries wait for their turn"
          description: "{{ $value }} queries have waited on {{ $labels.instance }} at each look for ten minutes."
          runbook_url: docs/repair/runbook.md#querieswait
      - alert: CompactionFailing
        expr: "hyperbytedb_compaction_failing_tables > 0 or increase(hyperbytedb_compaction_errors_total[1h]) > 3"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Files cannot be merged"
          description: "{{ $labels.instance }} keeps failing to compact at least one table."
          runbook_url: docs/repair/runbook.md#compactionfailing
      - alert: FileDamaged
        expr: "increase(hyperbytedb_files_put_aside_total[1d]) > 0 or increase(hyperbytedb_files_damaged_total[1d]) > 0 or hyperbytedb_files_damaged > 0"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "A data file was damaged"
          description: "{{ $labels.instance }} has a file that is not what was written. In a cluster its points are fetched from another node."
          runbook_url: docs/repair/runbook.md#filedamaged
      - alert: WalCorrupt
        expr: "hyperbytedb_wal_corrupt == 1"
        for: 0m
        labels: {severity: page}
        annotations:
          summary: "A WAL was corrupt or missing"
          description: "{{ $labels.instance }} may have lost acknowledged points."
          runbook_url: docs/repair/runbook.md#walcorrupt
      - alert: ClockDoubted
        expr: "hyperbytedb_clock_doubted == 1"
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A clock is far ahead"
          description: "{{ $labels.instance }} does not believe its clock, and lets nothing expire."
          runbook_url: docs/repair/runbook.md#clockdoubted
      - alert: ContinuousQueriesFail
        expr: "hyperbytedb_cq_failing > 0 or increase(hyperbytedb_cq_errors_total[30m]) > 5"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Continuous queries fail"
          description: "At least one continuous query keeps failing on {{ $labels.instance }}."
          runbook_url: docs/repair/runbook.md#continuousqueriesfail
      - alert: TasksFail
        expr: "hyperbytedb_tasks_failing > 0"
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Flux tasks fail"
          description: "The last run of {{ $value }} tasks has failed on {{ $labels.instance }}."
          runbook_url: docs/repair/runbook.md#tasksfail
      - alert: NotificationsUndelivered
        # After an outage, stale requests are counted before the first scrape, so the counter is not seen to rise.
        expr: "increase(hyperbytedb_notifications_total{result!='delivered'}[1h]) > 0 or (hyperbytedb_notifications_total{result!='delivered'} > 0 and ignoring (result) hyperbytedb_uptime_seconds < 3600)"
        for: 0m
        labels: {severity: page}
        annotations:
          summary: "Tasks have not delivered their notifications"
          description: "{{ $value | humanize }} requests of {{ $labels.instance }} had the result {{ $labels.result }} within an hour."
          runbook_url: docs/repair/runbook.md#notificationsundelivered
      - alert: StreamBehind
        expr: "hyperbytedb_stream_lag_seconds > 600"
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "A replication stream is behind"
          description: "A stream of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind."
          runbook_url: docs/repair/runbook.md#streambehind
      - alert: StreamPointsRefused
        expr: "increase(hyperbytedb_stream_refused_points_total[1h]) > 0"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "The destination of a replication stream refuses points"
          description: "{{ $value | humanize }} points of {{ $labels.instance }} were refused within an hour."
          runbook_url: docs/repair/runbook.md#streampointsrefused
      - alert: StreamPointsExpired
        expr: "increase(hyperbytedb_stream_expired_points_total[1h]) > 0 or (hyperbytedb_stream_expired_points_total > 0 unless hyperbytedb_stream_expired_points_total offset 1h)"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "A replication stream has given up points"
          description: "{{ $value | humanize }} points of {{ $labels.instance }} expired unsent within an hour."
          runbook_url: docs/repair/runbook.md#streampointsexpired
      # The second line is for nodes that differ in these labels, as the services of Compose do. If its gauge is
      # missing, the first line decides.
      - alert: NoLeader
        expr: >-
          sum by (namespace, service, cluster) (hyperbytedb_replicator_raft_is_leader) == 0
          unless min by (namespace, service, cluster) (hyperbytedb_replicator_raft_has_leader) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The cluster has no leader"
          description: "The schema cannot be changed; writes and queries go on."
          runbook_url: docs/repair/runbook.md#noleader
      - alert: NodeNotMember
        expr: "hyperbytedb_member_state{state!~\"member|syncing\"} == 1"
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "A node is not a member of its cluster"
          description: "{{ $labels.instance }} is {{ $labels.state }}, and answers no queries."
          runbook_url: docs/repair/runbook.md#nodenotmember
      - alert: NodeSyncing
        expr: "hyperbytedb_member_state{state=\"syncing\"} == 1"
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A node is still in its initial sync"
          description: "{{ $labels.instance }} answers no queries until it has copied the cluster's data."
          runbook_url: docs/repair/runbook.md#nodesyncing
      - alert: PeerRejected
        expr: "hyperbytedb_replicator_peer_blocked == 1"
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "Two nodes reject each other"
          description: "{{ $labels.instance }} and {{ $labels.peer }} exchange no writes."
          runbook_url: docs/repair/runbook.md#peerrejected
      - alert: ClusterUnconfirmed
        expr: "hyperbytedb_cluster_unconfirmed == 1"
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The cluster has never seen one of its nodes"
          description: "{{ $labels.instance }} may belong to the second of two clusters."
          runbook_url: docs/repair/runbook.md#clusterunconfirmed
      - alert: TableIncomplete
        expr: "hyperbytedb_tables_incomplete > 0"
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "A table cannot be read"
          description: "{{ $labels.instance }} has lost files of {{ $value }} table(s), and has not fetched their points yet."
          runbook_url: docs/repair/runbook.md#tableincomplete
      - alert: PointsMayBeLost
        expr: "hyperbytedb_loss_warnings > 0"
        labels: {severity: ticket}
        annotations:
          summary: "Points may have been lost with a disk"
          description: "{{ $value }} table(s) on {{ $labels.instance }} may lack points that only a damaged node had."
          runbook_url: docs/repair/runbook.md#pointsmaybelost
      - alert: PeerBehind
        expr: "hyperbytedb_replicator_peer_lag_seconds > 60"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "A node is behind"
          description: "{{ $labels.peer }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }}."
          runbook_url: docs/repair/runbook.md#peerbehind
      - alert: HintsLost
        expr: "increase(hyperbytedb_replicator_hints_cut_total[1h]) > 0"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "Hints for a node were dropped"
          description: "{{ $labels.instance }} has dropped what it kept for a node: that was away for too long."
          runbook_url: docs/repair/runbook.md#hintslost
      - alert: DataMissing
        expr: "hyperbytedb_replicator_gaps > 0"
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "A node lacks data"
          description: "{{ $labels.instance }} has lacked entries of other nodes for half an hour."
          runbook_url: docs/repair/runbook.md#datamissing
      - alert: ClockWrong
        expr: "abs(hyperbytedb_replicator_clock_offset_seconds) > 10"
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A clock is wrong"
          description: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} from that of the others."
          runbook_url: docs/repair/runbook.md#clockwrong
      - alert: DiskFull
        expr: "hyperbytedb_disk_free_bytes < ignoring (disk) group_left () 2 * hyperbytedb_disk_free_limit_bytes"
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "A disk is nearly full"
          description: "The disk of {{ $labels.disk }} on {{ $labels.instance }} has {{ $value | humanize1024 }}B left. At half of that writes are refused."
          runbook_url: docs/repair/runbook.md#diskfull
      - alert: RestartLoop
        expr: "resets(hyperbytedb_uptime_seconds[1h]) > 2 or resets(hyperbytedb_replicator_uptime_seconds[1h]) > 2"
        for: 0m
        labels: {severity: page}
        annotations:
          summary: "A process starts again and again"
          description: "The {{ $labels.job }} process of {{ $labels.instance }} has started {{ $value }} times within an hour."
          runbook_url: docs/repair/runbook.md#restartloop
      - alert: CertificateExpires
        expr: "hyperbytedb_tls_certificate_expires_timestamp_seconds > 0 and hyperbytedb_tls_certificate_expires_timestamp_seconds - time() < 14 * 86400"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "A certificate is about to expire"
          description: "The certificate of {{ $labels.instance }} expires within two weeks."
          runbook_url: docs/repair/runbook.md#certificateexpires
      - alert: BucketUnreachable
        expr: "increase(hyperbytedb_bucket_failures_total[10m]) > 0"
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Files do not get into the bucket"
          description: "{{ $labels.instance }} has failed for half an hour to update its bucket."
          runbook_url: docs/repair/runbook.md#bucketunreachable
      - alert: SlowQueries
        expr: "histogram_quantile(0.99, sum without (statement) (rate(hyperbytedb_query_duration_seconds_bucket[5m]))) > 10"
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Statements are slow"
          description: "One in a hundred statements on {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer."
          runbook_url: docs/repair/runbook.md#slowqueries
      - alert: CompactionBehind
        expr: "hyperbytedb_compaction_debt_files > 1000 and hyperbytedb_compaction_debt_files > 2 * hyperbytedb_compaction_debt_files offset 1d"
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Files grow in number"
          description: "{{ $value }} files are to be merged on {{ $labels.instance }}, more than twice as many as a day ago."
          runbook_url: docs/repair/runbook.md#compactionbehind
      - alert: SeriesNearLimit
        expr: "hyperbytedb_series_of_one_database / (hyperbytedb_series_of_one_database_limit > 0) > 0.8 or hyperbytedb_series_memory_bytes / (hyperbytedb_series_memory_limit_bytes > 0) > 0.8"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "A database or a node has nearly as many series as it may have"
          description: "The series on {{ $labels.instance }} have reached {{ $value | humanizePercentage }} of the limit of a database, or of their memory. Points of further ones will be refused."
          runbook_url: docs/repair/runbook.md#seriesnearlimit
      - alert: ReplicaDiffers
        expr: "increase(hyperbytedb_replicator_agreement_differing_total[10m]) > 0"
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Nodes stay different"
          description: "{{ $labels.instance }} has found for an hour that another node has something else."
          runbook_url: docs/repair/runbook.md#replicadiffers
      - alert: HintsOld
        expr: "hyperbytedb_replicator_peer_lag_seconds > 43200"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "A node has been away for half a day"
          description: "{{ $labels.peer }} has been away for {{ $value | humanizeDuration }}. {{ $labels.instance }} keeps what it misses for a day, unless it is told otherwise."
          runbook_url: docs/repair/runbook.md#hintsold
      # A node that was started again does not know when its last backup was; Prometheus does.
      - alert: BackupOld
        expr: "time() - (max_over_time(hyperbytedb_backup_taken_timestamp_seconds[30d]) > 0) > 2 * 86400"
        for: 0m
        labels: {severity: ticket}
        annotations:
          summary: "Backups are no longer taken"
          description: "The last backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} old."
          runbook_url: docs/repair/runbook.md#backupold
      # Every node reports the lag, which is infinite until it knows of a complete export.
      - alert: IcebergLagging
        expr: "hyperbytedb_iceberg_lag_seconds > 3 * (hyperbytedb_iceberg_interval_seconds > 0) + 600"
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "The Iceberg tables are out of date"
          description: "{{ $labels.instance }} knows of no complete export within the last three intervals."
          runbook_url: docs/repair/runbook.md#iceberglagging
      - alert: IcebergExportFails
        expr: "hyperbytedb_iceberg_last_run_failed == 1"
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "The Iceberg export fails"
          description: "{{ $labels.instance }} has failed to export at least one table for half an hour."
          runbook_url: docs/repair/runbook.md#icebergexportfails
      - alert: IcebergNoExporter
        expr: "sum by (namespace, service, cluster) (hyperbytedb_iceberg_exporter) == 0 and max by (namespace, service, cluster) (hyperbytedb_iceberg_interval_seconds) > 0"
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "No node exports the Iceberg tables"
          description: "The cluster has no leader, or its leader has no iceberg.location."
          runbook_url: docs/repair/runbook.md#icebergnoexporter
