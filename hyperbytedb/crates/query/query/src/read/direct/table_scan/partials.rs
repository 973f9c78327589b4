//! Reduces the points of a table to partial aggregates, which the SQL engine merges.
//!
//! In SQL, a group exists if it has a point, even one without the aggregated fields, and `count()` counts points. The
//! reader's aggregates and the summaries know only the values of fields. They therefore serve the times at which some
//! field is known to be in every point. Elsewhere the rows are read, and reduced batch by batch.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, TimestampNanosecondArray};
use storage::{
    ColumnId, ColumnPresence, DuplicateCheck, ReadView, Rows, SeriesId, TimeSpan, tag_array,
};

use super::{
    PointReader, TableColumn, TableRange, field_values, listed_fields, open_segments, tag_values,
};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::direct::accumulate::new_accumulator;
use crate::read::direct::aggregates::aggregate;
use crate::read::direct::entries::Entries;
use crate::read::direct::unit_list::examine_overlaps;
use crate::read::direct::units::ScanUnits;
use crate::scan::{
    AggregateCall, AggregateFunction, BucketInterval, FieldRef, Scan, ScanOutput, ScanWindow,
};

/// The number of fields among which to look for one that every point has.
const CANDIDATES_MAX: usize = 8;
/// If a sum does not fit its type, the next attempt puts this many times fewer rows into a cell.
const CELL_SPLIT_FACTOR: usize = 16;

/// What to compute for each cell: the points with the same values of the tags in `keys`, in one bucket of one period.
#[derive(Debug, Clone)]
pub struct PartialAggregates {
    /// Tags and the time. The time of a cell is its start, or that of the data within it.
    pub keys: Vec<TableColumn>,
    pub calls: Vec<TableCall>,
    /// Points outside of these are left out.
    pub periods: Vec<TablePeriod>,
    pub max_threads: usize,
}

/// A partial aggregate of a cell. It gives one column.
#[derive(Debug, Clone)]
pub enum TableCall {
    /// The number of points, whichever fields they have.
    Points,
    /// The time of the earliest point, as a timestamp in UTC.
    FirstTime,
    /// The same for the latest point.
    LastTime,
    /// It must not ask for the time of its result.
    Field(AggregateCall),
}

impl TableCall {
    fn field(&self) -> Option<&FieldRef> {
        match self {
            Self::Field(call) => Some(&call.field),
            Self::Points | Self::FirstTime | Self::LastTime => None,
        }
    }

    /// The reader's call that gives the result, given a field that every point has.
    fn for_reader(&self, common_field: &FieldRef) -> AggregateCall {
        let function = match self {
            Self::Field(call) => return call.clone(),
            Self::Points => AggregateFunction::Count,
            Self::FirstTime => AggregateFunction::First,
            Self::LastTime => AggregateFunction::Last,
        };
        AggregateCall {
            function,
            field: common_field.clone(),
            with_time: function != AggregateFunction::Count,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct TablePeriod {
    pub time: TimeSpan,
    /// `None` makes the period one bucket.
    pub buckets: Option<BucketInterval>,
}

/// Passes partial aggregates of the points in `ranges` to `visit`, in non-empty batches with one array for each key and
/// then for each call. A cell may come in several rows, and each point is in exactly one. It always does if a checked sum
/// would not fit its type. Stops early if `visit` returns false.
///
/// # Errors
/// When a file is missing or corrupt, a key is a field, or the query is cancelled.
pub fn aggregate_table(
    view: &ReadView,
    partials: &PartialAggregates,
    ranges: &[TableRange],
    context: &QueryContext,
    mut visit: impl FnMut(Vec<ArrayRef>) -> bool,
) -> Result<(), QueryError> {
    let fields: Vec<FieldRef> = partials
        .calls
        .iter()
        .filter_map(TableCall::field)
        .cloned()
        .collect();
    let reader = PointReader::new(view, fields.clone(), context);
    let only_field = only_field_beside_special(view, &reader);

    for segment in open_segments(view, ranges, context)? {
        let periods = partials.periods.iter();
        for period in periods.filter(|period| period.time.overlaps(segment.time)) {
            let mut view = segment.view(view, period.time);
            examine_overlaps(&mut view, DuplicateCheck::Thorough, context)?;
            let views = view.split_by_merging().unwrap_or_else(|| vec![view]);

            let mut pieces = Vec::new();
            for view in &views {
                let times = split_by_common_field(view, &fields, only_field.as_ref())?;
                pieces.extend(times.into_iter().map(|(time, field)| (view, time, field)));
            }

            for (view, time, field) in pieces {
                context.check()?;
                let part = Part {
                    view: view.within(time),
                    buckets: period.buckets,
                    partials,
                };
                let aggregated = match field {
                    Some(field) => part.aggregate(&field, context, &mut visit)?,
                    None => None,
                };
                let goes_on = match aggregated {
                    Some(goes_on) => goes_on,
                    None => reader.read(part.view.clone(), |rows, units| {
                        Ok(visit(part.reduce(rows, units)?))
                    })?,
                };
                if !goes_on {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// The only field of a table that Prometheus writes. Every point has it, although the rows of stale markers lack it. Nearly
/// every file has such rows, so the table could otherwise use no summaries.
fn only_field_beside_special(view: &ReadView, reader: &PointReader<'_>) -> Option<FieldRef> {
    if !reader.hides_special {
        return None;
    }

    let mut fields = listed_fields(view);
    let field = fields.next()?;
    let is_readable = view.find_column(&field.name, field.field_type).is_some();
    (is_readable && fields.next().is_none()).then_some(field)
}

/// Splits the times at which the view has data into parts, each with a field that all its points have, if one is known.
fn split_by_common_field(
    view: &ReadView,
    preferred: &[FieldRef],
    only_field: Option<&FieldRef>,
) -> Result<Vec<(TimeSpan, Option<FieldRef>)>, QueryError> {
    let Some(extent) = view.split_time_range(1).into_iter().reduce(TimeSpan::hull) else {
        return Ok(Vec::new());
    };
    if let Some(field) = only_field {
        return Ok(vec![(extent, Some(field.clone()))]);
    }

    let stored = listed_fields(view);
    let mut candidates: Vec<(FieldRef, ColumnId)> = (preferred.iter().cloned().chain(stored))
        .filter_map(|field| {
            let column = view.find_column(&field.name, field.field_type)?;
            Some((field, column))
        })
        .take(preferred.len() + CANDIDATES_MAX)
        .collect();

    // For each candidate, the rows and the times of the sources in which a point may lack it.
    let mut gaps = vec![(0, view.windows.clone()); candidates.len()];
    for file in &view.files {
        if !view.is_worth_streaming(file) && view.file_parts(file, u64::MAX)?.is_empty() {
            continue;
        }
        for ((_, column), (rows, times)) in candidates.iter().zip(&mut gaps) {
            if view.column_presence(file, *column)? != ColumnPresence::All {
                *rows += file.rows;
                times.push(file.time_span());
            }
        }
    }
    for run in &view.runs {
        for ((_, column), (rows, times)) in candidates.iter().zip(&mut gaps) {
            if (run.rows.column(*column)).is_none_or(|column| column.values.null_count() > 0) {
                *rows += run.rows.len() as u64;
                times.extend(run.time_spans());
            }
        }
    }

    let Some(best) = (0..gaps.len()).min_by_key(|index| gaps[*index].0) else {
        return Ok(vec![(extent, None)]);
    };
    let (field, _) = candidates.swap_remove(best);
    let covered = extent.subtract(&disjoint(gaps.swap_remove(best).1));
    let uncovered = extent.subtract(&covered);
    let covered = covered.into_iter().map(|time| (time, Some(field.clone())));
    let uncovered = uncovered.into_iter().map(|time| (time, None));
    Ok(covered.chain(uncovered).collect())
}

/// Sorts time ranges, and joins those that overlap.
fn disjoint(mut times: Vec<TimeSpan>) -> Vec<TimeSpan> {
    times.sort_unstable_by_key(|time| time.first);
    times.dedup_by(|next, previous| {
        let overlaps = next.first <= previous.last;
        if overlaps {
            *previous = previous.hull(*next);
        }
        overlaps
    });
    times
}

fn timestamps(times: impl Iterator<Item = i64>) -> ArrayRef {
    Arc::new(TimestampNanosecondArray::from_iter_values(times).with_timezone("UTC"))
}

/// Some series and times of one period.
struct Part<'a> {
    view: ReadView,
    buckets: Option<BucketInterval>,
    partials: &'a PartialAggregates,
}

impl Part<'_> {
    /// Uses the reader's aggregates, given a field that every point has. Returns whether to go on, or `None` if nothing
    /// was sent because reducing the rows is the better way.
    fn aggregate(
        &self,
        common_field: &FieldRef,
        context: &QueryContext,
        visit: &mut impl FnMut(Vec<ArrayRef>) -> bool,
    ) -> Result<Option<bool>, QueryError> {
        // Assigning the series to groups would take longer than reading so few rows.
        if self.view.estimated_rows() < self.view.series().len() {
            return Ok(None);
        }

        let mut calls: Vec<AggregateCall> = self
            .partials
            .calls
            .iter()
            .map(|call| call.for_reader(common_field))
            .collect();
        if calls.iter().all(|call| call.field != *common_field) {
            // The reader leaves out the cells in which no call has a value.
            calls.push(TableCall::Points.for_reader(common_field));
        }

        let tags = self.partials.keys.iter().filter_map(|key| match key {
            TableColumn::Tag(key) => Some(key.clone()),
            TableColumn::Time | TableColumn::Field(_) => None,
        });
        let window = self.buckets.map(ScanWindow::Fixed);
        let scan = Scan {
            table: self.view.table.name().as_ref().clone(),
            time: self.view.time,
            filter: None,
            dimensions: tags.collect(),
            descending: false,
            output: ScanOutput::Aggregates {
                window,
                calls: calls.clone(),
            },
        };

        let view = self.view.clone();
        let threads = self.partials.max_threads;
        let units = ScanUnits::with_summaries(view, &scan, true, threads, context)?;
        let batches = match aggregate(&scan, window, &calls, &units, context) {
            // Reduced rows need no memory here, and the SQL engine can spill.
            Err(QueryError::MemoryLimit { .. }) => return Ok(None),
            // The engine may discard that cell, or add it to others with the opposite sign.
            Err(QueryError::SumOverflow { .. }) => return Ok(None),
            batches => batches?,
        };

        for batch in batches {
            if !visit(self.project(&batch?, scan.dimensions.len())?) {
                return Ok(Some(false));
            }
        }
        Ok(Some(true))
    }

    /// Converts a batch of the reader, which has a column for each tag, then the times, then the calls.
    fn project(&self, batch: &RecordBatch, tag_count: usize) -> Result<Vec<ArrayRef>, QueryError> {
        let starts = batch.column(tag_count).as_primitive::<Int64Type>();
        let mut tags = batch.columns().iter();
        let mut arrays = self.key_arrays(starts.values().iter().copied(), |_| {
            let values = tags
                .next()
                .into_iter()
                .flat_map(|tag| tag.as_string::<i32>());
            tag_array(values.map(|value| (value.unwrap_or_default(), 1)))
        })?;

        let mut position = tag_count + 1;
        for call in &self.partials.calls {
            match call {
                TableCall::Points | TableCall::Field(_) => {
                    arrays.push(batch.column(position).clone());
                    position += 1;
                }
                // The time follows the field's value.
                TableCall::FirstTime | TableCall::LastTime => {
                    let times = batch.column(position + 1).as_primitive::<Int64Type>();
                    arrays.push(timestamps(times.values().iter().copied()));
                    position += 2;
                }
            }
        }
        Ok(arrays)
    }

    /// Reduces the rows of each series and bucket to one, or to as many as their sums need.
    fn reduce(&self, rows: &Rows, units: &ScanUnits) -> Result<Vec<ArrayRef>, QueryError> {
        let mut cell_rows_max = rows.len();
        // This ends at the latest when each sum is a single value.
        loop {
            if let Some(arrays) = self.reduce_cells(rows, units, cell_rows_max)? {
                return Ok(arrays);
            }
            cell_rows_max = cell_rows_max.div_ceil(CELL_SPLIT_FACTOR);
        }
    }

    /// Returns `None` if a sum does not fit its type.
    fn reduce_cells(
        &self,
        rows: &Rows,
        units: &ScanUnits,
        cell_rows_max: usize,
    ) -> Result<Option<Vec<ArrayRef>>, QueryError> {
        let mut cells = Vec::<Range<usize>>::new();
        let mut runs = Vec::<(SeriesId, usize)>::new();
        for (series, Range { mut start, end }) in rows.by_series() {
            let earlier_cells = cells.len();
            while start < end {
                let last = self.bucket(rows.times[start]).1;
                let length = rows.times[start..end]
                    .partition_point(|time| *time <= last)
                    .min(cell_rows_max);
                cells.push(start..start + length);
                start += length;
            }
            runs.push((series, cells.len() - earlier_cells));
        }
        let starts = cells
            .iter()
            .map(|cell| self.bucket(rows.times[cell.start]).0);
        let mut arrays = self.key_arrays(starts, |key| {
            tag_values(&self.view, key, runs.iter().copied())
        })?;
        let order: Vec<usize> = (0..cells.len()).collect();
        for call in &self.partials.calls {
            match call {
                TableCall::Points => {
                    let counts = cells.iter().map(|cell| cell.len() as i64);
                    arrays.push(Arc::new(Int64Array::from_iter_values(counts)));
                }
                TableCall::FirstTime => {
                    arrays.push(timestamps(cells.iter().map(|cell| rows.times[cell.start])));
                }
                TableCall::LastTime => {
                    arrays.push(timestamps(
                        cells.iter().map(|cell| rows.times[cell.end - 1]),
                    ));
                }
                TableCall::Field(call) => {
                    let values = field_values(rows, &call.field, units)?;
                    let entries = Entries::dense(&values, &rows.times);
                    let mut accumulator = new_accumulator(call);
                    for (slot, cell) in cells.iter().enumerate() {
                        accumulator.update(slot, &entries, cell.clone());
                    }
                    if accumulator.has_overflow() {
                        return Ok(None);
                    }
                    arrays.extend(accumulator.finish(&order, false));
                }
            }
        }
        Ok(Some(arrays))
    }

    fn bucket(&self, time: i64) -> (i64, i64) {
        (self.buckets).map_or((i64::MIN, i64::MAX), |buckets| buckets.bucket(time))
    }

    /// The columns of the keys, given the starts of the buckets and the values of each tag in turn.
    fn key_arrays(
        &self,
        starts: impl Iterator<Item = i64>,
        mut tag: impl FnMut(&str) -> ArrayRef,
    ) -> Result<Vec<ArrayRef>, QueryError> {
        // The first bucket may begin in an earlier period, or before the range.
        let times = timestamps(starts.map(|start| start.max(self.view.time.first)));
        let to_array = |key: &TableColumn| match key {
            TableColumn::Time => Ok(times.clone()),
            TableColumn::Tag(key) => Ok(tag(key)),
            TableColumn::Field(field) => Err(QueryError::Internal(format!(
                "cannot group partial aggregates by field {}",
                field.name
            ))),
        };
        self.partials.keys.iter().map(to_array).collect()
    }
}
