//! Counters since startup, under InfluxDB's names.

use std::net::SocketAddr;
use std::sync::Arc;

use observability::Counter;
use parking_lot::Mutex;
use procfs::process::{Process, StatM};
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell};
use storage::{Engine, EngineStatus};
use subscriber::SubscriptionStatistics;

use super::listeners::{ListenerProtocol, ListenerStatistics};
use crate::clients::ClientList;

/// All counters of the process.
#[derive(Debug, Default)]
pub struct Statistics {
    pub requests: Counter,
    pub requests_active: Counter,
    /// Requests with missing or wrong credentials.
    pub authentication_failures: Counter,
    pub query_requests: Counter,
    pub write_requests: Counter,
    pub write_bytes: Counter,
    pub ping_requests: Counter,
    pub status_requests: Counter,
    pub prometheus_reads: Counter,
    pub prometheus_writes: Counter,
    /// Responses with a 4xx status.
    pub client_errors: Counter,
    /// Responses with a 5xx status.
    pub server_errors: Counter,
    pub points_written: Counter,
    pub points_dropped: Counter,
    /// Lines with a string in which bytes that are not UTF-8 were replaced.
    pub lines_repaired: Counter,
    /// Writes that failed entirely.
    pub writes_failed: Counter,
    pub queries_executed: Counter,
    pub queries_finished: Counter,
    /// Nanoseconds.
    pub query_duration_ns: Counter,
    pub continuous_succeeded: Counter,
    pub continuous_failed: Counter,
    pub continuous_running: Counter,
    /// The continuous queries whose last run failed.
    pub continuous_failing: Counter,
    /// The continuous queries that have outdated results.
    pub continuous_outdated: Counter,
    /// The time since the end of the oldest interval that has not been computed yet, in nanoseconds.
    pub continuous_lag_ns: Counter,
    /// Intervals that were skipped because they were too old.
    pub continuous_skipped: Counter,
    pub tasks: TaskStatistics,
    pub subscriptions: Arc<SubscriptionStatistics>,
    pub streams: StreamStatistics,
    pub clients: Arc<ClientList>,
    listeners: Mutex<Vec<Arc<ListenerStatistics>>>,
}

/// What the replication streams have done on this node.
#[derive(Debug, Default)]
pub struct StreamStatistics {
    pub sent: Counter,
    pub refused: Counter,
    pub expired: Counter,
    /// How long the unsent points of the slowest stream have been waiting, in nanoseconds.
    pub lag_ns: Counter,
}

/// The runs of Flux tasks on this node.
#[derive(Debug, Default)]
pub struct TaskStatistics {
    pub runs: Counter,
    pub failed: Counter,
    /// Runs that were left out because they were too old.
    pub skipped: Counter,
    /// The requests of `http.post` that got a 2xx status, another one, or none, and those that were too late to send.
    pub requests_delivered: Counter,
    pub requests_rejected: Counter,
    pub requests_failed: Counter,
    pub requests_stale: Counter,
    /// The active tasks whose last run failed.
    pub failing: Counter,
    /// The tasks that have outdated results.
    pub outdated: Counter,
    /// The time since the oldest unfinished run became due, in nanoseconds.
    pub lag_ns: Counter,
}

impl Statistics {
    /// Registers a listener and returns its counters.
    pub fn add_listener(
        &self,
        protocol: ListenerProtocol,
        transport: &'static str,
        address: SocketAddr,
    ) -> Arc<ListenerStatistics> {
        let listener = Arc::new(ListenerStatistics::new(protocol, transport, address));
        self.listeners.lock().push(listener.clone());
        listener
    }

    pub(super) fn listeners(&self) -> Vec<Arc<ListenerStatistics>> {
        self.listeners.lock().clone()
    }
}

/// A named group of values.
pub struct StatisticsGroup {
    pub name: &'static str,
    pub tags: Vec<(&'static str, String)>,
    pub values: Vec<(&'static str, u64)>,
}

impl StatisticsGroup {
    fn new(name: &'static str, values: Vec<(&'static str, u64)>) -> Self {
        Self {
            name,
            tags: Vec::new(),
            values,
        }
    }

    /// The group as a table with one row.
    #[must_use]
    pub fn to_chunk(&self) -> SeriesChunk {
        let columns: Vec<&str> = self.values.iter().map(|(name, _)| *name).collect();
        let mut rows = TableBuilder::new(self.name, &columns);
        for (key, value) in &self.tags {
            rows = rows.with_tag(key, value);
        }
        rows.push(
            self.values
                .iter()
                .map(|(_, value)| count_cell(*value))
                .collect(),
        );
        rows.finish()
    }
}

/// All groups, in InfluxDB's order: process, queries, databases, writes, subscriptions, continuous queries, groups
/// specific to this engine, HTTP, listeners.
#[must_use]
pub fn collect(statistics: &Statistics, engine: &Engine) -> Vec<StatisticsGroup> {
    let stats = statistics;
    let executed = stats.queries_executed.get();
    let finished = stats.queries_finished.get();
    let mut groups = vec![
        StatisticsGroup::new("runtime", vec![("Sys", resident_bytes())]),
        StatisticsGroup::new(
            "queryExecutor",
            vec![
                ("queriesActive", executed.saturating_sub(finished)),
                ("queriesExecuted", executed),
                ("queriesFinished", finished),
                ("queryDurationNs", stats.query_duration_ns.get()),
                ("recoveredPanics", 0),
            ],
        ),
    ];

    groups.extend(database_groups(engine));

    let points = stats.points_written.get();
    let dropped = stats.points_dropped.get();
    groups.push(StatisticsGroup::new(
        "write",
        vec![
            ("pointReq", points + dropped),
            ("pointReqLocal", points + dropped),
            (
                "req",
                stats.write_requests.get() + stats.prometheus_writes.get(),
            ),
            ("subWriteDrop", stats.subscriptions.points_lost.get()),
            ("subWriteOk", stats.subscriptions.points_written.get()),
            ("writeDrop", dropped),
            ("writeError", stats.writes_failed.get()),
            ("writeOk", points),
            ("writeTimeout", 0),
        ],
    ));

    groups.push(StatisticsGroup::new(
        "subscriber",
        vec![
            ("createFailures", 0),
            ("pointsWritten", stats.subscriptions.points_written.get()),
            ("writeFailures", stats.subscriptions.failures.get()),
        ],
    ));

    groups.push(StatisticsGroup::new(
        "cq",
        vec![
            ("queryFail", stats.continuous_failed.get()),
            ("queryOk", stats.continuous_succeeded.get()),
        ],
    ));

    groups.extend(background_groups(&engine.status()));
    groups.push(StatisticsGroup::new("httpd", http_values(stats)));
    groups.extend(stats.listeners().iter().map(|listener| listener.group()));
    groups
}

/// The groups of the engine's background work.
fn background_groups(status: &EngineStatus) -> [StatisticsGroup; 3] {
    let work = status.background;
    let contents = status.content_stats.unwrap_or_default();
    [
        StatisticsGroup::new(
            "compaction",
            vec![
                ("bytesRead", work.compaction_bytes_read),
                ("bytesWritten", work.compaction_bytes_written),
                ("errors", work.compactions_failed),
                ("filesMerged", work.files_compacted),
                ("filesWaiting", work.debt_files),
                ("rowsWritten", work.rows_compacted),
                ("running", status.running_compactions as u64),
                ("runs", work.compactions),
            ],
        ),
        StatisticsGroup::new(
            "retention",
            vec![
                ("bytesRemoved", work.bytes_expired),
                ("clockDoubted", status.clock_suspect.into()),
                ("filesRemoved", work.files_expired),
            ],
        ),
        StatisticsGroup::new(
            "tombstones",
            vec![
                ("bytesWaiting", contents.tombstone_file_bytes),
                ("deletes", contents.tombstones),
                ("filesWaiting", contents.tombstone_files),
            ],
        ),
    ]
}

fn http_values(stats: &Statistics) -> Vec<(&'static str, u64)> {
    vec![
        ("authFail", stats.authentication_failures.get()),
        ("clientError", stats.client_errors.get()),
        ("pingReq", stats.ping_requests.get()),
        ("pointsWrittenDropped", stats.points_dropped.get()),
        ("pointsWrittenFail", stats.writes_failed.get()),
        ("pointsWrittenOK", stats.points_written.get()),
        ("promReadReq", stats.prometheus_reads.get()),
        ("promWriteReq", stats.prometheus_writes.get()),
        ("queryReq", stats.query_requests.get()),
        ("req", stats.requests.get()),
        ("reqActive", stats.requests_active.get()),
        ("serverError", stats.server_errors.get()),
        ("statusReq", stats.status_requests.get()),
        ("writeReq", stats.write_requests.get()),
        ("writeReqBytes", stats.write_bytes.get()),
    ]
}

fn database_groups(engine: &Engine) -> Vec<StatisticsGroup> {
    engine.with_schema(|schema| {
        let databases = schema.databases.keys().map(|name| {
            let tables = schema.tables(Some(name));
            let mut measurements = std::collections::BTreeSet::new();
            let mut series = 0;
            for table in &tables {
                let table_series = table.series_count() as u64;
                series += table_series;
                if table_series > 0 {
                    measurements.insert(table.name().measurement.clone());
                }
            }
            let mut group = StatisticsGroup::new(
                "database",
                vec![
                    ("numMeasurements", measurements.len() as u64),
                    ("numSeries", series),
                ],
            );
            group.tags.push(("database", name.clone()));
            group
        });
        databases.collect()
    })
}

/// The resident memory of the process, or 0 if the system does not report it.
#[must_use]
pub fn resident_bytes() -> u64 {
    memory_bytes(|pages| pages.resident)
}

/// The resident memory that is neither backed by files nor shared, or 0 if the system does not report it.
#[must_use]
pub fn anonymous_bytes() -> u64 {
    memory_bytes(|pages| pages.resident.saturating_sub(pages.shared))
}

/// Reads `statm`, because `status` cannot be parsed where a sandbox leaves out one of its lines.
fn memory_bytes(select: fn(StatM) -> u64) -> u64 {
    let pages = Process::myself().and_then(|process| process.statm());
    pages.map_or(0, select) * procfs::page_size()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_group_becomes_a_single_row() {
        let statistics = Statistics::default();
        statistics.queries_executed.add(3);
        statistics.queries_finished.add(2);
        let group = StatisticsGroup::new("httpd", http_values(&statistics));
        let chunk = group.to_chunk();
        assert_eq!((chunk.key.name.as_str(), chunk.rows()), ("httpd", 1));
        assert_eq!(chunk.columns.len(), chunk.values.len());
    }
}
