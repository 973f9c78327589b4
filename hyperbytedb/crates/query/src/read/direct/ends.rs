//! Computes `first` and `last` of whole series. Reads only the ends of the series, and only from sources that may
//! contain them.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::Array;
use storage::{
    ColumnId, FileHandle, FilePart, ReadView, Rows, RunPart, SeriesId, SeriesSet, SortedRun,
};

use super::units::{ScanUnit, ScanUnits, for_each};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{AGGREGATED_VALUES, ROWS_OF_ONE, UNIT_ROWS};
use crate::scan::{Aggregate, AggregateFunction, Output};

/// One end of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    First,
    Last,
}

impl End {
    /// How close a time is to the end; larger is closer.
    pub fn nearness(self, time: i64) -> i64 {
        match self {
            End::First => !time,
            End::Last => time,
        }
    }
}

/// The end that contains every requested value; `None` if the scan needs other rows too.
#[must_use]
pub fn end_of(output: &Output) -> Option<End> {
    let Output::Aggregates {
        window: None,
        calls,
    } = output
    else {
        return None;
    };
    let all = |function| {
        calls
            .iter()
            .all(|call: &Aggregate| call.function == function)
    };
    match () {
        () if all(AggregateFunction::Last) => Some(End::Last),
        () if all(AggregateFunction::First) => Some(End::First),
        () => None,
    }
}

/// The cost of reading the ends of this many series, in rows.
#[must_use]
pub fn cost(series: u64) -> u64 {
    series * ROWS_OF_ONE
}

/// A source that may contain ends.
pub enum Source {
    File(Arc<FileHandle>),
    Run(SortedRun),
    /// A time slice in which sources overlap.
    Slice((i64, i64)),
}

/// Reads the rows at the ends of all series, and possibly more.
///
/// Reads the sources that reach closest to the end first. Once a series has a value in each column there, sources that
/// do not reach as far are skipped for it. If all servers report regularly, this reads only the last of many files.
///
/// # Errors
/// When a file is missing or corrupt, or the scan reads too much for a request that runs inline.
pub fn read(
    units: &ScanUnits,
    end: End,
    context: &QueryContext,
) -> Result<Vec<Arc<Rows>>, QueryError> {
    let columns = units.layout.column_ids().len();
    let sources = sources(&units.view, end);
    let mut view = units.view.clone();
    let mut settled = Settled::new(end, columns);
    let mut found = Vec::new();
    let mut costs = 0;
    for (nearness, source) in sources {
        let done = settled.before(nearness);
        if !done.is_empty() {
            let left = view.series() - done;
            if left.is_empty() {
                break;
            }
            view = view.of(left);
        }
        let list = units_of(&view, source)?;
        costs += list.iter().map(|unit| unit_cost(&view, unit)).sum::<u64>();
        context.scan_budget.check(costs / AGGREGATED_VALUES)?;
        let read = for_each(&list, units.threads, context, |unit| match unit {
            ScanUnit::Slice(slice) => Ok(vec![units.slice(&view, *slice, &context.scan_budget)?]),
            unit => units.read(unit, &context.scan_budget),
        })?;
        for rows in read.into_iter().flatten() {
            settled.note(&rows);
            found.push(rows);
        }
    }
    Ok(found)
}

/// The sources that may contain ends and how close to the end they reach, closest first.
pub fn sources(view: &ReadView, end: End) -> Vec<(i64, Source)> {
    let outside = view.outside();
    let reach = |min: i64, max: i64| {
        let met = outside
            .iter()
            .filter(|(from, to)| *from <= max && min <= *to)
            .map(|(from, to)| match end {
                End::First => end.nearness(min.max(*from)),
                End::Last => end.nearness(max.min(*to)),
            });
        met.max()
    };
    let mut sources = Vec::new();
    for file in &view.files {
        if let Some(reach) = reach(file.min_time, file.max_time) {
            sources.push((reach, Source::File(file.clone())));
        }
    }
    for run in &view.runs {
        if let Some(reach) = reach(run.min_time, run.max_time) {
            sources.push((reach, Source::Run(run.clone())));
        }
    }
    for slice in view.merge_slices() {
        let nearest = match end {
            End::First => slice.0,
            End::Last => slice.1,
        };
        sources.push((end.nearness(nearest), Source::Slice(slice)));
    }
    sources.sort_by_key(|(reach, _)| std::cmp::Reverse(*reach));
    sources
}

/// Splits a source into units, restricted to the series of the view.
pub fn units_of(view: &ReadView, source: Source) -> Result<Vec<ScanUnit>, QueryError> {
    Ok(match source {
        Source::Slice(slice) => vec![ScanUnit::Slice(slice)],
        Source::Run(run) => {
            let units = view.run_parts(&run, UNIT_ROWS);
            units.into_iter().map(ScanUnit::Run).collect()
        }
        Source::File(file) => {
            let units = view.file_parts(&file, UNIT_ROWS)?;
            units.into_iter().map(ScanUnit::File).collect()
        }
    })
}

/// The cost of reading a unit, in rows.
pub fn unit_cost(view: &ReadView, unit: &ScanUnit) -> u64 {
    match unit {
        ScanUnit::File(unit) => cost(unit.series() as u64),
        ScanUnit::Merge(unit) => unit.rows,
        // Rows in memory need no decoding.
        ScanUnit::Run(unit) => unit.ranges.len() as u64,
        ScanUnit::Slice(slice) => view.rows_of_slice(*slice),
    }
}

/// The series whose ends were found.
struct Settled {
    end: End,
    columns: usize,
    /// How close to the end each series has a value in every column.
    nearest: HashMap<SeriesId, i64>,
}

impl Settled {
    fn new(end: End, columns: usize) -> Self {
        Self {
            end,
            columns,
            nearest: HashMap::new(),
        }
    }

    /// Records the rows that were read.
    fn note(&mut self, rows: &Rows) {
        if rows.columns.len() < self.columns {
            return;
        }
        for (series, range) in rows.by_series() {
            let at = rows.columns.iter().map(|column| {
                let mut places = range.clone();
                let row = match self.end {
                    End::First => places.find(|row| column.values.is_valid(*row)),
                    End::Last => places.rfind(|row| column.values.is_valid(*row)),
                };
                row.map(|row| self.end.nearness(rows.times[row]))
            });
            // `None` is the smallest, so a single column without a value leaves the series incomplete.
            if let Some(Some(nearest)) = at.min() {
                let held = self.nearest.entry(series).or_insert(nearest);
                *held = nearest.max(*held);
            }
        }
    }

    /// Removes and returns the series that need nothing from sources that reach only this close to the end.
    fn before(&mut self, nearness: i64) -> SeriesSet {
        let mut done = SeriesSet::new();
        self.nearest.retain(|series, nearest| {
            let is_done = *nearest > nearness;
            if is_done {
                done.insert(*series);
            }
            !is_done
        });
        done
    }
}

/// The rows at the ends of a unit's series. `None` if these rows do not suffice: a field has no value there, the times
/// are outside the query's range, or the rows must be merged with others.
///
/// # Errors
/// When the file is missing or corrupt.
pub fn of_file(
    view: &ReadView,
    unit: &FilePart,
    end: End,
    columns: &[ColumnId],
) -> Result<Option<Rows>, QueryError> {
    let rows = view.read_part(&unit.ends(end == End::Last, 1), columns)?;
    Ok(tell(&rows, unit.series(), &view.windows).then_some(rows))
}

/// As [`of_file`], for a run in memory whose rows need no merging.
#[must_use]
pub fn of_run(unit: &RunPart, end: End, columns: &[ColumnId]) -> Option<Rows> {
    let rows = unit.ends(end == End::Last, 1).read(columns);
    // Rows omit the columns in which none of them has a value.
    let is_missing =
        |id: &ColumnId| unit.run.rows.column(*id).is_some() && rows.column(*id).is_none();
    if columns.iter().any(is_missing) {
        return None;
    }
    tell(&rows, rows.len(), &[]).then_some(rows)
}

/// Returns true if each series has a row outside the windows with a value in every column.
fn tell(rows: &Rows, series: usize, windows: &[(i64, i64)]) -> bool {
    let is_merged = |time: &i64| windows.iter().any(|(from, to)| from <= time && time <= to);
    if rows.times.iter().any(is_merged) {
        return false;
    }
    let has_value = |range: &Range<usize>| {
        rows.columns
            .iter()
            .all(|column| match column.values.nulls() {
                None => true,
                Some(nulls) => nulls.slice(range.start, range.len()).null_count() < range.len(),
            })
    };
    let mut found = 0;
    for (_, range) in rows.by_series() {
        if !has_value(&range) {
            return false;
        }
        found += 1;
    }
    found == series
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
            versions: Versions::One(storage::Version(1)),
            columns: vec![Column {
                id: 0,
                values: Arc::new(Int64Array::from(values)),
                value_versions: None,
            }],
        }
    }

    #[test]
    fn ends_tell_when_every_series_has_a_value_there() {
        let one = rows(vec![1, 2], vec![Some(1), Some(2)]);
        assert!(tell(&one, 2, &[]));
        assert!(tell(&one, 2, &[(1, 9)]));
        assert!(!tell(&one, 2, &[(-1, 0)]));
        assert!(!tell(&one, 3, &[]));
        assert!(!tell(&rows(vec![1, 2], vec![Some(1), None]), 2, &[]));
        assert!(tell(&rows(vec![], vec![]), 0, &[]));
    }

    /// A series is complete up to its farthest column, and only for sources that do not reach as close to the end.
    #[test]
    fn series_are_settled_by_a_value_of_each_column() {
        let mut one = rows(vec![1, 1, 2, 3], vec![Some(1), None, None, Some(4)]);
        one.times = vec![10, 20, 30, 40];
        let mut last = Settled::new(End::Last, 1);
        last.note(&one);
        assert_eq!(last.before(10), [3].into());
        assert_eq!(last.before(9), [1].into());
        assert!(last.before(0).is_empty());
        let mut both = Settled::new(End::Last, 2);
        both.note(&one);
        assert!(both.before(0).is_empty());
        let mut first = Settled::new(End::First, 1);
        first.note(&one);
        assert!(first.before(End::First.nearness(10)).is_empty());
        assert_eq!(first.before(End::First.nearness(11)), [1].into());
    }
}
