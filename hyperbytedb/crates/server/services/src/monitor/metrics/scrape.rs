//! Metrics that are read at scrape time: the usage of queues, caches and memory, and counters that are
//! maintained elsewhere.

use std::path::PathBuf;
use std::sync::Arc;

use metrics::{counter, gauge};
use metrics_exporter_prometheus::PrometheusHandle;
use replication::{Cluster, MemberState};
use storage::{ContentStats, Engine, EngineStatus};

use super::IcebergMetrics;
use crate::monitor::statistics::resident_bytes;
use crate::monitor::{Counter, Diagnostics, ListenerProtocol, ListenerStatistics, Statistics};
use crate::statement_summary::StatementRecorder;

/// The names of the metrics that are read at scrape time.
pub(super) mod names {
    pub const INFO: &str = "hyperbytedb_info";
    pub const UPTIME: &str = "hyperbytedb_uptime_seconds";
    pub const RESIDENT_BYTES: &str = "hyperbytedb_memory_resident_bytes";
    pub const HEALTHY: &str = "hyperbytedb_healthy";
    pub const DISK_FREE: &str = "hyperbytedb_disk_free_bytes";
    pub const DISK_FREE_MIN: &str = "hyperbytedb_disk_free_limit_bytes";
    pub const WRITE_REQUESTS: &str = "hyperbytedb_write_requests_total";
    pub const WRITE_ERRORS: &str = "hyperbytedb_write_errors_total";
    pub const POINTS: &str = "hyperbytedb_ingestion_points_total";
    pub const LINES_REPAIRED: &str = "hyperbytedb_ingestion_lines_repaired_total";
    pub const POINTS_DROPPED: &str = "hyperbytedb_ingestion_points_dropped_total";
    pub const PROMETHEUS_WRITES: &str = "hyperbytedb_prometheus_write_requests_total";
    pub const PROMETHEUS_READS: &str = "hyperbytedb_prometheus_read_requests_total";
    pub const WAL_LAST_SEQUENCE: &str = "hyperbytedb_wal_last_sequence";
    pub const WAL_FLUSHED_SEQUENCE: &str = "hyperbytedb_wal_flushed_sequence";
    pub const WAL_BACKLOG: &str = "hyperbytedb_wal_backlog_entries";
    pub const COMMITS_WAITING: &str = "hyperbytedb_wal_queue_entries";
    pub const COMMITS_WAITING_MAX: &str = "hyperbytedb_wal_queue_limit_entries";
    pub const MEMTABLE_BYTES: &str = "hyperbytedb_memtable_bytes";
    pub const MEMTABLE_BYTES_MAX: &str = "hyperbytedb_memtable_limit_bytes";
    pub const FLUSHING: &str = "hyperbytedb_flush_running";
    pub const COMPACTIONS_RUNNING: &str = "hyperbytedb_compaction_running";
    pub const COMPACTIONS_FAILING: &str = "hyperbytedb_compaction_failing_tables";
    pub const FILES_CORRUPT: &str = "hyperbytedb_files_damaged";
    pub const MEMBER_STATE: &str = "hyperbytedb_member_state";
    pub const CLUSTER_UNCONFIRMED: &str = "hyperbytedb_cluster_unconfirmed";
    pub const LOSS_WARNINGS: &str = "hyperbytedb_loss_warnings";
    pub const TABLES_INCOMPLETE: &str = "hyperbytedb_tables_incomplete";
    pub const WAL_CORRUPT: &str = "hyperbytedb_wal_corrupt";
    pub const WAL_ENTRIES_LOST: &str = "hyperbytedb_wal_entries_lost";
    pub const FILES_ORPHANED: &str = "hyperbytedb_files_orphaned";
    pub const CLOCK_SUSPECT: &str = "hyperbytedb_clock_doubted";
    pub const FILES: &str = "hyperbytedb_parquet_files";
    pub const FILE_BYTES: &str = "hyperbytedb_parquet_bytes";
    pub const SUMMARY_BYTES: &str = "hyperbytedb_summaries_bytes";
    pub const SUMMARY_PENDING_FILES: &str = "hyperbytedb_summaries_pending_files";
    pub const DATABASES: &str = "hyperbytedb_databases";
    pub const MEASUREMENTS: &str = "hyperbytedb_measurements";
    pub const SERIES: &str = "hyperbytedb_series";
    pub const LARGEST_DATABASE_SERIES: &str = "hyperbytedb_series_of_one_database";
    pub const SERIES_MAX: &str = "hyperbytedb_series_of_one_database_limit";
    pub const SERIES_BYTES: &str = "hyperbytedb_series_memory_bytes";
    pub const SERIES_BYTES_MAX: &str = "hyperbytedb_series_memory_limit_bytes";
    pub const TOMBSTONES: &str = "hyperbytedb_tombstones";
    pub const TOMBSTONE_FILES: &str = "hyperbytedb_tombstone_files";
    pub const TOMBSTONE_BYTES: &str = "hyperbytedb_tombstone_file_bytes";
    pub const FOOTERS: &str = "hyperbytedb_footer_cache_entries";
    pub const FOOTER_BYTES_MAX: &str = "hyperbytedb_footer_cache_limit_bytes";
    pub const FOOTER_BYTES: &str = "hyperbytedb_footer_cache_bytes";
    pub const SUMMARY_CACHE_BYTES_MAX: &str = "hyperbytedb_summaries_cache_limit_bytes";
    pub const SUMMARY_CACHE_BYTES: &str = "hyperbytedb_summaries_cache_bytes";
    pub const PAGE_BYTES: &str = "hyperbytedb_page_cache_bytes";
    pub const PAGE_BYTES_MAX: &str = "hyperbytedb_page_cache_limit_bytes";
    pub const PAGE_HITS: &str = "hyperbytedb_page_cache_hits_total";
    pub const PAGE_MISSES: &str = "hyperbytedb_page_cache_misses_total";
    pub const QUERY_REQUESTS: &str = "hyperbytedb_query_requests_total";
    pub const QUERIES_RUNNING: &str = "hyperbytedb_queries_running";
    pub const QUERIES_MAX: &str = "hyperbytedb_queries_limit";
    pub const QUERIES_WAITING: &str = "hyperbytedb_queries_waiting";
    pub const STATEMENTS: &str = "hyperbytedb_statement_digests";
    pub const STATEMENTS_MAX: &str = "hyperbytedb_statement_digests_limit";
    pub const CQ_RUNS: &str = "hyperbytedb_cq_executions_total";
    pub const CQ_ERRORS: &str = "hyperbytedb_cq_errors_total";
    pub const CQ_SKIPPED: &str = "hyperbytedb_cq_skipped_windows_total";
    pub const CQ_RUNNING: &str = "hyperbytedb_cq_running";
    pub const CQ_FAILING: &str = "hyperbytedb_cq_failing";
    pub const CQ_OUTDATED: &str = "hyperbytedb_cq_outdated";
    pub const CQ_LAG: &str = "hyperbytedb_cq_lag_seconds";
    pub const TASK_RUNS: &str = "hyperbytedb_task_runs_total";
    pub const TASK_ERRORS: &str = "hyperbytedb_task_errors_total";
    pub const TASK_SKIPPED: &str = "hyperbytedb_task_skipped_runs_total";
    pub const NOTIFICATIONS: &str = "hyperbytedb_notifications_total";
    pub const TASKS_FAILING: &str = "hyperbytedb_tasks_failing";
    pub const TASKS_OUTDATED: &str = "hyperbytedb_tasks_outdated";
    pub const TASK_LAG: &str = "hyperbytedb_task_lag_seconds";
    pub const STREAM_SENT: &str = "hyperbytedb_stream_points_total";
    pub const STREAM_REFUSED: &str = "hyperbytedb_stream_refused_points_total";
    pub const STREAM_EXPIRED: &str = "hyperbytedb_stream_expired_points_total";
    pub const STREAM_LAG: &str = "hyperbytedb_stream_lag_seconds";
    pub const SUBSCRIPTION_POINTS: &str = "hyperbytedb_subscription_points_total";
    pub const SUBSCRIPTION_LOST: &str = "hyperbytedb_subscription_points_lost_total";
    pub const SUBSCRIPTION_FAILURES: &str = "hyperbytedb_subscription_failures_total";
    pub const LISTENER_BYTES: &str = "hyperbytedb_listener_received_bytes_total";
    pub const LISTENER_REJECTED: &str = "hyperbytedb_listener_rejected_total";
    pub const LISTENER_POINTS: &str = "hyperbytedb_listener_points_total";
    pub const LISTENER_WRITTEN: &str = "hyperbytedb_listener_points_written_total";
    pub const LISTENER_DROPPED: &str = "hyperbytedb_listener_points_dropped_total";
    pub const LISTENER_LOSSES: &str = "hyperbytedb_listener_losses_total";
    pub const LISTENER_WAITING: &str = "hyperbytedb_listener_batches_waiting";
    pub const LISTENER_CONNECTIONS: &str = "hyperbytedb_listener_connections";
    pub const LISTENER_EVICTED: &str = "hyperbytedb_listener_connections_evicted_total";
    pub const UDP_BYTES: &str = "hyperbytedb_udp_received_bytes_total";
    pub const UDP_POINTS: &str = "hyperbytedb_udp_points_total";
    pub const UDP_DROPPED: &str = "hyperbytedb_udp_points_dropped_total";
    pub const UDP_WAITING: &str = "hyperbytedb_udp_batches_waiting";
}

/// The numbers of running and waiting query requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryLoad {
    pub running: usize,
    pub running_max: usize,
    pub waiting: usize,
}

/// The sources of these metrics.
#[derive(Clone)]
pub struct MetricSources {
    pub engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    /// Returns the current load of queries.
    pub query_load: Arc<dyn Fn() -> QueryLoad + Send + Sync>,
    /// Returns the state of the Iceberg export, if there is one.
    pub iceberg: Arc<dyn Fn() -> Option<IcebergMetrics> + Send + Sync>,
    pub statements: Arc<StatementRecorder>,
    pub statistics: Arc<Statistics>,
    pub diagnostics: Arc<Diagnostics>,
    pub node_id: u64,
    /// The directories whose disks are measured, with their labels.
    pub disks: [(&'static str, PathBuf); 3],
    /// The minimum free space on these disks in bytes.
    pub disk_free_bytes_min: u64,
}

/// Serves Prometheus scrapes.
#[derive(Clone)]
pub struct ScrapeHandler {
    handle: PrometheusHandle,
    sources: MetricSources,
}

impl ScrapeHandler {
    #[must_use]
    pub fn new(handle: PrometheusHandle, sources: MetricSources) -> Self {
        Self { handle, sources }
    }

    /// All metrics in Prometheus' text format, version 0.0.4. Needs no permit and no other thread, and waits for locks
    /// for a few milliseconds at most.
    #[must_use]
    pub fn render(&self) -> String {
        let sources = &self.sources;
        update_process_metrics(sources);
        update_counters(&sources.statistics);
        update_engine_metrics(&sources.engine.status());
        let has_lost_entries = sources.engine.corrupt_wal_copy().is_some()
            || sources.engine.missing_wal_file().is_some();
        set_gauge(names::WAL_CORRUPT, u64::from(has_lost_entries));
        update_query_metrics(sources);
        if let Some(cluster) = &sources.cluster {
            update_cluster_metrics(cluster);
        }
        if let Some(iceberg) = (sources.iceberg)() {
            iceberg.publish();
        }
        self.handle.render()
    }
}

fn update_process_metrics(sources: &MetricSources) {
    let labels = [
        ("version", env!("CARGO_PKG_VERSION").to_string()),
        ("node_id", sources.node_id.to_string()),
    ];
    gauge!(names::INFO, &labels).set(1.0);
    set_gauge(names::UPTIME, sources.diagnostics.uptime_seconds());
    set_gauge(names::RESIDENT_BYTES, resident_bytes());
    for (disk, directory) in &sources.disks {
        // If a directory is gone, its last value stays. Failing writes reveal the problem.
        if let Ok(stats) = rustix::fs::statvfs(directory) {
            let free = stats.f_bavail.saturating_mul(stats.f_frsize);
            gauge!(names::DISK_FREE, "disk" => *disk).set(free as f64);
        }
    }
    set_gauge(names::DISK_FREE_MIN, sources.disk_free_bytes_min);
}

fn update_counters(stats: &Statistics) {
    for (name, value) in [
        (names::WRITE_REQUESTS, &stats.write_requests),
        (names::WRITE_ERRORS, &stats.writes_failed),
        (names::POINTS, &stats.points_written),
        (names::POINTS_DROPPED, &stats.points_dropped),
        (names::PROMETHEUS_WRITES, &stats.prometheus_writes),
        (names::PROMETHEUS_READS, &stats.prometheus_reads),
        (names::QUERY_REQUESTS, &stats.query_requests),
        (names::CQ_ERRORS, &stats.continuous_failed),
        (names::CQ_SKIPPED, &stats.continuous_skipped),
        (names::TASK_RUNS, &stats.tasks.runs),
        (names::TASK_ERRORS, &stats.tasks.failed),
        (names::TASK_SKIPPED, &stats.tasks.skipped),
        (names::STREAM_SENT, &stats.streams.sent),
        (names::STREAM_REFUSED, &stats.streams.refused),
        (names::STREAM_EXPIRED, &stats.streams.expired),
        (
            names::SUBSCRIPTION_POINTS,
            &stats.subscriptions.points_written,
        ),
        (names::SUBSCRIPTION_LOST, &stats.subscriptions.points_lost),
        (names::SUBSCRIPTION_FAILURES, &stats.subscriptions.failures),
    ] {
        counter!(name).absolute(value.get());
    }
    for (result, value) in [
        ("delivered", &stats.tasks.requests_delivered),
        ("rejected", &stats.tasks.requests_rejected),
        ("failed", &stats.tasks.requests_failed),
        ("stale", &stats.tasks.requests_stale),
    ] {
        counter!(names::NOTIFICATIONS, "result" => result).absolute(value.get());
    }
    let runs = stats.continuous_succeeded.get() + stats.continuous_failed.get();
    counter!(names::CQ_RUNS).absolute(runs);
    set_gauge(names::CQ_RUNNING, stats.continuous_running.get());
    set_gauge(names::CQ_FAILING, stats.continuous_failing.get());
    set_gauge(names::CQ_OUTDATED, stats.continuous_outdated.get());
    set_gauge(names::TASKS_OUTDATED, stats.tasks.outdated.get());
    gauge!(names::CQ_LAG).set(stats.continuous_lag_ns.get() as f64 / 1e9);
    set_gauge(names::TASKS_FAILING, stats.tasks.failing.get());
    gauge!(names::STREAM_LAG).set(stats.streams.lag_ns.get() as f64 / 1e9);
    gauge!(names::TASK_LAG).set(stats.tasks.lag_ns.get() as f64 / 1e9);

    let listeners = stats.listeners();
    let repaired_by_listeners: u64 = listeners
        .iter()
        .map(|listener| listener.lines_repaired.get())
        .sum();
    counter!(names::LINES_REPAIRED).absolute(stats.lines_repaired.get() + repaired_by_listeners);
    update_listener_metrics(&listeners);
}

fn update_listener_metrics(listeners: &[Arc<ListenerStatistics>]) {
    for listener in listeners {
        let labels = [
            ("protocol", listener.protocol.name().to_string()),
            ("address", listener.url()),
        ];
        for (name, value) in [
            (names::LISTENER_BYTES, &listener.bytes_received),
            (names::LISTENER_REJECTED, &listener.parse_failed),
            (names::LISTENER_POINTS, &listener.points_received),
            (names::LISTENER_WRITTEN, &listener.points_written),
            (names::LISTENER_DROPPED, &listener.points_dropped),
            (names::LISTENER_LOSSES, &listener.losses),
            (names::LISTENER_EVICTED, &listener.connections_evicted),
        ] {
            counter!(name, &labels).absolute(value.get());
        }
        for (name, value) in [
            (names::LISTENER_WAITING, &listener.batches_waiting),
            (names::LISTENER_CONNECTIONS, &listener.connections_open),
        ] {
            gauge!(name, &labels).set(value.get() as f64);
        }
    }
    let udp_sum = |counter: fn(&ListenerStatistics) -> &Counter| {
        let all = listeners.iter();
        let udp = all.filter(|listener| listener.protocol == ListenerProtocol::LineProtocol);
        udp.map(|listener| counter(listener).get()).sum()
    };
    counter!(names::UDP_BYTES).absolute(udp_sum(|udp| &udp.bytes_received));
    counter!(names::UDP_POINTS).absolute(udp_sum(|udp| &udp.points_received));
    counter!(names::UDP_DROPPED).absolute(udp_sum(|udp| &udp.points_dropped));
    set_gauge(names::UDP_WAITING, udp_sum(|udp| &udp.batches_waiting));
}

fn update_engine_metrics(status: &EngineStatus) {
    set_gauge(
        names::HEALTHY,
        u64::from(!status.flush_failed && !status.store_failed),
    );

    set_gauge(names::MEMTABLE_BYTES, status.unflushed_bytes as u64);
    set_gauge(names::MEMTABLE_BYTES_MAX, status.unflushed_bytes_max as u64);
    set_gauge(names::COMMITS_WAITING, status.commits_waiting as u64);
    set_gauge(
        names::COMMITS_WAITING_MAX,
        status.commits_waiting_max as u64,
    );
    set_gauge(names::FLUSHING, u64::from(status.flushing));
    set_gauge(
        names::COMPACTIONS_RUNNING,
        status.running_compactions as u64,
    );

    set_gauge(names::FILES_CORRUPT, status.corrupt_files as u64);
    set_gauge(names::WAL_ENTRIES_LOST, status.wal_entries_lost);
    set_gauge(names::FILES_ORPHANED, status.orphaned_files as u64);
    set_gauge(names::CLOCK_SUSPECT, u64::from(status.clock_suspect));
    set_gauge(names::SERIES_MAX, status.series_max as u64);
    set_gauge(names::SERIES_BYTES, status.series_memory.bytes as u64);
    set_gauge(
        names::SERIES_BYTES_MAX,
        status.series_memory.bytes_max as u64,
    );

    set_gauge(names::FOOTERS, status.cached_footers as u64);
    set_gauge(names::FOOTER_BYTES_MAX, status.footer_bytes_max as u64);
    set_gauge(names::FOOTER_BYTES, status.footer_bytes as u64);
    set_gauge(
        names::SUMMARY_CACHE_BYTES_MAX,
        status.summary_cache_bytes_max as u64,
    );
    set_gauge(names::SUMMARY_CACHE_BYTES, status.summary_cache_bytes);

    let pages = status.page_cache;
    set_gauge(names::PAGE_BYTES_MAX, pages.bytes_max);
    set_gauge(names::PAGE_BYTES, pages.bytes);
    counter!(names::PAGE_HITS).absolute(pages.hits);
    counter!(names::PAGE_MISSES).absolute(pages.misses);

    if let Some(positions) = status.positions {
        set_gauge(names::WAL_LAST_SEQUENCE, positions.visible);
        set_gauge(names::WAL_FLUSHED_SEQUENCE, positions.flushed);
        let backlog = positions.visible.saturating_sub(positions.flushed);
        set_gauge(names::WAL_BACKLOG, backlog);
    }

    if let Some(contents) = &status.content_stats {
        update_data_metrics(contents);
    }
}

fn update_data_metrics(contents: &ContentStats) {
    set_gauge(names::DATABASES, contents.databases as u64);
    set_gauge(names::MEASUREMENTS, contents.measurements as u64);
    set_gauge(names::SERIES, contents.series);
    set_gauge(
        names::LARGEST_DATABASE_SERIES,
        contents.max_series_per_database,
    );
    set_gauge(names::FILES, contents.files);
    set_gauge(names::FILE_BYTES, contents.file_bytes);
    set_gauge(
        names::COMPACTIONS_FAILING,
        contents.tables_failing_compaction,
    );
    set_gauge(names::SUMMARY_BYTES, contents.summary_bytes);
    set_gauge(names::SUMMARY_PENDING_FILES, contents.summary_pending_files);
    set_gauge(names::TOMBSTONES, contents.tombstones);
    set_gauge(names::TOMBSTONE_FILES, contents.tombstone_files);
    set_gauge(names::TOMBSTONE_BYTES, contents.tombstone_file_bytes);
}

fn update_cluster_metrics(cluster: &Cluster) {
    let current = cluster.member_state();
    for state in MemberState::ALL {
        gauge!(names::MEMBER_STATE, "state" => state.name()).set(u8::from(state == current));
    }
    let is_unconfirmed = cluster.unconfirmed_warning().is_some();
    set_gauge(names::CLUSTER_UNCONFIRMED, u64::from(is_unconfirmed));
    let incomplete_count = cluster.engine.incomplete_tables().len();
    set_gauge(names::TABLES_INCOMPLETE, incomplete_count as u64);
    set_gauge(
        names::LOSS_WARNINGS,
        cluster.engine.loss_warnings().len() as u64,
    );
}

fn update_query_metrics(sources: &MetricSources) {
    let load = (sources.query_load)();
    set_gauge(names::QUERIES_RUNNING, load.running as u64);
    set_gauge(names::QUERIES_MAX, load.running_max as u64);
    set_gauge(names::QUERIES_WAITING, load.waiting as u64);
    let (entries, limit) = match sources.statements.entries() {
        Some(entries) => (entries.len(), entries.capacity()),
        None => (0, 0),
    };
    set_gauge(names::STATEMENTS, entries as u64);
    set_gauge(names::STATEMENTS_MAX, limit as u64);
}

fn set_gauge(name: &'static str, value: u64) {
    gauge!(name).set(value as f64);
}
