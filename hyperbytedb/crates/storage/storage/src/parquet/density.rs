//! What a footer says about how many rows have values, and so about the memory that rows take once they are read.

use std::collections::BTreeMap;
use std::ops::Range;

use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};

use super::PAGE_ROWS;
use crate::rows::values::SPARSE_ROWS_PER_VALUE;

/// Eight bytes for a number, and one for its null flag.
pub const VALUE_BYTES: u64 = 9;

/// The number of rows without a value in a column; `None` if the footer does not say.
#[must_use]
pub fn count_nulls(metadata: &ParquetMetaData, leaf: usize) -> Option<u64> {
    metadata
        .row_groups()
        .iter()
        .map(|group| count_chunk_nulls(group, leaf))
        .try_fold(0, |total: u64, nulls| total.checked_add(nulls?))
}

fn count_chunk_nulls(group: &RowGroupMetaData, leaf: usize) -> Option<u64> {
    group.column(leaf).statistics()?.null_count_opt()
}

/// The size of a row in bytes, in the row group with the largest rows. `cost` gives the share of a dense column's
/// memory that a column takes in a row group.
pub fn largest_row_bytes(metadata: &ParquetMetaData, cost: impl Fn(usize, usize) -> f64) -> u64 {
    let row_bytes = |(index, group): (usize, &RowGroupMetaData)| {
        let text_bytes: u64 = group
            .columns()
            .iter()
            .filter_map(|column| column.unencoded_byte_array_data_bytes())
            .map(|bytes| u64::try_from(bytes).unwrap_or(0))
            .sum();
        let columns: f64 = (0..group.num_columns()).map(|leaf| cost(index, leaf)).sum();
        let rows = u64::try_from(group.num_rows()).unwrap_or(0);
        (VALUE_BYTES as f64 * columns) as u64 + text_bytes / rows.max(1)
    };

    let groups = metadata.row_groups();
    groups.iter().enumerate().map(row_bytes).max().unwrap_or(0)
}

/// The share of a dense column's memory that a column chunk takes in its fullest page, if it may be sparse.
#[must_use]
pub fn sparse_cost(metadata: &ParquetMetaData, group: usize, leaf: usize) -> f64 {
    let share = page_nulls(metadata, group, leaf)
        .into_iter()
        .flatten()
        .map(|(rows, nulls)| 1.0 - nulls as f64 / rows.end.abs_diff(rows.start).max(1) as f64)
        .reduce(f64::max)
        .unwrap_or(1.0);

    // A column turns dense with this share of values.
    (share * SPARSE_ROWS_PER_VALUE as f64).min(1.0)
}

/// The mean number of fields that a row has.
#[must_use]
pub fn mean_values_per_row(metadata: &ParquetMetaData) -> f64 {
    let rows = metadata.file_metadata().num_rows().max(1) as f64;
    field_leaves(metadata)
        .map(|leaf| 1.0 - count_nulls(metadata, leaf).unwrap_or(0) as f64 / rows)
        .sum()
}

fn field_leaves(metadata: &ParquetMetaData) -> impl Iterator<Item = usize> {
    let columns = metadata.file_metadata().schema_descr().columns();
    // Times and tags are never null.
    (0..columns.len()).filter(|leaf| columns[*leaf].max_def_level() > 0)
}

/// The mean number of fields that a row has, in the pages where it is highest.
#[must_use]
pub fn most_values_per_row(metadata: &ParquetMetaData) -> f64 {
    (0..metadata.num_row_groups())
        .map(|group| most_values_per_group_row(metadata, group))
        .fold(0.0, f64::max)
}

fn most_values_per_group_row(metadata: &ParquetMetaData, group: usize) -> f64 {
    let row_group = metadata.row_group(group);
    // A short page lies between long ones, so its few rows should not stand for the file.
    let min_rows = row_group.num_rows().clamp(1, PAGE_ROWS as i64 / 2);

    // By how much the number changes at a row. The pages of different columns need not end together.
    let mut changes: BTreeMap<i64, f64> = BTreeMap::new();
    let mut add_page = |(rows, nulls): (Range<i64>, i64)| {
        let row_count = rows.end.saturating_sub(rows.start);
        let share = row_count.saturating_sub(nulls) as f64 / row_count.max(min_rows) as f64;
        *changes.entry(rows.start).or_default() += share;
        *changes.entry(rows.end).or_default() -= share;
    };

    for leaf in field_leaves(metadata) {
        if let Some(pages) = page_nulls(metadata, group, leaf) {
            pages.for_each(&mut add_page);
        } else {
            let nulls = count_chunk_nulls(row_group, leaf).unwrap_or(0);
            add_page((0..row_group.num_rows(), nulls.cast_signed()));
        }
    }

    let mut current = 0.0;
    let mut most: f64 = 0.0;
    for change in changes.into_values() {
        current += change;
        most = most.max(current);
    }
    most
}

/// The rows of each page of a column chunk, and its number of nulls; `None` if the footer does not say.
fn page_nulls(
    metadata: &ParquetMetaData,
    group: usize,
    leaf: usize,
) -> Option<impl Iterator<Item = (Range<i64>, i64)>> {
    let null_counts = metadata
        .column_index()?
        .get(group)?
        .get(leaf)?
        .null_counts()?;
    let pages = metadata
        .offset_index()?
        .get(group)?
        .get(leaf)?
        .page_locations();

    let starts = pages.iter().map(|page| page.first_row_index);
    let ends = starts
        .clone()
        .skip(1)
        .chain([metadata.row_group(group).num_rows()]);
    let rows = starts.zip(ends).map(|(start, end)| start..end);
    Some(rows.zip(null_counts.iter().copied()))
}
