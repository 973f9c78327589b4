//! The state of the periodic export, shared by its worker, the metrics and `/api/v1/iceberg`.

use std::sync::Arc;

use chrono::{DateTime, SecondsFormat};
use replication::Cluster;
use serde::Serialize;
use serde_json::{Value, json};
use services::monitor::metrics::IcebergMetrics;
use storage::Engine;
use tokio::sync::watch;

use crate::worker::schedule::{self, LastSuccess};

/// The number of failures and of warnings that the status lists. The log has all of them.
pub(crate) const MAX_LISTED_MESSAGES: usize = 20;

/// Why a requested export did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExportRequestError {
    #[error("only the cluster's leader exports Iceberg tables; GET /cluster/leader names it")]
    NotLeader,
    #[error("the Iceberg export was cancelled because the node is stopping")]
    Stopping,
    /// Contains the first failure.
    #[error("the Iceberg export failed: {0}")]
    Failed(String),
}

/// The result of an export that was not cancelled.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct RunSummary {
    #[serde(rename = "started", serialize_with = "serialize_time")]
    pub started_ns: i64,
    pub duration_seconds: f64,
    pub tables: u64,
    pub changed_tables: u64,
    pub failed_tables: u64,
    pub files: u64,
    pub bytes: u64,
    pub removed_files: u64,
    /// Empty if the export succeeded.
    pub failures: Vec<String>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct ExportState {
    /// By this node or by another node of its cluster.
    pub last_success: Option<LastSuccess>,
    /// This node's last export, until another node has made a newer one.
    pub last_run: Option<RunSummary>,
    pub running_since_ns: Option<i64>,
    pub runs: u64,
    pub failed_runs: u64,
    pub written_bytes: u64,
    /// The number of exports requested so far.
    pub requests: u64,
    /// The number of the latest request that asked to take the tables over.
    pub takeover_request: u64,
    /// The requests up to this number have been answered, the latest of them with `request_error`.
    pub answered_requests: u64,
    pub request_error: Option<ExportRequestError>,
}

impl ExportState {
    /// Records the last success that the location has, if it has one.
    pub fn record_success(&mut self, stored: Option<LastSuccess>) {
        let Some(success) = stored else { return };
        self.last_run
            .take_if(|run| run.started_ns < success.started_ns);
        self.last_success = Some(success);
    }

    /// Records an export of this node, if one has finished.
    pub fn record_run(&mut self, finished: Option<RunSummary>) {
        let Some(run) = finished else { return };
        self.runs += 1;
        self.failed_runs += u64::from(!run.failures.is_empty());
        self.written_bytes += run.bytes;
        self.last_run = Some(run);
    }
}

/// A handle to the periodic export. Cheap to clone.
#[derive(Clone)]
pub struct ExportStatus {
    pub(crate) engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) settings: Arc<config::Iceberg>,
    pub(crate) node_id: u64,
    pub(crate) state: watch::Sender<ExportState>,
}

impl ExportStatus {
    /// Returns true if this node is the one that exports.
    pub(crate) fn is_exporter(&self) -> bool {
        let cluster = self.cluster.as_ref();
        cluster.is_none_or(|cluster| cluster.is_leader())
    }

    /// Waits for an export that begins after this call. Concurrent requests share one. For `take_over`, see
    /// [`iceberg::ExportOptions::take_over`].
    ///
    /// # Errors
    /// When another node exports, the node stops, or any part of the export fails.
    pub async fn export_now(&self, take_over: bool) -> Result<(), ExportRequestError> {
        if !self.is_exporter() {
            return Err(ExportRequestError::NotLeader);
        }
        let mut request = 0;
        self.state.send_modify(|state| {
            state.requests += 1;
            request = state.requests;
            if take_over {
                state.takeover_request = request;
            }
        });
        let mut receiver = self.state.subscribe();
        let answered = receiver.wait_for(|state| state.answered_requests >= request);
        let state = answered.await.map_err(|_| ExportRequestError::Stopping)?;
        state.request_error.clone().map_or(Ok(()), Err)
    }

    /// The current values of the metrics.
    #[must_use]
    pub fn metrics(&self) -> IcebergMetrics {
        let now_ns = self.engine.now_ns();
        let is_exporter = self.is_exporter();
        let state = self.state.borrow();
        let last_run = state.last_run.as_ref();
        let lag = schedule::lag(state.last_success.as_ref(), now_ns);
        IcebergMetrics {
            is_exporter,
            interval: self.settings.export_interval().unwrap_or_default(),
            lag_seconds: lag.map_or(f64::INFINITY, |lag| lag.as_secs_f64()),
            runs: state.runs,
            failed_runs: state.failed_runs,
            written_bytes: state.written_bytes,
            last_run_failed: last_run.is_some_and(|run| !run.failures.is_empty()),
            last_run_seconds: last_run.map_or(0.0, |run| run.duration_seconds),
        }
    }

    /// The body of `GET /api/v1/iceberg`.
    pub async fn to_json(&self) -> Value {
        let exporter = self.exporter_id().await;
        let now_ns = self.engine.now_ns();
        let state = self.state.borrow();
        let last_success = state.last_success.as_ref();
        json!({
            "enabled": true,
            "location": self.settings.location,
            "interval_seconds": self.settings.export_interval().unwrap_or_default().as_secs_f64(),
            "node_id": self.node_id,
            "exporter_node_id": exporter,
            "running_since": state.running_since_ns.map(format_time),
            "lag_seconds": schedule::lag(last_success, now_ns).map(|lag| lag.as_secs_f64()),
            "last_success": last_success.map(|success| json!({
                "started": format_time(success.started_ns),
                "node_id": success.node_id,
            })),
            "last_run": state.last_run,
        })
    }

    /// The node that exports, if this node knows of one.
    async fn exporter_id(&self) -> Option<u64> {
        if self.is_exporter() {
            return Some(self.node_id);
        }
        let status = self.cluster.as_ref()?.status().await.ok()?;
        // Raft may still name this node although its lease has expired.
        Some(u64::from(status.leader_node_id)).filter(|id| ![0, self.node_id].contains(id))
    }
}

fn format_time(time_ns: i64) -> String {
    DateTime::from_timestamp_nanos(time_ns).to_rfc3339_opts(SecondsFormat::Millis, true)
}

fn serialize_time<S: serde::Serializer>(time_ns: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&format_time(*time_ns))
}
