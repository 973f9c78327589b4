//! Reads the values of a field from one or more columns.

use std::borrow::Cow;
use std::sync::Arc;

use arrow_array::{ArrayRef, Float64Array, new_null_array};
use arrow_schema::{ArrowError, DataType};
use storage::{ColumnValues, Rows, arrow_type, coalesce, convert};

use super::layout::FieldColumn;
use crate::error::QueryError;
use crate::expression::column::arrow_error;

/// Returns the values of a field, one per row. A value is taken from the column of the field's type if possible, and
/// is otherwise converted from a column of another type. It is null if no column has one.
///
/// # Errors
/// When values cannot be converted.
pub fn field_array(field: &FieldColumn, rows: &Rows) -> Result<ArrayRef, ArrowError> {
    let target_type = arrow_type(field.field_type);
    let mut result: Option<ArrayRef> = None;
    for id in &field.columns {
        let Some(column) = rows.column(*id) else {
            continue;
        };
        let values = convert(&column.values.to_array(), &target_type)?;
        result = Some(match result {
            None => values,
            Some(first) => coalesce(&first, &values)?,
        });
    }
    Ok(result.unwrap_or_else(|| match target_type {
        DataType::Float64 => Arc::new(Float64Array::new_null(rows.len())) as ArrayRef,
        other => new_null_array(&other, rows.len()),
    }))
}

/// As [`field_array`], but a sparse column stays sparse unless another one has values of the field too. Returns `None`
/// if no row has a value.
///
/// # Errors
/// When values cannot be converted.
pub fn present_field_values<'a>(
    field: &FieldColumn,
    rows: &'a Rows,
) -> Result<Option<Cow<'a, ColumnValues>>, QueryError> {
    let mut columns = field
        .columns
        .iter()
        .filter_map(|id| Some(&rows.column(*id)?.values))
        .filter(|values| values.value_count() > 0);
    let Some(first) = columns.next() else {
        return Ok(None);
    };

    let target_type = arrow_type(field.field_type);
    let converted = if columns.next().is_some() {
        field_array(field, rows).map(ColumnValues::from)
    } else if *first.data_type() == target_type {
        return Ok(Some(Cow::Borrowed(first)));
    } else {
        // Integers become floats, and codes texts. Neither makes a null.
        convert(first.entries(), &target_type).map(|entries| first.clone().with_entries(entries))
    };

    let values = converted.map_err(|error| arrow_error(&error))?;
    Ok(Some(Cow::Owned(values)))
}
