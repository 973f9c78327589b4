//! `POST /api/v1/merge`: stores those values of a batch that the node lacks.
//!
//! It is a route of its own, because a server that does not know it would ignore a new parameter of `/write`, and
//! overwrite its values.

use std::sync::Arc;

use auth::Identity;
use http_server::layers::{Authorize, BodyReservation};
use hyper::StatusCode;
use points::Batch;
use points::columnar::{self, ColumnarOptions};
use points::excerpt::{MAX_MESSAGE_BYTES, excerpt};
use points::line_protocol::Precision;
use serde_json::json;
use services::write::{WriteDestination, WriteError, WriteService};
use storage::correction::StepTarget;
use storage::merging::{MergeFindings, MergeReport};
use storage::{DatabasePin, Engine, PolicyName};
use tokio::runtime::Handle;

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
        let requested = parameters.required("db")?;
        let policy = parameters.required("rp")?;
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

    fn destination(&self) -> WriteDestination {
        WriteDestination::pinned(self.database.clone(), Some(self.policy.clone()))
    }
}

/// # Errors
/// When the request is invalid, the node cannot tell which values it has, or the write fails.
pub async fn handle(
    writes: &Authorize<WriteService>,
    engine: &Arc<Engine>,
    is_clustered: bool,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let applies = request.parameters.flag("apply")?;
    let target = MergeTarget::resolve(&request.parameters, engine)?;
    if applies {
        check_exists(engine, &target.database.name, Some(&target.policy))?;
    }

    let body = request.decompressed_body().await?;
    let decoded_memory = request.decoded_memory(body.len());
    let merge = Merge {
        engine: engine.clone(),
        writes: writes.unguarded().clone(),
        identity: request.identity.clone(),
        runtime: Handle::current(),
        target: target.clone(),
    };

    let task = tokio::task::spawn_blocking(move || {
        let mut batch = decode(&body, merge.writes.copied_tag_bytes_max())?;
        // The body is reserved already.
        let memory = decoded_memory
            .map(|memory| memory.reserve(batch.memory_bytes().saturating_sub(body.len())))
            .transpose()?;

        if !applies {
            merge.retain_missing(&mut batch)
        } else if is_clustered {
            merge.store_missing(batch, merge.target.destination(), memory)
        } else {
            merge.store_missing_in_reservation(batch, memory)
        }
    });

    let report = MergeReport {
        findings: task.await.map_err(|_| HttpError::Internal)??,
        database: target.has_database.then_some(target.database.name),
        has_policy: target.has_policy,
    };
    Ok(json(StatusCode::OK, &json!(report)))
}

/// Merges one batch, on a thread that may block.
struct Merge {
    engine: Arc<Engine>,
    writes: WriteService,
    identity: Identity,
    runtime: Handle,
    target: MergeTarget,
}

impl Merge {
    fn retain_missing(&self, batch: &mut Batch) -> Result<MergeFindings, HttpError> {
        let target = &self.target;
        let policy = PolicyName {
            database: &target.database.name,
            policy: &target.policy,
        };
        self.engine
            .retain_missing_values(policy, target.assumed_duration_ns, batch)
            .map_err(storage_error)
    }

    fn store_missing(
        &self,
        mut batch: Batch,
        destination: WriteDestination,
        memory: Option<BodyReservation>,
    ) -> Result<MergeFindings, HttpError> {
        let findings = self.retain_missing(&mut batch)?;
        if !batch.tables.is_empty() {
            let identity = self.identity.clone();
            let import = self.writes.import(identity, destination, batch, memory);
            self.runtime.block_on(import)?;
        }
        Ok(findings)
    }

    /// With a reserved version, the values lose to whatever a client writes or deletes meanwhile.
    fn store_missing_in_reservation(
        &self,
        batch: Batch,
        memory: Option<BodyReservation>,
    ) -> Result<MergeFindings, HttpError> {
        let engine = &self.engine;
        if engine.has_evicted_files(&self.target.database.name) {
            // This fills the cache, so that no flush waits for a download.
            self.retain_missing(&mut batch.clone())?;
        }
        self.runtime
            .block_on(engine.wait_for_memory())
            .map_err(storage_error)?;

        let target = StepTarget {
            database: self.target.database.clone(),
            policy: self.target.policy.clone(),
            policy_id: None,
        };
        let reservation = engine.reserve_version(&target).map_err(storage_error)?;
        self.store_missing(batch, WriteDestination::reserved(&reservation), memory)
    }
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
