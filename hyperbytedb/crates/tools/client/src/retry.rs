//! Retries writes until the node accepts or rejects them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

use bytes::Bytes;
use http_common::write_response;
use hyper::{Method, StatusCode};

use super::connection::{ConnectionError, HttpSession, is_access_denied};
use super::failure::FailureCode;
use super::output::warn;

/// How long the node may take for one write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of attempts for a request that gets no response, or a 503.
const MAX_ATTEMPTS: u32 = 60;
/// A single attempt also fails if the server has just closed an idle connection, which is not worth a message.
const FAILURES_BEFORE_NOTICE: u32 = 2;

/// The reason for a 503 without a body, which a proxy may send.
const MISSING_REASON: &str = "503 Service Unavailable";

/// Whether the current outage has been reported. All workers of a command meet it at once.
static IS_OUTAGE_REPORTED: AtomicBool = AtomicBool::new(false);

/// The response to a write.
pub struct WriteResponse {
    pub status: u16,
    pub message: String,
    /// Means nothing if the write has succeeded.
    pub code: FailureCode,
    /// The number of lines that were not stored, if the node has counted them.
    pub rejected_lines: Option<u64>,
    pub body: Vec<u8>,
}

/// Retries a write until the node accepts or rejects it. Writing the same points twice is harmless. If the node asks
/// for a delay, `on_backoff` is called with its reason. If it does not respond, the cause is printed once.
///
/// # Errors
/// When the node does not respond for a minute, or denies access.
pub fn write_with_retry(
    session: &mut HttpSession,
    path: &str,
    content_type: &str,
    body: &Bytes,
    on_backoff: &dyn Fn(&str),
) -> Result<WriteResponse, ConnectionError> {
    let mut attempts = 0;
    let mut unanswered_attempts = 0;
    loop {
        attempts += 1;
        let response = session.send(
            Method::POST,
            path,
            content_type,
            body.clone(),
            WRITE_TIMEOUT,
        );
        if response.is_ok() {
            IS_OUTAGE_REPORTED.store(false, Ordering::Relaxed);
        }

        match response {
            Ok(response) if response.status == 503 && attempts < MAX_ATTEMPTS => {
                let delay = Duration::from_secs(response.retry_after.unwrap_or(1).clamp(1, 60));
                let response_body = session.read_to_end(response.body)?;
                let reason = String::from_utf8_lossy(&response_body);
                on_backoff(if reason.trim().is_empty() {
                    MISSING_REASON
                } else {
                    &reason
                });
                sleep(delay);
            }
            Ok(response) => {
                let status = response.status;
                let response_body = session.read_to_end(response.body)?;
                let classified = write_response::WriteResponse::classify(
                    StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY),
                    &response.headers,
                    &response_body,
                );

                let message = classified.message;
                if is_access_denied(status) {
                    return Err(session.rejection_error(status, &message));
                }
                return Ok(WriteResponse {
                    status,
                    code: FailureCode::for_write(response.code, &message),
                    message,
                    rejected_lines: classified.counted_lines,
                    body: response_body,
                });
            }
            Err(error @ (ConnectionError::Untrusted(_) | ConnectionError::WrongServer { .. })) => {
                return Err(error);
            }
            Err(error) if attempts < MAX_ATTEMPTS => {
                unanswered_attempts += 1;
                if unanswered_attempts == FAILURES_BEFORE_NOTICE
                    && !IS_OUTAGE_REPORTED.swap(true, Ordering::Relaxed)
                {
                    warn(&format!("{error}; trying up to {MAX_ATTEMPTS} times"));
                }
                sleep(Duration::from_secs(1));
            }
            Err(error) => return Err(error),
        }
    }
}
