//! Builds the statements of runs, so that an interval gets the same values whenever it is computed: on time, late, or
//! by a backfill.

use std::iter::successors;
use std::ops::Range;

use influxql::ast::{Fill, SelectStatement};
use influxql::validate_continuous_select;
use query::error::QueryError;

use super::definition::QueryDefinition;
use super::join::can_combine_runs;
use super::plan::PlannedRun;
use super::schedule::Schedule;

/// The number of scheduled runs that one planned run makes up for, if each needs a statement of its own. The next
/// planned run follows at once.
const MAX_SEPARATE_RUNS: usize = 1000;

/// The time ranges of the statements of a planned run, which may stand for many scheduled runs. If they are too many,
/// `run` is shortened.
pub fn statement_ranges(definition: &QueryDefinition, run: &mut PlannedRun) -> Vec<Range<i64>> {
    let Some(times) = &mut run.times else {
        return Vec::new();
    };
    let schedule = &definition.schedule;
    if can_combine_runs(definition.statement(), schedule) {
        return vec![times.clone()];
    }
    // Earlier runs cover only intervals whose points have expired.
    let first_due = run.due.max(schedule.checkpoint_for(times.start));
    let mut ranges: Vec<Range<i64>> = Vec::new();
    let last_due = run.checkpoint;
    for due in successors(Some(first_due), |due| {
        next_different_run(schedule, *due, last_due)
    }) {
        let range = schedule.run_range(due, due).unwrap_or_default();
        let range = range.start.max(times.start)..range.end.min(times.end);
        if range.is_empty() || ranges.last() == Some(&range) {
            continue;
        }
        let end = range.end;
        ranges.push(range);
        if ranges.len() == MAX_SEPARATE_RUNS {
            times.end = end;
            run.checkpoint = schedule.checkpoint_for(due);
            break;
        }
    }
    ranges
}

/// The first time after `due`, up to `last`, at which a run was due that covers another range. It is found by
/// bisection, because `RESAMPLE EVERY` may be so short that millions of runs cover the same one.
fn next_different_run(schedule: &Schedule, due: i64, last: i64) -> Option<i64> {
    let range = schedule.run_range(due, due);
    let differs = |time: i64| {
        let later_due = schedule.checkpoint_for(time);
        later_due > due && schedule.run_range(later_due, later_due) != range
    };
    if !differs(last) {
        return None;
    }
    let mut same = due;
    let mut different = last;
    while different - same > 1 {
        let middle = same.midpoint(different);
        if differs(middle) {
            different = middle;
        } else {
            same = middle;
        }
    }
    Some(different)
}

/// Builds the statements that compute `runs`. No statement spans more than one of `parts`. Both must be sorted, and
/// the parts disjoint. Batches must be executed in order; the statements of one batch write different points.
///
/// # Errors
/// When the query's condition is invalid, or an earlier version has stored a query that is now refused.
pub fn build_batches(
    definition: &QueryDefinition,
    runs: &[Range<i64>],
    parts: &[Range<i64>],
    now: i64,
) -> Result<Vec<Vec<SelectStatement>>, QueryError> {
    validate_continuous_select(definition.statement())
        .map_err(|error| QueryError::Invalid(error.to_string()))?;

    let schedule = &definition.schedule;
    let can_combine_runs = can_combine_runs(definition.statement(), schedule);
    let mut batches = Vec::new();
    for part in parts {
        let first = runs.partition_point(|run| run.end <= part.start);
        let overlapping = runs[first..].iter().take_while(|run| run.start < part.end);
        let statements = overlapping.map(|run| {
            let times = run.start.max(part.start)..run.end.min(part.end);
            let mut select = definition.select_for_range(&times, now)?;
            // Without `fill(hold, …)`, the functions would have another meaning.
            if can_combine_runs && select.fill.hold_limit_ns().is_none() {
                select.fill = Fill::None;
            }
            Ok(select)
        });
        let statements: Vec<SelectStatement> = statements.collect::<Result<_, QueryError>>()?;
        if schedule.covers_earlier_intervals() {
            batches.extend(statements.into_iter().map(|select| vec![select]));
        } else {
            batches.push(statements);
        }
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// A query that needs one statement for each run.
    fn definition(resample: &str, interval: i64) -> QueryDefinition {
        let text = format!(
            "CREATE CONTINUOUS QUERY c ON d {resample} BEGIN SELECT cumulative_sum(sum(v)) INTO o FROM m \
             GROUP BY time({interval}s) END"
        );
        QueryDefinition::parse(&text, 0).unwrap().unwrap()
    }

    fn late_run(schedule: &Schedule, due: i64, now: i64) -> PlannedRun {
        PlannedRun {
            due,
            checkpoint: schedule.checkpoint_for(now),
            times: schedule.run_range(due, now),
            repeated: None,
            skipped: None,
        }
    }

    #[test]
    fn long_catch_up_is_divided_without_a_gap() {
        let definition = definition("", 1);
        let mut run = late_run(&definition.schedule, SECOND, 5000 * SECOND);
        let ranges = statement_ranges(&definition, &mut run);
        let expected = (0..1000).map(|start| start * SECOND..(start + 1) * SECOND);
        assert_eq!(ranges, expected.collect::<Vec<_>>());
        assert_eq!(
            (run.times, run.checkpoint),
            (Some(0..1000 * SECOND), 1000 * SECOND)
        );
    }

    #[test]
    fn stored_query_that_would_be_refused_stays_readable_and_its_runs_fail_with_the_refusal() {
        let text = "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT increase(v) INTO o FROM m GROUP BY time(1s) fill(0) END";
        let definition = QueryDefinition::parse(text, 0).unwrap().unwrap();
        let runs = [0..SECOND, SECOND..2 * SECOND];

        let error = build_batches(&definition, &runs, &runs, 2 * SECOND).unwrap_err();

        let message = error.to_string();
        assert!(
            message.starts_with("a continuous query with increase() cannot have a fill()"),
            "{message}"
        );
    }

    proptest! {
        #[test]
        fn late_run_has_the_statements_of_the_punctual_runs(
            (interval, every, extra) in (1..6_i64, 1..9_i64, 0..8_i64),
            (first, missed) in (20..40_i64, 0..30_i64),
        ) {
            let covered = every.max(interval) + extra;
            let definition = definition(&format!("RESAMPLE EVERY {every}s FOR {covered}s"), interval);
            let schedule = &definition.schedule;
            let due_times = (first..=first + missed).map(|number| number * every * SECOND);
            let mut punctual: Vec<_> = due_times.filter_map(|due| schedule.run_range(due, due)).collect();
            let mut run = late_run(schedule, first * every * SECOND, (first + missed) * every * SECOND);
            punctual.dedup();
            prop_assert_eq!(statement_ranges(&definition, &mut run), punctual);
        }
    }
}
