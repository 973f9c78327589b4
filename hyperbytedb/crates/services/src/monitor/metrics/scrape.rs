//! Metrics that are read at scrape time: the levels of queues, caches, pools and memory, and counters that are
//! maintained elsewhere.

use std::path::PathBuf;
use std::sync::Arc;

use chdb::Pool;
use metrics::{counter, gauge as level};
use metrics_exporter_prometheus::PrometheusHandle;
use storage::{Contents, Engine, EngineStatus};

use crate::monitor::statistics::resident_bytes;
use crate::monitor::{Diagnostics, Statistics};
use crate::statement_summary::Statements;

/// The names of the metrics that are read at scrape time.
pub(super) mod gauge {
    pub const INFO: &str = "hyperbytedb_info";
    pub const UPTIME: &str = "hyperbytedb_uptime_seconds";
    pub const RESIDENT: &str = "hyperbytedb_memory_resident_bytes";
    pub const HEALTHY: &str = "hyperbytedb_healthy";
    pub const DISK_FREE: &str = "hyperbytedb_disk_free_bytes";
    pub const DISK_FREE_MIN: &str = "hyperbytedb_disk_free_limit_bytes";
    pub const WRITE_REQUESTS: &str = "hyperbytedb_write_requests_total";
    pub const WRITE_ERRORS: &str = "hyperbytedb_write_errors_total";
    pub const POINTS: &str = "hyperbytedb_ingestion_points_total";
    pub const POINTS_DROPPED: &str = "hyperbytedb_ingestion_points_dropped_total";
    pub const PROMETHEUS_WRITES: &str = "hyperbytedb_prometheus_write_requests_total";
    pub const PROMETHEUS_READS: &str = "hyperbytedb_prometheus_read_requests_total";
    pub const WAL_LAST: &str = "hyperbytedb_wal_last_sequence";
    pub const WAL_FLUSHED: &str = "hyperbytedb_wal_flushed_sequence";
    pub const WAL_BACKLOG: &str = "hyperbytedb_wal_backlog_entries";
    pub const COMMITS_WAITING: &str = "hyperbytedb_wal_queue_entries";
    pub const COMMITS_WAITING_MAX: &str = "hyperbytedb_wal_queue_limit_entries";
    pub const MEMTABLE: &str = "hyperbytedb_memtable_bytes";
    pub const MEMTABLE_MAX: &str = "hyperbytedb_memtable_limit_bytes";
    pub const FLUSHING: &str = "hyperbytedb_flush_running";
    pub const MERGING: &str = "hyperbytedb_compaction_running";
    pub const FILES_DAMAGED: &str = "hyperbytedb_files_damaged";
    pub const LOG_ENTRIES_LOST: &str = "hyperbytedb_wal_entries_lost";
    pub const FILES_ORPHANED: &str = "hyperbytedb_files_orphaned";
    pub const CLOCK_DOUBTED: &str = "hyperbytedb_clock_doubted";
    pub const FILES: &str = "hyperbytedb_parquet_files";
    pub const FILE_BYTES: &str = "hyperbytedb_parquet_bytes";
    pub const DATABASES: &str = "hyperbytedb_databases";
    pub const MEASUREMENTS: &str = "hyperbytedb_measurements";
    pub const SERIES: &str = "hyperbytedb_series";
    pub const SERIES_OF_ONE: &str = "hyperbytedb_series_of_one_database";
    pub const SERIES_MAX: &str = "hyperbytedb_series_of_one_database_limit";
    pub const TOMBSTONES: &str = "hyperbytedb_tombstones";
    pub const TOMBSTONE_FILES: &str = "hyperbytedb_tombstone_files";
    pub const TOMBSTONE_BYTES: &str = "hyperbytedb_tombstone_file_bytes";
    pub const FOOTERS: &str = "hyperbytedb_footer_cache_entries";
    pub const FOOTER_BYTES_MAX: &str = "hyperbytedb_footer_cache_limit_bytes";
    pub const FOOTER_BYTES: &str = "hyperbytedb_footer_cache_bytes";
    pub const PAGE_BYTES: &str = "hyperbytedb_page_cache_bytes";
    pub const PAGE_BYTES_MAX: &str = "hyperbytedb_page_cache_limit_bytes";
    pub const PAGE_HITS: &str = "hyperbytedb_page_cache_hits_total";
    pub const PAGE_MISSES: &str = "hyperbytedb_page_cache_misses_total";
    pub const QUERY_REQUESTS: &str = "hyperbytedb_query_requests_total";
    pub const QUERIES_RUNNING: &str = "hyperbytedb_queries_running";
    pub const QUERIES_MAX: &str = "hyperbytedb_queries_limit";
    pub const QUERIES_WAITING: &str = "hyperbytedb_queries_waiting";
    pub const CHDB_SIZE: &str = "hyperbytedb_chdb_connections";
    pub const CHDB_BUSY: &str = "hyperbytedb_chdb_connections_busy";
    pub const CHDB_WAITING: &str = "hyperbytedb_chdb_scans_waiting";
    pub const STATEMENTS: &str = "hyperbytedb_statement_digests";
    pub const STATEMENTS_MAX: &str = "hyperbytedb_statement_digests_limit";
    pub const CQ_RUNS: &str = "hyperbytedb_cq_executions_total";
    pub const CQ_ERRORS: &str = "hyperbytedb_cq_errors_total";
    pub const CQ_SKIPPED: &str = "hyperbytedb_cq_skipped_windows_total";
    pub const CQ_RUNNING: &str = "hyperbytedb_cq_running";
    pub const CQ_LAG: &str = "hyperbytedb_cq_lag_seconds";
    pub const SUBSCRIPTION_POINTS: &str = "hyperbytedb_subscription_points_total";
    pub const SUBSCRIPTION_LOST: &str = "hyperbytedb_subscription_points_lost_total";
    pub const SUBSCRIPTION_FAILURES: &str = "hyperbytedb_subscription_failures_total";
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
pub struct Sources {
    pub engine: Arc<Engine>,
    pub pool: Arc<Pool>,
    /// Returns the current load of queries.
    pub query_load: Arc<dyn Fn() -> QueryLoad + Send + Sync>,
    pub statements: Arc<Statements>,
    pub statistics: Arc<Statistics>,
    pub diagnostics: Arc<Diagnostics>,
    pub node_id: u64,
    /// The directories whose disks are measured, with their labels.
    pub disks: [(&'static str, PathBuf); 3],
    /// The minimum free space on these disks in bytes.
    pub disk_free_bytes_min: u64,
}

/// Answers scrapes.
#[derive(Clone)]
pub struct Scrape {
    handle: PrometheusHandle,
    sources: Sources,
}

impl Scrape {
    #[must_use]
    pub fn new(handle: PrometheusHandle, sources: Sources) -> Self {
        Self { handle, sources }
    }

    /// All metrics in Prometheus' text format, version 0.0.4. Needs no permit and no other thread, and waits for locks
    /// for a few milliseconds at most.
    #[must_use]
    pub fn text(&self) -> String {
        let sources = &self.sources;
        process(sources);
        counters(&sources.statistics);
        engine(&sources.engine.status());
        queries(sources);
        self.handle.render()
    }
}

fn process(sources: &Sources) {
    let labels = [
        ("version", env!("CARGO_PKG_VERSION").to_string()),
        ("node_id", sources.node_id.to_string()),
    ];
    level!(gauge::INFO, &labels).set(1.0);
    set(gauge::UPTIME, sources.diagnostics.uptime_seconds());
    set(gauge::RESIDENT, resident_bytes());
    for (disk, directory) in &sources.disks {
        // If a directory is gone, its last value stays. Failing writes reveal the problem.
        if let Ok(found) = rustix::fs::statvfs(directory) {
            let free = found.f_bavail.saturating_mul(found.f_frsize);
            level!(gauge::DISK_FREE, "disk" => *disk).set(free as f64);
        }
    }
    set(gauge::DISK_FREE_MIN, sources.disk_free_bytes_min);
}

fn counters(s: &Statistics) {
    for (name, value) in [
        (gauge::WRITE_REQUESTS, &s.write_requests),
        (gauge::WRITE_ERRORS, &s.writes_failed),
        (gauge::POINTS, &s.points_written),
        (gauge::POINTS_DROPPED, &s.points_dropped),
        (gauge::PROMETHEUS_WRITES, &s.prometheus_writes),
        (gauge::PROMETHEUS_READS, &s.prometheus_reads),
        (gauge::QUERY_REQUESTS, &s.query_requests),
        (gauge::CQ_ERRORS, &s.continuous_failed),
        (gauge::CQ_SKIPPED, &s.continuous_skipped),
        (gauge::SUBSCRIPTION_POINTS, &s.subscriptions.points_written),
        (gauge::SUBSCRIPTION_LOST, &s.subscriptions.points_lost),
        (gauge::SUBSCRIPTION_FAILURES, &s.subscriptions.failures),
        (gauge::UDP_BYTES, &s.udp.bytes_received),
        (gauge::UDP_POINTS, &s.udp.points_received),
        (gauge::UDP_DROPPED, &s.udp.points_dropped),
    ] {
        counter!(name).absolute(value.get());
    }
    let runs = s.continuous_succeeded.get() + s.continuous_failed.get();
    counter!(gauge::CQ_RUNS).absolute(runs);
    set(gauge::CQ_RUNNING, s.continuous_running.get());
    level!(gauge::CQ_LAG).set(s.continuous_lag_ns.get() as f64 / 1e9);
    set(gauge::UDP_WAITING, s.udp.batches_waiting.get());
}

fn engine(status: &EngineStatus) {
    set(gauge::HEALTHY, u64::from(!status.flush_failed));
    set(gauge::MEMTABLE, status.unflushed_bytes as u64);
    set(gauge::MEMTABLE_MAX, status.unflushed_bytes_max as u64);
    set(gauge::COMMITS_WAITING, status.commits_waiting as u64);
    set(
        gauge::COMMITS_WAITING_MAX,
        status.commits_waiting_max as u64,
    );
    set(gauge::FLUSHING, u64::from(status.flushing));
    set(gauge::MERGING, status.merging as u64);
    set(gauge::FILES_DAMAGED, status.files_damaged as u64);
    set(gauge::LOG_ENTRIES_LOST, status.log_entries_lost);
    set(gauge::FILES_ORPHANED, status.files_orphaned as u64);
    set(gauge::CLOCK_DOUBTED, u64::from(status.clock_doubted));
    set(gauge::SERIES_MAX, status.series_max as u64);
    set(gauge::FOOTERS, status.footers as u64);
    set(gauge::FOOTER_BYTES_MAX, status.footer_bytes_max as u64);
    set(gauge::FOOTER_BYTES, status.footer_bytes as u64);
    let pages = status.page_cache;
    set(gauge::PAGE_BYTES_MAX, pages.bytes_max);
    set(gauge::PAGE_BYTES, pages.bytes);
    counter!(gauge::PAGE_HITS).absolute(pages.hits);
    counter!(gauge::PAGE_MISSES).absolute(pages.misses);
    if let Some(positions) = status.positions {
        set(gauge::WAL_LAST, positions.visible);
        set(gauge::WAL_FLUSHED, positions.flushed);
        let backlog = positions.visible.saturating_sub(positions.flushed);
        set(gauge::WAL_BACKLOG, backlog);
    }
    if let Some(contents) = &status.contents {
        held(contents);
    }
}

fn held(contents: &Contents) {
    set(gauge::DATABASES, contents.databases as u64);
    set(gauge::MEASUREMENTS, contents.measurements as u64);
    set(gauge::SERIES, contents.series);
    set(gauge::SERIES_OF_ONE, contents.series_of_one_database);
    set(gauge::FILES, contents.files);
    set(gauge::FILE_BYTES, contents.file_bytes);
    set(gauge::TOMBSTONES, contents.tombstones);
    set(gauge::TOMBSTONE_FILES, contents.tombstone_files);
    set(gauge::TOMBSTONE_BYTES, contents.tombstone_file_bytes);
}

fn queries(sources: &Sources) {
    let load = (sources.query_load)();
    set(gauge::QUERIES_RUNNING, load.running as u64);
    set(gauge::QUERIES_MAX, load.running_max as u64);
    set(gauge::QUERIES_WAITING, load.waiting as u64);
    let pool = sources.pool.status();
    set(gauge::CHDB_SIZE, pool.connections as u64);
    set(gauge::CHDB_BUSY, pool.busy as u64);
    set(gauge::CHDB_WAITING, pool.waiting as u64);
    let (entries, limit) = match sources.statements.entries() {
        Some(entries) => (entries.len(), entries.len_max()),
        None => (0, 0),
    };
    set(gauge::STATEMENTS, entries as u64);
    set(gauge::STATEMENTS_MAX, limit as u64);
}

fn set(name: &'static str, value: u64) {
    level!(name).set(value as f64);
}
