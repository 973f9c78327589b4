//! `POST /write` and `POST /api/v2/write`.

use auth::{AuthError, Identity};
use http_server::layers::Authorize;
use hyper::HeaderMap;
use hyper::header::{CONTENT_TYPE, HeaderName};
use migration_protocol::COPY_USER;
use points::line_protocol::{EXPORT_MEDIA_TYPE, Precision};
use replication::ConsistencyLevel;
use services::write::{
    BodyFormat, Consistency, PartialKind, WriteError, WriteRequest, WriteService,
    check_current_name,
};
use storage::{Action, Engine, MigratedWrite, OldNamePolicy, Version, WriteOrigin};
use streams::ring;
use subscriber::DELIVERED_BY_HEADER;
use tower::{Service, ServiceExt};

use crate::http::common::client::ClientKind;
use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, no_content};
use crate::http::common::target::RequestTarget;

/// The header that marks an import of historical data from another database.
pub const IMPORT_HEADER: HeaderName = HeaderName::from_static("x-hyperbytedb-import");
/// The message of InfluxDB 2.x for a missing right.
pub const WRITE_REFUSAL: &str = "insufficient permissions for write";
/// Parsed once, because a `&str` name is parsed on each lookup.
const DELIVERED_BY: HeaderName = HeaderName::from_static(DELIVERED_BY_HEADER);
const STREAM_SENDER: HeaderName = HeaderName::from_static(ring::SENDER_HEADER);

/// What the head of a write asks for, once it has passed the checks.
pub struct WriteHead {
    pub target: RequestTarget,
    pub precision: Precision,
    pub consistency: ConsistencyLevel,
}

/// Stores the points of an InfluxDB 1.x request.
///
/// # Errors
/// When a check fails. The checks run in this order: privileges, database, parameters, body. InfluxDB checks the
/// database first, and thereby reveals to everybody whether it exists.
pub async fn handle(
    service: Authorize<WriteService>,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let validated = check(
        &request.parameters,
        &request.identity,
        request.client,
        engine,
    )?;
    store(service, request, validated, engine).await
}

/// Validates the head of an InfluxDB 1.x write, and returns its target, precision and consistency level.
///
/// # Errors
/// When a check of the request head fails.
pub fn check(
    parameters: &RequestParameters,
    identity: &Identity,
    client: ClientKind,
    engine: &Engine,
) -> Result<WriteHead, HttpError> {
    let target = RequestTarget::from_db_params(parameters)?;
    // Writes forwarded during a migration skip authorization here. The engine decides where they may be stored.
    let target = if is_migration_copy(identity) {
        target
    } else {
        authorize_target(target, parameters, identity, engine)?
    };
    let precision = match parameters.get("precision").unwrap_or_default() {
        // This is the name that InfluxDB 2.x has on this route, and that 1.x refuses.
        "us" if client != ClientKind::V1
            || engine.with_schema(|schema| identity.is_login_for_v1_clients(schema)) =>
        {
            Precision::Microsecond
        }
        text => Precision::parse(text).map_err(WriteError::Precision)?,
    };
    let consistency = Consistency::parse(parameters.get("consistency").unwrap_or_default())?;
    Ok(WriteHead {
        target,
        precision,
        consistency,
    })
}

/// Stores the points of an InfluxDB 2.x request; `org` is ignored.
///
/// # Errors
/// When a check fails. The checks run in the same order as in InfluxDB 1.8: precision, bucket, database, the rest.
pub async fn handle_v2(
    service: Authorize<WriteService>,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let validated = check_v2(
        &request.parameters,
        &request.identity,
        request.client,
        engine,
    )?;
    store(service, request, validated, engine).await
}

/// Like [`check`], for an InfluxDB 2.x request.
///
/// # Errors
/// Like [`check`].
pub fn check_v2(
    parameters: &RequestParameters,
    identity: &Identity,
    client: ClientKind,
    engine: &Engine,
) -> Result<WriteHead, HttpError> {
    let precision = Precision::parse_v2(parameters.get("precision").unwrap_or_default())
        .map_err(WriteError::Precision)?;
    let bucket = parameters.get("bucket").unwrap_or_default();
    let target = if client == ClientKind::V2 {
        let old_names = parse_forward_param(parameters)?;
        RequestTarget::writable_bucket(bucket, identity, WRITE_REFUSAL, old_names, engine)?
    } else if let Some(target) = RequestTarget::writable_by_id(bucket, identity, engine) {
        target
    } else {
        let requested = RequestTarget::from_bucket_name(bucket)?;
        authorize_real_target(requested, parameters, identity, engine)?
    };
    let consistency = Consistency::parse(parameters.get("consistency").unwrap_or_default())?;
    Ok(WriteHead {
        target,
        precision,
        consistency,
    })
}

/// Returns true if the write was forwarded by the server that is being migrated.
fn is_migration_copy(identity: &Identity) -> bool {
    identity.name() == Some(COPY_USER) && identity.token_id().is_none()
}

/// Returns how a write belongs to a migration: forwarded by the old server, or copied by a migration run. Returns
/// `None` for other writes.
fn migration_role(
    request: &HttpRequest,
    origin: WriteOrigin,
) -> Result<Option<MigratedWrite>, HttpError> {
    if is_migration_copy(&request.identity) {
        return Ok(Some(MigratedWrite::Forwarded));
    }
    let Some(run) = request.parameters.get("migration_run") else {
        return Ok(None);
    };
    match run.parse() {
        Ok(version) if origin == WriteOrigin::Imported => {
            Ok(Some(MigratedWrite::Run(Version(version))))
        }
        _ => Err(HttpError::Parameter(format!(
            "migration_run must be a run number and requires the header {IMPORT_HEADER}"
        ))),
    }
}

/// Authorizes a write to the names of 1.x, which a mapping may lead to another bucket.
///
/// # Errors
/// When the user may not write there, the database does not exist, or its old name is rejected.
pub fn authorize_target(
    requested: RequestTarget,
    parameters: &RequestParameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<RequestTarget, HttpError> {
    match requested.resolve_mapping(Action::Write, identity, engine)? {
        Some(mapped) => Ok(mapped),
        None => authorize_real_target(requested, parameters, identity, engine),
    }
}

/// Authorizes a write. If it uses the old name of a renamed database, it is redirected to the current name, or rejected
/// if `forward=false`.
fn authorize_real_target(
    requested: RequestTarget,
    parameters: &RequestParameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<RequestTarget, HttpError> {
    if parse_forward_param(parameters)? == OldNamePolicy::Forward {
        return requested.authorize_write(identity, engine);
    }
    let target = requested.clone().authorize_write(identity, engine)?;
    check_current_name(&requested.database, &target.database)?;
    Ok(target)
}

/// Parses the parameter `forward`.
///
/// # Errors
/// When it is neither `true` nor `false`.
pub fn parse_forward_param(parameters: &RequestParameters) -> Result<OldNamePolicy, HttpError> {
    match parameters.get("forward") {
        None | Some("true") => Ok(OldNamePolicy::Forward),
        Some("false") => Ok(OldNamePolicy::Reject),
        Some(other) => Err(HttpError::Parameter(format!(
            "invalid value {other:?} for forward: use true or false"
        ))),
    }
}

/// The servers that have already delivered a write to subscribers.
pub fn delivered_by(headers: &HeaderMap) -> String {
    let servers = headers.get(DELIVERED_BY);
    let servers = servers.and_then(|value| value.to_str().ok());
    servers.unwrap_or_default().to_string()
}

async fn store(
    mut service: Authorize<WriteService>,
    request: &mut HttpRequest,
    head: WriteHead,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let WriteHead {
        target,
        precision,
        consistency,
    } = head;
    let sender = request
        .headers
        .get(STREAM_SENDER)
        .and_then(|sender| sender.to_str().ok());
    let delivered_by = ring::add_sender(delivered_by(&request.headers), sender);
    let feeds = ring::admit(
        engine,
        &delivered_by,
        &target.database,
        target.policy.as_deref(),
    )?;

    let format = match body_format(&request.headers)? {
        BodyFormat::LineProtocol if request.client == ClientKind::V2 => BodyFormat::LineProtocolV2,
        format => format,
    };
    let body = request.decompressed_body().await?;
    let decoded_memory = match format {
        BodyFormat::Columns | BodyFormat::Rows => request.decoded_memory(body.len()),
        _ => None,
    };

    let origin = match request.headers.contains_key(IMPORT_HEADER) {
        _ if request.replicated => WriteOrigin::Forwarded,
        true if request.identity.is_admin() => WriteOrigin::Imported,
        true => {
            return Err(HttpError::from(AuthError::AdminRequired {
                name: request.identity.display_name(),
                path: IMPORT_HEADER.to_string(),
            }));
        }
        false => WriteOrigin::Local,
    };
    let target = match (origin, request.parameters.get("db")) {
        // Imports keep the names that they were sent to: neither a rename nor a mapping may redirect a migration.
        (WriteOrigin::Imported, Some(_)) => RequestTarget::from_db_params(&request.parameters)?,
        _ => target,
    };

    let migrated = migration_role(request, origin)?;
    let identity = match migrated {
        Some(MigratedWrite::Forwarded) => Identity::Server,
        _ => request.identity.clone(),
    };

    let service = service.ready().await?;
    let outcome = service
        .call(WriteRequest {
            identity,
            migrated,
            origin,
            delivered_by,
            database: target.database,
            policy: target.policy,
            old_names: parse_forward_param(&request.parameters)?,
            precision,
            consistency,
            format,
            body,
            decoded_memory,
        })
        .await?;

    request.receipt = outcome.receipt;
    outcome.result.map_err(|error| match error {
        // InfluxDB would have stored the malformed lines that get here, and a 422 blocks its replication queue.
        WriteError::Partial { kind, .. }
            if request.client == ClientKind::V2 && kind != PartialKind::Malformed =>
        {
            HttpError::PartialV2(error)
        }
        other => other.into(),
    })?;

    let mut response = no_content();
    if let Some(feeds) = feeds.and_then(|feeds| feeds.try_into().ok()) {
        response.headers_mut().insert(ring::FEEDS_HEADER, feeds);
    }
    Ok(response)
}

/// Determines the format of a body from its `Content-Type`. Any media type other than the MessagePack ones means line
/// protocol.
fn body_format(headers: &HeaderMap) -> Result<BodyFormat, HttpError> {
    let content_type = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let media_type = content_type
        .unwrap_or_default()
        .split(';')
        .next()
        .unwrap_or_default();
    let format = match media_type.trim().to_ascii_lowercase().as_str() {
        "application/x-msgpack" | "application/vnd.hyperbytedb.columnar-msgpack.v1" => {
            BodyFormat::Columns
        }
        "application/msgpack" => BodyFormat::Rows,
        EXPORT_MEDIA_TYPE => return Ok(BodyFormat::ExportedLines),
        _ => return Ok(BodyFormat::LineProtocol),
    };
    if cfg!(feature = "columnar-ingest") {
        Ok(format)
    } else {
        Err(HttpError::UnsupportedMediaType(
            "this server was built without MessagePack (the feature columnar-ingest); send line protocol",
        ))
    }
}
