//! Narrows a file part to the pages whose lowest and highest values allow a match.
//!
//! The bounds come from Parquet's page index, which is parsed and cached with the footer, so nothing is read here. They
//! describe the stored values. Rows are kept wherever the bounds are missing, or a reader would see other values.

use std::ops::Range;

use parquet::file::metadata::ParquetMetaData;
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use points::FieldType;

use crate::error::Result;
use crate::read::file_part::FilePart;
use crate::read::view::ReadView;
use crate::rows::ColumnId;

/// The lowest and the highest value in a page.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum PageBounds {
    /// The page may also contain NaN, which the bounds ignore.
    Float(f64, f64),
    /// Signed or unsigned integers.
    Integer(i128, i128),
}

impl ReadView {
    /// Returns the part without the rows that are known to have no value in `column` that `may_match` could accept:
    /// those in pages whose bounds it rejects, and those in pages of nulls. Valid only outside the windows.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn retain_pages(
        &self,
        part: &FilePart,
        column: ColumnId,
        may_match: &dyn Fn(PageBounds) -> bool,
    ) -> Result<FilePart> {
        if part.rows == 0 || self.needs_cast(&part.file, &[column]) {
            return Ok(part.clone());
        }
        let Some((_, physical)) = self.file_projection(&part.file, &[column]).pop() else {
            return Ok(part.within_rows(&[]));
        };
        let footer = self.data_files.footer_for_rows(&part.file)?;
        let Some(leaf) = footer.column_index(&physical) else {
            return Ok(part.clone());
        };
        let field_type = self.columns[column as usize].field_type;
        let keeps_page = |index: &ColumnIndexMetaData, page: usize| {
            !index.is_null_page(page) && page_bounds(index, page, field_type).is_none_or(may_match)
        };
        let metadata = footer.metadata.metadata();
        let rows = kept_rows(metadata, leaf, &part.row_span(), &keeps_page);
        Ok(part.within_rows(&rows))
    }
}

/// The rows of the pages that `keeps_page` accepts, and of row groups without a page index, as ascending and disjoint
/// ranges. Pages outside `span` are left out.
fn kept_rows(
    metadata: &ParquetMetaData,
    leaf: usize,
    span: &Range<u64>,
    keeps_page: &dyn Fn(&ColumnIndexMetaData, usize) -> bool,
) -> Vec<Range<u64>> {
    let mut kept: Vec<Range<u64>> = Vec::new();
    let mut keep = |rows: Range<u64>| match kept.last_mut() {
        Some(last) if last.end == rows.start => last.end = rows.end,
        _ => kept.push(rows),
    };
    let overlaps_span = |rows: &Range<u64>| rows.start < span.end && span.start < rows.end;
    let mut group_start = 0;
    for (group, row_group) in metadata.row_groups().iter().enumerate() {
        let group_rows = group_start..group_start + row_group.num_rows() as u64;
        group_start = group_rows.end;
        if !overlaps_span(&group_rows) {
            continue;
        }
        let Some((index, pages)) = indexed_pages(metadata, group, leaf, &group_rows) else {
            keep(group_rows);
            continue;
        };
        for (page, rows) in pages.into_iter().enumerate() {
            if overlaps_span(&rows) && keeps_page(index, page) {
                keep(rows);
            }
        }
    }
    kept
}

/// The index of a column chunk and the rows of each of its pages; `None` unless the index covers exactly the chunk.
fn indexed_pages<'a>(
    metadata: &'a ParquetMetaData,
    group: usize,
    leaf: usize,
    group_rows: &Range<u64>,
) -> Option<(&'a ColumnIndexMetaData, Vec<Range<u64>>)> {
    let index = metadata.column_index()?.get(group)?.get(leaf)?;
    let offsets = metadata.offset_index()?.get(group)?.get(leaf)?;
    let locations = offsets.page_locations();
    let is_numeric = matches!(
        index,
        ColumnIndexMetaData::DOUBLE(_) | ColumnIndexMetaData::INT64(_)
    );
    if !is_numeric || index.num_pages() != locations.len() as u64 {
        return None;
    }
    let mut pages = vec![Range::default(); locations.len()];
    let mut end = group_rows.end;
    for (rows, location) in pages.iter_mut().zip(locations).rev() {
        let offset = u64::try_from(location.first_row_index).ok()?;
        let start = group_rows.start.checked_add(offset);
        *rows = start.filter(|start| *start <= end)?..end;
        end = rows.start;
    }
    (end == group_rows.start).then_some((index, pages))
}

/// The bounds of a page; `None` if it has no usable ones.
fn page_bounds(
    index: &ColumnIndexMetaData,
    page: usize,
    field_type: FieldType,
) -> Option<PageBounds> {
    match (index, field_type) {
        (ColumnIndexMetaData::DOUBLE(index), FieldType::Float) => {
            let low = *index.min_value(page)?;
            let high = *index.max_value(page)?;
            (low <= high).then_some(PageBounds::Float(low, high))
        }
        (ColumnIndexMetaData::INT64(index), FieldType::Integer | FieldType::Unsigned) => {
            let widen = |bits: &i64| match field_type {
                FieldType::Unsigned => i128::from(bits.cast_unsigned()),
                _ => i128::from(*bits),
            };
            let low = widen(index.min_value(page)?);
            let high = widen(index.max_value(page)?);
            (low <= high).then_some(PageBounds::Integer(low, high))
        }
        _ => None,
    }
}
