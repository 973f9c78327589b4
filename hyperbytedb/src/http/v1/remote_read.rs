//! `POST /api/v1/prom/read`.

use auth::{Identity, may_read};
use hyper::StatusCode;
use hyper::header::{CONTENT_ENCODING, HeaderValue};
use services::prometheus::{RemoteRead, decode};
use services::statements::ReadService;
use storage::{Action, Engine};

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
    engine: &Engine,
) -> Result<RequestTarget, HttpError> {
    let target = RequestTarget::from_db_params(parameters)?;
    if let Some(mapped) = target.resolve_mapping(Action::Read, identity, engine)? {
        return Ok(mapped);
    }
    let has_policy = engine.with_schema(|schema| {
        let bucket = schema.resolve_names(&target.database, target.policy.as_deref());
        bucket.is_some_and(|bucket| identity.can_use_bucket(Action::Read, &bucket))
    });
    if !has_policy {
        may_read(identity, &target.database)?;
    }
    Ok(target)
}

/// Serves a remote read.
///
/// # Errors
/// When the database does not exist, the body is invalid, or a query fails.
pub async fn handle(
    service: &ReadService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let target = check(&request.parameters, &request.identity, engine)?;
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
