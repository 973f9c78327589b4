//! `POST /api/v1/merge`: stores those values of a batch that the node lacks.
//!
//! It is a route of its own, because an older node would ignore a new parameter of `/write`, and overwrite its values.

use std::sync::Arc;

use http_server::layers::Authorize;
use hyper::StatusCode;
use points::Batch;
use points::columnar::{self, ColumnarOptions};
use points::excerpt::{MAX_MESSAGE_BYTES, excerpt};
use points::line_protocol::Precision;
use serde_json::json;
use services::write::{WriteDestination, WriteError, WriteService};
use storage::merging::MergeReport;
use storage::{DatabasePin, Engine, PolicyName};

use super::backup::{check_exists, storage_error};
use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, json};

/// The policy that a request names.
#[derive(Clone)]
struct MergeTarget {
    /// Has the current name, or the requested one if there is no such database.
    database: DatabasePin,
    policy: String,
    has_database: bool,
    has_policy: bool,
    assumed_duration_ns: i64,
}

impl MergeTarget {
    /// Follows a rename that still forwards writes, because an import takes its names literally.
    fn resolve(parameters: &RequestParameters, engine: &Engine) -> Result<Self, HttpError> {
        let required = |name: &str| {
            parameters
                .get(name)
                .ok_or_else(|| HttpError::Parameter(format!("missing required parameter {name:?}")))
        };
        let requested = required("db")?;
        let policy = required("rp")?;
        let assumed_duration_ns = parameters
            .get("duration_ns")
            .unwrap_or("0")
            .parse()
            .ok()
            .filter(|duration_ns| *duration_ns >= 0)
            .ok_or_else(|| {
                HttpError::Parameter("duration_ns must be a number of nanoseconds".into())
            })?;

        let now_ns = engine.now_ns();
        Ok(engine.with_schema(|schema| {
            let database = schema.write_target(requested, now_ns).ok();
            Self {
                database: schema.pin(database.map_or(requested, |database| &database.name)),
                policy: policy.to_string(),
                has_database: database.is_some(),
                has_policy: database.is_some_and(|database| database.policy(Some(policy)).is_ok()),
                assumed_duration_ns,
            }
        }))
    }
}

/// # Errors
/// When the request is invalid, the node cannot tell which values it has, or the write fails.
pub async fn handle(
    writes: &Authorize<WriteService>,
    engine: &Arc<Engine>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let writes = writes.unguarded();
    let applies = request.parameters.flag("apply")?;
    let target = MergeTarget::resolve(&request.parameters, engine)?;
    if applies {
        check_exists(engine, &target.database.name, Some(&target.policy))?;
    }

    let body = request.decompressed_body().await?;
    let decoded_memory = request.decoded_memory(body.len());
    let tag_bytes_max = writes.copied_tag_bytes_max();
    let lookup = {
        let engine = engine.clone();
        let target = target.clone();
        tokio::task::spawn_blocking(move || {
            let mut batch = decode(&body, tag_bytes_max)?;
            // The body is reserved already.
            let reservation = decoded_memory
                .map(|memory| memory.reserve(batch.memory_bytes().saturating_sub(body.len())))
                .transpose()?;

            let policy = PolicyName {
                database: &target.database.name,
                policy: &target.policy,
            };
            let findings = engine
                .retain_missing_values(policy, target.assumed_duration_ns, &mut batch)
                .map_err(storage_error)?;
            Ok::<_, HttpError>((batch, reservation, findings))
        })
    };
    let (missing, reservation, findings) = lookup.await.map_err(|_| HttpError::Internal)??;

    let report = MergeReport {
        database: target.has_database.then(|| target.database.name.clone()),
        has_policy: target.has_policy,
        findings,
    };
    if applies && !missing.tables.is_empty() {
        let destination = WriteDestination::pinned(target.database, Some(target.policy));
        writes
            .import(request.identity.clone(), destination, missing, reservation)
            .await?;
    }
    Ok(json(StatusCode::OK, &json!(report)))
}

fn decode(body: &[u8], copied_tag_bytes_max: usize) -> Result<Batch, WriteError> {
    if body.is_empty() {
        return Ok(Batch::default());
    }

    let options = ColumnarOptions {
        precision: Precision::Nanosecond,
        default_time_ns: 0,
        max_points: usize::MAX,
        copied_tag_bytes_max,
        allow_unsigned: true,
        allow_stored_names: true,
    };
    columnar::decode(body, &options).map_err(|error| WriteError::Parse {
        reason: excerpt(error.to_string(), MAX_MESSAGE_BYTES),
        rejected: 1,
    })
}
