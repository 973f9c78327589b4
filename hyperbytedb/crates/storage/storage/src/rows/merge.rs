//! The merge rule that makes nodes converge, implemented in this one place.
//!
//! For each (series, time, field), the value with the highest version wins. A tombstone hides every value in its range
//! that has a lower version than the tombstone.
//!
//! A merge keeps everything that later merges need: a row gets the highest version among its values, and a value that
//! is older than its row keeps its own version. Merging is therefore commutative, associative and idempotent.
//!
//! If versions are equal, the larger value wins (floats are compared by their bits). The order of the sources thus does
//! not matter, and two nodes that issued the same version still converge. The exception is rows that have no version
//! yet, which occur when one batch writes a point twice: the later row in the batch wins.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{ArrayRef, ArrowPrimitiveType, new_null_array};
use arrow_schema::DataType;
use arrow_select::interleave::interleave;
use points::TimeSpan;

use crate::clock::Version;
use crate::long_work;
use crate::rows::hidden::{Hidden, NoTombstones, TombstoneFilter};
use crate::rows::stretches::{SourceRows, Stretches};
use crate::rows::{Column, ColumnId, Rows, Versions};
use crate::series::SeriesId;

/// The options of a merge.
pub struct MergeOptions<'a> {
    /// The position of each series in the result, indexed by series id. If absent, series are ordered by id.
    pub ranks: Option<&'a [u32]>,
    /// The columns to keep, sorted by id; `None` keeps all.
    pub columns: Option<&'a [ColumnId]>,
    /// Only rows in this inclusive time range are kept.
    pub time: TimeSpan,
    pub tombstones: &'a dyn TombstoneFilter,
    /// Keeps a row that has no value in `columns`, on the assumption that it has one in another column.
    pub keep_empty_rows: bool,
}

impl Default for MergeOptions<'_> {
    fn default() -> Self {
        Self {
            ranks: None,
            columns: None,
            time: TimeSpan::ALL,
            tombstones: &NoTombstones,
            keep_empty_rows: false,
        }
    }
}

/// One row of one source.
#[derive(Clone, Copy)]
struct RowRef {
    rank: u32,
    time: i64,
    version: Version,
    source: u32,
    row: u32,
}

/// Merges sources by the rule above. Sources may be unsorted and contain a point several times; the result is sorted by
/// (rank, time) and contains each point once. Rows without a remaining value are dropped, and so are columns without a
/// value in the result.
#[must_use]
pub fn merge(sources: &[&Rows], options: &MergeOptions<'_>) -> Rows {
    let ids = column_ids(sources, options.columns);
    let hidden = sources
        .iter()
        .map(|rows| options.tombstones.find_hidden(rows));
    let hidden: Vec<Hidden> = hidden.collect();

    let Some(stretches) = Stretches::find(sources, &hidden, options) else {
        let all = visible_rows(sources, &hidden);
        return merge_rows(sources, &hidden, &all, &ids, options);
    };
    let contested = &stretches.contested;
    let resolved =
        (!contested.is_empty()).then(|| merge_rows(sources, &hidden, contested, &ids, options));
    stretches.join(resolved, &ids, options)
}

fn visible_rows(sources: &[&Rows], hidden: &[Hidden]) -> Vec<SourceRows> {
    let mut visible = Vec::new();
    for (source, rows) in sources.iter().enumerate() {
        hidden[source].visit_visible(0..rows.len(), |rows| {
            visible.push(SourceRows { source, rows });
        });
    }
    visible
}

/// Merges the given rows one by one.
fn merge_rows(
    sources: &[&Rows],
    hidden: &[Hidden],
    visible: &[SourceRows],
    ids: &[ColumnId],
    options: &MergeOptions<'_>,
) -> Rows {
    let row_refs = sorted_row_refs(sources, visible, options);
    // row_refs[starts[i]..starts[i + 1]] are the source rows that merge into row i of the result.
    let mut starts = Vec::with_capacity(row_refs.len() + 1);
    for (index, row_ref) in row_refs.iter().enumerate() {
        let is_same_point = index > 0 && {
            let last = &row_refs[index - 1];
            last.rank == row_ref.rank && last.time == row_ref.time
        };
        if !is_same_point {
            starts.push(index);
        }
    }
    starts.push(row_refs.len());

    let has_no_duplicates = starts.len() == row_refs.len() + 1;
    if has_no_duplicates && hidden.iter().all(Hidden::affects_only_whole_rows) {
        return gather(sources, &row_refs, ids);
    }
    resolve(sources, hidden, &row_refs, &starts, ids, options)
}

impl MergeOptions<'_> {
    pub(super) fn rank(&self, series: SeriesId) -> u32 {
        self.ranks.map_or(series, |ranks| ranks[series as usize])
    }
}

fn sorted_row_refs(
    sources: &[&Rows],
    visible: &[SourceRows],
    options: &MergeOptions<'_>,
) -> Vec<RowRef> {
    let mut row_refs = Vec::with_capacity(visible.iter().map(|part| part.rows.len()).sum());
    for part in visible {
        let rows = sources[part.source];
        for row in part.rows.clone() {
            let time = rows.times[row];
            if options.time.contains(time) {
                row_refs.push(RowRef {
                    rank: options.rank(rows.series[row]),
                    time,
                    version: rows.version(row),
                    source: part.source as u32,
                    row: row as u32,
                });
            }
        }
    }

    let key = |row_ref: &RowRef| {
        (
            row_ref.rank,
            row_ref.time,
            row_ref.version,
            row_ref.source,
            row_ref.row,
        )
    };
    if !row_refs.is_sorted_by_key(key) {
        // The stable sort takes advantage of runs that are already sorted.
        row_refs.sort_by_key(key);
    }
    row_refs
}

fn column_ids(sources: &[&Rows], projection: Option<&[ColumnId]>) -> Vec<ColumnId> {
    let mut ids: Vec<ColumnId> = sources
        .iter()
        .flat_map(|rows| rows.select_columns(projection).map(|column| column.id))
        .collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// The arrays of one column, one for each source, with nulls if a source lacks the column.
fn column_arrays(sources: &[&Rows], id: ColumnId) -> Option<Vec<ArrayRef>> {
    let data_type: DataType = sources
        .iter()
        .find_map(|rows| rows.column(id))?
        .values
        .data_type()
        .clone();
    let array = |rows: &&Rows| match rows.column(id) {
        Some(column) => column.values.clone(),
        None => new_null_array(&data_type, rows.len()),
    };
    Some(sources.iter().map(array).collect())
}

fn interleave_arrays(arrays: &[ArrayRef], indices: &[(usize, usize)]) -> ArrayRef {
    let arrays: Vec<&dyn arrow_array::Array> = arrays.iter().map(AsRef::as_ref).collect();
    // `interleave` fails only for arrays of different types, and all arrays of a column have the same type.
    interleave(&arrays, indices)
        .unwrap_or_else(|_| new_null_array(arrays[0].data_type(), indices.len()))
}

/// The fast path, which only copies rows. It applies if every point occurs once and has no hidden value.
fn gather(sources: &[&Rows], row_refs: &[RowRef], ids: &[ColumnId]) -> Rows {
    let indices: Vec<(usize, usize)> = row_refs
        .iter()
        .map(|row_ref| (row_ref.source as usize, row_ref.row as usize))
        .collect();

    let mut columns = Vec::with_capacity(ids.len());
    for id in ids {
        long_work::yield_if_due();
        let Some(arrays) = column_arrays(sources, *id) else {
            continue;
        };
        let values = interleave_arrays(&arrays, &indices);
        if values.null_count() == values.len() {
            continue;
        }

        let has_value_versions = sources.iter().any(|rows| {
            rows.column(*id)
                .is_some_and(|column| column.value_versions.is_some())
        });
        let value_versions = has_value_versions.then(|| {
            indices
                .iter()
                .map(|(source, row)| {
                    sources[*source]
                        .column(*id)
                        .and_then(|column| column.value_versions.as_ref())
                        .map_or(Version::ZERO, |value_versions| value_versions[*row])
                })
                .collect()
        });

        columns.push(Column {
            id: *id,
            values,
            value_versions,
        });
    }

    Rows {
        series: row_refs
            .iter()
            .map(|row_ref| sources[row_ref.source as usize].series[row_ref.row as usize])
            .collect(),
        times: row_refs.iter().map(|row_ref| row_ref.time).collect(),
        versions: collapse_versions(row_refs.iter().map(|row_ref| row_ref.version).collect()),
        columns,
    }
}

pub(super) fn collapse_versions(versions: Vec<Version>) -> Versions {
    match versions.first() {
        Some(first) if versions.iter().all(|version| version == first) => Versions::Uniform(*first),
        None => Versions::Uniform(Version::ZERO),
        Some(_) => Versions::PerRow(versions),
    }
}

/// The general path, which picks the winning value for each point and column.
fn resolve(
    sources: &[&Rows],
    hidden: &[Hidden],
    row_refs: &[RowRef],
    starts: &[usize],
    ids: &[ColumnId],
    options: &MergeOptions<'_>,
) -> Rows {
    let row_count = starts.len() - 1;
    let mut row_versions = vec![Version::ZERO; row_count];

    // The winners of each column: their positions and versions.
    let mut winners: Vec<Vec<Option<(usize, usize, Version)>>> = vec![Vec::new(); ids.len()];
    for (index, id) in ids.iter().enumerate() {
        long_work::yield_if_due();
        let source_columns: Vec<Option<&Column>> =
            sources.iter().map(|rows| rows.column(*id)).collect();
        let hidden_values: Vec<Option<&[bool]>> = hidden.iter().map(|it| it.values(*id)).collect();
        winners[index] = (0..row_count)
            .map(|row| {
                let group = &row_refs[starts[row]..starts[row + 1]];
                let winner = find_winner(sources, &source_columns, group, &hidden_values);
                if let Some((_, _, version)) = winner {
                    row_versions[row] = row_versions[row].max(version);
                }
                winner
            })
            .collect();
    }

    let live_rows: Vec<usize> = (0..row_count)
        .filter(|row| {
            options.keep_empty_rows || winners.iter().any(|winners| winners[*row].is_some())
        })
        .collect();
    let columns = ids
        .iter()
        .zip(&winners)
        .filter_map(|(id, winners)| build_column(sources, *id, winners, &live_rows, &row_versions))
        .collect();

    let first = |row: &usize| &row_refs[starts[*row]];
    Rows {
        series: live_rows
            .iter()
            .map(|row| sources[first(row).source as usize].series[first(row).row as usize])
            .collect(),
        times: live_rows.iter().map(|row| first(row).time).collect(),
        versions: collapse_versions(live_rows.iter().map(|row| row_versions[*row]).collect()),
        columns,
    }
}

/// Picks the winning value of one column among the rows of a point, and returns its source, row and version.
fn find_winner(
    sources: &[&Rows],
    columns: &[Option<&Column>],
    group: &[RowRef],
    hidden_values: &[Option<&[bool]>],
) -> Option<(usize, usize, Version)> {
    let mut best: Option<(usize, usize, Version)> = None;
    for row_ref in group {
        let source = row_ref.source as usize;
        let row = row_ref.row as usize;
        let Some(column) = columns[source] else {
            continue;
        };
        if column.values.is_null(row) || hidden_values[source].is_some_and(|hidden| hidden[row]) {
            continue;
        }
        let version = sources[source].value_version(column, row);
        let wins = match best {
            None => true,
            Some((_, _, best_version)) if version != best_version || version == Version::ZERO => {
                version >= best_version
            }
            Some((best_source, best_row, _)) => columns[best_source]
                .is_none_or(|other| is_larger(&column.values, row, &other.values, best_row)),
        };
        if wins {
            best = Some((source, row, version));
        }
    }
    best
}

/// Returns true if a value is larger than another one of the same type. Floats are compared by their bits.
fn is_larger(values: &ArrayRef, row: usize, others: &ArrayRef, other_row: usize) -> bool {
    fn value_at<T: ArrowPrimitiveType>(values: &ArrayRef, row: usize) -> Option<T::Native> {
        Some(values.as_primitive_opt::<T>()?.value(row))
    }
    match values.data_type() {
        DataType::Float64 => {
            let bits = |values, row| value_at::<Float64Type>(values, row).map(f64::to_bits);
            bits(values, row) > bits(others, other_row)
        }
        DataType::Int64 => {
            value_at::<Int64Type>(values, row) > value_at::<Int64Type>(others, other_row)
        }
        DataType::UInt64 => {
            value_at::<UInt64Type>(values, row) > value_at::<UInt64Type>(others, other_row)
        }
        DataType::Boolean => {
            let value = |values: &ArrayRef, row| Some(values.as_boolean_opt()?.value(row));
            value(values, row) > value(others, other_row)
        }
        _ => {
            let text = |values: &ArrayRef, row| {
                let text = values.as_string_opt::<i32>()?.value(row);
                Some(text.to_owned())
            };
            text(values, row) > text(others, other_row)
        }
    }
}

fn build_column(
    sources: &[&Rows],
    id: ColumnId,
    winners: &[Option<(usize, usize, Version)>],
    live_rows: &[usize],
    row_versions: &[Version],
) -> Option<Column> {
    if live_rows.iter().all(|row| winners[*row].is_none()) {
        return None;
    }
    let mut arrays = column_arrays(sources, id)?;
    // An additional array with a single null, for rows without a value.
    let null_source = arrays.len();
    arrays.push(new_null_array(arrays[0].data_type(), 1));
    let indices: Vec<(usize, usize)> = live_rows
        .iter()
        .map(|row| winners[*row].map_or((null_source, 0), |(source, row, _)| (source, row)))
        .collect();
    let value_versions: Vec<Version> = live_rows
        .iter()
        .map(|row| match winners[*row] {
            Some((_, _, version)) if version != row_versions[*row] => version,
            _ => Version::ZERO,
        })
        .collect();
    let has_value_versions = value_versions
        .iter()
        .any(|version| *version != Version::ZERO);
    Some(Column {
        id,
        values: interleave_arrays(&arrays, &indices),
        value_versions: has_value_versions.then_some(value_versions),
    })
}

#[cfg(test)]
mod tests;
