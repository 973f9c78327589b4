//! `/api/v1/import`: imports a file uploaded by a browser, using the same code as `hyperbytedb import`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use auth::Identity;
use bytes::Bytes;
use client::failure::FailureCode;
use http_server::layers::{Authorize, BodyReservation};
use hyper::StatusCode;
use import::{
    FileUpload, OpenUpload, StoredMeasurement, UPLOAD_OPTIONS, UploadTarget, WriteResponse,
};
use points::line_protocol::Precision;
use serde_json::json;
use services::write::{BodyFormat, WriteRequest, WriteService, check_current_name};
use storage::{Action, Engine, OldNamePolicy, WriteOrigin};
use tokio::runtime::Handle;
use tower::{Service, ServiceExt};

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, json};
use crate::http::common::target::RequestTarget;
use crate::http::v1::write;

/// `POST /api/v1/import?db=…`.
///
/// # Errors
/// When the user may not write, the database does not exist, or the file cannot be imported.
pub async fn handle(
    service: Authorize<WriteService>,
    request: &mut HttpRequest,
    engine: &Arc<Engine>,
) -> Result<HttpResponse, HttpError> {
    if is_preview_without_database(&request.parameters, &request.identity) {
        return preview(read_upload(request).await?, UploadTarget::default()).await;
    }

    let write::WriteHead {
        target,
        consistency,
        ..
    } = write::check(
        &request.parameters,
        &request.identity,
        request.client,
        engine,
    )?;
    let requested = request.parameters.get("db").unwrap_or_default();
    if engine.with_schema(|schema| schema.mappings_for_database(requested).next().is_none()) {
        check_current_name(requested, &target.database)?;
    }

    let is_dry_run = request.parameters.flag("dry_run")?;
    let upload = read_upload(request).await?;
    let schema = describe_target(engine, &request.identity, &target);
    if is_dry_run {
        return preview(upload, schema).await;
    }

    let template = WriteRequest {
        migrated: None,
        identity: request.identity.clone(),
        origin: WriteOrigin::Local,
        delivered_by: String::new(),
        database: target.database,
        policy: target.policy,
        old_names: OldNamePolicy::Reject,
        precision: Precision::Nanosecond,
        consistency,
        format: BodyFormat::LineProtocol,
        body: Bytes::new(),
        decoded_memory: None,
    };

    let runtime = Handle::current();
    let task = tokio::task::spawn_blocking(move || {
        let (upload, _reservation) = upload;
        upload.write(&schema, &mut |precision, is_own_export, lines| {
            let request = WriteRequest {
                precision: Precision::parse(precision).unwrap_or(template.precision),
                format: if is_own_export {
                    BodyFormat::ExportedLines
                } else {
                    template.format
                },
                body: lines.clone(),
                ..template.clone()
            };
            runtime.block_on(store(service.clone(), request))
        })
    });

    let report = task.await.map_err(|_| HttpError::Internal)?;
    let report = report.map_err(|error| HttpError::Body(error.to_string()))?;
    Ok(json(StatusCode::OK, &json!(report)))
}

/// Returns true for a dry run that names no database. An admin may preview a file before creating a database for it.
pub fn is_preview_without_database(parameters: &RequestParameters, identity: &Identity) -> bool {
    parameters.get("db").is_none()
        && matches!(parameters.flag("dry_run"), Ok(true))
        && identity.is_admin()
}

/// An upload, and the memory for what its workbook has expanded to.
type ReservedUpload = (OpenUpload, Option<BodyReservation>);

async fn read_upload(request: &mut HttpRequest) -> Result<ReservedUpload, HttpError> {
    check_parameter_names(&request.parameters)?;
    let file = request.decompressed_file().await?;
    let options = UPLOAD_OPTIONS.iter().filter_map(|name| {
        let value = request.parameters.get(&name.replace('-', "_"));
        Some(((*name).to_string(), value?.to_string()))
    });
    let upload = FileUpload {
        name: request
            .parameters
            .get("file_name")
            .unwrap_or_default()
            .to_string(),
        content: file,
        options: options.collect(),
    };

    let memory = request.decoded_memory(0);
    let limit = request.max_decompressed_bytes();
    let task = tokio::task::spawn_blocking(move || upload.open(limit));
    let upload = task.await.map_err(|_| HttpError::Internal)?;
    let upload = upload.map_err(|error| HttpError::Body(error.to_string()))?;
    let reservation = memory
        .map(|memory| memory.reserve(upload.expanded_bytes()))
        .transpose()?;
    Ok((upload, reservation))
}

fn describe_target(
    engine: &Arc<Engine>,
    identity: &Identity,
    target: &RequestTarget,
) -> UploadTarget {
    let duration_ns = engine.with_schema(|schema| {
        let policy = &schema
            .databases
            .get(&target.database)?
            .bucket(target.policy.as_deref())?
            .policy;
        let can_read = identity.can_use_policy(Action::Read, &target.database, Some(&policy.name));
        Some(policy.duration_ns).filter(|duration_ns| can_read && *duration_ns > 0)
    });

    let cutoff_ns = duration_ns.map_or(i64::MIN, |duration_ns| {
        engine.now_ns().saturating_sub(duration_ns)
    });
    let (engine, identity, target) = (engine.clone(), identity.clone(), target.clone());
    UploadTarget {
        cutoff_ns,
        find_measurement: Box::new(move |name| find_measurement(&engine, &identity, &target, name)),
    }
}

/// Returns nothing of a policy that the user may not read.
fn find_measurement(
    engine: &Engine,
    identity: &Identity,
    target: &RequestTarget,
    measurement: &str,
) -> StoredMeasurement {
    let readable = engine.with_schema(|schema| {
        let identity = identity.refreshed(schema);
        let can_read =
            |policy: &str| identity.can_use_policy(Action::Read, &target.database, Some(policy));
        let database = schema.databases.get(&target.database)?;
        let policy = &database.bucket(target.policy.as_deref())?.policy.name;

        let mut tables = schema.measurement_tables(&target.database, measurement);
        tables.retain(|table| can_read(table.policy()));
        can_read(policy).then(|| (policy.clone(), tables))
    });
    let Some((policy, tables)) = readable else {
        return StoredMeasurement::default();
    };

    let in_policy = tables.iter().filter(|table| table.policy() == policy);
    let fields: HashMap<_, _> = in_policy.flat_map(|table| table.fields()).collect();
    let tags = tables.iter().flat_map(|table| table.tag_keys());
    let tags: HashSet<String> = tags.filter(|tag| !fields.contains_key(tag)).collect();
    StoredMeasurement { tags, fields }
}

async fn preview(upload: ReservedUpload, target: UploadTarget) -> Result<HttpResponse, HttpError> {
    let task = tokio::task::spawn_blocking(move || {
        let (upload, _reservation) = upload;
        upload.preview(&target)
    });
    match task.await.map_err(|_| HttpError::Internal)? {
        Ok(preview) => Ok(json(StatusCode::OK, &json!(preview))),
        Err(failure) if failure.table.is_some() => {
            Ok(json(StatusCode::BAD_REQUEST, &json!(failure)))
        }
        Err(failure) => Err(HttpError::Body(failure.error)),
    }
}

/// Rejects unknown parameters: a misspelt `dry_run` or `timezone` would store points that are hard to remove.
fn check_parameter_names(parameters: &RequestParameters) -> Result<(), HttpError> {
    const COMMON_PARAMETERS: [&str; 8] = [
        "db",
        "rp",
        "u",
        "p",
        "consistency",
        "pretty",
        "dry_run",
        "file_name",
    ];
    let is_valid = |name: &str| {
        COMMON_PARAMETERS.contains(&name)
            || UPLOAD_OPTIONS
                .iter()
                .any(|option| option.replace('-', "_") == name)
    };
    match parameters.names().find(|name| !is_valid(name)) {
        Some(name) => Err(HttpError::Parameter(format!("unknown parameter {name:?}"))),
        None => Ok(()),
    }
}

async fn store(mut service: Authorize<WriteService>, request: WriteRequest) -> WriteResponse {
    let result = match service.ready().await {
        Ok(service) => service
            .call(request)
            .await
            .and_then(|outcome| outcome.result),
        Err(error) => Err(error),
    };
    match result.map_err(HttpError::from) {
        Ok(()) => WriteResponse {
            status: StatusCode::NO_CONTENT.as_u16(),
            message: String::new(),
            code: FailureCode::Other,
            rejected_lines: None,
            body: Vec::new(),
        },
        Err(error) => WriteResponse {
            status: error.status().as_u16(),
            message: error.to_string(),
            code: error.code(),
            rejected_lines: error.rejected_lines(),
            body: Vec::new(),
        },
    }
}
