//! Sends points, and says what has become of them.

use std::time::Duration;

use bytes::Bytes;
use http_common::write_response;
use hyper::{Method, StatusCode};

use super::body_limit::proxy_limit_message;
use super::connection::{ConnectionError, HttpSession, is_access_denied};
use super::failure::FailureCode;
use super::retry::{RepeatableRequest, Repetition};

/// How long the node may take for one write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);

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

/// Repeats a write until the node accepts or rejects it. Writing the same points twice is harmless.
///
/// # Errors
/// When the node does not respond for a minute, or denies access.
pub fn write_with_retry(
    session: &mut HttpSession,
    path: &str,
    content_type: &str,
    body: &Bytes,
) -> Result<WriteResponse, ConnectionError> {
    let request = RepeatableRequest::safe(Method::POST, path, WRITE_TIMEOUT)
        .with_body(content_type, body.clone())
        .with_repetition(Repetition::SafeFromStart);
    let response = session.fetch(&request)?;

    let status = response.status;
    let classified = write_response::WriteResponse::classify(
        StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY),
        &response.headers,
        &response.body,
    );
    if is_access_denied(status) {
        return Err(session.rejection_error(status, &classified.message));
    }

    let message =
        proxy_limit_message(status, response.code, &response.body).unwrap_or(classified.message);
    Ok(WriteResponse {
        status,
        code: FailureCode::for_write(response.code, &message),
        message,
        rejected_lines: classified.counted_lines,
        body: response.body,
    })
}
