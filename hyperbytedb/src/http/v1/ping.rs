//! `/ping`, `/health`, `/ready`, `/status`.

use std::sync::Arc;
use std::time::Duration;

use auth::{Authenticator, NO_ADMIN_WARNING};
use daemon::worker::PanickedWorkers;
use http_server::layers::X_VERSION;
use http_server::server::certificate_warning;
use hyper::header::HeaderValue;
use hyper::{Request, Response, StatusCode};
use mirror::MirrorStatus;
use replication::{Cluster, MemberState};
use services::monitor::Diagnostics;
use storage::{Engine, Schema, StorageError};

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, ResponseBody, json, no_content};

/// A cluster node without an admin may only be behind its cluster, or about to create one.
const NO_KNOWN_ADMIN_WARNING: &str = "no admin exists on this node yet. Unless its cluster has one or is creating \
    one, anybody can become one, or only a user of this machine if the node has points: create the first with \
    CREATE USER … WITH ALL PRIVILEGES";

/// Ends a message from which names or paths have been left out.
const DETAILS_ADVICE: &str = " (log in as an administrator to see the details)";
const NOT_MIRRORED: &str = "files are not being mirrored to S3";
/// The longest time for which a probe waits for the check of its password.
const MAX_LOGIN_WAIT: Duration = Duration::from_millis(500);

/// The warning about series begins when they take this much of their limit, which leaves the owner time to act.
const SERIES_WARNING_PERCENT: usize = 70;
const LISTED_MEASUREMENTS: usize = 3;

/// A message in two wordings.
struct Finding {
    /// What anybody may read. It has no names of databases or measurements, and no paths.
    public: String,
    /// What an administrator gets.
    full: String,
}

impl Finding {
    fn new(public: impl Into<String>, full: String) -> Self {
        Self {
            public: public.into(),
            full,
        }
    }

    fn plain(text: String) -> Self {
        Self::new(text.clone(), text)
    }

    /// A cause that anybody may read, followed by details for an administrator.
    fn with_details(cause: &str, details: &str) -> Self {
        Self::new(cause, format!("{cause}: {details}"))
    }

    fn append(&mut self, separator: &str, other: &Self) {
        self.public = format!("{}{separator}{}", self.public, other.public);
        self.full = format!("{}{separator}{}", self.full, other.full);
    }
}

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
    pub authenticator: &'a Arc<Authenticator>,
    /// Set if other machines use this open node through a proxy.
    pub proxy_warning: Option<String>,
    pub request: &'a HttpRequest,
    /// The version of InfluxDB to report.
    pub version: &'static str,
}

impl HealthProbe<'_> {
    /// `/health`: whether this node is ready, still has all its data, and may use its bucket.
    pub async fn health(&self) -> HttpResponse {
        let problem = self
            .unready_reason()
            .or_else(|| {
                let refusal = self.mirror.lasting_refusal()?;
                Some(Finding::with_details(NOT_MIRRORED, &refusal))
            })
            .or_else(|| data_loss_message(self.engine));
        self.verdict(problem).await
    }

    async fn verdict(&self, problem: Option<Finding>) -> HttpResponse {
        let (status, verdict, finding) = match problem {
            None => (StatusCode::OK, "pass", ready_message(self)),
            Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, "fail", problem),
        };
        let message = if finding.public == finding.full || self.is_from_admin().await {
            finding.full
        } else {
            finding.public + DETAILS_ADVICE
        };

        let mut body = health_body(verdict, &message, self.version);
        if let Some(cluster) = self.cluster {
            body["member_state"] = cluster.member_state().name().into();
        }
        json(status, &body)
    }

    /// Probes are public, so the layers have not looked at their credentials. Unlike the layers, this neither asks the
    /// cluster nor waits long.
    async fn is_from_admin(&self) -> bool {
        if !self.authenticator.is_enabled() {
            return !self.request.is_proxied;
        }

        let (mut head, ()) = Request::new(()).into_parts();
        head.uri = self.request.uri.clone();
        head.headers = self.request.headers.clone();
        let authenticator = Arc::clone(self.authenticator);
        // The task outlives the wait, so that even a slow machine knows the password at the next request.
        let check = tokio::spawn(async move {
            let query = head.uri.query().unwrap_or_default();
            let identity = authenticator.identify(&head, query).await;
            identity.is_ok_and(|identity| identity.is_admin())
        });
        matches!(
            tokio::time::timeout(MAX_LOGIN_WAIT, check).await,
            Ok(Ok(true))
        )
    }

    /// `/ready` of InfluxDB 2.x: reports this node's start time and uptime, or why clients should use another node.
    ///
    /// # Errors
    /// When `max_lag` is not a duration.
    pub async fn ready(&self, diagnostics: &Diagnostics) -> Result<HttpResponse, HttpError> {
        let parameters = &self.request.parameters;
        let max_lag = parameters.get("max_lag").map(parse_max_lag).transpose()?;
        // A rolling update restarts the members that will admit a new node only after that node is ready.
        let is_excused = parameters.get("allow_unjoined") == Some("true")
            && self.cluster.map(Cluster::member_state) == Some(MemberState::Unjoined)
            && write_failure_reason(self.engine, self.panicked_workers).is_none();
        if !is_excused && self.unready_reason().is_some() {
            return Ok(self.health().await);
        }
        if !is_excused
            && let Some(cluster) = self.cluster
            && let Some(max_lag) = max_lag
            && let Some(reason) = cluster.excessive_lag(max_lag).await
        {
            return Ok(self.verdict(Some(Finding::plain(reason))).await);
        }
        let body = serde_json::json!({
            "status": "ready",
            "started": diagnostics.started(),
            "up": format!("{}s", diagnostics.uptime_seconds()),
        });
        Ok(json(StatusCode::OK, &body))
    }

    fn unready_reason(&self) -> Option<Finding> {
        write_failure_reason(self.engine, self.panicked_workers)
            .or_else(|| self.cluster?.unready_reason().map(Finding::plain))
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

fn ready_message(probe: &HealthProbe<'_>) -> Finding {
    let engine = probe.engine;
    let mut message = Finding::plain("ready for queries and writes".to_string());
    for warning in warnings(probe) {
        message.append("; warning: ", &warning);
    }

    if let Some(problem) = probe.mirror.last_error() {
        message.append("; ", &Finding::with_details(NOT_MIRRORED, &problem));
    }
    if let Some(ahead_ms) = engine.excess_clock_skew_ms() {
        let skew = format!("the wall clock is {ahead_ms} ms ahead of the cluster time: correct it");
        message.append("; ", &Finding::plain(skew));
    }
    if engine.is_clock_suspect() {
        let suspicion = "the wall clock is far ahead of the expected time: correct it, or confirm it if it is \
             right. Until then, the points that have expired only by that clock stay on the disk";
        message.append("; ", &Finding::plain(suspicion.to_string()));
    }
    message
}

fn warnings(probe: &HealthProbe<'_>) -> Vec<Finding> {
    let engine = probe.engine;
    let mut warnings = Vec::new();
    if probe.authenticator.is_enabled() && !engine.with_schema(Schema::has_admin) {
        let warning = if probe.cluster.is_some() {
            NO_KNOWN_ADMIN_WARNING
        } else {
            NO_ADMIN_WARNING
        };
        warnings.push(Finding::plain(warning.to_string()));
    }
    warnings.extend(probe.proxy_warning.clone().map(Finding::plain));
    if let Some(warning) = probe.cluster.and_then(Cluster::unconfirmed_warning) {
        warnings.push(Finding::plain(warning));
    }
    if let Some(warning) = scheduler::lone_member_warning(engine, probe.cluster) {
        warnings.push(Finding::plain(warning.to_string()));
    }

    warnings.extend(series_memory_warning(engine));
    if let Some(warning) = engine.orphan_warning() {
        let count: String = warning.chars().take_while(char::is_ascii_digit).collect();
        let cause = format!(
            "{count} orphan(s) in storage.data_dir may have points that queries do not see"
        );
        warnings.push(Finding::new(cause, warning));
    }
    if let Some(warning) = certificate_warning() {
        warnings.push(Finding::new(
            "a TLS certificate expires soon, or has expired",
            warning,
        ));
    }
    if let Some(warning) = probe.mirror.saved_files_warning() {
        let cause = "the S3 bucket has files that were saved when this member was replaced";
        warnings.push(Finding::new(cause, warning));
    }
    warnings
}

/// A node whose series fill their memory still passes, since it stores the points of all the series that it has.
fn series_memory_warning(engine: &Engine) -> Option<Finding> {
    let memory = engine.series_memory();
    let percent = (memory.bytes * 100)
        .checked_div(memory.bytes_max)
        .filter(|percent| *percent >= SERIES_WARNING_PERCENT)?;

    let consequence = if percent < 100 {
        "and at 100% the node will reject points of new series"
    } else {
        "so the node rejects points of new series"
    };
    let warning = format!(
        "series take {percent}% of the {} MiB of cardinality.series_memory_max_mb, {consequence}. Drop series or shorten \
         their retention, or raise that key if the machine has memory to spare",
        memory.bytes_max >> 20
    );

    let largest: Vec<String> = engine
        .largest_series_indexes(LISTED_MEASUREMENTS)
        .iter()
        .map(|(name, bytes)| {
            let mebibytes = *bytes as f64 / f64::from(1 << 20);
            format!(
                "{:?}.{:?}.{:?} ({mebibytes:.1} MiB)",
                name.database, name.policy, name.measurement
            )
        })
        .collect();
    let full = format!(
        "{warning}. The largest measurements are {}",
        largest.join(", ")
    );
    Some(Finding::new(warning, full))
}

/// Describes the data that this node has lost, if any. The node can still serve and store everything else.
fn data_loss_message(engine: &Engine) -> Option<Finding> {
    if let Some(path) = engine.missing_wal_file() {
        let cause = "the WAL was missing at a start, so this node lacks the latest points from before that start";
        let full = format!(
            "{cause}. If the disk of storage.wal_dir is not mounted, stop the node and mount it. Otherwise write those \
             points again if you can, and remove {}",
            path.display()
        );
        return Some(Finding::new(cause, full));
    }
    if let Some(copy_path) = engine.corrupt_wal_copy() {
        let cause = "the WAL was corrupt; this node's startup log lists what was lost";
        let full = format!(
            "{cause}. A copy of the corrupt WAL is in {}: remove it once you have dealt with the loss",
            copy_path.display()
        );
        return Some(Finding::new(
            format!("{cause}. The node has kept a copy of the corrupt WAL"),
            full,
        ));
    }
    if let Err(error) = engine.check_nothing_missing() {
        return Some(if matches!(error, StorageError::WritesMissing { .. }) {
            Finding::plain(error.to_string())
        } else {
            Finding::new(
                "this node has lost points of a measurement",
                error.to_string(),
            )
        });
    }

    let (file_count, first_error) = engine.corrupt_files()?;
    let problem = format!(
        "{file_count} data file(s) cannot be read, and queries that need their corrupt parts fail"
    );
    let full = match engine.recovery_advice() {
        Some(advice) => format!("{problem}. {advice}. The first error: {first_error}"),
        None => format!("{problem}: {first_error}"),
    };
    Some(Finding::new(problem, full))
}

/// The reason why this node cannot store points, if there is one.
fn write_failure_reason(engine: &Engine, panicked_workers: &PanickedWorkers) -> Option<Finding> {
    if let Some(reason) = engine.disk_full() {
        return Some(Finding::new(
            "read-only: a disk is almost full",
            format!("read-only: {reason}"),
        ));
    }
    if let Some(error) = engine.store_failure() {
        let full = format!(
            "read-only: {error}; the node recovers by itself once the disk takes writes again, or logs why it cannot"
        );
        return Some(Finding::new(
            "read-only: the WAL or the catalog takes no writes",
            full,
        ));
    }
    if let [name, ..] = engine.panicked_workers().as_slice() {
        return Some(Finding::plain(format!(
            "storage engine thread {name} has stopped: restart this node and see its log for the cause"
        )));
    }
    if let Some(name) = panicked_workers.first() {
        return Some(Finding::plain(format!(
            "background worker {name} has stopped: restart this node and see its log for the cause"
        )));
    }
    let error = engine.flush_error()?;
    Some(Finding::new(
        "flush failed: new points cannot be moved to data files",
        format!("flush failed: {error}"),
    ))
}

/// The response to OPTIONS.
pub fn options() -> HttpResponse {
    Response::new(ResponseBody::empty())
}
