//! Builds a column from single values of several sources, in time that grows with the values and not with the rows.
//! This module never chooses between versions.

use std::ops::Range;

use arrow_array::Array;
use arrow_select::interleave::interleave;

use crate::clock::Version;
use crate::error::Result;
use crate::rows::values::{ColumnValues, spread};
use crate::rows::{Column, ColumnId, Rows, Versions};

/// The target of a row that is left out of the result.
pub(super) const LEFT_OUT: u32 = u32::MAX;

/// Consecutive rows of one of the sources of a merge.
#[derive(Debug, Clone)]
pub(super) struct SourceRows {
    pub source: usize,
    pub rows: Range<usize>,
}

/// A column of one of the sources.
#[derive(Clone, Copy)]
pub(super) struct SourceColumn<'a> {
    pub source: usize,
    pub rows: &'a Rows,
    pub column: &'a Column,
}

/// The projected columns of all sources, sorted by id and then by source.
pub(super) struct SourceColumns<'a>(Vec<SourceColumn<'a>>);

impl<'a> SourceColumns<'a> {
    pub fn new(sources: &[&'a Rows], projection: Option<&[ColumnId]>) -> Self {
        let mut columns = Vec::new();
        for (source, rows) in sources.iter().enumerate() {
            columns.extend(rows.select_columns(projection).map(|column| SourceColumn {
                source,
                rows,
                column,
            }));
        }

        columns.sort_by_key(|found| found.column.id);
        Self(columns)
    }

    /// For each id, the columns of the sources that have it.
    pub fn by_id(&self) -> impl Iterator<Item = &[SourceColumn<'a>]> {
        self.0.chunk_by(|a, b| a.column.id == b.column.id)
    }
}

/// A value of a source, on its way into the result.
#[derive(Clone, Copy)]
pub(super) struct Pick {
    /// Its row in the result.
    pub target: u32,
    /// The position of its column among those with the same id.
    pub column: u32,
    pub entry: u32,
    pub version: Version,
}

/// Where the rows of the sources go in a result.
pub(super) struct Placement {
    /// For each source, its ranges in ascending order.
    ranges: Vec<Vec<PlacedRange>>,
    targets: Vec<u32>,
}

#[derive(Clone)]
struct PlacedRange {
    rows: Range<usize>,
    /// The position of the first row's target.
    first_target: usize,
}

impl Placement {
    /// `targets` has a row of the result, or [`LEFT_OUT`], for each row of the `parts`. These must not overlap.
    pub fn new(source_count: usize, parts: &[SourceRows], targets: Vec<u32>) -> Self {
        let mut ranges = vec![Vec::new(); source_count];
        let mut first_target = 0;
        for part in parts.iter().filter(|part| !part.rows.is_empty()) {
            ranges[part.source].push(PlacedRange {
                rows: part.rows.clone(),
                first_target,
            });
            first_target += part.rows.len();
        }
        debug_assert_eq!(first_target, targets.len());

        for ranges in &mut ranges {
            ranges.sort_unstable_by_key(|range| range.rows.start);
            debug_assert!(ranges.is_sorted_by(|a, b| a.rows.end <= b.rows.start));
        }
        Self { ranges, targets }
    }

    /// Places the parts one after the other.
    pub fn in_order(source_count: usize, parts: &[SourceRows]) -> Self {
        let row_count: usize = parts.iter().map(|part| part.rows.len()).sum();
        Self::new(source_count, parts, (0..row_count as u32).collect())
    }

    /// The values of some columns with the same id, sorted by target. Values with the same target keep the order of
    /// their sources and rows. `hidden` may return a flag for each row of a source, which leaves its value out.
    pub fn pick<'h>(
        &self,
        columns: &[SourceColumn<'_>],
        hidden: impl Fn(usize) -> Option<&'h [bool]>,
    ) -> Vec<Pick> {
        let mut picks = Vec::new();
        for (position, found) in (0..).zip(columns) {
            let hidden = hidden(found.source);
            self.visit_values(found, |row, entry, target| {
                if target != LEFT_OUT && hidden.is_none_or(|hidden| !hidden[row]) {
                    picks.push(Pick {
                        target,
                        column: position,
                        entry: entry as u32,
                        version: found.rows.entry_version(found.column, row, entry),
                    });
                }
            });
        }

        picks.sort_by_key(|pick| pick.target);
        picks
    }

    /// Calls `visit` with the row, the entry and the target of each placed value.
    fn visit_values(&self, found: &SourceColumn<'_>, mut visit: impl FnMut(usize, usize, u32)) {
        let values = &found.column.values;
        let mut ranges = &self.ranges[found.source][..];
        while let [range, rest @ ..] = ranges {
            let targets = &self.targets[range.first_target..];
            values.visit(range.rows.clone(), |row, entry| {
                visit(row, entry, targets[row - range.rows.start]);
            });

            // A sparse column may have nothing in most of the ranges.
            let Some(next_row) = values.next_row_with_entry(range.rows.end) else {
                return;
            };
            ranges = &rest[rest.partition_point(|range| range.rows.end <= next_row)..];
        }
    }

    /// Copies the values of some columns with the same id, if no two of them have the same target.
    pub fn copy_column(
        &self,
        columns: &[SourceColumn<'_>],
        result: &Rows,
    ) -> Result<Option<Column>> {
        build_column(columns, &self.pick(columns, |_| None), result)
    }
}

/// The column of `result` that has the picked values, at most one for each row. `None` if there are no values.
pub(super) fn build_column(
    columns: &[SourceColumn<'_>],
    picks: &[Pick],
    result: &Rows,
) -> Result<Option<Column>> {
    if picks.is_empty() {
        return Ok(None);
    }

    let arrays: Vec<&dyn Array> = columns
        .iter()
        .map(|found| found.column.values.entries().as_ref())
        .collect();
    let indices: Vec<(usize, usize)> = picks
        .iter()
        .map(|pick| (pick.column as usize, pick.entry as usize))
        .collect();
    let present = interleave(&arrays, &indices)?;

    let rows: Vec<u32> = picks.iter().map(|pick| pick.target).collect();
    let own_versions = own_versions(picks, &result.versions);
    let values = ColumnValues::from_present(present, rows.clone(), result.len());
    let value_versions = match own_versions {
        Some(versions) if !values.is_sparse() => Some(spread(versions, &rows, result.len())),
        versions => versions,
    };

    Ok(Some(Column {
        id: columns[0].column.id,
        values,
        value_versions,
    }))
}

/// The version of each value, or zero if it is that of its row. `None` if all are zero.
fn own_versions(picks: &[Pick], row_versions: &Versions) -> Option<Vec<Version>> {
    let differs = |pick: &Pick| pick.version != row_versions.get(pick.target as usize);
    if !picks.iter().any(differs) {
        return None;
    }

    let own_version = |pick: &Pick| {
        if differs(pick) {
            pick.version
        } else {
            Version::ZERO
        }
    };
    Some(picks.iter().map(own_version).collect())
}
