//! Fields with values in several types. Values are stored as they were written, with one column per type, so the merge
//! cannot tell that a value has overwritten one of another type. This module resolves that after the merge.
//!
//! If the field has a declared type, readers get the latest value of each point in that type. Casts are never stored.
//! Nodes therefore compare the same values no matter when they learn of the type, and changing the type back restores
//! the original values. Without a declared type, the latest value of each point stays in the column of its own type.

use std::borrow::Cow;

use arrow_array::{ArrayRef, BooleanArray};
use arrow_select::nullif::nullif;
use points::FieldType;

use crate::rows::cast::cast;
use crate::rows::convert::coalesce;
use crate::rows::{Column, ColumnId, Rows};

/// A field with values of other types than its declared one.
#[derive(Debug, Clone)]
pub struct RetypedField {
    pub field_type: FieldType,
    /// The column that readers get.
    pub target: ColumnId,
    /// All stored columns of the field, in the order of their types.
    pub sources: Vec<ColumnId>,
}

/// The columns of a field that has several types and no declared one.
#[derive(Debug, Clone)]
pub struct MixedField(pub Vec<ColumnId>);

/// The fields of a table that have more than one column; nearly always none.
#[derive(Debug, Clone, Default)]
pub struct MultiTypeFields {
    pub declared: Vec<RetypedField>,
    pub mixed: Vec<MixedField>,
}

/// Returns a copy of the column with nulls in the rows for which `is_overwritten` is true.
fn without_overwritten(column: &Column, is_overwritten: impl Fn(usize) -> bool) -> Column {
    let column = column.clone().into_dense();
    let mask: Vec<bool> = (0..column.values.len()).map(is_overwritten).collect();

    let values = nullif(column.values.entries(), &BooleanArray::from(mask))
        .expect("the mask is as long as the array");
    Column {
        values: values.into(),
        ..column
    }
}

fn replace_columns(rows: &mut Rows, old: &[ColumnId], new: impl IntoIterator<Item = Column>) {
    rows.columns.retain(|column| !old.contains(&column.id));
    rows.columns.extend(new);
    rows.columns.sort_by_key(|column| column.id);
}

impl MixedField {
    /// Removes values that a later one of another type has overwritten. Values with equal versions are all kept: files
    /// without row versions may hold such pairs, and it is unknown which is newer.
    fn remove_overwritten(&self, rows: &mut Rows) {
        let columns: Vec<&Column> = self.0.iter().filter_map(|id| rows.column(*id)).collect();
        if columns.len() < 2 {
            return;
        }
        let version = |column: &Column, row: usize| {
            let is_present = column.values.is_valid(row);
            is_present.then(|| rows.value_version(column, row))
        };
        let latest = columns.iter().map(|column| {
            without_overwritten(column, |row| {
                let mut others = columns.iter();
                others.any(|other| version(other, row) > version(column, row))
            })
        });
        let latest = latest.filter(|column| column.values.null_count() < rows.len());
        let latest: Vec<Column> = latest.collect();
        replace_columns(rows, &self.0, latest);
    }
}

impl RetypedField {
    /// The field's columns, without values that a later one of another type has overwritten.
    #[must_use]
    pub fn latest_columns(&self, rows: &Rows) -> Vec<Column> {
        let columns: Vec<&Column> = self
            .sources
            .iter()
            .filter_map(|id| rows.column(*id))
            .collect();
        if columns.len() < 2 {
            return columns.into_iter().cloned().collect();
        }
        let winner = |row: usize| {
            let present = columns.iter().filter(|column| column.values.is_valid(row));
            // If versions are equal, the first type wins.
            present
                .rev()
                .max_by_key(|column| rows.value_version(column, row))
                .map(|column| column.id)
        };
        let winners: Vec<Option<ColumnId>> = (0..rows.len()).map(winner).collect();
        let without_losers =
            |column: &Column| without_overwritten(column, |row| winners[row] != Some(column.id));
        columns.iter().copied().map(without_losers).collect()
    }
}

impl MultiTypeFields {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.declared.is_empty() && self.mixed.is_empty()
    }

    /// Returns true if readers get the values of a stored column through a cast.
    #[must_use]
    pub fn is_cast(&self, column: ColumnId) -> bool {
        let mut fields = self.declared.iter();
        fields.any(|field| field.target != column && field.sources.contains(&column))
    }

    /// Returns true if a source stores any field in several types. `has_column` tells which columns the source has.
    pub fn has_competing_columns(&self, has_column: impl Fn(ColumnId) -> bool) -> bool {
        let declared = self.declared.iter().map(|field| &field.sources);
        let mut fields = declared.chain(self.mixed.iter().map(|field| &field.0));
        fields.any(|columns| columns.iter().filter(|id| has_column(**id)).count() > 1)
    }

    /// All stored columns of the multi-type fields to which the given columns belong.
    #[must_use]
    pub fn competing_columns(&self, columns: &[ColumnId]) -> Vec<ColumnId> {
        let declared = self.declared.iter();
        let declared = declared.filter(|field| columns.contains(&field.target));
        let mixed = self.mixed.iter().map(|field| &field.0);
        let mixed = mixed.filter(|field| field.iter().any(|id| columns.contains(id)));
        let fields = declared.map(|field| &field.sources).chain(mixed);
        fields.flatten().copied().collect()
    }

    /// The stored columns needed to compute the given columns.
    #[must_use]
    pub fn source_columns<'a>(&self, columns: &'a [ColumnId]) -> Cow<'a, [ColumnId]> {
        let mut sources = self.competing_columns(columns);
        if sources.is_empty() {
            return Cow::Borrowed(columns);
        }
        sources.extend(columns);
        sources.sort_unstable();
        sources.dedup();
        Cow::Owned(sources)
    }

    /// Converts rows that hold the [sources](Self::source_columns) of `columns` into rows that hold `columns`.
    #[must_use]
    pub fn resolve(&self, rows: Rows, columns: &[ColumnId]) -> Rows {
        let mut rows = self.cast(rows);
        for field in &self.mixed {
            rows.columns
                .retain(|column| !field.0.contains(&column.id) || columns.contains(&column.id));
        }
        rows
    }

    /// Removes overwritten values, and gives each field with a declared type one column of that type. The result must
    /// not be merged again.
    #[must_use]
    pub fn cast(&self, mut rows: Rows) -> Rows {
        for field in &self.declared {
            let latest = field.latest_columns(&rows).into_iter();
            let casts = latest.map(|column| cast(&column.values.to_array(), field.field_type));
            // `coalesce` fails only for arrays of different types or lengths.
            let combine = |first: ArrayRef, second| coalesce(&first, &second).unwrap_or(first);
            let column = casts.reduce(combine).map(|values| Column {
                id: field.target,
                values: values.into(),
                value_versions: None,
            });
            replace_columns(&mut rows, &field.sources, column);
        }
        for field in &self.mixed {
            field.remove_overwritten(&mut rows);
        }
        rows
    }

    /// Removes overwritten values. Call this before writing rows to a file without versions, because in such a file the
    /// overwritten values could not be told apart from the newer ones.
    pub fn remove_overwritten(&self, rows: &mut Rows) {
        for field in &self.declared {
            let mut latest = field.latest_columns(rows);
            latest.retain(|column| column.values.null_count() < rows.len());
            replace_columns(rows, &field.sources, latest);
        }
        for field in &self.mixed {
            field.remove_overwritten(rows);
        }
    }
}
