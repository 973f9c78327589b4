//! Returns the points of a scan in the requested order.

mod ranks;

use std::cmp::Ordering;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array, RecordBatch, UInt32Array};
use arrow_select::interleave::interleave;
use arrow_select::take::take;
use parking_lot::Mutex;
use storage::{ReadView, Rows};

use self::ranks::SeriesRanks;
use super::aggregates::batch_from_arrays;
use super::groups::{NO_GROUP, SeriesGroups};
use super::top_n;
use super::units::{ScanUnits, has_any_value, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::memory_budget::{Reservation, available_bytes};
use crate::read::field::field_array;
use crate::scan::{BatchStream, FieldRef, Scan, ScanOutput};

/// The number of rows per batch, small enough to stay in the cache until the encoder reads them.
const BATCH_ROWS: usize = 4_096;
/// Large rows come in batches of about this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// The bytes that a row needs in addition to its fields, for its series, time and position.
pub const ROW_BYTES: usize = 40;

/// The rows of a scan take this fraction of the available memory. The rest is for the operators and for other scans.
const SHARE_DIVISOR: usize = 3;
/// Ranges that are smaller than this fraction of the memory limit would make a scan too slow.
const MIN_SHARE_DIVISOR: usize = 64;

/// The number of bytes that a scan may buffer now. More than is available if the memory is nearly used up.
#[must_use]
pub fn share_bytes(context: &QueryContext) -> usize {
    (available_bytes(context) / SHARE_DIVISOR).max(context.max_memory_bytes / MIN_SHARE_DIVISOR)
}

/// The rows of one unit with the requested columns.
struct UnitRows {
    series: Vec<u32>,
    times: Vec<i64>,
    fields: Vec<ArrayRef>,
}

/// A row and its sort keys.
#[derive(Clone, Copy)]
struct RowRef {
    group: u32,
    time: i64,
    /// The rank of its series.
    rank: u32,
    unit: u32,
    row: u32,
}

/// The rows that have been read so far.
struct RowBuffer<'a> {
    scan: &'a Scan,
    tags: &'a [String],
    limit: Option<u64>,
    view: &'a ReadView,
    groups: &'a SeriesGroups,
    context: &'a QueryContext,
    parts: Vec<UnitRows>,
    /// The most that `parts` and `groups` may take.
    max_bytes: usize,
    memory: Reservation,
}

/// The result of a scan of rows.
pub struct SortedRows {
    /// The number of rows in all batches.
    pub count: usize,
    pub batches: BatchStream,
}

/// Buffers the rows and returns them in order.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached. [`QueryError::MemoryLimit`] also means that the rows
/// exceed [`share_bytes`], so that the caller should read fewer at once.
pub fn read_sorted_rows(
    scan: &Scan,
    fields: &[FieldRef],
    tags: &[String],
    limit: Option<u64>,
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<SortedRows, QueryError> {
    let max_bytes = share_bytes(context);
    let groups = SeriesGroups::new(units, &scan.dimensions, context)?;
    let buffer = Mutex::new(RowBuffer {
        scan,
        tags,
        limit,
        view: &units.view,
        groups: &groups,
        context,
        parts: Vec::new(),
        max_bytes,
        memory: Reservation::new(context),
    });

    let keep = |rows: &Rows| {
        let rows = project_rows(rows, fields, units)?.retain_top_n(&scan.output);
        buffer.lock().push(rows)
    };
    match units.limit_scan() {
        Some(limit_scan) => limit_scan.read(scan, units, &groups, context, keep)?,
        None => {
            map_units(&units.all(), units.threads, context, |(view, unit)| {
                units.visit(view, unit, context, &mut |rows| keep(rows))
            })?;
        }
    }

    let buffer = buffer.into_inner();
    let (order, ranks) = buffer.sort()?;
    let RowBuffer { parts, memory, .. } = buffer;

    let rows: usize = parts.iter().map(|part| part.times.len()).sum();
    let batch_rows = (BATCH_BYTES * rows / memory.bytes().max(1)).clamp(1, BATCH_ROWS);
    let context = context.clone();
    let count = order.len();
    let batches = (0..count).step_by(batch_rows).map(move |start| {
        context.check()?;
        let end = (start + batch_rows).min(order.len());
        build_batch(&order[start..end], &parts, &ranks, &groups)
    });
    Ok(SortedRows {
        count,
        batches: Box::new(memory.attach(batches)),
    })
}

impl RowBuffer<'_> {
    fn push(&mut self, rows: UnitRows) -> Result<(), QueryError> {
        if rows.times.is_empty() {
            return Ok(());
        }
        self.memory.grow(rows.bytes())?;
        self.parts.push(rows);
        if self.bytes() <= self.max_bytes {
            return Ok(());
        }
        if self.limit.is_some() {
            self.cut_to_limit()?;
            // With less room, the rows would be sorted again and again.
            if self.bytes() <= self.max_bytes / 2 {
                return Ok(());
            }
        }
        let mut times = self.parts.iter().flat_map(|part| &part.times);
        let first = times.next();
        if self.groups.count() > 1 || times.any(|time| Some(time) != first) {
            let limit_bytes = self.context.max_memory_bytes;
            return Err(QueryError::MemoryLimit { limit_bytes });
        }
        // The rows of one group at one time cannot be read in ranges, so they may take all memory.
        self.max_bytes = self.bytes().saturating_mul(2);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.memory.bytes() + self.groups.bytes()
    }

    /// The rows within the limit, in order.
    fn sort(&self) -> Result<(Vec<RowRef>, SeriesRanks), QueryError> {
        let ranks = SeriesRanks::new(&self.parts, self.view, self.scan, self.tags, self.context)?;
        let order = sort_rows(&self.parts, self.groups, &ranks, self.scan, self.limit);
        self.context.check()?;
        Ok((order, ranks))
    }

    /// Drops the rows that are already beyond the limit of their group.
    fn cut_to_limit(&mut self) -> Result<(), QueryError> {
        let mut kept = vec![Vec::new(); self.parts.len()];
        for row_ref in self.sort()?.0 {
            kept[row_ref.unit as usize].push(row_ref.row);
        }
        let parts = std::mem::take(&mut self.parts).into_iter().zip(kept);
        for (part, mut rows) in parts.filter(|(_, rows)| !rows.is_empty()) {
            rows.sort_unstable();
            self.parts.push(part.take_rows(rows));
        }
        self.memory
            .resize(self.parts.iter().map(UnitRows::bytes).sum())
    }
}

fn project_rows(
    rows: &Rows,
    fields: &[FieldRef],
    units: &ScanUnits,
) -> Result<UnitRows, QueryError> {
    let field = |field: &FieldRef| match units.layout.field_index(&field.name, field.field_type) {
        Some(index) => field_array(&units.layout.fields[index], rows).map_err(|e| arrow_error(&e)),
        None => Err(QueryError::Internal(format!(
            "field {} is missing from the scan layout",
            field.name
        ))),
    };
    Ok(UnitRows {
        series: rows.series.clone(),
        times: rows.times.clone(),
        fields: fields.iter().map(field).collect::<Result<_, _>>()?,
    }
    .without_empty_rows())
}

impl UnitRows {
    /// The memory that the rows occupy, in bytes, including their sort keys. If a column is a slice of an in-memory
    /// run, only the slice is counted.
    fn bytes(&self) -> usize {
        let fields = self.fields.iter();
        let fields = fields.map(|column| column.to_data().get_slice_memory_size().unwrap_or(0));
        self.times.len() * ROW_BYTES + fields.sum::<usize>()
    }

    /// Removes the rows in which all fields are null.
    fn without_empty_rows(self) -> Self {
        let fields = &self.fields;
        if fields.iter().any(|column| column.null_count() == 0) {
            return self;
        }
        let row_indices = (0..self.times.len())
            .filter(|row| has_any_value(fields, *row))
            .map(|row| row as u32);
        let row_indices = row_indices.collect();
        self.take_rows(row_indices)
    }

    /// For a top-N scan, removes the rows that cannot be in the result.
    fn retain_top_n(self, output: &ScanOutput) -> Self {
        let ScanOutput::Rows {
            top_n: Some(top_n), ..
        } = output
        else {
            return self;
        };
        let column = self.fields.get(top_n.field);
        let row_indices = column
            .and_then(|column| top_n::candidate_rows(&self.series, &self.times, column, *top_n));
        match row_indices {
            Some(row_indices) if row_indices.len() < self.times.len() => {
                self.take_rows(row_indices)
            }
            _ => self,
        }
    }

    fn take_rows(self, row_indices: Vec<u32>) -> Self {
        let fields = &self.fields;
        let indices = UInt32Array::from(row_indices.clone());
        let take_column = |column: &ArrayRef| {
            // `take` fails only for invalid indices, and these are from the same column.
            take(column, &indices, None).unwrap_or_else(|_| column.clone())
        };
        Self {
            series: row_indices
                .iter()
                .map(|row| self.series[*row as usize])
                .collect(),
            times: row_indices
                .iter()
                .map(|row| self.times[*row as usize])
                .collect(),
            fields: fields.iter().map(take_column).collect(),
        }
    }
}

/// Compares rows with equal times by text columns. A missing value is the smallest.
fn compare_text_columns(
    a: &RowRef,
    b: &RowRef,
    buffers: &[UnitRows],
    ranks: &SeriesRanks,
) -> Ordering {
    let text = |row_ref: &RowRef, index: usize| {
        let fields = &buffers[row_ref.unit as usize].fields;
        let (column, row) = match index.checked_sub(fields.len()) {
            None => (fields[index].as_string_opt::<i32>()?, row_ref.row as usize),
            Some(tag) => (
                ranks.tags[tag].as_string_opt::<i32>()?,
                row_ref.rank as usize,
            ),
        };
        column.is_valid(row).then(|| column.value(row))
    };
    ranks
        .text_columns
        .iter()
        .map(|index| text(a, *index).cmp(&text(b, *index)))
        .find(|ordering| ordering.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// All rows that belong to a group, ordered by group and by the rank of their series.
fn rows_by_series(buffers: &[UnitRows], groups: &SeriesGroups, ranks: &SeriesRanks) -> Vec<RowRef> {
    let mut series_runs = Vec::new();
    for (unit, rows) in (0_u32..).zip(buffers) {
        let mut from = 0;
        for run in rows.series.chunk_by(|a, b| a == b) {
            let group = groups.get(run[0]);
            let to = from + run.len() as u32;
            let rank = ranks.by_series.get(&run[0]).copied().unwrap_or_default();
            if group != NO_GROUP {
                series_runs.push((group, rank, unit, from, to));
            }
            from = to;
        }
    }
    series_runs.sort_unstable();
    let mut row_refs = Vec::with_capacity(buffers.iter().map(|rows| rows.times.len()).sum());
    for (group, rank, unit, from, to) in series_runs {
        let times = &buffers[unit as usize].times;
        row_refs.extend((from..to).map(|row| RowRef {
            group,
            time: times[row as usize],
            rank,
            unit,
            row,
        }));
    }
    row_refs
}

fn sort_rows(
    buffers: &[UnitRows],
    groups: &SeriesGroups,
    ranks: &SeriesRanks,
    scan: &Scan,
    limit: Option<u64>,
) -> Vec<RowRef> {
    let mut row_refs = rows_by_series(buffers, groups, ranks);
    for group in row_refs.chunk_by_mut(|a, b| a.group == b.group) {
        // The sort is stable, so equal times stay in the order of their series.
        group.sort_by_key(|row_ref| row_ref.time);
    }
    if !ranks.text_columns.is_empty() {
        let is_tie = |a: &RowRef, b: &RowRef| (a.group, a.time) == (b.group, b.time);
        for ties in row_refs.chunk_by_mut(is_tie).filter(|ties| ties.len() > 1) {
            ties.sort_by(|a, b| compare_text_columns(a, b, buffers, ranks));
        }
    }
    if scan.descending {
        for group in row_refs.chunk_by_mut(|a, b| a.group == b.group) {
            group.reverse();
        }
    }
    if let Some(limit) = limit {
        let mut count = 0;
        let mut last_group = NO_GROUP;
        row_refs.retain(|row_ref| {
            count = if row_ref.group == last_group {
                count + 1
            } else {
                1
            };
            last_group = row_ref.group;
            count <= limit
        });
    }
    row_refs
}

fn build_batch(
    row_refs: &[RowRef],
    buffers: &[UnitRows],
    ranks: &SeriesRanks,
    groups: &SeriesGroups,
) -> Result<RecordBatch, QueryError> {
    let mut arrays = groups.arrays(row_refs.iter().map(|row_ref| row_ref.group));
    let times = row_refs.iter().map(|row_ref| row_ref.time);
    arrays.push(Arc::new(Int64Array::from_iter_values(times)));
    let indices: Vec<(usize, usize)> = row_refs
        .iter()
        .map(|row_ref| (row_ref.unit as usize, row_ref.row as usize))
        .collect();
    let field_count = buffers.first().map_or(0, |rows| rows.fields.len());
    for index in 0..field_count {
        let sources: Vec<&dyn Array> = buffers
            .iter()
            .map(|rows| rows.fields[index].as_ref())
            .collect();
        arrays.push(interleave(&sources, &indices).map_err(|error| arrow_error(&error))?);
    }
    let by_rank = UInt32Array::from_iter_values(row_refs.iter().map(|row_ref| row_ref.rank));
    for tag in &ranks.tags {
        arrays.push(take(tag, &by_rank, None).map_err(|error| arrow_error(&error))?);
    }
    batch_from_arrays(arrays)
}
