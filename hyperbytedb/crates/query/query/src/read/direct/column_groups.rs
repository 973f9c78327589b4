//! Reads the files of an aggregate over very many fields in groups of columns.
//!
//! With all columns, a unit or a piece would have far fewer rows than a page. Each page would then be decoded many times,
//! because the pages of all columns do not fit the cache. Without a filter, no call needs the column of another field.

use storage::{ColumnId, FilePart, PAGE_ROWS, ReadView};

use super::pieces::RowVisitor;
use super::source_part::SourcePart;
use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::layout::{ColumnLayout, FieldColumn};

const GROUP_FIELDS: usize = 32;
/// Rows with more fields than this are read in groups.
const MAX_UNGROUPED_FIELDS: usize = 2 * GROUP_FIELDS;
/// Each group passes over all rows, so a row must have at least one in this many fields.
const MAX_FIELDS_PER_VALUE: usize = 4;
/// The task of each group visits all calls and all columns of the file. With fewer rows than this for each group, that
/// would cost more than their values.
const MIN_ROWS_PER_GROUP: u64 = 8;
const MIN_GROUPED_ROWS: u64 = 128;
/// The approximate number of rows in a unit that is read in groups. It shares its first and last page with other units.
pub const GROUPED_UNIT_ROWS: u64 = 4 * PAGE_ROWS as u64;

/// The columns of some fields.
pub struct ColumnGroup {
    columns: Vec<ColumnId>,
    /// All groups read the same rows, so only the first counts them.
    is_first: bool,
}

impl ColumnGroup {
    #[must_use]
    pub fn has_field(&self, field: &FieldColumn) -> bool {
        field
            .columns
            .iter()
            .any(|id| self.columns.binary_search(id).is_ok())
    }
}

/// The groups in which an aggregate without a filter reads the files of a view; empty if it reads all columns together.
///
/// # Errors
/// When a file is missing or corrupt.
pub fn plan_groups(layout: &ColumnLayout, view: &ReadView) -> Result<Vec<ColumnGroup>, QueryError> {
    let field_count = layout.fields.len();
    if field_count <= MAX_UNGROUPED_FIELDS {
        return Ok(Vec::new());
    }

    let row_fields = view.typical_row_fields(field_count)?;
    if row_fields <= MAX_UNGROUPED_FIELDS || row_fields * MAX_FIELDS_PER_VALUE < field_count {
        return Ok(Vec::new());
    }
    Ok(group_columns(layout))
}

/// Returns true if there are groups, and a part has enough rows to be read in them.
#[must_use]
pub fn is_read_in_groups(part: &FilePart, groups: &[ColumnGroup]) -> bool {
    !groups.is_empty()
        && part.rows >= MIN_GROUPED_ROWS.max(groups.len() as u64 * MIN_ROWS_PER_GROUP)
}

/// Divides the columns of a scan. A field that is read in several types is in one group, because these share columns.
fn group_columns(layout: &ColumnLayout) -> Vec<ColumnGroup> {
    let mut fields: Vec<&FieldColumn> = layout.fields.iter().collect();
    fields.sort_by(|a, b| a.name.cmp(&b.name));
    let by_name: Vec<&[&FieldColumn]> = fields.chunk_by(|a, b| a.name == b.name).collect();

    let new_group = |(index, group): (usize, &[&[&FieldColumn]])| {
        let mut columns: Vec<ColumnId> = group
            .concat()
            .into_iter()
            .flat_map(|field| &field.columns)
            .copied()
            .collect();
        columns.sort_unstable();
        columns.dedup();
        ColumnGroup {
            columns,
            is_first: index == 0,
        }
    };
    by_name
        .chunks(GROUP_FIELDS)
        .enumerate()
        .map(new_group)
        .collect()
}

impl ScanUnits {
    /// As [`ScanUnits::visit`], for some columns of a scan without a filter.
    ///
    /// # Errors
    /// When a file is missing or corrupt, the query must stop, or `visit` fails.
    pub fn visit_columns(
        &self,
        view: &ReadView,
        part: &FilePart,
        group: &ColumnGroup,
        context: &QueryContext,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), QueryError> {
        let time = part.file_time_span();
        let max_rows = self.piece_rows_for_columns(view, &group.columns, time, context)?;

        for piece in part.split(max_rows) {
            context.check()?;
            let rows = piece.read(view, &group.columns)?;
            let new_rows = if group.is_first { rows.len() } else { 0 };
            context
                .scan_budget
                .add(new_rows as u64, rows.data_bytes() as u64);
            visit(&rows)?;
        }
        Ok(())
    }
}
