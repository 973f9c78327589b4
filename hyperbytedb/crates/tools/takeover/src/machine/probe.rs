//! Asks a server on this machine whether it answers, and whom it lets in.

use std::time::{Duration, Instant};

use bytes::Bytes;
use client::connection::{Connection, ConnectionError};
use hyper::Method;

use super::error::MachineError;
use super::systemd::{Properties, Service};

/// A query that needs credentials wherever authentication is on, and changes nothing.
pub(super) const ANONYMOUS_QUERY: &str = "/query?q=SHOW+DATABASES";
/// How long a service may run without answering. InfluxDB opens all its shards before it listens.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The status of a request without credentials. It carries no secret, so any certificate will do.
pub(super) fn fetch_status(url: &str, path: &str) -> Result<u16, ConnectionError> {
    let response = Connection::from_url(url, None)?
        .for_other_server()
        .accepting_any_certificate(true)
        .session()?
        .send(Method::GET, path, "", Bytes::new(), REQUEST_TIMEOUT)?;
    Ok(response.status)
}

/// Waits until `answers` is true, and returns false if `gives_up` is true first. That gets the state of the service, and the
/// time since the call.
///
/// # Errors
/// When the service stops.
pub(super) fn wait_for_answer(
    service: &Service,
    answers: impl Fn() -> bool,
    mut gives_up: impl FnMut(&Properties, Duration) -> bool,
) -> Result<bool, MachineError> {
    let started_at = Instant::now();
    loop {
        let state = service.properties()?;
        if state.is_down() {
            return Err(MachineError::StartFailed(service.0.clone()));
        }
        // Before the service is active, the answer may be another program's.
        if state.is_active() && answers() {
            return Ok(true);
        }
        if gives_up(&state, started_at.elapsed()) {
            return Ok(false);
        }

        std::thread::sleep(POLL_INTERVAL);
    }
}
