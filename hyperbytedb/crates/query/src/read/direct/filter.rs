//! Evaluates the part of a condition that series selection does not cover. Each term is evaluated only for the rows
//! that match all previous terms.

use arrow_array::StringArray;
use arrow_array::builder::StringBuilder;
use arrow_buffer::BooleanBuffer;
use influxql::ast::{BinaryOp, DataType, Expr};
use storage::{ColumnId, FilePart, ReadView, Rows};

use super::page_filter::PageFilter;
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::read::field::field_array;
use crate::read::layout::{ColumnLayout, field_type};
use crate::scan_budget::ScanBudget;

/// If fewer than one in this many rows match, further columns are read for the matching rows only.
const SPARSE_MATCH_RATIO: usize = 4;

/// A conjunction of terms; a row must match all of them.
pub struct RowFilter {
    terms: Vec<FilterTerm>,
    pages: Option<PageFilter>,
}

struct FilterTerm {
    expression: Expression,
    references: Vec<ColumnRef>,
}

/// A column in a term.
enum ColumnRef {
    Tag(String),
    Field(usize),
}

impl RowFilter {
    /// # Errors
    /// [`QueryError::Invalid`] when the expression is not a condition.
    pub fn new(condition: &Expr, layout: &ColumnLayout) -> Result<Self, QueryError> {
        let mut terms = Vec::new();
        let mut stack = vec![condition];
        while let Some(expr) = stack.pop() {
            match expr {
                Expr::Paren(inner) => stack.push(inner),
                Expr::Binary {
                    op: BinaryOp::And,
                    lhs,
                    rhs,
                } => stack.extend([&**rhs, &**lhs]),
                term => terms.push(FilterTerm::new(term, layout)?),
            }
        }
        Ok(Self {
            terms,
            pages: PageFilter::new(condition, layout),
        })
    }

    /// Returns a part without the pages in which no row can match.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn skip_pages(&self, part: &FilePart, view: &ReadView) -> Result<FilePart, QueryError> {
        match &self.pages {
            Some(pages) => Ok(pages.apply(part, view)?),
            None => Ok(part.clone()),
        }
    }

    /// The rows that match.
    #[must_use]
    pub fn mask(&self, rows: &Rows, view: &ReadView, layout: &ColumnLayout) -> BooleanBuffer {
        let mut masks = self.terms.iter().map(|term| term.mask(rows, view, layout));
        let first = masks.next().unwrap_or(BooleanBuffer::new_set(rows.len()));
        masks.fold(first, |combined, mask| &combined & &mask)
    }

    /// Reads the matching rows of a file. Each column is read when a term needs it, and only for the rows that still
    /// match. Columns that the condition does not use are read last. Returns `None` if this is no cheaper than reading
    /// everything. All rows of `unit` must be within the view's time range.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn read(
        &self,
        unit: &FilePart,
        view: &ReadView,
        layout: &ColumnLayout,
        budget: &ScanBudget,
    ) -> Result<Option<Rows>, QueryError> {
        let mut unread_columns = layout.column_ids();
        let uses_all_columns = |term: &FilterTerm| {
            unread_columns
                .iter()
                .all(|id| term.uses_column(*id, layout))
        };
        if !view.windows.is_empty() || self.terms.first().is_none_or(uses_all_columns) {
            return Ok(None);
        }
        let mut part = unit.clone();
        let mut rows: Option<Rows> = None;
        let mut match_mask: Option<BooleanBuffer> = None;
        for term in self.terms.iter().map(Some).chain([None]) {
            let is_needed =
                |id: &mut ColumnId| term.is_none_or(|term| term.uses_column(*id, layout));
            let needed_columns: Vec<ColumnId> = unread_columns.extract_if(.., is_needed).collect();
            let mut current = match rows.take() {
                Some(rows) if needed_columns.is_empty() => rows,
                previous => {
                    let new_columns = view.read_part(&part, &needed_columns)?;
                    // The rows were counted when their first columns were read, so only the bytes are added now.
                    let new_rows = previous.as_ref().map_or(new_columns.len(), |_| 0);
                    budget.add(new_rows as u64, new_columns.data_bytes() as u64);
                    match previous {
                        Some(previous) if previous.len() != new_columns.len() => return Ok(None),
                        Some(previous) => with_columns(previous, new_columns),
                        None => new_columns,
                    }
                }
            };
            if let Some(term) = term {
                let mask = term.mask(&current, view, layout);
                let mask = match match_mask.take() {
                    Some(match_mask) => &match_mask & &mask,
                    None => mask,
                };
                if mask.count_set_bits() * SPARSE_MATCH_RATIO < current.len() {
                    let indices = set_indices(&mask);
                    part = part.rows_at(&indices, &current.times);
                    current = current.take(&indices, None);
                } else {
                    match_mask = Some(mask);
                }
            }
            rows = Some(current);
        }
        Ok(rows.map(|rows| match match_mask {
            Some(mask) if mask.count_set_bits() < rows.len() => {
                rows.take(&set_indices(&mask), None)
            }
            _ => rows,
        }))
    }
}

fn with_columns(mut rows: Rows, others: Rows) -> Rows {
    rows.columns.extend(others.columns);
    rows.columns.sort_by_key(|column| column.id);
    rows
}

/// The indices of the set bits.
#[must_use]
pub fn set_indices(mask: &BooleanBuffer) -> Vec<u32> {
    mask.set_indices().map(|row| row as u32).collect()
}

impl FilterTerm {
    fn new(term: &Expr, layout: &ColumnLayout) -> Result<Self, QueryError> {
        let mut references = Vec::new();
        let mut lookup = |name: &str, cast: Option<DataType>| {
            let reference = match cast? {
                DataType::Tag => ColumnRef::Tag(name.to_string()),
                cast => ColumnRef::Field(layout.field_index(name, field_type(cast, name).ok()?)?),
            };
            references.push(reference);
            Some(references.len() - 1)
        };
        let expression = Expression::compile_condition(term, &mut lookup)?;
        Ok(Self {
            expression,
            references,
        })
    }

    fn uses_column(&self, id: ColumnId, layout: &ColumnLayout) -> bool {
        self.references.iter().any(|reference| match reference {
            ColumnRef::Field(index) => layout.fields[*index].columns.contains(&id),
            ColumnRef::Tag(_) => false,
        })
    }

    fn mask(&self, rows: &Rows, view: &ReadView, layout: &ColumnLayout) -> BooleanBuffer {
        let read_column = |reference: &ColumnRef| match reference {
            ColumnRef::Field(index) => field_array(&layout.fields[*index], rows)
                .ok()
                .and_then(|array| Column::from_array(&array).ok())
                .unwrap_or(Column::Null(rows.len())),
            ColumnRef::Tag(key) => Column::String(tag_column(view, key, rows)),
        };
        let columns: Vec<Column> = self.references.iter().map(read_column).collect();
        let mask = self.expression.evaluate_mask(&columns, rows.len());
        mask.values().clone()
    }
}

/// The values of a tag, row by row; '' if a series lacks it.
fn tag_column(view: &ReadView, key: &str, rows: &Rows) -> StringArray {
    let mut column = StringBuilder::with_capacity(rows.len(), rows.len() * 8);
    view.table.with_series(|series_index| {
        for (series, range) in rows.by_series() {
            let value = series_index.tag(series, key);
            for _ in range {
                column.append_value(&value);
            }
        }
    });
    column.finish()
}
