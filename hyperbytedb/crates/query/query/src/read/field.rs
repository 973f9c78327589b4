//! Reads the values of a field from one or more columns.

use std::sync::Arc;

use arrow_array::{ArrayRef, Float64Array, new_null_array};
use arrow_schema::{ArrowError, DataType};
use storage::{Rows, arrow_type, coalesce, convert};

use super::layout::FieldColumn;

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
