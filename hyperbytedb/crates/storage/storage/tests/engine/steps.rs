//! Runs the steps of corrections, as the node's route does.

use std::collections::HashMap;

use correction_protocol::{Content, Series, Step, StepReport, Time, ValueChange};
use storage::correction::{PlannedStep, StepEffect, StepTarget};
use storage::{Engine, Reservation, Result, WriteOrigin, WriteRequest};

use crate::common::block_on;

pub fn target(engine: &Engine) -> StepTarget {
    StepTarget {
        database: engine.with_schema(|schema| schema.pin("db")),
        policy: "autogen".into(),
        policy_id: None,
    }
}

pub fn plan(reservation: &Reservation<'_>, step: &Step) -> Result<PlannedStep> {
    reservation.plan_step(step, step.validate().unwrap())
}

pub fn commit(engine: &Engine, reservation: &Reservation<'_>, planned: PlannedStep) -> Result<()> {
    match planned.effect {
        None => Ok(()),
        Some(StepEffect::Remove(change)) => engine.apply_change(&change),
        Some(StepEffect::Write(batch)) => block_on(engine.write(WriteRequest {
            database: "db".into(),
            policy: Some("autogen".into()),
            batch,
            origin: WriteOrigin::Imported,
            return_stored: false,
            options: reservation.write_options(),
        }))
        .map(drop),
    }
}

pub fn run_step(engine: &Engine, step: &Step) -> Result<StepReport> {
    let reservation = engine.reserve_version(&target(engine))?;
    let planned = plan(&reservation, step)?;
    let report = planned.report.clone();

    commit(engine, &reservation, planned)?;
    engine.await_deletes();
    Ok(report)
}

/// A value of the measurement `m`: its host (empty for none), time, field, old content and new content. An empty content
/// is no value.
pub type ListedValue<'a> = (&'a str, i64, &'a str, &'a str, &'a str);

/// A step in which each value is a change of its own.
pub fn step_with(values: &[ListedValue<'_>]) -> Step {
    let content = |text: &str| (!text.is_empty()).then(|| text.parse::<Content>().unwrap());

    let mut step = Step::default();
    let mut indexes = HashMap::new();
    for (host, time, field, old, new) in values {
        let tags = (!host.is_empty()).then(|| ("host".to_string(), host.to_string()));
        let series = Series {
            measurement: "m".into(),
            tags: tags.into_iter().collect(),
        };
        let index = indexes.entry(host).or_insert_with(|| {
            step.series.push(series);
            step.series.len() - 1
        });
        let value = ValueChange {
            series: *index,
            time: Time(*time),
            field: field.to_string(),
            old: content(old),
            new: content(new),
        };
        step.changes.push(vec![value]);
    }
    step
}
