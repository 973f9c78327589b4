//! `/api/v1/correct`: describes a database for the planning of a correction, and runs its steps.
//!
//! `storage::correction` explains why a step loses no client's write.

use std::collections::BTreeSet;
use std::sync::Arc;

use change_log::{Actor, ChangeLine};
use correction_protocol::{MAX_STEP_BYTES, RECOMPUTE_HEADER, Step, StepAction, StepReport};
use http_server::layers::Authorize;
use hyper::{Method, StatusCode};
use influxql::quote_ident;
use replication::{Cluster, ReplicationError, SchemaChanger};
use serde_json::json;
use services::write::{WriteDestination, WriteService};
use storage::correction::{StepEffect, StepTarget};
use storage::{
    CorrectionChange, Engine, RemovalCause, Reservation, RollUpChange, Schema, SchemaChange,
    TableName, TimeSpan, WrittenTimes,
};
use tokio::runtime::Handle;

use super::backup::{check_exists, storage_error};
use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, json};

const PARAMETERS: [&str; 7] = ["db", "rp", "id", "lookup", "flush", "measurement", "time"];

/// # Errors
/// When the request is invalid, or the node cannot run the step now.
pub async fn handle(
    writes: &Authorize<WriteService>,
    engine: &Arc<Engine>,
    cluster: Option<&Arc<Cluster>>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let parameters = &request.parameters;
    check_names(parameters)?;
    let changer = SchemaChanger::new(engine.clone(), cluster.cloned());
    if request.method == Method::GET {
        return match parameters.get("measurement") {
            Some(measurement) => describe_group(engine, parameters, measurement),
            None => describe(engine, &changer, parameters.required("db")?),
        };
    }

    let target = resolve_target(engine, parameters)?;
    let is_lookup = parameters.flag("lookup")?;
    let flushes = parameters.flag("flush")?;
    let body = request.body_within(MAX_STEP_BYTES).await?;
    let runner = StepRunner {
        engine: engine.clone(),
        changer: changer.pinned(std::slice::from_ref(&target.database)),
        writes: writes.unguarded().clone(),
        actor: request.actor(),
        runtime: Handle::current(),
        target,
        flushes,
        recomputes: request.headers.contains_key(RECOMPUTE_HEADER),
    };

    // A step runs to its end even if its client leaves.
    let task = tokio::task::spawn_blocking(move || {
        let (step, action) = decode(&body)?;
        if is_lookup {
            let report = runner.engine.look_up_step(&runner.target, &step);
            return Ok(json!(report.map_err(storage_error)?));
        }
        runner.run(&step, action).map(|report| json!(report))
    });
    let report = task.await.map_err(|_| HttpError::Internal)??;
    Ok(json(StatusCode::OK, &report))
}

/// A misspelt `lookup` would otherwise change points.
fn check_names(parameters: &RequestParameters) -> Result<(), HttpError> {
    let is_known = |name: &&str| PARAMETERS.contains(name) || ["u", "p"].contains(name);
    match parameters.names().find(|name| !is_known(name)) {
        Some(name) => Err(HttpError::Parameter(format!(
            "unknown parameter {name:?}: use {}",
            PARAMETERS.join(", ")
        ))),
        None => Ok(()),
    }
}

fn describe(
    engine: &Engine,
    changer: &SchemaChanger,
    database: &str,
) -> Result<HttpResponse, HttpError> {
    let description = tokio::task::block_in_place(|| engine.describe_for_correction(database));
    let mut description = description.map_err(storage_error)?;
    if let Err(refusal) = changer.check_not_detached() {
        description.obstacle = Some(refusal.to_string());
    }
    Ok(json(StatusCode::OK, &json!(description)))
}

fn describe_group(
    engine: &Engine,
    parameters: &RequestParameters,
    measurement: &str,
) -> Result<HttpResponse, HttpError> {
    let target = resolve_target(engine, parameters)?;
    let time = parameters.required("time")?.parse().map_err(|_| {
        HttpError::Parameter("invalid time: give it in nanoseconds since 1970".to_string())
    })?;

    let group = tokio::task::block_in_place(|| engine.describe_group(&target, measurement, time));
    Ok(json(StatusCode::OK, &json!(group.map_err(storage_error)?)))
}

fn resolve_target(
    engine: &Engine,
    parameters: &RequestParameters,
) -> Result<StepTarget, HttpError> {
    let database = parameters.required("db")?;
    let policy = parameters.required("rp")?;
    check_exists(engine, database, None)?;

    let has_policy = check_exists(engine, database, Some(policy)).is_ok();
    if !has_policy {
        return Err(HttpError::Bucket(format!(
            "retention policy not found: {policy}"
        )));
    }

    Ok(StepTarget {
        database: engine.with_schema(|schema| schema.pin(database)),
        policy: policy.to_string(),
        policy_id: parameters.get("id").map(str::to_string),
    })
}

fn decode(body: &[u8]) -> Result<(Step, StepAction), HttpError> {
    let invalid = |cause: String| HttpError::Body(format!("invalid step: {cause}"));
    let step: Step = serde_json::from_slice(body).map_err(|error| invalid(error.to_string()))?;
    let action = step
        .validate()
        .map_err(|error| invalid(error.to_string()))?;
    Ok((step, action))
}

/// Runs one step on a thread that may block, because a reservation holds locks.
struct StepRunner {
    engine: Arc<Engine>,
    changer: SchemaChanger,
    writes: WriteService,
    actor: Actor,
    runtime: Handle,
    target: StepTarget,
    /// An S3 mirror receives tombstones but no WAL. So the new values of a move must be in files before its old ones go.
    flushes: bool,
    /// See [`RECOMPUTE_HEADER`].
    recomputes: bool,
}

impl StepRunner {
    fn run(&self, step: &Step, action: StepAction) -> Result<StepReport, HttpError> {
        self.prepare(step, action)?;

        let reservation = self.engine.reserve_version(&self.target);
        let reservation = reservation.map_err(storage_error)?;
        if let Some(cluster) = self.changer.cluster() {
            let settled = cluster.settle_below(reservation.version(), &self.target.database);
            self.runtime.block_on(settled)?;
            if self.flushes {
                self.runtime.block_on(cluster.flush_everywhere())?;
            }
        }

        let mut planned = reservation.plan_step(step, action).map_err(storage_error)?;
        if self.recomputes {
            planned = planned.with_cause(RemovalCause::WrongValues);
        }
        if let Some(effect) = planned.effect {
            let what = self.describe(&effect);
            let line = self
                .engine
                .with_schema(|schema| ChangeLine::new(&what, &self.actor, schema));
            let committed = self.commit(&reservation, effect);
            line.write(&committed);
            committed?;
        }
        drop(reservation);

        if action == StepAction::Write {
            self.tell_jobs(step, &planned.report)?;
        }
        Ok(planned.report)
    }

    /// Tells the jobs of all members where the step has written, which a removal does by itself. The values that were
    /// found to be changed already count too, because an earlier attempt may have ended before it came this far.
    fn tell_jobs(&self, step: &Step, report: &StepReport) -> Result<(), HttpError> {
        let left_out: BTreeSet<&usize> = report.skipped.iter().chain(&report.expired).collect();
        let made = step
            .changes
            .iter()
            .enumerate()
            .filter(|(index, _)| !left_out.contains(index));
        let mut values = WrittenTimes::default();
        for value in made
            .flat_map(|(_, change)| change)
            .filter(|value| !value.is_condition())
        {
            let table = TableName {
                database: self.target.database.name.clone(),
                policy: self.target.policy.clone(),
                measurement: step.series[value.series].measurement.clone(),
            };
            values.add(&table, [TimeSpan::new(value.time.0, value.time.0)]);
        }
        if values.is_empty() || !self.engine.with_schema(Schema::has_jobs) {
            return Ok(());
        }

        let change = SchemaChange::RollUp(RollUpChange::Corrected {
            values,
            makes_stale: self.recomputes,
        });
        match self.changer.apply(&change, &self.actor) {
            // Until all members know protocol 7, only the backfills that the command advises update the roll-ups.
            Ok(()) | Err(ReplicationError::OlderMember(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The text of a step in the log of changes.
    fn describe(&self, effect: &StepEffect) -> String {
        let (verb, measurements): (&str, BTreeSet<&String>) = match effect {
            StepEffect::Write(batch) => (
                "write",
                batch
                    .tables
                    .iter()
                    .map(|table| &table.measurement)
                    .collect(),
            ),
            StepEffect::Remove(SchemaChange::Correction(CorrectionChange::Remove(removal))) => (
                "remove",
                removal
                    .tables
                    .iter()
                    .map(|table| &table.measurement)
                    .collect(),
            ),
            StepEffect::Remove(_) => ("remove", BTreeSet::new()),
        };

        let measurements: Vec<_> = measurements
            .into_iter()
            .map(|name| quote_ident(name))
            .collect();
        format!(
            "CORRECT {}.{}: {verb} values of {}",
            quote_ident(&self.target.database.name),
            quote_ident(&self.target.policy),
            measurements.join(", ")
        )
    }

    /// Does everything that must not wait within the reservation.
    fn prepare(&self, step: &Step, action: StepAction) -> Result<(), HttpError> {
        let engine = &self.engine;
        self.changer.check_not_detached()?;
        if let Some(cluster) = self.changer.cluster() {
            self.runtime.block_on(cluster.check_ready_for_step())?;
        }

        if self.flushes {
            engine.flush().map_err(storage_error)?;
        }
        engine
            .prepare_step(&self.target, step, action)
            .map_err(storage_error)?;
        if action == StepAction::Write {
            let capacity = self.runtime.block_on(engine.wait_for_memory());
            capacity.map_err(storage_error)?;
        }
        Ok(())
    }

    fn commit(&self, reservation: &Reservation<'_>, effect: StepEffect) -> Result<(), HttpError> {
        match (effect, self.changer.cluster()) {
            (StepEffect::Write(batch), _) => {
                let destination = WriteDestination::reserved(reservation);
                let identity = self.actor.identity().clone();
                let import = self.writes.import(identity, destination, batch, None);
                self.runtime.block_on(import)?;
            }
            (StepEffect::Remove(removal), Some(cluster)) => {
                let proposal = cluster.remove_values(&removal, &self.target.database);
                self.runtime.block_on(proposal)?;
            }
            (StepEffect::Remove(removal), None) => self.changer.apply(&removal, &self.actor)?,
        }
        Ok(())
    }
}
