//! `POST /write` and `POST /api/v2/write`.

use auth::{AuthError, Identity};
use http_server::layers::Authorize;
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use migration_protocol::COPY_USER;
use points::line_protocol::Precision;
use replication::Level;
use services::subscriber::PASSED;
use services::write::{
    BodyFormat, Consistency, WriteError, WriteRequest, WriteService, check_current_name,
};
use storage::{Engine, MigratedWrite, OldNames, Origin, Version};
use tower::{Service, ServiceExt};

use crate::http::common::error::HttpError;
use crate::http::common::request::{Parameters, Received};
use crate::http::common::response::{Answer, no_content};
use crate::http::common::target::Target;

/// The header that marks an import of historical data from another database.
const IMPORTED: &str = "x-hyperbytedb-import";

/// Stores the points of an InfluxDB 1.x request.
///
/// # Errors
/// When a check fails, in this order: privileges, the database, parameters, the body. InfluxDB checks the database
/// first, and so reveals to everybody whether it exists.
pub async fn handle(
    service: Authorize<WriteService>,
    request: &mut Received,
    engine: &Engine,
) -> Result<Answer, HttpError> {
    let checked = check(&request.parameters, &request.identity, engine)?;
    store(service, request, checked).await
}

/// The target of an InfluxDB 1.x request, and the unit of its times.
///
/// # Errors
/// When a check fails that does not need the body.
pub fn check(
    parameters: &Parameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<(Target, Precision, Level), HttpError> {
    let target = Target::of_database(parameters)?;
    // The engine decides where copies may go.
    let target = if is_copy(identity) {
        target
    } else {
        authorized(target, parameters, identity, engine)?
    };
    let precision = Precision::parse(parameters.get("precision").unwrap_or_default())
        .map_err(WriteError::Precision)?;
    let level = Consistency::check(parameters.get("consistency").unwrap_or_default())?;
    Ok((target, precision, level))
}

/// Stores the points of an InfluxDB 2.x request; `org` is ignored.
///
/// # Errors
/// When a check fails, in the order of InfluxDB 1.8: precision, bucket, database, the rest.
pub async fn handle_v2(
    service: Authorize<WriteService>,
    request: &mut Received,
    engine: &Engine,
) -> Result<Answer, HttpError> {
    let checked = check_v2(&request.parameters, &request.identity, engine)?;
    store(service, request, checked).await
}

/// Like [`check`], for an InfluxDB 2.x request.
///
/// # Errors
/// Like [`check`].
pub fn check_v2(
    parameters: &Parameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<(Target, Precision, Level), HttpError> {
    let precision = Precision::parse_v2(parameters.get("precision").unwrap_or_default())
        .map_err(WriteError::Precision)?;
    let target = authorized(Target::of_bucket(parameters)?, parameters, identity, engine)?;
    let level = Consistency::check(parameters.get("consistency").unwrap_or_default())?;
    Ok((target, precision, level))
}

/// Returns true if the server that is being migrated forwards the write.
fn is_copy(identity: &Identity) -> bool {
    identity.name() == Some(COPY_USER)
}

/// The role of a write in a migration, if it has one.
fn migrated(request: &Received, origin: Origin) -> Result<Option<MigratedWrite>, HttpError> {
    if is_copy(&request.identity) {
        return Ok(Some(MigratedWrite::Copy));
    }
    let Some(run) = request.parameters.get("migration_run") else {
        return Ok(None);
    };
    match run.parse() {
        Ok(version) if origin == Origin::Imported => Ok(Some(MigratedWrite::Run(Version(version)))),
        _ => Err(HttpError::Parameter(format!(
            "migration_run must be a run number and requires the header {IMPORTED}"
        ))),
    }
}

/// Authorizes a write, and replaces an old name of its database unless `forward=false`.
fn authorized(
    given: Target,
    parameters: &Parameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<Target, HttpError> {
    if old_names(parameters)? == OldNames::Forward {
        return given.for_write(identity, engine);
    }
    let target = given.clone().for_write(identity, engine)?;
    check_current_name(&given.database, &target.database)?;
    Ok(target)
}

fn old_names(parameters: &Parameters) -> Result<OldNames, HttpError> {
    match parameters.get("forward") {
        None | Some("true") => Ok(OldNames::Forward),
        Some("false") => Ok(OldNames::Reject),
        Some(other) => Err(HttpError::Parameter(format!(
            "invalid value {other:?} for forward: use true or false"
        ))),
    }
}

async fn store(
    mut service: Authorize<WriteService>,
    request: &mut Received,
    (target, precision, level): (Target, Precision, Level),
) -> Result<Answer, HttpError> {
    let format = format_of(&request.headers)?;
    let body = request.plain_body().await?;
    let passed = request.headers.get(PASSED);
    let passed = passed.and_then(|value| value.to_str().ok());
    let passed = passed.unwrap_or_default();
    let origin = match request.headers.contains_key(IMPORTED) {
        _ if request.replicated => Origin::Forwarded,
        true if request.identity.is_admin() => Origin::Imported,
        true => {
            return Err(HttpError::from(AuthError::AdminRequired {
                name: request.identity.name().unwrap_or_default().to_string(),
                path: IMPORTED.to_string(),
            }));
        }
        false => Origin::Local,
    };
    let database = match (origin, request.parameters.get("db")) {
        // A migration is not forwarded to a renamed database.
        (Origin::Imported, Some(given)) => given.to_string(),
        _ => target.database,
    };
    let migrated = migrated(request, origin)?;
    let identity = match migrated {
        Some(MigratedWrite::Copy) => Identity::Server,
        _ => request.identity.clone(),
    };
    let service = service.ready().await?;
    service
        .call(WriteRequest {
            identity,
            migrated,
            origin,
            passed: passed.to_string(),
            database,
            policy: target.policy,
            old_names: old_names(&request.parameters)?,
            precision,
            level,
            format,
            body,
        })
        .await?;
    Ok(no_content())
}

/// The format of a body: line protocol, whatever media type the client sends, unless it is one of the MessagePack
/// types.
fn format_of(headers: &HeaderMap) -> Result<BodyFormat, HttpError> {
    let given = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let kind = given
        .unwrap_or_default()
        .split(';')
        .next()
        .unwrap_or_default();
    let format = match kind.trim().to_ascii_lowercase().as_str() {
        "application/x-msgpack" | "application/vnd.hyperbytedb.columnar-msgpack.v1" => {
            BodyFormat::Columns
        }
        "application/msgpack" => BodyFormat::Rows,
        _ => return Ok(BodyFormat::LineProtocol),
    };
    match cfg!(feature = "columnar-ingest") {
        true => Ok(format),
        false => Err(HttpError::MediaType(
            "this server was built without MessagePack (the feature columnar-ingest); send line protocol",
        )),
    }
}
