//! Computes `first` and `last` over whole series. Reads only the first or last rows of each series, and only from
//! sources that may contain them.

mod found;
mod search;
mod slices;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{ColumnValues, FileHandle, ReadView, Rows, SortedRun, TimeSpan};

use self::found::{FoundValues, SettledValues};
use self::search::ValueSearch;
use self::slices::growing_slices;
use super::units::{ScanUnit, ScanUnits, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{SINGLE_ROW_COST, UNIT_ROWS, VALUES_PER_COST_UNIT};
use crate::scan::{AggregateCall, AggregateFunction, ScanOutput, SeriesEnd};

impl SeriesEnd {
    /// Maps a time to its read priority, which is higher the closer the time is to this end of the series.
    pub(super) fn priority(self, time: i64) -> i64 {
        match self {
            SeriesEnd::First => !time,
            SeriesEnd::Last => time,
        }
    }

    /// The row with a value that is closest to this end of `rows`.
    fn find_value(self, values: &ColumnValues, mut rows: Range<usize>) -> Option<usize> {
        if let Some(sparse_rows) = values.sparse_rows() {
            let present = &sparse_rows[values.entry_range(rows)];
            let row = match self {
                SeriesEnd::First => present.first(),
                SeriesEnd::Last => present.last(),
            };
            return row.map(|row| *row as usize);
        }

        // Counting is much quicker than testing each row.
        if values.count_values(rows.clone()) == 0 {
            return None;
        }
        match self {
            SeriesEnd::First => rows.find(|row| values.is_valid(*row)),
            SeriesEnd::Last => rows.rfind(|row| values.is_valid(*row)),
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
/// Sources are read starting with the one closest to `end`. Once a series has a value in a column, that is not sought
/// in sources that are further from `end`. If all hosts report regularly, only the last of many files is read.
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
    let columns = units.layout.column_ids();
    let sources = sources_by_priority(whole, end);
    let priorities = sources.iter().map(|(priority, _)| *priority).collect();
    let mut found = Mutex::new(FoundValues::new(end, columns.len(), priorities));
    let mut settled = SettledValues::default();
    let mut view = Cow::Borrowed(whole);
    let mut total_cost = 0;

    for (index, (_, source)) in sources.into_iter().enumerate() {
        let done_series = settled.add(found.get_mut().take_settled(index), &columns);
        if !done_series.is_empty() {
            let remaining = (view.series() & &units.series) - done_series;
            if remaining.is_empty() {
                break;
            }
            view = Cow::Owned(view.for_series(remaining));
        }

        let source_units = split_source(units, &view, source, UNIT_ROWS, context)?;
        total_cost += source_units
            .iter()
            .map(|unit| unit_cost(&view, unit))
            .sum::<u64>();
        context
            .scan_budget
            .check(total_cost / VALUES_PER_COST_UNIT)?;

        let search = ValueSearch {
            units,
            view: &view,
            end,
            columns: &columns,
            settled: &settled,
            context,
        };
        map_units(&source_units, units.threads, context, |unit| {
            let mut record = |rows: &Rows| {
                found.lock().record(rows, index + 1);
                visit(rows)
            };
            match unit {
                ScanUnit::File(part) => search.read(part, &mut record),
                ScanUnit::Run(part) => search.read(part, &mut record),
                ScanUnit::Merge(_) | ScanUnit::Slice(_) => {
                    units.visit(&view, unit, context, &mut record)
                }
            }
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
    for slice in growing_slices(view, end) {
        let closest_time = match end {
            SeriesEnd::First => slice.first,
            SeriesEnd::Last => slice.last,
        };
        sources.push((end.priority(closest_time), RowSource::Slice(slice)));
    }
    sources.sort_by_key(|(priority, _)| std::cmp::Reverse(*priority));
    sources
}

/// Splits a source into units, restricted to the series of the view. A unit is small enough to be read at once, and
/// has at most `unit_rows` rows, unless it has only one series.
pub fn split_source(
    units: &ScanUnits,
    view: &ReadView,
    source: RowSource,
    unit_rows: u64,
    context: &QueryContext,
) -> Result<Vec<ScanUnit>, QueryError> {
    let max_rows =
        |time| Ok::<_, QueryError>(units.piece_rows(view, time, context)?.min(unit_rows));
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
        // Whole files count, since most of their rows may lie in a short slice.
        ScanUnit::Slice(slice) => view.estimate_slice_rows(*slice),
    }
}

/// Returns true if every row has a value in each of so many columns.
fn has_all_values(rows: &Rows, column_count: usize) -> bool {
    let mut columns = rows.columns.iter();
    columns.len() == column_count && columns.all(|column| column.values.null_count() == 0)
}
