//! `/ping`, `/health`, `/ready`, `/status`.

use daemon::worker::PanickedWorkers;
use http_server::layers::VERSION;
use hyper::{Response, StatusCode};
use mirror::MirrorStatus;
use services::monitor::Diagnostics;
use storage::Engine;

use crate::http::common::request::Parameters;
use crate::http::common::response::{Answer, AnswerBody, json, no_content};

/// `/ping`: 204, or the version if `verbose` is set.
pub fn ping(parameters: &Parameters) -> Answer {
    match parameters.get("verbose") {
        Some(verbose) if verbose != "0" && verbose != "false" => {
            json(StatusCode::OK, &serde_json::json!({ "version": VERSION }))
        }
        _ => no_content(),
    }
}

/// `/health`: whether this node can store points and still has all its data.
pub fn health(engine: &Engine, panicked: &PanickedWorkers, mirror: &MirrorStatus) -> Answer {
    let trouble = trouble(engine, panicked).or_else(|| damage(engine));
    let (status, pass) = match trouble {
        None => (StatusCode::OK, "pass"),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, "fail"),
    };
    let message = trouble.unwrap_or_else(|| ready_message(engine, mirror));
    let body = serde_json::json!({
        "checks": [], "message": message, "name": "influxdb", "status": pass, "version": VERSION,
    });
    json(status, &body)
}

fn ready_message(engine: &Engine, mirror: &MirrorStatus) -> String {
    let mut ready = "ready for queries and writes".to_string();
    if let Some(trouble) = mirror.trouble() {
        ready = format!("{ready}; files are not being mirrored to S3: {trouble}");
    }
    if let Some(ahead_ms) = engine.wrong_by_ms() {
        ready = format!(
            "{ready}; the wall clock is {ahead_ms} ms ahead of the cluster time: correct it"
        );
    }
    match engine.doubts_clock() {
        false => ready,
        true => format!(
            "{ready}; the wall clock is far ahead of the expected time: expired points are not removed from disk \
             until the clock is corrected or has been stable for a day"
        ),
    }
}

/// The data that this node has lost. It can still serve and store everything else.
fn damage(engine: &Engine) -> Option<String> {
    if let Some(copy) = engine.damaged_log() {
        return Some(format!(
            "the WAL was corrupt; this node's startup log lists what was lost. A copy of the corrupt WAL is in {}: \
             remove it once you have dealt with the loss",
            copy.display()
        ));
    }
    let (files, first) = engine.damaged_files()?;
    Some(format!(
        "{files} data file(s) cannot be read, and queries over them fail: {first}"
    ))
}

/// The reason why this node cannot store points, if there is one.
fn trouble(engine: &Engine, panicked: &PanickedWorkers) -> Option<String> {
    if let Some(full) = engine.disk_full() {
        return Some(format!("read-only: {full}"));
    }
    if let [dead, ..] = engine.panicked_workers().as_slice() {
        return Some(format!(
            "storage engine thread {dead} has stopped: restart this node and see its log for the cause"
        ));
    }
    if let Some(dead) = panicked.first() {
        return Some(format!(
            "background worker {dead} has stopped: restart this node and see its log for the cause"
        ));
    }
    let error = engine.flush_error()?;
    Some(format!("flush failed: {error}"))
}

/// `/ready` of InfluxDB 2.x: the time since which this node has been ready, or the reason why it cannot store points.
pub fn ready(
    engine: &Engine,
    panicked: &PanickedWorkers,
    mirror: &MirrorStatus,
    diagnostics: &Diagnostics,
) -> Answer {
    if trouble(engine, panicked).is_some() {
        return health(engine, panicked, mirror);
    }
    let body = serde_json::json!({
        "status": "ready",
        "started": diagnostics.started(),
        "up": format!("{}s", diagnostics.uptime_seconds()),
    });
    json(StatusCode::OK, &body)
}

/// The response to OPTIONS.
pub fn options() -> Answer {
    Response::new(AnswerBody::empty())
}
