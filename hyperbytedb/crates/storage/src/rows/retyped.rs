//! Fields whose type was altered. Values stay as they were written, in one column for each type, and readers get the
//! latest value of each point in the declared type.
//!
//! Casts come after the merge and are never stored. Nodes therefore compare the same values whenever they learn of the
//! type, and altering it back brings the original values back.

use std::borrow::Cow;

use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_select::nullif::nullif;
use points::FieldType;

use crate::rows::cast::cast;
use crate::rows::convert::or_else;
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

/// The retyped fields of a table; nearly always none.
#[derive(Debug, Clone, Default)]
pub struct Retyped(pub Vec<RetypedField>);

impl RetypedField {
    /// The field's columns, without values that a later one of another type has overwritten.
    #[must_use]
    pub fn latest(&self, rows: &Rows) -> Vec<Column> {
        let columns: Vec<&Column> = self
            .sources
            .iter()
            .filter_map(|id| rows.column(*id))
            .collect();
        if columns.len() < 2 {
            return columns.into_iter().cloned().collect();
        }
        let winner = |row: usize| {
            let present = columns.iter().filter(|own| own.values.is_valid(row));
            // Of equal versions the first type wins.
            present
                .rev()
                .max_by_key(|own| rows.value_version(own, row))
                .map(|own| own.id)
        };
        let winners: Vec<Option<ColumnId>> = (0..rows.len()).map(winner).collect();
        let without_losers = |column: &Column| {
            let lost: Vec<bool> = winners.iter().map(|id| *id != Some(column.id)).collect();
            // `nullif` fails only for arrays of different lengths.
            let values = nullif(&column.values, &BooleanArray::from(lost));
            Column {
                values: values.unwrap_or_else(|_| column.values.clone()),
                ..column.clone()
            }
        };
        columns.iter().copied().map(without_losers).collect()
    }

    fn replace(&self, rows: &mut Rows, columns: impl IntoIterator<Item = Column>) {
        rows.columns.retain(|own| !self.sources.contains(&own.id));
        rows.columns.extend(columns);
        rows.columns.sort_by_key(|column| column.id);
    }
}

impl Retyped {
    /// Returns true if readers get the values of a stored column through a cast.
    #[must_use]
    pub fn is_cast(&self, column: ColumnId) -> bool {
        let mut fields = self.0.iter();
        fields.any(|field| field.target != column && field.sources.contains(&column))
    }

    /// The stored columns that hold the values of some columns.
    #[must_use]
    pub fn sources_of<'a>(&self, columns: &'a [ColumnId]) -> Cow<'a, [ColumnId]> {
        let mut sources = Cow::Borrowed(columns);
        for field in self.0.iter().filter(|own| columns.contains(&own.target)) {
            let sources = sources.to_mut();
            sources.extend(&field.sources);
            sources.sort_unstable();
            sources.dedup();
        }
        sources
    }

    /// Gives each field one column of its declared type. The result must not be merged again.
    #[must_use]
    pub fn cast(&self, mut rows: Rows) -> Rows {
        for field in &self.0 {
            let latest = field.latest(&rows).into_iter();
            let casts = latest.map(|column| cast(&column.values, field.field_type));
            // `or_else` fails only for arrays of different types or lengths.
            let either = |one: ArrayRef, other| or_else(&one, &other).unwrap_or(one);
            let column = casts.reduce(either).map(|values| Column {
                id: field.target,
                values,
                value_versions: None,
            });
            field.replace(&mut rows, column);
        }
        rows
    }

    /// Removes overwritten values before rows go into a file without versions, where nothing would tell them from the
    /// later ones.
    pub fn remove_overwritten(&self, rows: &mut Rows) {
        for field in &self.0 {
            let mut latest = field.latest(rows);
            latest.retain(|column| column.values.null_count() < rows.len());
            field.replace(rows, latest);
        }
    }
}
