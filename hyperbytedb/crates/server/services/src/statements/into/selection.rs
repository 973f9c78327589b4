//! Removes the values that an earlier run of `top()`, `bottom()` or `sample()` has selected, and its repeat has not.
//!
//! Such results have the times of their points, so a repeat does not overwrite the earlier ones. They are removed after the
//! new ones are written, so that a kill loses no result. As in a correction, a client's simultaneous write wins.

use std::collections::{BTreeMap, HashMap, HashSet};

use change_log::Actor;
use correction_protocol::{Content, Series, Step, StepAction, Time, ValueChange};
use points::{Table, TagSet};
use query::error::QueryError;
use storage::correction::{StepEffect, StepTarget};
use storage::{PointOrder, RemovalCause, TableName, TimeSpan};
use tokio::runtime::Handle;

use super::rows::ResultPoints;
use crate::statements::service::QueryService;

/// A step has few values, because each may need a tombstone, and no flush can begin while it runs.
const STEP_VALUES: usize = 500;
const READ_BYTES: usize = 16 << 20;

/// What a query selects from.
#[derive(Clone)]
pub enum SelectionOrigin {
    /// The points of these tables. A value at any other time was written by somebody else, and stays.
    Points(Vec<TableName>),
    /// The rows of a subquery, which can have any time.
    Subquery,
}

/// The points that a repeat has selected, by measurement.
#[derive(Default)]
pub struct Selection(HashMap<String, SelectedPoints>);

#[derive(Default)]
struct SelectedPoints {
    fields: HashSet<String>,
    /// The tags that the function writes, as in `top(v, host, 3)`. Another selection may have other values of them.
    written_tags: Vec<String>,
    /// The other tags of each series.
    groups: HashSet<TagSet>,
    times: HashMap<TagSet, HashSet<i64>>,
}

/// A stored value that is no longer selected.
struct Superseded {
    tags: TagSet,
    time: i64,
    field: String,
    content: Content,
}

/// Fails if values cannot be removed now, so that a repeat does not leave the results of both runs.
///
/// # Errors
/// When a member is down, this node lacks points, or a migration is open.
pub fn check_ready(service: &QueryService, target: &StepTarget) -> Result<(), QueryError> {
    if let Some(cluster) = service.changes.cluster() {
        Handle::current().block_on(cluster.check_ready_for_step())?;
    }
    let engine = &service.engine;
    Ok(engine.prepare_step(target, &Step::default(), StepAction::Remove)?)
}

impl Selection {
    pub fn add(&mut self, points: &ResultPoints, written_tags: &[String]) {
        let selected = self.0.entry(points.measurement.clone()).or_default();
        let fields = points.fields.iter().flatten();
        selected
            .fields
            .extend(fields.map(|field| field.name.clone()));
        selected.written_tags = written_tags.to_vec();

        for (index, time) in points.series_indexes.iter().zip(&points.times) {
            let tags = &points.series[*index as usize];
            selected.groups.insert(selected.group(tags));
            selected
                .times
                .entry(tags.clone())
                .or_default()
                .insert(*time);
        }
    }

    /// Removes the other values of the selection's fields and groups within `times`, if they can stem from `origin`.
    ///
    /// # Errors
    /// When the target cannot be read, or the removal cannot be committed.
    pub fn remove_others(
        &self,
        service: &QueryService,
        target: &StepTarget,
        origin: &SelectionOrigin,
        times: &[TimeSpan],
    ) -> Result<(), QueryError> {
        for (measurement, selected) in &self.0 {
            let table = TableName {
                database: target.database.name.clone(),
                policy: target.policy.clone(),
                measurement: measurement.clone(),
            };

            let mut superseded = Vec::new();
            visit_points(service, &table, times, |stored| {
                selected.find_superseded(stored, &mut superseded);
            })?;

            if let SelectionOrigin::Points(sources) = origin
                && !superseded.is_empty()
            {
                let mut foreign_times: HashSet<i64> = superseded.iter().map(|it| it.time).collect();
                for source in sources {
                    visit_points(service, source, times, |stored| {
                        for time in &stored.times {
                            foreign_times.remove(time);
                        }
                    })?;
                }
                superseded.retain(|value| !foreign_times.contains(&value.time));
            }

            for values in superseded.chunks(STEP_VALUES) {
                run_step(service, target, &removal_step(measurement, values))?;
            }
        }
        Ok(())
    }
}

impl SelectedPoints {
    fn group(&self, tags: &TagSet) -> TagSet {
        let mut group = tags.clone();
        group.0.retain(|(key, _)| !self.written_tags.contains(key));
        group
    }

    fn find_superseded(&self, stored: &Table, superseded: &mut Vec<Superseded>) {
        for (row, (index, time)) in stored.series_indexes.iter().zip(&stored.times).enumerate() {
            let tags = &stored.series[*index as usize];
            let is_selected = self
                .times
                .get(tags)
                .is_some_and(|times| times.contains(time));
            if is_selected || !self.groups.contains(&self.group(tags)) {
                continue;
            }

            let own_fields =
                (stored.fields.iter()).filter(|field| self.fields.contains(&field.name));
            superseded.extend(own_fields.filter_map(|field| {
                Some(Superseded {
                    content: Content::from_row(field, row)?,
                    tags: tags.clone(),
                    time: *time,
                    field: field.name.clone(),
                })
            }));
        }
    }
}

fn visit_points(
    service: &QueryService,
    table: &TableName,
    times: &[TimeSpan],
    mut visit: impl FnMut(&Table),
) -> Result<(), QueryError> {
    for span in times {
        if let Some(snapshot) = service.engine.table_snapshot(table, *span)? {
            snapshot.visit_points(None, PointOrder::BySeries, READ_BYTES, &mut |stored| {
                visit(&stored);
                true
            })?;
        }
    }
    Ok(())
}

fn removal_step(measurement: &str, values: &[Superseded]) -> Step {
    let mut step = Step::default();
    let mut indexes = BTreeMap::new();
    for value in values {
        let series = *indexes.entry(&value.tags.0).or_insert_with(|| {
            step.series.push(Series {
                measurement: measurement.to_string(),
                tags: value.tags.0.iter().cloned().collect(),
            });
            step.series.len() - 1
        });
        step.changes.push(vec![ValueChange {
            series,
            time: Time(value.time),
            field: value.field.clone(),
            old: Some(value.content.clone()),
            new: None,
        }]);
    }
    step
}

fn run_step(service: &QueryService, target: &StepTarget, step: &Step) -> Result<(), QueryError> {
    let runtime = Handle::current();
    let changer = (service.changes.clone()).pinned(std::slice::from_ref(&target.database));
    service
        .engine
        .prepare_step(target, step, StepAction::Remove)?;

    let reservation = service.engine.reserve_version(target)?;
    if let Some(cluster) = changer.cluster() {
        runtime.block_on(cluster.settle_below(reservation.version(), &target.database))?;
    }

    let planned = reservation
        .plan_step(step, StepAction::Remove)?
        .with_cause(RemovalCause::ReplacedResults);
    match (planned.effect, changer.cluster()) {
        (Some(StepEffect::Remove(removal)), Some(cluster)) => {
            runtime.block_on(cluster.remove_values(&removal, &target.database))?;
        }
        (Some(StepEffect::Remove(removal)), None) => changer.apply(&removal, &Actor::Node)?,
        (Some(StepEffect::Write(_)) | None, _) => {}
    }
    Ok(())
}
