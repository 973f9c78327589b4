//! Builds the statements of the next step of a backfill.

use std::ops::Range;

use influxql::ast::{Fill, SelectStatement};
use points::calendar::rfc3339;
use query::error::QueryError;
use storage::{Backfill, Engine};

use super::step::{intervals, next, runs};
use super::{join, target};
use crate::definition::Definition;
use crate::sources::{Retention, SourceTables};

/// A safety margin for expiry. A step rarely takes longer than this.
const MARGIN_NS: i64 = 60_000_000_000;

/// A part of a backfill.
#[derive(Default)]
pub struct Step {
    /// `None` if nothing is left.
    pub times: Option<Range<i64>>,
    /// Batches are executed in order. The statements of one batch write different points.
    pub batches: Vec<Vec<SelectStatement>>,
    /// A field has several types, so a function may fail in some intervals and work in others.
    pub has_mixed_types: bool,
    /// Why some intervals of `times` are not computed.
    pub omission: Option<String>,
}

/// Prepares the next `count` intervals. The first step also sets the time range of the backfill.
///
/// # Errors
/// When the condition of the query is invalid, or its target cannot be read.
pub fn prepare(
    definition: &Definition,
    backfill: &mut Backfill,
    count: i64,
    engine: &Engine,
) -> Result<Step, QueryError> {
    let (now, schedule) = (engine.now_ns(), &definition.schedule);
    let sources = SourceTables::new(definition, engine);
    let progress = &mut backfill.progress;
    let (_, end) = *progress.times.get_or_insert_with(|| {
        let all = intervals(schedule, &backfill.range, sources.next_time(i64::MIN), now);
        progress.done_ns = all.start;
        (all.start, all.end)
    });
    // Earlier versions recorded times within intervals.
    let left = schedule.start_of(progress.done_ns)..schedule.start_of(end);
    let retention = Retention::new(definition, engine);
    // Points that expire while a step runs would be rejected.
    let writable = target::writable_since(definition, engine, now.saturating_add(MARGIN_NS));
    let readable = schedule.first_complete_from(retention.kept_since);
    let allowed = readable.max(schedule.first_from(writable));
    let next_point = |time| sources.next_time(time);
    let Some(mut times) = next(schedule, &left, allowed, next_point, count) else {
        return Ok(Step::default());
    };
    let intact = schedule.first_complete_from(retention.expired_before);
    let (computed, omission) = if times.start < intact {
        // A result from what is left of an interval must not replace the one from all its points.
        times.end = times.end.min(intact);
        let tables = target::tables(definition, &sources);
        let empty = target::without_results(&tables, engine, schedule, times.clone())?;
        let keeps_results = empty.first() != Some(&times);
        (empty, keeps_results.then(|| kept_results(intact)))
    } else {
        let from = schedule.covers_from(times.start).max(allowed).max(intact);
        (std::iter::once(from..times.end).collect(), None)
    };
    let parts = computed
        .into_iter()
        .flat_map(|times| sources.split_by_types(schedule, times));
    // Conditions with now() must mean the same in all steps.
    let began = backfill.created.time_ns();
    Ok(Step {
        batches: batches(definition, &times, &parts.collect::<Vec<_>>(), began)?,
        times: Some(times),
        has_mixed_types: sources.has_mixed_types(),
        omission,
    })
}

fn kept_results(intact: i64) -> String {
    format!(
        "existing results before {} were kept, because points of that time may have expired before the retention \
         policy was lengthened; to compute them again, delete them first",
        rfc3339(intact)
    )
}

/// The statements that compute `times`. Each stays within one of `parts`, which are sorted and disjoint.
fn batches(
    definition: &Definition,
    times: &Range<i64>,
    parts: &[Range<i64>],
    now: i64,
) -> Result<Vec<Vec<SelectStatement>>, QueryError> {
    let schedule = &definition.schedule;
    let joins = join::can_join(definition.statement(), schedule);
    let runs = if joins {
        vec![times.clone()]
    } else {
        runs(schedule, times)
    };
    let mut batches = Vec::new();
    for part in parts {
        let first = runs.partition_point(|run| run.end <= part.start);
        let overlapping = runs[first..].iter().take_while(|run| run.start < part.end);
        let statements = overlapping.map(|run| {
            let times = run.start.max(part.start)..run.end.min(part.end);
            let mut select = definition.select(&times, now)?;
            if joins {
                select.fill = Fill::None;
            }
            Ok(select)
        });
        let statements: Vec<SelectStatement> = statements.collect::<Result<_, QueryError>>()?;
        if schedule.looks_back() {
            batches.extend(statements.into_iter().map(|select| vec![select]));
        } else {
            batches.push(statements);
        }
    }
    Ok(batches)
}
