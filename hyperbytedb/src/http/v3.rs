//! `POST /api/v3/write_lp`, the write route of InfluxDB 3.

use auth::{AuthError, Identity};
use change_log::Actor;
use http_server::layers::Authorize;
use hyper::HeaderMap;
use influxql::ast::{CreateDatabase, Statement};
use points::line_protocol::{LineError, Precision};
use query::error::QueryError;
use replication::ConsistencyLevel;
use serde_json::{Value, json};
use services::statements::QueryService;
use services::write::{
    BodyFormat, Consistency, RejectedLines, V3Options, WriteError, WriteRequest, WriteService,
};
use storage::{Engine, OldNamePolicy, StorageError, WriteOrigin};
use tower::ServiceExt;

use super::common::error::HttpError;
use super::common::format::ResponseFormat;
use super::common::request::{HttpRequest, RequestParameters};
use super::common::response::{HttpResponse, no_content};
use super::common::target::RequestTarget;
use super::v1::write::{IMPORT_HEADER, authorize_target, delivered_by, parse_forward_param};

/// How much of a rejected line an error quotes, as in InfluxDB 3.
const QUOTED_LINE_BYTES: usize = 20;

/// The validated parameters of a write.
pub struct WriteParameters {
    target: RequestTarget,
    creates_database: bool,
    precision: Precision,
    consistency: ConsistencyLevel,
    old_names: OldNamePolicy,
    options: V3Options,
}

/// Validates the head of a write.
///
/// InfluxDB 3 creates a missing database, so its clients never do, and Telegraf drops its batch on a 404. An admin's
/// write therefore creates the database. Other users get 403, on which Telegraf keeps the batch and tries again.
///
/// # Errors
/// When a parameter is invalid, or the user may not write to the database or create it.
pub fn check(
    parameters: &RequestParameters,
    headers: &HeaderMap,
    identity: &Identity,
    engine: &Engine,
) -> Result<WriteParameters, HttpError> {
    let requested = parse_target(parameters)?;
    let (target, creates_database) =
        match authorize_target(requested.clone(), parameters, identity, engine) {
            Err(error) if error.is_database_not_found() => {
                check_may_create(identity, &requested.database)?;
                check_new_database_has_policy(&requested)?;
                (requested, true)
            }
            target => (target?, false),
        };
    if headers.contains_key(IMPORT_HEADER) || parameters.get("migration_run").is_some() {
        return Err(HttpError::Parameter(format!(
            "this route supports neither the header {IMPORT_HEADER} nor migration_run: send imports to /write"
        )));
    }
    let precision = parse_precision(parameters.get("precision").unwrap_or("auto"))?;
    // Durability is the operator's choice (`wal.sync`), so a valid `no_sync` changes nothing.
    parameters.flag("no_sync")?;
    let is_partial_unset = parameters.get("accept_partial").is_none();
    Ok(WriteParameters {
        target,
        creates_database,
        precision: precision.unwrap_or(Precision::Nanosecond),
        consistency: Consistency::parse(parameters.get("consistency").unwrap_or_default())?,
        old_names: parse_forward_param(parameters)?,
        options: V3Options {
            infer_precision: precision.is_none(),
            accept_partial: parameters.flag("accept_partial")? || is_partial_unset,
        },
    })
}

/// InfluxDB 3 has no retention policies. It knows `database/policy` as the name of a database. `rp` works too.
fn parse_target(parameters: &RequestParameters) -> Result<RequestTarget, HttpError> {
    let name = parameters.get("db").ok_or(WriteError::DatabaseRequired)?;
    let mut target = RequestTarget::from_bucket_name(name)?;
    if let Some(rp) = parameters.get("rp")
        && *target.policy.get_or_insert_with(|| rp.to_string()) != rp
    {
        return Err(HttpError::Parameter(format!(
            "db {name:?} and rp {rp:?} name different retention policies: remove one"
        )));
    }
    Ok(target)
}

/// A write that is bound to fail must not leave a database behind. The error is the one for an existing database, on
/// which clients keep their batch.
fn check_new_database_has_policy(target: &RequestTarget) -> Result<(), WriteError> {
    match &target.policy {
        Some(policy) if policy != "autogen" => {
            Err(StorageError::PolicyNotFound(policy.clone()).into())
        }
        _ => Ok(()),
    }
}

fn check_may_create(identity: &Identity, database: &str) -> Result<(), HttpError> {
    if identity.is_admin() {
        return Ok(());
    }
    Err(HttpError::Auth(AuthError::AdminRequired {
        name: identity.display_name(),
        path: format!("creating the missing database {database:?}"),
    }))
}

/// `None` for `auto`.
fn parse_precision(text: &str) -> Result<Option<Precision>, HttpError> {
    Ok(Some(match text {
        "auto" => return Ok(None),
        "second" | "s" => Precision::Second,
        "millisecond" | "ms" => Precision::Millisecond,
        "microsecond" | "us" | "u" => Precision::Microsecond,
        "nanosecond" | "ns" | "n" => Precision::Nanosecond,
        _ => {
            return Err(HttpError::Parameter(format!(
                "invalid precision {text:?} (use auto, second, millisecond, microsecond or nanosecond)"
            )));
        }
    }))
}

/// Stores the points of a request.
///
/// # Errors
/// Like [`check`], and when the write fails as a whole.
pub async fn write(
    service: Authorize<WriteService>,
    queries: &QueryService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let parameters = check(
        &request.parameters,
        &request.headers,
        &request.identity,
        engine,
    )?;
    let body = request.decompressed_body().await?;
    let RequestTarget { database, policy } = parameters.target;

    if parameters.creates_database {
        create_database(queries, request.actor(), database.clone()).await?;
    }

    let write = service.oneshot(WriteRequest {
        identity: request.identity.clone(),
        origin: if request.replicated {
            WriteOrigin::Forwarded
        } else {
            WriteOrigin::Local
        },
        delivered_by: delivered_by(&request.headers),
        database,
        policy,
        old_names: parameters.old_names,
        migrated: None,
        precision: parameters.precision,
        consistency: parameters.consistency,
        format: BodyFormat::LineProtocolV3(parameters.options),
        body: body.clone(),
        decoded_memory: None,
    });

    let outcome = write.await?;
    request.receipt = outcome.receipt;
    match outcome.result {
        Ok(()) => Ok(no_content()),
        Err(WriteError::Lines(lines)) => {
            let details = error_body(&lines, &body);
            let error = HttpError::Write(WriteError::Lines(lines));
            let response = error.to_response(ResponseFormat::default());
            Ok(response.map(|_| details.to_string().into()))
        }
        Err(error) => Err(error.into()),
    }
}

async fn create_database(
    queries: &QueryService,
    actor: Actor,
    name: String,
) -> Result<(), HttpError> {
    let context = format!("cannot create the database {name:?}");
    let statement = Statement::CreateDatabase(CreateDatabase { name, policy: None });
    let task = queries
        .run_blocking(move |service| service.execute_change(&statement, &actor, String::new()));
    task.await.map_err(|error| match error {
        QueryError::Invalid(reason) | QueryError::Conflict(_, reason) => {
            HttpError::Parameter(format!("{context}: {reason}"))
        }
        other => HttpError::Query(other),
    })
}

/// InfluxDB 3's error: `data` is a list for a partial write, and the first error alone if nothing was written.
fn error_body(lines: &RejectedLines, body: &[u8]) -> Value {
    let entry = |message: &str, line_number: usize, line: &str| {
        let line = &line[..line.floor_char_boundary(QUOTED_LINE_BYTES)];
        json!({ "error_message": message, "line_number": line_number, "original_line": line })
    };
    let invalid = number_lines(&lines.invalid, body)
        .map(|(number, error)| entry(&error.reason.to_string(), number, &error.line));
    let dropped = lines.drop_reasons.iter().map(|reason| entry(reason, 0, ""));
    let mut entries = invalid.chain(dropped);
    let data = if lines.is_whole_write {
        entries.next().unwrap_or_default()
    } else {
        entries.collect()
    };
    json!({ "error": lines.to_string(), "data": data })
}

/// Finds the line of the body, counted from 1, on which each error starts. The decoder does not count lines, because
/// every write would pay for it. The errors are in the order of the body, so one pass finds them all.
fn number_lines<'a>(
    errors: &'a [LineError],
    body: &'a [u8],
) -> impl Iterator<Item = (usize, &'a LineError)> {
    let mut number = 1;
    let mut counted_bytes = 0;
    errors.iter().map(move |error| {
        number += memchr::memchr_iter(b'\n', &body[counted_bytes..error.offset]).count();
        counted_bytes = error.offset;
        (number, error)
    })
}
