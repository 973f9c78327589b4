//! `POST /api/v1/prom/read`.

use auth::{Identity, may_read};
use hyper::StatusCode;
use hyper::header::{CONTENT_ENCODING, HeaderValue};
use services::prometheus::{RemoteRead, decode};
use services::statements::ReadService;

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, respond};
use crate::http::common::target::RequestTarget;

/// Validates the head of a remote read and returns its target.
///
/// # Errors
/// When the request names no database, or the user may not read it.
pub fn check(
    parameters: &RequestParameters,
    identity: &Identity,
) -> Result<RequestTarget, HttpError> {
    let target = RequestTarget::from_db_params(parameters)?;
    may_read(identity, &target.database)?;
    Ok(target)
}

/// Serves a remote read.
///
/// # Errors
/// When the database does not exist, the body is invalid, or a query fails.
pub async fn handle(
    service: &ReadService,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let target = check(&request.parameters, &request.identity)?;
    let read = RemoteRead {
        message: decode(&request.take_body(), request.max_decompressed_bytes())?,
        identity: request.identity.clone(),
        id: request.id.clone(),
        database: target.database,
        policy: target.policy,
    };
    let encoded = service.read(read).await?;
    let mut response = respond(StatusCode::OK, "application/x-protobuf", encoded);
    let headers = response.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    Ok(response)
}
