//! Narrows floats without a fraction to integers, for the shard groups in which their field has only integers.
//!
//! A continuous query computes the totals of a meter as floats, whatever the meter writes. It could otherwise not take
//! over the totals that a client has stored as integers.

use points::{FieldColumn, FieldType, Table as PointTable, Values};

use crate::write::validate::values_type;

/// Up to this magnitude, a float without a fraction stands for exactly one integer.
const MAX_EXACT: f64 = (1_u64 << 53) as f64;

/// Returns true if the value in `row` is a float, and `target` is a type of integers that has the same number.
pub(super) fn can_narrow(values: &Values, row: usize, target: FieldType) -> bool {
    let Values::Float(floats) = values else {
        return false;
    };
    let least = match target {
        FieldType::Integer => -MAX_EXACT,
        FieldType::Unsigned => 0.0,
        _ => return false,
    };

    floats[row].fract() == 0.0 && (least..=MAX_EXACT).contains(&floats[row])
}

/// Moves the floats of the given rows into the field's column of the type `target`, which is added if necessary.
/// [`can_narrow`] must be true of each.
pub(super) fn narrow(table: &mut PointTable, name: &str, target: FieldType, rows: &[usize]) {
    let mut floats = take_column(table, name, Values::Float(vec![0.0; table.rows()]));
    let zeros = if target == FieldType::Unsigned {
        Values::Unsigned(vec![0; table.rows()])
    } else {
        Values::Integer(vec![0; table.rows()])
    };
    let mut integers = take_column(table, name, zeros);

    for &row in rows {
        match (&floats.values, &mut integers.values) {
            (Values::Float(from), Values::Integer(to)) => to[row] = from[row] as i64,
            (Values::Float(from), Values::Unsigned(to)) => to[row] = from[row] as u64,
            _ => unreachable!("`take_column` returns a column of the type that it is given"),
        }
        floats.present[row] = false;
        integers.present[row] = true;
    }

    for TakenColumn { values, present } in [floats, integers] {
        if present.contains(&true) {
            table.fields.push(FieldColumn {
                name: name.to_string(),
                values,
                present: Some(present),
            });
        }
    }
}

struct TakenColumn {
    values: Values,
    present: Vec<bool>,
}

/// Removes the field's column that has the type of `zeros`. If there is none, `zeros` becomes a column without values.
fn take_column(table: &mut PointTable, name: &str, zeros: Values) -> TakenColumn {
    let row_count = table.rows();
    let position = table
        .fields
        .iter()
        .position(|field| field.name == name && field.field_type() == values_type(&zeros));
    let Some(position) = position else {
        return TakenColumn {
            values: zeros,
            present: vec![false; row_count],
        };
    };

    let column = table.fields.remove(position);
    TakenColumn {
        values: column.values,
        present: column.present.unwrap_or_else(|| vec![true; row_count]),
    }
}
