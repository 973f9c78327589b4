//! Evaluates the part of a condition that series selection does not cover. Each term is evaluated only for the rows
//! that match all previous terms.

use std::sync::Arc;

use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{Array, ArrayRef, Int64Array, NullArray, StringArray};
use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder};
use arrow_schema::DataType;
use storage::{ColumnId, FilePart, ReadView, Rows, SeriesFilter, SeriesSet};

use super::page_filter::PageFilter;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::compare_with_number;
use crate::read::field::field_array;
use crate::read::layout::ColumnLayout;
use crate::scan::{Condition, FieldRef, RowTest, TestInput};
use crate::scan_budget::ScanBudget;

/// If fewer than one in this many rows match, further columns are read for the matching rows only.
const SPARSE_MATCH_RATIO: usize = 4;
/// A lenient filter copies the matching rows only if that removes more than one in this many rows.
const LENIENT_REMOVAL_RATIO: usize = 8;

/// A conjunction of terms; a row must match all of them.
pub struct RowFilter {
    terms: Vec<FilterTerm>,
    pages: Option<PageFilter>,
    /// Whether the caller tests the rows again, so that some may be returned although they do not match.
    is_lenient: bool,
    context: QueryContext,
}

struct FilterTerm {
    condition: Condition,
    /// The stored columns that the condition reads.
    columns: Vec<ColumnId>,
}

impl RowFilter {
    #[must_use]
    pub fn new(condition: &Condition, layout: &ColumnLayout, context: &QueryContext) -> Self {
        let terms = match condition {
            Condition::All(terms) => terms.as_slice(),
            term => std::slice::from_ref(term),
        };
        // The selection of series has already applied the terms that concern only tags.
        let terms = terms
            .iter()
            .filter(|term| !matches!(term, Condition::Tags(_)));
        Self {
            terms: terms.map(|term| FilterTerm::new(term, layout)).collect(),
            pages: PageFilter::new(condition, layout),
            is_lenient: false,
            context: context.clone(),
        }
    }

    /// Lets the filter return rows that do not match, if that is cheaper than removing them.
    pub fn make_lenient(&mut self) {
        self.is_lenient = true;
    }

    /// Returns true if the rows that are not in a mask of matches are to be removed.
    #[must_use]
    pub fn should_remove_others(&self, matches: &BooleanBuffer) -> bool {
        let others = matches.len() - matches.count_set_bits();
        if self.is_lenient {
            others * LENIENT_REMOVAL_RATIO > matches.len()
        } else {
            others > 0
        }
    }

    /// The columns of the first term, which are read even for rows that do not match.
    #[must_use]
    pub fn leading_columns(&self) -> &[ColumnId] {
        self.terms.first().map_or(&[], |term| &term.columns)
    }

    /// The most columns that are dense at once while rows are tested.
    #[must_use]
    pub fn max_dense_columns(&self) -> usize {
        let counts = self.terms.iter().map(|term| term.columns.len());
        counts.max().unwrap_or(0)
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
    ///
    /// # Errors
    /// When the statement must stop.
    pub fn mask(
        &self,
        rows: &Rows,
        view: &ReadView,
        layout: &ColumnLayout,
    ) -> Result<BooleanBuffer, QueryError> {
        let rows = TestedRows {
            rows,
            view,
            layout,
            context: &self.context,
        };
        rows.join(self.terms.iter().map(|term| &term.condition), true)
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
        let uses_all_columns =
            |term: &FilterTerm| unread_columns.iter().all(|id| term.columns.contains(id));
        if !view.windows.is_empty() || self.terms.first().is_none_or(uses_all_columns) {
            return Ok(None);
        }

        let mut part = unit.clone();
        let mut rows: Option<Rows> = None;
        let mut match_mask: Option<BooleanBuffer> = None;

        // Each term reads only the columns that it needs. The last round has no term, and reads the remaining columns.
        for term in self.terms.iter().map(Some).chain([None]) {
            let is_needed = |id: &mut ColumnId| term.is_none_or(|term| term.columns.contains(id));
            let needed_columns: Vec<ColumnId> = unread_columns.extract_if(.., is_needed).collect();
            let mut current = match rows.take() {
                Some(rows) if needed_columns.is_empty() => rows,
                previous => {
                    let new_columns = view.read_part_to_filter(&part, &needed_columns)?;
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
                let tested = TestedRows {
                    rows: &current,
                    view,
                    layout,
                    context: &self.context,
                };
                let mask = tested.mask(&term.condition)?;
                let mask = match match_mask.take() {
                    Some(match_mask) => &match_mask & &mask,
                    None => mask,
                };
                if mask.count_set_bits() * SPARSE_MATCH_RATIO < current.len() {
                    let indices = set_indices(&mask);
                    part = part.rows_at(&indices, &current.times);
                    current = current.take(&indices, None)?;
                } else {
                    match_mask = Some(mask);
                }
            }
            rows = Some(current);
        }

        Ok(match (rows, match_mask) {
            (Some(rows), Some(mask)) if self.should_remove_others(&mask) => {
                Some(rows.take(&set_indices(&mask), None)?)
            }
            (rows, _) => rows,
        })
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
    fn new(condition: &Condition, layout: &ColumnLayout) -> Self {
        let mut columns = Vec::new();
        condition.visit_fields(&mut |field| {
            if let Some(index) = layout.field_index(&field.name, field.field_type) {
                columns.extend(&layout.fields[index].columns);
            }
        });
        Self {
            condition: condition.clone(),
            columns,
        }
    }
}

/// Rows, and what it takes to test them.
struct TestedRows<'a> {
    rows: &'a Rows,
    view: &'a ReadView,
    layout: &'a ColumnLayout,
    context: &'a QueryContext,
}

impl TestedRows<'_> {
    fn mask(&self, condition: &Condition) -> Result<BooleanBuffer, QueryError> {
        let Self {
            rows, view, layout, ..
        } = *self;
        let values = |field: &FieldRef| {
            let index = layout.field_index(&field.name, field.field_type);
            let array = index.and_then(|index| field_array(&layout.fields[index], rows).ok());
            array.unwrap_or_else(|| Arc::new(NullArray::new(rows.len())))
        };
        Ok(match condition {
            Condition::Tags(filter) => self.series_mask(filter)?,
            Condition::Field(comparison) => {
                compare_with_number(&values(&comparison.field), comparison)
            }
            Condition::Computed(test) if let Some(mask) = self.dictionary_mask(test.as_ref()) => {
                mask
            }
            Condition::Computed(test) => {
                let read_input = |input: &TestInput| -> ArrayRef {
                    match input {
                        TestInput::Tag(key) => Arc::new(tag_column(view, key, rows)),
                        TestInput::Field(field) => values(field),
                        TestInput::Time => Arc::new(Int64Array::from(rows.times.to_vec())),
                    }
                };
                let inputs: Vec<ArrayRef> = test.inputs().iter().map(read_input).collect();
                test.evaluate(&inputs, rows.len())
            }
            Condition::All(parts) => self.join(parts, true)?,
            Condition::Any(parts) => self.join(parts, false)?,
        })
    }

    /// Tests each text of a dictionary once; `None` unless the test's only input is such a column.
    fn dictionary_mask(&self, test: &dyn RowTest) -> Option<BooleanBuffer> {
        let [TestInput::Field(field)] = test.inputs() else {
            return None;
        };
        let index = self.layout.field_index(&field.name, field.field_type)?;
        let [column] = self.layout.fields[index].columns[..] else {
            return None;
        };
        let values = &self.rows.column(column)?.values;
        if !matches!(values.data_type(), DataType::Dictionary(..)) {
            return None;
        }

        let array = values.to_array();
        let dictionary = array.as_dictionary_opt::<Int32Type>()?;
        let texts = dictionary.values();
        let matches = test.evaluate(std::slice::from_ref(texts), texts.len());
        let matches: Vec<bool> = matches.iter().collect();
        let keys = dictionary.keys();
        let positions: &[i32] = keys.values();
        // The key of a null is 0, even if there is no text.
        let has_match = |row: usize| matches.get(positions[row] as usize) == Some(&true);
        let mask = BooleanBuffer::collect_bool(positions.len(), has_match);

        let Some(nulls) = keys.nulls() else {
            return Some(mask);
        };
        let null: ArrayRef = Arc::new(StringArray::new_null(1));
        Some(if test.evaluate(&[null], 1).value(0) {
            &mask | &!nulls.inner()
        } else {
            &mask & nulls.inner()
        })
    }

    /// The rows that match all of `parts`, or else any.
    fn join<'c>(
        &self,
        parts: impl IntoIterator<Item = &'c Condition>,
        needs_all: bool,
    ) -> Result<BooleanBuffer, QueryError> {
        let mut joined: Option<BooleanBuffer> = None;
        for part in parts {
            let mask = self.mask(part)?;
            joined = Some(match joined {
                None => mask,
                Some(joined) => {
                    self.context.check()?;
                    if needs_all {
                        &joined & &mask
                    } else {
                        &joined | &mask
                    }
                }
            });
        }
        Ok(joined.unwrap_or_else(|| BooleanBuffer::collect_bool(self.rows.len(), |_| needs_all)))
    }

    /// The rows whose series matches.
    fn series_mask(&self, filter: &SeriesFilter) -> Result<BooleanBuffer, QueryError> {
        let series: SeriesSet = self.rows.by_series().map(|(series, _)| series).collect();
        let budget = self.context.index_budget();
        let matched = self.view.retain_matching(&series, filter, &budget);
        self.context.check_search(&budget)?;
        let mut mask = BooleanBufferBuilder::new(self.rows.len());
        for (series, range) in self.rows.by_series() {
            mask.append_n(range.len(), matched.contains(series));
        }
        Ok(mask.finish())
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
