//! Every metric: name, kind, labels and meaning.

use std::fmt::Write;

use http_server::layers::names as layers;
use http_server::server;
use storage::metrics as engine;

use super::scrape::names;
use super::{CLIENT_WRITES, WRITE_BYTES, WRITE_REFUSALS, WRITE_SECONDS, iceberg};
use crate::statement_summary::metrics as summary;

/// The type of a metric. `Histogram` holds the upper bounds of its buckets.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum MetricKind {
    Counter,
    Gauge,
    Histogram(&'static [f64]),
}

#[derive(Debug, Clone, Copy)]
pub struct Metric {
    pub name: &'static str,
    pub kind: MetricKind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

/// Buckets for the duration of requests and statements.
const REQUEST_SECONDS_BUCKETS: &[f64] = &[
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0,
];
/// Buckets for the duration of an fsync.
const SYNC_SECONDS_BUCKETS: &[f64] = &[
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0,
];
/// Buckets for the duration of background work.
const BACKGROUND_SECONDS_BUCKETS: &[f64] = &[
    0.01, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0,
];
const BYTES_BUCKETS: &[f64] = &[
    100.0, 1e3, 1e4, 5e4, 1e5, 2.5e5, 5e5, 1e6, 2.5e6, 5e6, 1e7, 2.5e7,
];
const ENTRIES_BUCKETS: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];

const LISTENER_LABELS: &[&str] = &["protocol", "address"];

pub(super) const fn counter(name: &'static str, help: &'static str) -> Metric {
    metric(name, MetricKind::Counter, &[], help)
}

pub(super) const fn gauge(name: &'static str, help: &'static str) -> Metric {
    metric(name, MetricKind::Gauge, &[], help)
}

const fn metric(
    name: &'static str,
    kind: MetricKind,
    labels: &'static [&'static str],
    help: &'static str,
) -> Metric {
    Metric {
        name,
        kind,
        labels,
        help,
    }
}

/// All metrics, in the order of the documentation.
pub fn all_metrics() -> impl Iterator<Item = &'static Metric> {
    METRICS.iter().chain(iceberg::METRICS)
}

const METRICS: &[Metric] = &[
    metric(
        names::INFO,
        MetricKind::Gauge,
        &["version", "node_id"],
        "Always 1. The labels contain the version and the node ID.",
    ),
    gauge(names::UPTIME, "Seconds since the process started."),
    gauge(
        names::RESIDENT_BYTES,
        "Resident memory of the process in bytes.",
    ),
    gauge(
        names::HEALTHY,
        "1 if the node is healthy, 0 if its most recent flush failed, or its WAL or catalog takes no writes.",
    ),
    metric(
        names::DISK_FREE,
        MetricKind::Gauge,
        &["disk"],
        "Free disk space in bytes. The `disk` label is `data`, `wal` or `meta`, for the disk that contains \
         `storage.data_dir`, `storage.wal_dir` or `storage.meta_dir`.",
    ),
    gauge(
        names::DISK_FREE_MIN,
        "Free disk space in bytes below which writes are rejected (`storage.disk_min_free_mb`).",
    ),
    gauge(
        server::CERTIFICATE_EXPIRY,
        "Expiry time of the certificate in `server.tls_cert_path`, as a Unix timestamp in seconds. 0 if TLS is off.",
    ),
    gauge(
        server::LAST_BACKUP_TIME,
        "Time of the last completed backup, as a Unix timestamp in seconds. 0 if no backup has completed since the \
         process started.",
    ),
    metric(
        layers::HTTP_REQUESTS,
        MetricKind::Counter,
        &["route", "method", "status"],
        "Completed HTTP requests. The `route` label is the path, or `other` for an unknown path. The `status` label is \
         the status class, such as `2xx`, `4xx` or `5xx`. Statements on the ClickHouse port count as `/api/v1/sql`.",
    ),
    metric(
        layers::HTTP_SECONDS,
        MetricKind::Histogram(REQUEST_SECONDS_BUCKETS),
        &["route"],
        "Seconds from the arrival of a request until its response headers are sent. Excludes the time to stream a \
         large result.",
    ),
    gauge(layers::HTTP_IN_FLIGHT, "HTTP requests in progress."),
    gauge(
        layers::HTTP_REQUESTS_LIMIT,
        "Maximum number of concurrent HTTP requests. Applies separately to writes and to all other requests.",
    ),
    gauge(
        layers::HTTP_WAITING,
        "HTTP requests queued because the concurrency limit is reached.",
    ),
    counter(
        layers::ACCESS_LOG_DROPPED,
        "Lines of the access log that were lost because its disk was too slow or full.",
    ),
    metric(
        layers::HTTP_REJECTED,
        MetricKind::Counter,
        &["reason"],
        "Requests rejected by a limit or a check before they had any effect. The `reason` label is `credentials`, \
         `privileges`, `origin`, `rate_limit`, `overloaded`, `body_too_large`, `body_too_slow`, `body_memory`, \
         `body_broken`, `head` or `head_too_slow`. Requests that timed out are also counted, under `timeout`, although \
         they may have taken effect.",
    ),
    gauge(layers::BODY_BYTES, "Bytes of request bodies in memory."),
    gauge(
        layers::BODY_LIMIT_BYTES,
        "Maximum bytes of request bodies in memory.",
    ),
    gauge(server::CONNECTIONS, "Open connections."),
    gauge(
        server::CONNECTIONS_MAX,
        "Maximum number of open connections.",
    ),
    counter(
        names::WRITE_REQUESTS,
        "Requests to /write and /api/v2/write.",
    ),
    counter(names::WRITE_ERRORS, "Writes that failed completely."),
    counter(
        CLIENT_WRITES,
        "Writes of clients that got a response, except imports.",
    ),
    metric(
        WRITE_REFUSALS,
        MetricKind::Counter,
        &["cause"],
        "Writes of clients that got an error status. The `cause` label is `server` for 5xx and `client` for 4xx. It is \
         `unsupported_values` if the node has stored a Prometheus remote write 2.0 except for values that it never \
         stores, such as exemplars. Some clients send credentials only after a 401. A 401 for a request with a known length \
         and no credentials therefore counts only if the client does not repeat the request with credentials within \
         ten seconds.",
    ),
    counter(names::POINTS, "Points stored."),
    counter(
        names::POINTS_DROPPED,
        "Points rejected because they are outside their retention policy, have a field type conflict, or exceed \
         a limit.",
    ),
    counter(
        names::LINES_REPAIRED,
        "Lines whose strings got U+FFFD for bytes that are not UTF-8.",
    ),
    counter(
        engine::WRITES_REJECTED,
        "Writes rejected with 503 because the memtables could not be flushed fast enough.",
    ),
    metric(
        WRITE_BYTES,
        MetricKind::Histogram(BYTES_BUCKETS),
        &[],
        "Uncompressed size of a write request's body in bytes.",
    ),
    metric(
        WRITE_SECONDS,
        MetricKind::Histogram(REQUEST_SECONDS_BUCKETS),
        &[],
        "Duration of a write in seconds: the time to decode it, wait for the WAL, and make its points visible to \
         queries.",
    ),
    counter(
        names::PROMETHEUS_WRITES,
        "Requests to /api/v1/prom/write and /prometheus/DB/api/v1/write.",
    ),
    counter(names::PROMETHEUS_READS, "Requests to /api/v1/prom/read."),
    counter(
        engine::WAL_APPENDS,
        "Entries appended to the WAL, one per write.",
    ),
    counter(engine::WAL_BYTES, "Bytes appended to the WAL."),
    counter(
        engine::WAL_ERRORS,
        "Failed group commits. Their writes got an error, but may have been stored.",
    ),
    metric(
        engine::WAL_COMMIT_SECONDS,
        MetricKind::Histogram(SYNC_SECONDS_BUCKETS),
        &[],
        "Duration of a group commit in seconds. Covers the append to the WAL, plus the fsync if `wal.sync` is \
         `always`.",
    ),
    metric(
        engine::WAL_COMMIT_ENTRIES,
        MetricKind::Histogram(ENTRIES_BUCKETS),
        &[],
        "Writes per group commit.",
    ),
    gauge(
        names::WAL_LAST_SEQUENCE,
        "Sequence number of the last WAL entry. Its points are visible to queries.",
    ),
    gauge(
        names::WAL_FLUSHED_SEQUENCE,
        "Sequence number of the last WAL entry that is completely flushed to data files.",
    ),
    gauge(
        names::WAL_BACKLOG,
        "WAL entries that a restart would replay.",
    ),
    gauge(names::COMMITS_WAITING, "Writes waiting for the WAL."),
    gauge(
        names::COMMITS_WAITING_MAX,
        "Maximum number of writes that can wait for the WAL.",
    ),
    gauge(
        names::MEMTABLE_BYTES,
        "Size of the memtables (unflushed points) in bytes.",
    ),
    gauge(
        names::MEMTABLE_BYTES_MAX,
        "Memtable size in bytes at which writes stall and then fail with 503 (`storage.cache_max_memory_mb`).",
    ),
    counter(
        engine::FLUSH_RUNS,
        "Flushes of the memtables to data files.",
    ),
    counter(
        engine::FLUSH_ERRORS,
        "Failed flushes. They are retried, and no data is lost.",
    ),
    metric(
        engine::FLUSH_SECONDS,
        MetricKind::Histogram(BACKGROUND_SECONDS_BUCKETS),
        &[],
        "Duration of a flush in seconds.",
    ),
    counter(
        engine::FLUSH_POINTS,
        "Points flushed to data files. Points with the same series and timestamp are merged first and count once.",
    ),
    gauge(names::FLUSHING, "1 while a flush is running."),
    counter(
        engine::VERSIONS_BEYOND_CLOCK,
        "Writes replicated from a peer whose clock is too far ahead of the cluster time.",
    ),
    counter(
        engine::POINTS_NEWER_THAN_DROP,
        "Points that a drop of a database or policy removed on this node, although they were written after the drop \
         was issued. A lower bound.",
    ),
    counter(engine::FILES_WRITTEN, "Parquet files written."),
    counter(
        engine::FILE_BYTES_WRITTEN,
        "Bytes of Parquet files written.",
    ),
    metric(
        engine::COMPACTION_RUNS,
        MetricKind::Counter,
        &["kind"],
        "Compactions, by `kind`. `tier` merges similarly sized files of a day that is still receiving writes. `settle` \
         merges all files of a day once its writes have stopped. `absorb` merges late points into existing files. \
         `widen` combines days that contain little data. `split` divides a file into files with shorter time ranges. \
         `clean` removes deleted points.",
    ),
    counter(
        engine::COMPACTION_ERRORS,
        "Failed compactions. They are retried, and the files stay unchanged.",
    ),
    metric(
        engine::COMPACTION_SECONDS,
        MetricKind::Histogram(BACKGROUND_SECONDS_BUCKETS),
        &[],
        "Duration of a compaction in seconds.",
    ),
    counter(engine::COMPACTION_ROWS, "Rows written by compactions."),
    counter(
        engine::COMPACTION_BYTES_READ,
        "Bytes of input files read by compactions.",
    ),
    counter(
        engine::COMPACTION_BYTES_WRITTEN,
        "Bytes of output files written by compactions.",
    ),
    counter(engine::COMPACTION_FILES, "Files merged by compactions."),
    gauge(
        engine::COMPACTION_DEBT,
        "Data files that wait for compaction. The goal is one file for each measurement and day, or for a longer time \
         range if there are few points, so a day with five files counts as four. A day with many points may keep \
         several files. Tiny files do not count while compaction waits for more of them.",
    ),
    gauge(names::COMPACTIONS_RUNNING, "Compactions in progress."),
    gauge(
        names::COMPACTIONS_FAILING,
        "Tables whose last compaction failed, other than for an unreadable file.",
    ),
    gauge(
        names::FILES_CORRUPT,
        "Data files that are corrupt or missing, or that compaction skips as unreadable. Their paths are logged.",
    ),
    metric(
        names::MEMBER_STATE,
        MetricKind::Gauge,
        &["state"],
        "In a cluster: 1 for this node's [member state](../cluster/clustering.md#member-states), and 0 for the others.",
    ),
    gauge(
        names::CLUSTER_UNCONFIRMED,
        "In a cluster: 1 while a configured node has not been seen since the cluster was founded.",
    ),
    gauge(
        names::TABLES_INCOMPLETE,
        "In a cluster: tables that cannot be read until the points of a lost file have been fetched from another node.",
    ),
    gauge(
        names::LOSS_WARNINGS,
        "In a cluster: tables that may lack points which only a damaged node had, until an operator accepts the loss.",
    ),
    gauge(
        names::WAL_CORRUPT,
        "1 while `/health` reports a corrupt or missing WAL.",
    ),
    gauge(
        names::WAL_ENTRIES_LOST,
        "WAL entries lost to corruption at the last startup.",
    ),
    gauge(
        names::FILES_ORPHANED,
        "Data files that are not in the catalog. Duplicate files, whose points the node is known to have, are removed \
         after three days. The node never removes the others.",
    ),
    counter(
        engine::FILES_QUARANTINED,
        "Corrupt files that were quarantined. Anti-entropy restores their points from peers.",
    ),
    counter(
        engine::SCRUB_BYTES,
        "Bytes verified by the scrub, which checks each data file against its checksums once a week.",
    ),
    counter(
        engine::FILES_CORRUPT,
        "Corrupt or missing files detected at startup or by any reader, such as a query, a backup or the scrub.",
    ),
    counter(
        engine::RETENTION_FILES,
        "Files removed because all their points had expired.",
    ),
    counter(
        engine::RETENTION_BYTES,
        "Bytes of files removed because all their points had expired.",
    ),
    gauge(
        names::CLOCK_SUSPECT,
        "1 while retention enforcement is paused because the wall clock is far ahead of the expected time.",
    ),
    counter(
        mirror::BYTES_SENT,
        "Bytes of files uploaded to the S3 bucket when `storage.backend` is `s3`.",
    ),
    counter(
        mirror::BYTES_READ,
        "Bytes read from the S3 bucket for files that were evicted from the local disk.",
    ),
    counter(
        mirror::FAILURES,
        "Failed attempts to update the S3 bucket. They are retried until they succeed.",
    ),
    gauge(
        mirror::FILES_WAITING,
        "Files waiting to be uploaded to the S3 bucket. After a start, all files count until the node has listed the \
         S3 bucket.",
    ),
    gauge(
        mirror::BYTES_WAITING,
        "Bytes of files waiting to be uploaded to the S3 bucket.",
    ),
    gauge(names::FILES, "Data files (Parquet)."),
    gauge(names::FILE_BYTES, "Total size of the data files in bytes."),
    gauge(names::DATABASES, "Databases."),
    gauge(
        names::MEASUREMENTS,
        "Number of measurements. A measurement counts once for each retention policy in which it has points.",
    ),
    gauge(
        names::SERIES,
        "Number of series. A series counts once for each retention policy in which it has points.",
    ),
    gauge(
        names::LARGEST_DATABASE_SERIES,
        "Number of series in the database with the highest cardinality.",
    ),
    gauge(
        names::SERIES_MAX,
        "Maximum number of series in a database (`cardinality.max_series_per_database`). 0 = no limit.",
    ),
    gauge(
        names::SERIES_BYTES,
        "Estimated memory of the series of all databases in bytes.",
    ),
    gauge(
        names::SERIES_BYTES_MAX,
        "Memory of the series at which new ones are rejected (`cardinality.series_memory_max_mb`). 0 = no limit.",
    ),
    gauge(
        names::TOMBSTONES,
        "Number of tombstones. Each one records a delete whose points queries still have to filter out.",
    ),
    gauge(
        names::TOMBSTONE_FILES,
        "Files that may contain deleted points. Compactions remove these points.",
    ),
    gauge(
        names::TOMBSTONE_BYTES,
        "Bytes of files that may contain deleted points.",
    ),
    gauge(
        names::SUMMARY_BYTES,
        "Size of the summaries of data files in bytes.",
    ),
    gauge(
        names::SUMMARY_PENDING_FILES,
        "Data files that are large enough for a summary and do not have one yet.",
    ),
    gauge(names::FOOTERS, "Parquet footers in the cache."),
    gauge(
        names::FOOTER_BYTES_MAX,
        "Maximum size of the footer cache in bytes (`query.footer_cache_mb`).",
    ),
    gauge(
        names::FOOTER_BYTES,
        "Approximate size of the footer cache in bytes.",
    ),
    counter(
        engine::FOOTER_CACHE_MISSES,
        "Footers and summary indexes that had to be read into their caches.",
    ),
    gauge(
        names::SUMMARY_CACHE_BYTES_MAX,
        "Maximum size of the cache of summary indexes in bytes (a quarter of `query.footer_cache_mb`).",
    ),
    gauge(
        names::SUMMARY_CACHE_BYTES,
        "Approximate size of the cache of summary indexes in bytes.",
    ),
    gauge(
        names::PAGE_BYTES_MAX,
        "Maximum size of the page cache in bytes (`query.page_cache_mb`).",
    ),
    gauge(names::PAGE_BYTES, "Size of the page cache in bytes."),
    counter(names::PAGE_HITS, "Page cache hits."),
    counter(
        names::PAGE_MISSES,
        "Page cache misses: pages that queries had to read from files.",
    ),
    counter(
        names::QUERY_REQUESTS,
        "Requests to /query and /api/v2/query.",
    ),
    metric(
        summary::QUERIES,
        MetricKind::Counter,
        &["statement"],
        "Statements executed. The `statement` label is the statement type, such as `select` or `show_tag_values`.",
    ),
    metric(
        summary::QUERY_ERRORS,
        MetricKind::Counter,
        &["statement"],
        "Statements that failed. The `statement` label is the statement type, or `invalid` if the statement could not \
         be parsed.",
    ),
    metric(
        summary::QUERY_SECONDS,
        MetricKind::Histogram(REQUEST_SECONDS_BUCKETS),
        &["statement"],
        "Duration of a statement in seconds, measured until its last row is encoded.",
    ),
    counter(summary::QUERY_ROWS, "Rows returned by statements."),
    counter(
        summary::QUERY_BYTES,
        "Bytes of decoded columns that statements have read.",
    ),
    gauge(names::QUERIES_RUNNING, "Query requests in progress."),
    gauge(
        names::QUERIES_MAX,
        "Maximum number of concurrent query requests (`server.max_concurrent_queries`).",
    ),
    gauge(names::QUERIES_WAITING, "Query requests waiting to execute."),
    gauge(
        sql::metrics::PROCESSES,
        "SQL engine processes, busy or idle (at most `sql.processes_max`).",
    ),
    gauge(
        sql::metrics::STATEMENTS_WAITING,
        "SQL statements waiting for an engine process.",
    ),
    counter(sql::metrics::ENGINE_STARTS, "SQL engine processes started."),
    counter(
        sql::metrics::ENGINE_FAILURES,
        "SQL statements that failed because their engine process died or was stopped.",
    ),
    gauge(names::STATEMENTS, "Entries in the statement summary."),
    gauge(
        names::STATEMENTS_MAX,
        "Maximum number of entries in the statement summary (`statement_summary.max_entries`).",
    ),
    counter(names::CQ_RUNS, "Runs of continuous queries."),
    counter(names::CQ_ERRORS, "Failed runs of continuous queries."),
    counter(
        names::CQ_SKIPPED,
        "Time intervals skipped by continuous queries. An interval is skipped if its points have expired.",
    ),
    gauge(names::CQ_RUNNING, "Continuous queries in progress."),
    gauge(
        names::CQ_FAILING,
        "Continuous queries whose last run failed. 0 on a node that runs none.",
    ),
    gauge(
        names::CQ_OUTDATED,
        "Continuous queries with [outdated results](continuous-queries.md#outdated-results).",
    ),
    gauge(
        names::CQ_LAG,
        "How far continuous queries are behind: the seconds since the end of the oldest uncomputed interval. 0 on a \
         node that runs no continuous queries.",
    ),
    counter(names::TASK_RUNS, "Runs of Flux tasks."),
    counter(names::TASK_ERRORS, "Failed runs of Flux tasks."),
    metric(
        names::NOTIFICATIONS,
        MetricKind::Counter,
        &["result"],
        "HTTP requests of tasks. The `result` label is `delivered` for a 2xx response, `rejected` for any other \
         response, `failed` if there was no response, and `stale` if the run was too late to send the request.",
    ),
    counter(
        names::TASK_SKIPPED,
        "Missed runs of Flux tasks that were skipped because they were older than `continuous_queries.catch_up_max`. \
         An alert also skips those older than `notifications.max_delay`. At most 10,000 consecutive runs are counted.",
    ),
    gauge(
        names::TASKS_FAILING,
        "Active Flux tasks whose last run failed. 0 on a node that runs no tasks.",
    ),
    gauge(
        names::TASKS_OUTDATED,
        "Flux tasks with [outdated results](tasks.md#late-points).",
    ),
    gauge(
        names::TASK_LAG,
        "Seconds since the oldest unfinished run of a Flux task became due. 0 on a node that runs no tasks.",
    ),
    counter(
        names::STREAM_SENT,
        "Points that replication streams have delivered, repeats included.",
    ),
    counter(
        names::STREAM_REFUSED,
        "Points of replication streams that their destinations have refused.",
    ),
    counter(
        names::STREAM_EXPIRED,
        "Points that expired before a replication stream could send them.",
    ),
    gauge(
        names::STREAM_LAG,
        "Seconds by which the slowest replication stream is behind. 0 while another node leads the cluster.",
    ),
    counter(
        names::SUBSCRIPTION_POINTS,
        "Points delivered to subscription destinations.",
    ),
    counter(
        names::SUBSCRIPTION_LOST,
        "Points not delivered to a subscription destination, for any reason; the log names it. An upper bound if the \
         destination does not say how many points it rejected.",
    ),
    counter(
        names::SUBSCRIPTION_FAILURES,
        "Failed requests to subscription destinations.",
    ),
    metric(
        names::LISTENER_BYTES,
        MetricKind::Counter,
        LISTENER_LABELS,
        "Bytes that a UDP, Graphite or collectd listener has received.",
    ),
    metric(
        names::LISTENER_REJECTED,
        MetricKind::Counter,
        LISTENER_LABELS,
        "Lines, value lists or datagrams that were malformed, too long or not authorized.",
    ),
    metric(
        names::LISTENER_POINTS,
        MetricKind::Counter,
        LISTENER_LABELS,
        "Points that a listener has parsed.",
    ),
    metric(
        names::LISTENER_WRITTEN,
        MetricKind::Counter,
        LISTENER_LABELS,
        "Points that a listener has stored.",
    ),
    metric(
        names::LISTENER_DROPPED,
        MetricKind::Counter,
        LISTENER_LABELS,
        "Points that a listener has parsed but not stored.",
    ),
    metric(
        names::LISTENER_LOSSES,
        MetricKind::Counter,
        LISTENER_LABELS,
        "Input that a listener has rejected or dropped, except values that are never stored, such as NaN.",
    ),
    metric(
        names::LISTENER_WAITING,
        MetricKind::Gauge,
        LISTENER_LABELS,
        "Batches waiting to be written. The limit is the key `batch_pending` of the listener.",
    ),
    metric(
        names::LISTENER_CONNECTIONS,
        MetricKind::Gauge,
        LISTENER_LABELS,
        "Open TCP connections. The maximum is `graphite.max_connections`.",
    ),
    metric(
        names::LISTENER_EVICTED,
        MetricKind::Counter,
        LISTENER_LABELS,
        "TCP connections that were closed to make room for new ones.",
    ),
    counter(
        names::UDP_BYTES,
        "Bytes received by all `[[udp]]` listeners.",
    ),
    counter(
        names::UDP_POINTS,
        "Points received by all `[[udp]]` listeners.",
    ),
    counter(
        names::UDP_DROPPED,
        "Points received by all `[[udp]]` listeners that were not stored.",
    ),
    gauge(
        names::UDP_WAITING,
        "Batches of all `[[udp]]` listeners that are waiting to be written.",
    ),
];

/// The database's part of `docs/reference/metrics.md`.
#[must_use]
pub fn render_documentation() -> String {
    let mut text = String::from(
        "# Metrics\n\n\
         `GET /metrics` returns metrics in the Prometheus text format. The keys `metrics.enabled` and\n\
         `metrics.require_auth` control access to it. See [Monitoring](operating.md#monitoring).\n\n\
         Labels have low cardinality and do not depend on client input: they never contain a database name, a\n\
         measurement name or query text. Gauges show the state at the time of the scrape. A scrape does not wait\n\
         for locks: if a value is locked, its gauge repeats the previous value.\n\n\
         <!-- Generated from hyperbytedb/crates/server/services/src/monitor/metrics/table.rs -->\n\n\
         | Name | Type | Labels | Description |\n|---|---|---|---|\n",
    );

    for metric in all_metrics() {
        let kind = match metric.kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
            MetricKind::Histogram(_) => "histogram",
        };
        let labels: Vec<String> = metric
            .labels
            .iter()
            .map(|name| format!("`{name}`"))
            .collect();
        // Writing to a string cannot fail.
        let _written = writeln!(
            text,
            "| `{}` | {kind} | {} | {} |",
            metric.name,
            labels.join(", "),
            metric.help
        );
    }

    text.push_str("\n## Histogram buckets\n\n");
    for metric in all_metrics() {
        if let MetricKind::Histogram(buckets) = metric.kind {
            let bounds: Vec<String> = buckets.iter().map(ToString::to_string).collect();
            let _written = writeln!(text, "- `{}`: {}", metric.name, bounds.join(", "));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_follow_prometheus_conventions() {
        let names: BTreeSet<&str> = all_metrics().map(|metric| metric.name).collect();
        assert_eq!(names.len(), all_metrics().count(), "duplicate metric name");
        for metric in all_metrics() {
            let name = metric.name;
            assert!(name.starts_with("hyperbytedb_"), "{name}");
            let has_total_suffix = name.ends_with("_total");
            assert_eq!(
                has_total_suffix,
                metric.kind == MetricKind::Counter,
                "{name}"
            );
            assert!(metric.help.ends_with('.'), "{name}");
            if let MetricKind::Histogram(buckets) = metric.kind {
                assert!(buckets.is_sorted() && buckets.len() < 20, "{name}");
                assert!(name.ends_with("_seconds") || !name.contains("duration"));
            }
        }
    }

    /// `HYPERBYTEDB_WRITE_DOCS=1 cargo test --release --workspace` regenerates the file.
    #[test]
    fn documentation_matches_table() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../../docs/reference/metrics.md"
        );
        let contents = std::fs::read_to_string(path).unwrap();
        // The replicator generates its own part.
        let (node_part, replicator_part) = contents.split_once("\n## Replicator\n").unwrap();
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            let text = format!(
                "{}\n## Replicator\n{replicator_part}",
                render_documentation()
            );
            return std::fs::write(path, text).unwrap();
        }
        assert_eq!(node_part, render_documentation());
    }
}
