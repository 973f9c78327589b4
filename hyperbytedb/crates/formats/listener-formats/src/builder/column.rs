//! Appends to columns that not every row has. A column may be shorter than its table until the batch is taken.

use points::{FieldColumn, Values};

/// Appends absent values until the column has `rows` rows.
pub(super) fn pad(column: &mut FieldColumn, rows: usize) {
    let length = column.values.len();
    if length < rows {
        let present = column.present.get_or_insert_with(|| vec![true; length]);
        present.resize(rows, false);
        column.values.pad(rows);
    }
}

/// Sets the value of `row`, the table's last row, in a column of floats. A second value replaces the first.
pub(super) fn set_float(column: &mut FieldColumn, row: usize, value: f64) {
    pad(column, row);
    if let Values::Float(values) = &mut column.values {
        values.truncate(row);
        values.push(value);
    }
    if let Some(present) = &mut column.present {
        present.resize(row + 1, true);
    }
}

/// Appends a column of the same type, whose first value belongs to `first_row`.
pub(super) fn append(column: &mut FieldColumn, first_row: usize, other: FieldColumn) {
    pad(column, first_row);
    let rows = first_row + other.values.len();
    if column.present.is_some() || other.present.is_some() {
        let present = column.present.get_or_insert_with(|| vec![true; first_row]);
        present.extend(other.present.unwrap_or_default());
        present.resize(rows, true);
    }
    match (&mut column.values, other.values) {
        (Values::Float(values), Values::Float(other)) => values.extend(other),
        (Values::Integer(values), Values::Integer(other)) => values.extend(other),
        (Values::Unsigned(values), Values::Unsigned(other)) => values.extend(other),
        (Values::Boolean(values), Values::Boolean(other)) => values.extend(other),
        (Values::String(values), Values::String(other)) => {
            (0..other.len()).for_each(|row| values.push(other.get(row)));
        }
        // The column was chosen by its type.
        (values, _) => values.pad(rows),
    }
}

/// The number of rows that have a value.
pub(super) fn value_count(column: &FieldColumn) -> usize {
    match &column.present {
        Some(present) => present.iter().filter(|present| **present).count(),
        None => column.values.len(),
    }
}
