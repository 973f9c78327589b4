//! `POST /api/v1/migration/{id}`: the operations of `hyperbytedb migrate` and `hyperbytedb shadow`.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::failure::CHECKS_FAILURE_LINE_HEADER;
use hyper::StatusCode;
use migration_node::{MigrationService, write_removed_points};
use migration_protocol::{
    CloseRequest, CompleteRequest, CopyUserRequest, MeasurementDigests, RemovedLine, StatusRequest,
    SurplusRequest,
};
use points::columnar::{self, ColumnarOptions};
use points::line_protocol::Precision;
use replication::Cluster;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use services::statements::{ExportRead, ReadService};
use services::write::WriteService;
use storage::Engine;
use storage::migration::{MigrationStep, VerifyScope};

use super::backup::{check_exists, storage_error};
use super::current_admin;
use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json, respond};
use crate::http::route_table;

/// # Errors
/// When the operation is unknown, its body is invalid, or it fails.
pub async fn handle(
    service: MigrationService,
    reads: &ReadService,
    writes: &WriteService,
    engine: &Arc<Engine>,
    cluster: Option<&Cluster>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let operation = route_table::id_segment(request.uri.path()).to_string();
    if operation == "removed" {
        return removed_points(reads, engine, request).await;
    }

    let only_reads = matches!(
        operation.as_str(),
        "status" | "compare" | "digests" | "surplus"
    );
    if let Some(cluster) = cluster
        && !only_reads
    {
        current_admin::confirm(cluster, request).await?;
    }

    let scope = request
        .parameters
        .get("scope")
        .unwrap_or_default()
        .to_string();
    let body = request.decompressed_body().await?;
    let engine = engine.clone();
    let tag_bytes_max = writes.copied_tag_bytes_max();
    let response = tokio::task::spawn_blocking(move || match operation.as_str() {
        "compare" => compare(
            &engine,
            &parse_json(scope.as_bytes())?,
            &body,
            tag_bytes_max,
        ),
        "digests" => digests(&engine, &parse_json(&body)?),
        "surplus" => surplus(&engine, parse_json(&body)?),
        _ => run_cluster_operation(&service, &operation, &body),
    });
    let response = response.await.map_err(|_| HttpError::Internal)??;
    Ok(json(StatusCode::OK, &response))
}

/// Streams the points of a scope, which the command saves before it has them removed.
async fn removed_points(
    reads: &ReadService,
    engine: &Arc<Engine>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let scope: VerifyScope = parse_json(&request.decompressed_body().await?)?;
    check_exists(engine, &scope.database, Some(&scope.policy))?;

    // The removal would also take the points that only other members have.
    engine.check_no_gap().map_err(storage_error)?;
    engine
        .check_no_lost_file(|table| {
            table.database == scope.database && table.policy == scope.policy
        })
        .map_err(storage_error)?;

    let engine = engine.clone();
    let read = ExportRead {
        identity: request.identity.clone(),
        id: request.id.clone(),
        database: scope.database.clone(),
        text: "EXPORT removed points",
        failure_line: |error| RemovedLine::Error(error.to_string()).to_text(),
        checks_failure_line: request.headers.contains_key(CHECKS_FAILURE_LINE_HEADER),
        write: Box::new(move |_, send| {
            write_removed_points(&engine, &scope, send).map_err(|error| error.to_string())
        }),
    };
    let lines = reads.read(read).await?;
    Ok(respond(StatusCode::OK, "application/x-ndjson", lines))
}

/// Runs an operation that affects the whole cluster.
fn run_cluster_operation(
    service: &MigrationService,
    operation: &str,
    body: &[u8],
) -> Result<Value, HttpError> {
    match operation {
        "status" => {
            return Ok(json!(service.status(&parse_json::<StatusRequest>(body)?)?));
        }
        "sync" => return Ok(json!(service.sync(&parse_json(body)?)?)),
        "continue-sync" => return Ok(json!(service.continue_sync(&parse_json(body)?)?)),
        "tasks" => return Ok(json!(service.create_tasks(&parse_json::<Vec<_>>(body)?)?)),
        "secrets" => return Ok(json!(service.create_secrets(parse_json(body)?)?)),
        "copy-user" => service.set_copy_password(&parse_json::<CopyUserRequest>(body)?.password)?,
        "replace" => {
            let VerifyScope {
                database,
                policy,
                time,
                source,
            } = parse_json(body)?;
            let run = source.ok_or_else(|| {
                HttpError::Body("source: the version of a run is required".into())
            })?;
            service.apply_step(MigrationStep::Replace {
                database,
                policy,
                time,
                run,
            })?;
        }
        "complete" => {
            let CompleteRequest { run, databases } = parse_json(body)?;
            service.apply_step(MigrationStep::Verified { run, databases })?;
        }
        "close" => service.close(&parse_json::<CloseRequest>(body)?)?,
        _ => return Err(HttpError::NotFound),
    }
    Ok(Value::Null)
}

fn digests(engine: &Engine, scope: &VerifyScope) -> Result<Value, HttpError> {
    let digests = engine.migration_digests(scope).map_err(storage_error)?;
    let digests: BTreeMap<String, MeasurementDigests> = digests
        .into_iter()
        .map(|(name, digests)| (name, digests.into()))
        .collect();
    Ok(json!(digests))
}

fn surplus(engine: &Engine, request: SurplusRequest) -> Result<Value, HttpError> {
    let matched = request.matched.into_iter().collect();
    let findings = engine.migrated_surplus(&request.scope, &request.measurement, matched);
    Ok(json!(findings.map_err(storage_error)?))
}

/// Compares a body of columnar MessagePack with the stored points.
fn compare(
    engine: &Engine,
    scope: &VerifyScope,
    body: &[u8],
    copied_tag_bytes_max: usize,
) -> Result<Value, HttpError> {
    let options = ColumnarOptions {
        precision: Precision::Nanosecond,
        default_time_ns: 0,
        max_points: usize::MAX,
        copied_tag_bytes_max,
        allow_unsigned: true,
        allow_stored_names: false,
    };
    let batch =
        columnar::decode(body, &options).map_err(|error| HttpError::Body(error.to_string()))?;
    Ok(json!(
        engine
            .compare_migrated(scope, &batch)
            .map_err(storage_error)?
    ))
}

fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, HttpError> {
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body)
        .map_err(|error| HttpError::Body(format!("cannot parse request body: {error}")))
}
