//! Returns the points of a scan in the requested order.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{self, AtomicUsize};

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array, RecordBatch, StringArray, UInt32Array};
use arrow_select::interleave::interleave;
use arrow_select::take::take;
use storage::{ReadView, Rows, SeriesId, SeriesIndex};

use super::aggregates::batch_from_arrays;
use super::groups::{NO_GROUP, SeriesGroups};
use super::top_n;
use super::units::{ScanUnits, has_any_value, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::read::field::field_array;
use crate::scan::{BatchStream, FieldRef, Scan, ScanOutput};

/// The number of rows per batch, small enough to stay in the cache until the encoder reads them.
const BATCH_ROWS: usize = 4_096;

/// The bytes that a row needs in addition to its fields, for its series, time and position.
const ROW_BYTES: usize = 40;

/// The rows of one unit with the requested columns.
struct UnitRows {
    series: Vec<u32>,
    times: Vec<i64>,
    fields: Vec<ArrayRef>,
}

/// Ranks the series in a set of units by their tag values, then by their series keys.
struct SeriesRanks {
    by_series: HashMap<SeriesId, u32>,
    /// The values of each requested tag by rank; '' if a series lacks the tag.
    tags: Vec<ArrayRef>,
    /// The text columns that break ties between rows with equal times, before the series rank is used.
    text_columns: Vec<usize>,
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

/// Buffers the rows and returns them in order.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached.
pub fn read_sorted_rows(
    scan: &Scan,
    fields: &[FieldRef],
    tags: &[String],
    limit: Option<u64>,
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<BatchStream, QueryError> {
    let groups = SeriesGroups::new(&units.view, &scan.dimensions);
    let used_bytes = AtomicUsize::new(0);
    let select_rows = |rows: Vec<Arc<Rows>>| {
        let mut selected = Vec::with_capacity(1);
        for rows in rows {
            let unit_rows = project_rows(&rows, fields, units)?.retain_top_n(&scan.output);
            let bytes = unit_rows.bytes();
            let used_bytes = used_bytes.fetch_add(bytes, atomic::Ordering::Relaxed) + bytes;
            check_memory(used_bytes, context)?;
            selected.push(unit_rows);
        }
        Ok(selected)
    };
    let buffers: Vec<UnitRows> = match units.limit_scan() {
        Some(limit_scan) => select_rows(limit_scan.read(units, &groups, context)?)?,
        None => {
            let buffers = map_units(&units.list, units.threads, context, |unit| {
                select_rows(units.read(unit, &context.scan_budget)?)
            })?;
            buffers.into_iter().flatten().collect()
        }
    };
    let ranks = SeriesRanks::new(&buffers, &units.view, scan, tags);
    let tags = ranks.tags.iter().map(|tag| tag.get_array_memory_size());
    check_memory(used_bytes.into_inner() + tags.sum::<usize>(), context)?;
    let order = sort_rows(&buffers, &groups, &ranks, scan, limit);
    context.check()?;
    if order.is_empty() {
        return Ok(Box::new(std::iter::empty()));
    }
    let dimensions = scan.dimensions.len();
    let context = context.clone();
    let starts = (0..order.len()).step_by(BATCH_ROWS);
    Ok(Box::new(starts.map(move |start| {
        context.check()?;
        let end = (start + BATCH_ROWS).min(order.len());
        build_batch(&order[start..end], &buffers, &ranks, &groups, dimensions)
    })))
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

/// Fails if a query exceeds its memory limit.
pub fn check_memory(bytes: usize, context: &QueryContext) -> Result<(), QueryError> {
    if bytes > context.max_memory_bytes {
        return Err(QueryError::MemoryLimit {
            limit_bytes: context.max_memory_bytes,
        });
    }
    Ok(())
}

impl SeriesRanks {
    fn new(buffers: &[UnitRows], view: &ReadView, scan: &Scan, tags: &[String]) -> Self {
        let text_indices = scan.output.leading_text_columns();
        let (leading_tags, text_columns) = match leading_tag_columns(&scan.output, &text_indices) {
            Some(tags) => (tags, Vec::new()),
            None => (Vec::new(), text_indices),
        };
        let series_runs = buffers
            .iter()
            .flat_map(|rows| rows.series.chunk_by(|a, b| a == b));
        let mut series: Vec<SeriesId> = series_runs.map(|run| run[0]).collect();
        series.sort_unstable();
        series.dedup();
        let rank_series = |series_index: &SeriesIndex| {
            Self::rank_series(series_index, series, &leading_tags, tags)
        };
        let (tags, by_series) = view.table.with_series(rank_series);
        Self {
            tags,
            by_series,
            text_columns,
        }
    }

    /// Ranks `series` by the values of `leading_tags`, then by their keys. Returns the values of `tags` in rank order,
    /// and the rank of each series.
    fn rank_series(
        series_index: &SeriesIndex,
        series: Vec<SeriesId>,
        leading_tags: &[&String],
        tags: &[String],
    ) -> (Vec<ArrayRef>, HashMap<SeriesId, u32>) {
        let values = |id: SeriesId| {
            leading_tags
                .iter()
                .map(|tag| series_index.tag(id, tag))
                .collect()
        };
        let mut order: Vec<(Vec<Cow<'_, str>>, SeriesId)> =
            series.into_iter().map(|id| (values(id), id)).collect();
        order.sort_unstable_by(|(a_tags, a), (b_tags, b)| {
            let keys = || series_index.key(*a).cmp(series_index.key(*b));
            a_tags.cmp(b_tags).then_with(keys)
        });
        let tag_values = |tag: &String| {
            let values = order.iter().map(|(_, id)| series_index.tag(*id, tag));
            Arc::new(StringArray::from_iter_values(values)) as ArrayRef
        };
        (
            tags.iter().map(tag_values).collect(),
            order.iter().map(|(_, id)| *id).zip(0..).collect(),
        )
    }
}

/// Returns the tag keys of the leading text columns, or `None` if one of them is a field. If all are tags, ties between
/// rows can be broken by ordering the series once.
fn leading_tag_columns<'a>(
    output: &'a ScanOutput,
    text_indices: &[usize],
) -> Option<Vec<&'a String>> {
    let ScanOutput::Rows { fields, tags, .. } = output else {
        return None;
    };
    let tag = |index: &usize| tags.get(index.checked_sub(fields.len())?);
    text_indices.iter().map(tag).collect()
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
            let (group, to) = (groups.get(run[0]), from + run.len() as u32);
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
    dimensions: usize,
) -> Result<RecordBatch, QueryError> {
    let mut arrays: Vec<ArrayRef> = Vec::new();
    for index in 0..dimensions {
        let values = row_refs
            .iter()
            .map(|row_ref| groups.values[row_ref.group as usize][index].as_str());
        arrays.push(Arc::new(StringArray::from_iter_values(values)));
    }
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
