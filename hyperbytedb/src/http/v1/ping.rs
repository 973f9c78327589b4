//! `/ping`, `/health`, `/ready`, `/status`.

use std::time::Duration;

use auth::NO_ADMIN_WARNING;
use daemon::worker::PanickedWorkers;
use http_server::layers::X_VERSION;
use http_server::server::certificate_warning;
use hyper::header::HeaderValue;
use hyper::{Response, StatusCode};
use mirror::MirrorStatus;
use replication::{Cluster, MemberState};
use services::monitor::Diagnostics;
use storage::{Engine, Schema};

use crate::http::common::error::HttpError;
use crate::http::common::request::RequestParameters;
use crate::http::common::response::{HttpResponse, ResponseBody, json, no_content};

/// A cluster node without an admin may only be behind its cluster, or about to create one.
const NO_KNOWN_ADMIN_WARNING: &str = "no admin exists on this node yet. Unless its cluster has one or is creating \
    one, anybody can become one: create the first with CREATE USER … WITH ALL PRIVILEGES";

/// `/ping`: 204, or the version if `verbose` is set.
pub fn ping(parameters: &RequestParameters, version: &'static str) -> HttpResponse {
    let mut response = match parameters.get("verbose") {
        Some(verbose) if verbose != "0" && verbose != "false" => {
            json(StatusCode::OK, &serde_json::json!({ "version": version }))
        }
        _ => no_content(),
    };
    response
        .headers_mut()
        .insert(X_VERSION, HeaderValue::from_static(version));
    response
}

/// The parts of a node that `/health` and `/ready` look at.
pub struct HealthProbe<'a> {
    pub engine: &'a Engine,
    /// `None` for a standalone node.
    pub cluster: Option<&'a Cluster>,
    pub panicked_workers: &'a PanickedWorkers,
    pub mirror: &'a MirrorStatus,
    pub auth_enabled: bool,
    /// The version of InfluxDB to report.
    pub version: &'static str,
}

impl HealthProbe<'_> {
    /// `/health`: whether this node is ready, still has all its data, and may use its bucket.
    pub fn health(&self) -> HttpResponse {
        let problem = self
            .unready_reason()
            .or_else(|| {
                let refusal = self.mirror.lasting_refusal()?;
                Some(format!("files are not being mirrored to S3: {refusal}"))
            })
            .or_else(|| data_loss_message(self.engine));
        self.verdict(problem)
    }

    fn verdict(&self, problem: Option<String>) -> HttpResponse {
        let (status, mut body) = match problem {
            None => (
                StatusCode::OK,
                health_body("pass", &ready_message(self), self.version),
            ),
            Some(problem) => (
                StatusCode::SERVICE_UNAVAILABLE,
                health_body("fail", &problem, self.version),
            ),
        };
        if let Some(cluster) = self.cluster {
            body["member_state"] = cluster.member_state().name().into();
        }
        json(status, &body)
    }

    /// `/ready` of InfluxDB 2.x: reports this node's start time and uptime, or why clients should use another node.
    ///
    /// # Errors
    /// When `max_lag` is not a duration.
    pub async fn ready(
        &self,
        parameters: &RequestParameters,
        diagnostics: &Diagnostics,
    ) -> Result<HttpResponse, HttpError> {
        let max_lag = parameters.get("max_lag").map(parse_max_lag).transpose()?;
        // A rolling update restarts the members that will admit a new node only after that node is ready.
        let is_excused = parameters.get("allow_unjoined") == Some("true")
            && self.cluster.map(Cluster::member_state) == Some(MemberState::Unjoined)
            && write_failure_reason(self.engine, self.panicked_workers).is_none();
        if !is_excused && self.unready_reason().is_some() {
            return Ok(self.health());
        }
        if !is_excused
            && let Some(cluster) = self.cluster
            && let Some(max_lag) = max_lag
            && let Some(reason) = cluster.excessive_lag(max_lag).await
        {
            return Ok(self.verdict(Some(reason)));
        }
        let body = serde_json::json!({
            "status": "ready",
            "started": diagnostics.started(),
            "up": format!("{}s", diagnostics.uptime_seconds()),
        });
        Ok(json(StatusCode::OK, &body))
    }

    fn unready_reason(&self) -> Option<String> {
        write_failure_reason(self.engine, self.panicked_workers)
            .or_else(|| self.cluster?.unready_reason())
    }
}

/// The body of `/health`, as in InfluxDB.
pub fn health_body(verdict: &str, message: &str, version: &str) -> serde_json::Value {
    serde_json::json!({
        "checks": [], "message": message, "name": "influxdb", "status": verdict, "version": version,
    })
}

fn parse_max_lag(text: &str) -> Result<Duration, HttpError> {
    let lag_ns = influxql::parse_duration(text).ok();
    let lag_ns = lag_ns.and_then(|lag_ns| u64::try_from(lag_ns).ok());
    lag_ns.map(Duration::from_nanos).ok_or_else(|| {
        HttpError::Parameter(format!(
            "max_lag must be a duration such as 30s, not {text:?}"
        ))
    })
}

fn ready_message(probe: &HealthProbe<'_>) -> String {
    let engine = probe.engine;
    let mirror = probe.mirror;
    let mut message = "ready for queries and writes".to_string();
    if probe.auth_enabled && !engine.with_schema(Schema::has_admin) {
        let warning = if probe.cluster.is_some() {
            NO_KNOWN_ADMIN_WARNING
        } else {
            NO_ADMIN_WARNING
        };
        message = format!("{message}; warning: {warning}");
    }
    if let Some(warning) = probe.cluster.and_then(Cluster::unconfirmed_warning) {
        message = format!("{message}; warning: {warning}");
    }
    if let Some(warning) = scheduler::lone_member_warning(engine, probe.cluster) {
        message = format!("{message}; warning: {warning}");
    }
    if let Some(warning) = engine.orphan_warning() {
        message = format!("{message}; warning: {warning}");
    }
    if let Some(warning) = certificate_warning() {
        message = format!("{message}; warning: {warning}");
    }
    if let Some(warning) = mirror.saved_files_warning() {
        message = format!("{message}; warning: {warning}");
    }
    if let Some(problem) = mirror.last_error() {
        message = format!("{message}; files are not being mirrored to S3: {problem}");
    }
    if let Some(ahead_ms) = engine.excess_clock_skew_ms() {
        message = format!(
            "{message}; the wall clock is {ahead_ms} ms ahead of the cluster time: correct it"
        );
    }
    if engine.is_clock_suspect() {
        format!(
            "{message}; the wall clock is far ahead of the expected time: expired points are not removed from disk \
             until the clock is corrected or has been stable for a day"
        )
    } else {
        message
    }
}

/// Describes the data that this node has lost, if any. The node can still serve and store everything else.
fn data_loss_message(engine: &Engine) -> Option<String> {
    if let Some(copy_path) = engine.corrupt_wal_copy() {
        return Some(format!(
            "the WAL was corrupt; this node's startup log lists what was lost. A copy of the corrupt WAL is in {}: \
             remove it once you have dealt with the loss",
            copy_path.display()
        ));
    }
    if let Err(error) = engine.check_nothing_missing() {
        return Some(error.to_string());
    }
    let (file_count, first_error) = engine.corrupt_files()?;
    let problem = format!(
        "{file_count} data file(s) cannot be read, and queries that need their corrupt parts fail"
    );
    Some(match engine.recovery_advice() {
        Some(advice) => format!("{problem}. {advice}. The first error: {first_error}"),
        None => format!("{problem}: {first_error}"),
    })
}

/// The reason why this node cannot store points, if there is one.
fn write_failure_reason(engine: &Engine, panicked_workers: &PanickedWorkers) -> Option<String> {
    if let Some(reason) = engine.disk_full() {
        return Some(format!("read-only: {reason}"));
    }
    if let Some(error) = engine.store_failure() {
        return Some(format!(
            "read-only: {error}; the node recovers by itself once the disk takes writes again, or logs why it cannot"
        ));
    }
    if let [name, ..] = engine.panicked_workers().as_slice() {
        return Some(format!(
            "storage engine thread {name} has stopped: restart this node and see its log for the cause"
        ));
    }
    if let Some(name) = panicked_workers.first() {
        return Some(format!(
            "background worker {name} has stopped: restart this node and see its log for the cause"
        ));
    }
    let error = engine.flush_error()?;
    Some(format!("flush failed: {error}"))
}

/// The response to OPTIONS.
pub fn options() -> HttpResponse {
    Response::new(ResponseBody::empty())
}
