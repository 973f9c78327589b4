//! Finds the time ranges in which a query's target accepts points, and those in which it already has results.

use std::iter::once;
use std::ops::Range;

use storage::{Engine, Result, TableName, TimeSpan};

use crate::queries::definition::QueryDefinition;
use crate::queries::schedule::Schedule;
use crate::queries::sources::find_policy;

/// The earliest timestamp that the query's target accepts at `now`.
#[must_use]
pub fn writable_since(definition: &QueryDefinition, engine: &Engine, now: i64) -> i64 {
    let since = engine.with_schema(|schema| {
        let policy = find_policy(definition.target()?, schema)?;
        Some(policy.cutoff(now).max(policy.write_window(now).first))
    });
    since.unwrap_or(i64::MIN)
}

/// The intervals within `times` in which none of the tables has a point. Adjacent intervals are merged.
///
/// # Errors
/// When a file cannot be read.
pub fn ranges_without_results(
    tables: &[TableName],
    engine: &Engine,
    schedule: &Schedule,
    times: Range<i64>,
) -> Result<Vec<Range<i64>>> {
    let mut empty_ranges: Vec<Range<i64>> = Vec::new();
    let mut pending = vec![times];
    while let Some(times) = pending.pop() {
        if !has_points(tables, engine, &times)? {
            match empty_ranges.last_mut() {
                Some(last) if last.end == times.start => last.end = times.end,
                _ => empty_ranges.push(times),
            }
            continue;
        }
        let middle = schedule.interval_start(times.start.midpoint(times.end));
        let middle = middle.max(schedule.interval_end(times.start));
        if middle < times.end {
            pending.extend([middle..times.end, times.start..middle]);
        }
    }
    Ok(empty_ranges)
}

/// The other intervals than those of [`ranges_without_results`].
///
/// # Errors
/// When a file cannot be read.
pub fn ranges_with_results(
    tables: &[TableName],
    engine: &Engine,
    schedule: &Schedule,
    times: Range<i64>,
) -> Result<Vec<Range<i64>>> {
    let empty_ranges = ranges_without_results(tables, engine, schedule, times.clone())?;

    let starts = once(times.start).chain(empty_ranges.iter().map(|empty| empty.end));
    let ends = empty_ranges
        .iter()
        .map(|empty| empty.start)
        .chain([times.end]);
    Ok(starts
        .zip(ends)
        .map(|(start, end)| start..end)
        .filter(|range| !range.is_empty())
        .collect())
}

fn has_points(tables: &[TableName], engine: &Engine, times: &Range<i64>) -> Result<bool> {
    for table in tables {
        let Some(view) = engine.read_view(table, TimeSpan::new(times.start, times.end - 1))? else {
            continue;
        };
        view.check_indexed(view.time)?;
        if !view.series_with_points(&view.table.series())?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
