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

use std::cell::LazyCell;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType, new_null_array};
use arrow_schema::DataType;
use arrow_select::interleave::interleave;
use points::TimeSpan;

use crate::clock::Version;
use crate::error::Result;
use crate::long_work;
use crate::rows::concat::is_worth_picking;
use crate::rows::hidden::{Hidden, NoTombstones, TombstoneFilter};
use crate::rows::picks::{
    LEFT_OUT, Pick, Placement, SourceColumn, SourceColumns, SourceRows, build_column,
};
use crate::rows::stretches::Stretches;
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
    /// Its position among the rows that are merged.
    position: u32,
}

/// Merges sources by the rule above. Sources may be unsorted and contain a point several times; the result is sorted by
/// (rank, time) and contains each point once. Rows without a remaining value are dropped, and so are columns without a
/// value in the result.
///
/// # Errors
/// When a column of the result would have over 2 GiB of text.
pub fn merge(sources: &[&Rows], options: &MergeOptions<'_>) -> Result<Rows> {
    let hidden: Vec<Hidden> = sources
        .iter()
        .map(|rows| options.tombstones.find_hidden(rows))
        .collect();

    let Some(stretches) = Stretches::find(sources, &hidden, options) else {
        let all = visible_rows(sources, &hidden);
        return merge_rows(sources, &hidden, &all, options);
    };
    let contested = &stretches.contested;
    let resolved = (!contested.is_empty())
        .then(|| merge_rows(sources, &hidden, contested, options))
        .transpose()?;
    stretches.join(resolved, options)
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
    options: &MergeOptions<'_>,
) -> Result<Rows> {
    let row_refs = sorted_row_refs(sources, visible, options);
    let merge = RowMerge {
        sources,
        visible,
        row_refs: &row_refs,
        columns: SourceColumns::new(sources, options.columns),
    };

    let has_duplicates = merge.points().any(|point| point.len() > 1);
    if has_duplicates || !hidden.iter().all(Hidden::affects_only_whole_rows) {
        merge.resolve(hidden, options.keep_empty_rows)
    } else {
        merge.gather()
    }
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
    let mut first_position = 0;
    for part in visible {
        let rows = sources[part.source];
        for (position, row) in (first_position..).zip(part.rows.clone()) {
            let time = rows.times[row];
            if options.time.contains(time) {
                row_refs.push(RowRef {
                    rank: options.rank(rows.series[row]),
                    time,
                    version: rows.version(row),
                    source: part.source as u32,
                    row: row as u32,
                    position,
                });
            }
        }
        first_position += part.rows.len() as u32;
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

/// The rows of a merge in the order of its result.
struct RowMerge<'a> {
    sources: &'a [&'a Rows],
    visible: &'a [SourceRows],
    row_refs: &'a [RowRef],
    columns: SourceColumns<'a>,
}

impl RowMerge<'_> {
    /// The rows of each point.
    fn points(&self) -> impl Iterator<Item = &[RowRef]> {
        self.row_refs
            .chunk_by(|a, b| a.rank == b.rank && a.time == b.time)
    }

    /// Gives each point one row.
    fn placement(&self) -> Placement {
        let row_count = self.visible.iter().map(|part| part.rows.len()).sum();
        let mut targets = vec![LEFT_OUT; row_count];
        for (target, point) in (0..).zip(self.points()) {
            for row_ref in point {
                targets[row_ref.position as usize] = target;
            }
        }

        Placement::new(self.sources.len(), self.visible, targets)
    }

    /// The series and times of some rows, without columns.
    fn keys(&self, row_refs: &[RowRef], versions: Vec<Version>) -> Rows {
        let series =
            |row_ref: &RowRef| self.sources[row_ref.source as usize].series[row_ref.row as usize];

        Rows {
            series: row_refs.iter().map(series).collect(),
            times: row_refs.iter().map(|row_ref| row_ref.time).collect(),
            versions: collapse_versions(versions),
            columns: Vec::new(),
        }
    }

    /// The fast path, which only copies rows. It applies if every point occurs once and has no hidden value.
    fn gather(&self) -> Result<Rows> {
        let versions = self.row_refs.iter().map(|row_ref| row_ref.version);
        let mut result = self.keys(self.row_refs, versions.collect());

        let indices: Vec<(usize, usize)> = self
            .row_refs
            .iter()
            .map(|row_ref| (row_ref.source as usize, row_ref.row as usize))
            .collect();
        let placement = LazyCell::new(|| self.placement());
        for columns in self.columns.by_id() {
            long_work::yield_if_due();
            let has_sparse_source = columns.iter().any(|found| found.column.values.is_sparse());
            let column = if has_sparse_source || is_worth_picking(columns, result.len()) {
                placement.copy_column(columns, &result)
            } else {
                gather_dense(self.sources, columns, &indices)
            };
            result.columns.extend(column?);
        }
        Ok(result)
    }

    /// The general path, which picks the winning value for each point and column.
    fn resolve(&self, hidden: &[Hidden], keep_empty_rows: bool) -> Result<Rows> {
        let placement = self.placement();
        // The highest version among the winning values of each point.
        let mut point_versions: Vec<Option<Version>> = vec![None; self.points().count()];
        let mut winners = Vec::new();
        for columns in self.columns.by_id() {
            long_work::yield_if_due();
            let id = columns[0].column.id;
            let mut picks = placement.pick(columns, |source| hidden[source].values(id));
            keep_winners(&mut picks, columns);
            for pick in &picks {
                let version = &mut point_versions[pick.target as usize];
                *version = Some(pick.version).max(*version);
            }
            winners.push(picks);
        }

        let mut kept = Vec::with_capacity(point_versions.len());
        let mut versions = Vec::with_capacity(point_versions.len());
        let mut result_rows = Vec::with_capacity(point_versions.len());
        for (point, version) in self.points().zip(point_versions) {
            result_rows.push(kept.len() as u32);
            if keep_empty_rows || version.is_some() {
                kept.push(point[0]);
                versions.push(version.unwrap_or(Version::ZERO));
            }
        }

        let mut result = self.keys(&kept, versions);
        for (columns, mut picks) in self.columns.by_id().zip(winners) {
            for pick in &mut picks {
                pick.target = result_rows[pick.target as usize];
            }
            let column = build_column(columns, &picks, &result);
            result.columns.extend(column?);
        }
        Ok(result)
    }
}

/// Copies the rows at `indices` from dense columns with the same id. Returns `None` if none of them has a value.
fn gather_dense(
    sources: &[&Rows],
    columns: &[SourceColumn<'_>],
    indices: &[(usize, usize)],
) -> Result<Option<Column>> {
    let first = columns[0].column;
    let mut by_source: Vec<Option<&Column>> = vec![None; sources.len()];
    for found in columns {
        by_source[found.source] = Some(found.column);
    }

    // One array of nulls serves all sources that lack the column.
    let lacking = sources
        .iter()
        .zip(&by_source)
        .filter(|(_, column)| column.is_none());
    let nulls = lacking
        .map(|(rows, _)| rows.len())
        .max()
        .map(|row_count| new_null_array(first.values.data_type(), row_count));
    let arrays: Vec<&dyn Array> = by_source
        .iter()
        .filter_map(|column| column.map(|it| it.values.entries()).or(nulls.as_ref()))
        .map(AsRef::as_ref)
        .collect();
    let values = interleave(&arrays, indices)?;
    if values.null_count() == values.len() {
        return Ok(None);
    }

    let own_version = |(source, row): &(usize, usize)| {
        by_source[*source]
            .and_then(|column| column.value_versions.as_ref())
            .map_or(Version::ZERO, |value_versions| value_versions[*row])
    };
    let has_value_versions = columns
        .iter()
        .any(|found| found.column.value_versions.is_some());
    Ok(Some(Column {
        id: first.id,
        values: values.into(),
        value_versions: has_value_versions.then(|| indices.iter().map(own_version).collect()),
    }))
}

pub(super) fn collapse_versions(versions: Vec<Version>) -> Versions {
    match versions.first() {
        Some(first) if versions.iter().all(|version| version == first) => Versions::Uniform(*first),
        None => Versions::Uniform(Version::ZERO),
        Some(_) => Versions::PerRow(versions),
    }
}

/// Of the values for the same row, keeps the one that wins.
fn keep_winners(picks: &mut Vec<Pick>, columns: &[SourceColumn<'_>]) {
    picks.dedup_by(|later, best| {
        let is_same_row = later.target == best.target;
        if is_same_row && wins(later, best, columns) {
            *best = *later;
        }
        is_same_row
    });
}

/// Returns true if a value wins over one that precedes it in the sources.
fn wins(later: &Pick, earlier: &Pick, columns: &[SourceColumn<'_>]) -> bool {
    if later.version != earlier.version || later.version == Version::ZERO {
        return later.version >= earlier.version;
    }

    let entries = |pick: &Pick| columns[pick.column as usize].column.values.entries();
    is_larger(
        entries(later),
        later.entry as usize,
        entries(earlier),
        earlier.entry as usize,
    )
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

#[cfg(test)]
mod tests;
