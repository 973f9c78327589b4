//! Builds the statements of the next step of a backfill.

use std::ops::Range;

use influxql::ast::SelectStatement;
use points::calendar::rfc3339;
use query::error::QueryError;
use query::scan_budget::RepeatedTimes;
use services::statements::backfills::too_old_message;
use storage::{Backfill, Engine};

use super::step::{aligned_range, next_step, scheduled_runs};
use super::target;
use crate::queries::batches::build_batches;
use crate::queries::definition::QueryDefinition;
use crate::queries::join::can_combine_runs;
use crate::queries::sources::{SourceRetention, SourceTables};

/// A safety margin that is added to the target's expiry cutoff. A step rarely takes longer than this.
const EXPIRY_MARGIN_NS: i64 = 60_000_000_000;

/// One step of a backfill, ready to execute.
#[derive(Default)]
pub struct PreparedStep {
    /// The time range of the step; `None` if the backfill is complete.
    pub times: Option<Range<i64>>,
    /// Batches are executed in order. The statements of one batch write different points.
    pub batches: Vec<Vec<SelectStatement>>,
    /// The intervals that have results already, if the query follows series whose points can expire.
    pub repeated_times: RepeatedTimes,
    /// True if a field has several types, so that a function may fail in some intervals and work in others.
    pub has_mixed_types: bool,
    /// Why some intervals of `times` are not computed.
    pub skip_reason: Option<String>,
}

/// Prepares the next `interval_count` intervals. The first step also sets the time range of the backfill.
///
/// # Errors
/// When the condition of the query is invalid, or its target cannot be read.
pub fn prepare(
    definition: &QueryDefinition,
    backfill: &mut Backfill,
    interval_count: i64,
    engine: &Engine,
) -> Result<PreparedStep, QueryError> {
    let now = engine.now_ns();
    let schedule = &definition.schedule;
    let sources = SourceTables::new(definition, engine);

    let progress = &mut backfill.progress;
    let is_first_step = progress.times.is_none();
    let (_, end) = *progress.times.get_or_insert_with(|| {
        let range = aligned_range(schedule, &backfill.range, sources.next_time(i64::MIN), now);
        progress.done_ns = range.start;
        (range.start, range.end)
    });
    // Align the range, because older releases recorded progress times that are not on interval boundaries.
    let remaining = schedule.interval_start(progress.done_ns)..schedule.interval_start(end);

    let retention = SourceRetention::new(definition, engine);
    // Skip results that would expire while the step runs, because the target would reject them.
    let writable_from =
        target::writable_since(definition, engine, now.saturating_add(EXPIRY_MARGIN_NS));
    let readable_from = schedule.first_complete_from(retention.retained_since);
    let writable_from = schedule.first_start_from(writable_from);
    let allowed_from = readable_from.max(writable_from);

    let next_point = |time| sources.next_time(time);
    let step_from = |from| next_step(schedule, &remaining, from, next_point, interval_count);
    let Some(mut times) = step_from(allowed_from) else {
        // There are points to compute, but the target accepts none of the results.
        let is_too_old = is_first_step && step_from(readable_from).is_some();
        return Ok(PreparedStep {
            skip_reason: is_too_old.then(|| too_old_message(writable_from)),
            ..PreparedStep::default()
        });
    };
    if is_first_step && writable_from > remaining.start {
        // The reported time range must not include the intervals that are skipped.
        progress.times = Some((writable_from, end));
        progress.done_ns = writable_from;
    }

    let tables = sources.target_tables(definition);
    let intact_from = retention.intact_from(schedule);
    let mut repeated_times = RepeatedTimes::default();
    let mut skip_reason = None;
    let ranges = if times.start < intact_from {
        // These intervals may have lost source points to expiry. Compute only those that have no result yet, so that a
        // partial result never replaces one that was computed from all points.
        times.end = times.end.min(intact_from);
        let empty_ranges =
            target::ranges_without_results(&tables, engine, schedule, times.clone())?;
        if empty_ranges.first() != Some(&times) {
            skip_reason = Some(if schedule.hold_limit_ns() > 0 {
                retained_totals_message(&(times.start..intact_from.min(remaining.end)))
            } else {
                retained_results_message(intact_from)
            });
        }
        empty_ranges
    } else {
        if retention.endangers_totals(schedule) {
            let finished = target::ranges_with_results(&tables, engine, schedule, times.clone())?;
            repeated_times = RepeatedTimes::new(finished);
        }

        let from = schedule
            .covered_start(times.start)
            .max(allowed_from)
            .max(intact_from);
        std::iter::once(from..times.end).collect()
    };

    let mut parts = Vec::new();
    for times in ranges {
        parts.extend(sources.split_by_types(schedule, times, engine)?);
    }

    // now() in a condition must have the same value in all steps.
    let start_ns = backfill.created.time_ns();
    let runs = if can_combine_runs(definition.statement(), schedule) {
        vec![times.clone()]
    } else {
        scheduled_runs(schedule, &times)
    };
    Ok(PreparedStep {
        batches: build_batches(definition, &runs, &parts, start_ns)?,
        times: Some(times),
        repeated_times,
        has_mixed_types: sources.has_mixed_types(),
        skip_reason,
    })
}

/// Names the start too, because nothing can compute the earlier results again once they are deleted.
fn retained_totals_message(kept: &Range<i64>) -> String {
    format!(
        "existing results from {} until {} were kept, because the values that held in them may have expired; they are \
         usually better than new ones; to replace them anyway, delete only the results of that time, and backfill again",
        rfc3339(kept.start),
        rfc3339(kept.end)
    )
}

fn retained_results_message(intact_from: i64) -> String {
    format!(
        "existing results before {} were kept, because their source points may have expired before the retention \
         policy was lengthened; to compute them again, delete them first",
        rfc3339(intact_from)
    )
}
