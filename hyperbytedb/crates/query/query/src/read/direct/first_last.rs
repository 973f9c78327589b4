//! Computes `first` and `last` over whole series. Reads only the first or last rows of each series, and only from
//! sources that may contain them.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{
    ColumnId, FileHandle, FilePart, ReadView, Rows, RunPart, SeriesId, SeriesSet, SortedRun,
    TimeSpan,
};

use super::units::{ScanUnit, ScanUnits, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{SINGLE_ROW_COST, UNIT_ROWS, VALUES_PER_COST_UNIT};
use crate::scan::{AggregateCall, AggregateFunction, ScanOutput};

/// The rows of each series among which to look for the value of a sparse field, before all are read.
const SPARSE_END_ROWS: u64 = 128;
/// With fewer rows in each series, that attempt would cost about as much as reading all.
const LONG_SERIES_ROWS: u64 = 16 * SPARSE_END_ROWS;

/// One end of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeriesEnd {
    First,
    Last,
}

impl SeriesEnd {
    /// Maps a time to its read priority, which is higher the closer the time is to this end of the series.
    pub fn priority(self, time: i64) -> i64 {
        match self {
            SeriesEnd::First => !time,
            SeriesEnd::Last => time,
        }
    }
}

/// Returns the end of the series to read if all calls are `first` or all are `last`; `None` if other rows are needed.
#[must_use]
pub fn required_end(output: &ScanOutput) -> Option<SeriesEnd> {
    let ScanOutput::Aggregates {
        window: None,
        calls,
    } = output
    else {
        return None;
    };
    let all = |function| {
        calls
            .iter()
            .all(|call: &AggregateCall| call.function == function)
    };
    match () {
        () if all(AggregateFunction::Last) => Some(SeriesEnd::Last),
        () if all(AggregateFunction::First) => Some(SeriesEnd::First),
        () => None,
    }
}

/// The cost of reading the first or last row of this many series, in rows.
#[must_use]
pub fn read_cost(series_count: u64) -> u64 {
    series_count * SINGLE_ROW_COST
}

/// A source that may contain the first or last rows of a series.
pub enum RowSource {
    File(Arc<FileHandle>),
    Run(SortedRun),
    /// A time slice in which sources overlap.
    Slice(TimeSpan),
}

/// Passes the first or last rows of all series to `visit`, and possibly more.
///
/// Sources are read starting with the one closest to `end`. Once a series has a value in every column, it is not read
/// from sources that are further from `end`. If all hosts report regularly, only the last of many files is read.
///
/// # Errors
/// When a file is missing or corrupt, the scan reads too much for a request that runs inline, or `visit` fails.
pub fn read(
    units: &ScanUnits,
    end: SeriesEnd,
    context: &QueryContext,
    visit: impl FnMut(&Rows) -> Result<(), QueryError> + Send,
) -> Result<(), QueryError> {
    let visit = Mutex::new(visit);
    let visit = |rows: &Rows| (*visit.lock())(rows);
    let mut lists = units.lists.iter();
    lists.try_for_each(|list| read_view(units, &list.view, end, context, &visit))
}

fn read_view(
    units: &ScanUnits,
    whole: &ReadView,
    end: SeriesEnd,
    context: &QueryContext,
    visit: &(impl Fn(&Rows) -> Result<(), QueryError> + Sync),
) -> Result<(), QueryError> {
    let column_count = units.layout.column_ids().len();
    let sources = sources_by_priority(whole, end);
    let mut view = Cow::Borrowed(whole);
    let mut completed = Mutex::new(CompletedSeries::new(end, column_count));
    let mut total_cost = 0;
    for (priority, source) in sources {
        let done_series = completed.get_mut().take_completed(priority);
        if !done_series.is_empty() {
            let remaining = (view.series() & &units.series) - done_series;
            if remaining.is_empty() {
                break;
            }
            view = Cow::Owned(view.for_series(remaining));
        }
        let source_units = split_source(units, &view, source, context)?;
        total_cost += source_units
            .iter()
            .map(|unit| unit_cost(&view, unit))
            .sum::<u64>();
        context
            .scan_budget
            .check(total_cost / VALUES_PER_COST_UNIT)?;
        map_units(&source_units, units.threads, context, |unit| {
            units.visit(&view, unit, context, &mut |rows| {
                completed.lock().record(rows);
                visit(rows)
            })
        })?;
    }
    Ok(())
}

/// The candidate sources, each with the priority of its time that is closest to `end`, highest first.
pub fn sources_by_priority(view: &ReadView, end: SeriesEnd) -> Vec<(i64, RowSource)> {
    let unmerged_ranges = view.unmerged_ranges();
    let source_priority = |source: TimeSpan| {
        let overlaps = unmerged_ranges
            .iter()
            .filter(|range| range.overlaps(source))
            .map(|range| match end {
                SeriesEnd::First => end.priority(source.first.max(range.first)),
                SeriesEnd::Last => end.priority(source.last.min(range.last)),
            });
        overlaps.max()
    };
    let mut sources = Vec::new();
    for file in &view.files {
        if let Some(priority) = source_priority(file.time_span()) {
            sources.push((priority, RowSource::File(file.clone())));
        }
    }
    for run in &view.runs {
        if let Some(priority) = source_priority(run.time_span()) {
            sources.push((priority, RowSource::Run(run.clone())));
        }
    }
    for slice in view.merge_slices() {
        let closest_time = match end {
            SeriesEnd::First => slice.first,
            SeriesEnd::Last => slice.last,
        };
        sources.push((end.priority(closest_time), RowSource::Slice(slice)));
    }
    sources.sort_by_key(|(priority, _)| std::cmp::Reverse(*priority));
    sources
}

/// Splits a source into units, restricted to the series of the view. A unit is small enough to be read at once, unless
/// it has only one series.
pub fn split_source(
    units: &ScanUnits,
    view: &ReadView,
    source: RowSource,
    context: &QueryContext,
) -> Result<Vec<ScanUnit>, QueryError> {
    let max_rows = |time| Ok::<_, QueryError>(units.piece_rows(time, context)?.min(UNIT_ROWS));
    Ok(match source {
        RowSource::Slice(slice) => vec![ScanUnit::Slice(slice)],
        RowSource::Run(run) => {
            let parts = view.run_parts(&run, max_rows(run.time_span())?);
            parts.into_iter().map(ScanUnit::Run).collect()
        }
        RowSource::File(file) => {
            let parts = view.file_parts(&file, max_rows(file.time_span())?)?;
            parts.into_iter().map(ScanUnit::File).collect()
        }
    })
}

/// The cost of reading a unit, in rows.
pub fn unit_cost(view: &ReadView, unit: &ScanUnit) -> u64 {
    match unit {
        ScanUnit::File(unit) => read_cost(unit.series_count() as u64),
        ScanUnit::Merge(unit) => unit.rows,
        // Rows in memory need no decoding.
        ScanUnit::Run(unit) => unit.ranges.len() as u64,
        ScanUnit::Slice(slice) => view.estimate_slice_rows(*slice),
    }
}

/// Tracks the series whose first or last values have been found.
struct CompletedSeries {
    end: SeriesEnd,
    column_count: usize,
    /// For each series, how far from the end one must read to find a value in every column, given as a priority.
    priority: HashMap<SeriesId, i64>,
}

impl CompletedSeries {
    fn new(end: SeriesEnd, column_count: usize) -> Self {
        Self {
            end,
            column_count,
            priority: HashMap::new(),
        }
    }

    /// Records the rows that were read.
    fn record(&mut self, rows: &Rows) {
        if rows.columns.len() < self.column_count {
            return;
        }
        for (series, range) in rows.by_series() {
            let column_priorities = rows.columns.iter().map(|column| {
                let mut row_indices = range.clone();
                let row = match self.end {
                    SeriesEnd::First => row_indices.find(|row| column.values.is_valid(*row)),
                    SeriesEnd::Last => row_indices.rfind(|row| column.values.is_valid(*row)),
                };
                row.map(|row| self.end.priority(rows.times[row]))
            });
            // `None` is the smallest, so a single column without a value leaves the series incomplete.
            if let Some(Some(priority)) = column_priorities.min() {
                let best = self.priority.entry(series).or_insert(priority);
                *best = priority.max(*best);
            }
        }
    }

    /// Removes and returns the series whose values all have a higher priority than `source_priority`.
    fn take_completed(&mut self, source_priority: i64) -> SeriesSet {
        let mut done = SeriesSet::new();
        self.priority.retain(|series, priority| {
            let is_done = *priority > source_priority;
            if is_done {
                done.insert(*series);
            }
            !is_done
        });
        done
    }
}

/// Reads the first or last rows of each series in a unit. Returns `None` if these rows are not enough, which is the
/// case if those of a series lack a field or are outside the query's time range, or if one is in a merge window.
///
/// # Errors
/// When the file is missing or corrupt.
pub fn read_file_ends(
    view: &ReadView,
    unit: &FilePart,
    end: SeriesEnd,
    columns: &[ColumnId],
) -> Result<Option<Rows>, QueryError> {
    let read = |count: u64| {
        let rows = view.read_part(
            &unit.first_or_last_rows(end == SeriesEnd::Last, count),
            columns,
        )?;
        Ok(covers_all_series(&rows, unit.series_count(), &view.windows).then_some(rows))
    };
    let is_long = unit.rows >= LONG_SERIES_ROWS * unit.series_count() as u64;
    match read(1) {
        Ok(None) if is_long => read(SPARSE_END_ROWS),
        outcome => outcome,
    }
}

/// As [`read_file_ends`], for a run in memory whose rows need no merging.
#[must_use]
pub fn read_run_ends(unit: &RunPart, end: SeriesEnd, columns: &[ColumnId]) -> Option<Rows> {
    let rows = unit
        .first_or_last_rows(end == SeriesEnd::Last, 1)
        .read(columns);
    // Rows omit the columns in which none of them has a value.
    let is_missing =
        |id: &ColumnId| unit.run.rows.column(*id).is_some() && rows.column(*id).is_none();
    if columns.iter().any(is_missing) {
        return None;
    }
    covers_all_series(&rows, rows.len(), &[]).then_some(rows)
}

/// Returns true if each series has a row outside the merge windows with a value in every column.
fn covers_all_series(rows: &Rows, series_count: usize, windows: &[TimeSpan]) -> bool {
    let is_merged = |time: &i64| windows.iter().any(|window| window.contains(*time));
    if rows.times.iter().any(is_merged) {
        return false;
    }
    let has_value = |range: &Range<usize>| {
        rows.columns
            .iter()
            .all(|column| column.values.count_values(range.clone()) > 0)
    };
    let mut series_seen = 0;
    for (_, range) in rows.by_series() {
        if !has_value(&range) {
            return false;
        }
        series_seen += 1;
    }
    series_seen == series_count
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::Int64Array;
    use std::sync::Arc;
    use storage::{Column, Versions};

    fn rows(series: Vec<u32>, values: Vec<Option<i64>>) -> Rows {
        Rows {
            times: vec![0; series.len()],
            series,
            versions: Versions::Uniform(storage::Version(1)),
            columns: vec![Column {
                id: 0,
                values: (Arc::new(Int64Array::from(values)) as arrow_array::ArrayRef).into(),
                value_versions: None,
            }],
        }
    }

    #[test]
    fn covers_all_series_is_true_only_when_each_series_has_a_value() {
        let input = rows(vec![1, 2], vec![Some(1), Some(2)]);
        assert!(covers_all_series(&input, 2, &[]));
        assert!(covers_all_series(&input, 2, &[TimeSpan::new(1, 9)]));
        assert!(!covers_all_series(&input, 2, &[TimeSpan::new(-1, 0)]));
        assert!(!covers_all_series(&input, 3, &[]));
        assert!(!covers_all_series(
            &rows(vec![1, 2], vec![Some(1), None]),
            2,
            &[]
        ));
        assert!(covers_all_series(&rows(vec![], vec![]), 0, &[]));
    }

    /// A source can be skipped for a series only if every column already has a value closer to the end than the source.
    #[test]
    fn series_completes_once_every_column_has_value() {
        let mut input = rows(vec![1, 1, 2, 3], vec![Some(1), None, None, Some(4)]);
        input.times = vec![10, 20, 30, 40];
        let mut last = CompletedSeries::new(SeriesEnd::Last, 1);
        last.record(&input);
        assert_eq!(last.take_completed(10), [3].into());
        assert_eq!(last.take_completed(9), [1].into());
        assert!(last.take_completed(0).is_empty());
        let mut two_columns = CompletedSeries::new(SeriesEnd::Last, 2);
        two_columns.record(&input);
        assert!(two_columns.take_completed(0).is_empty());
        let mut first = CompletedSeries::new(SeriesEnd::First, 1);
        first.record(&input);
        assert!(
            first
                .take_completed(SeriesEnd::First.priority(10))
                .is_empty()
        );
        assert_eq!(
            first.take_completed(SeriesEnd::First.priority(11)),
            [1].into()
        );
    }
}
