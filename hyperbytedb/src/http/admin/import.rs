//! `/api/v1/import`: imports a file uploaded by a browser, using the same code as `hyperbytedb import`.

use bytes::Bytes;
use http_server::layers::Authorize;
use hyper::StatusCode;
use import::{FileUpload, UPLOAD_OPTIONS, WriteResponse};
use points::line_protocol::Precision;
use serde_json::json;
use services::write::{BodyFormat, WriteRequest, WriteService, check_current_name};
use storage::{Engine, OldNamePolicy, WriteOrigin};
use tokio::runtime::Handle;
use tower::{Service, ServiceExt};

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, json};
use crate::http::v1::write;

/// `POST /api/v1/import?db=…`.
///
/// # Errors
/// When the user may not write, the database does not exist, or the file cannot be imported.
pub async fn handle(
    service: Authorize<WriteService>,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let (target, _, consistency) = write::check(&request.parameters, &request.identity, engine)?;
    check_current_name(
        request.parameters.get("db").unwrap_or_default(),
        &target.database,
    )?;
    check_parameter_names(&request.parameters)?;
    let is_dry_run = request.parameters.flag("dry_run")?;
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
    };
    let runtime = Handle::current();
    let task = tokio::task::spawn_blocking(move || {
        if is_dry_run {
            return upload.preview();
        }
        upload.write(&mut |precision, lines| {
            let request = WriteRequest {
                precision: Precision::parse(precision).unwrap_or(template.precision),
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
        Ok(service) => service.call(request).await,
        Err(error) => Err(error),
    };
    match result.map_err(HttpError::from) {
        Ok(_) => WriteResponse {
            status: StatusCode::NO_CONTENT.as_u16(),
            message: String::new(),
            rejected_lines: None,
        },
        Err(error) => WriteResponse {
            status: error.status().as_u16(),
            message: error.to_string(),
            rejected_lines: error.rejected_lines(),
        },
    }
}
