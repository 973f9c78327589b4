//! Converts numbers that the node writes itself to the type of integers that their field has in their shard group.

use points::{FieldColumn, FieldNumber, FieldType, Table as PointTable, Values};

/// Moves the numbers of the given rows into the field's column of the type `target`, which is added if necessary. That
/// type must represent each of them exactly.
pub(super) fn to_integers(table: &mut PointTable, name: &str, target: FieldType, rows: &[usize]) {
    let row_count = table.rows();
    let is_target = |field: &FieldColumn| field.name == name && field.field_type() == target;
    let mut integers = match table.fields.iter().position(is_target) {
        Some(index) => table.fields.remove(index),
        None => FieldColumn {
            name: name.to_string(),
            values: match target {
                FieldType::Unsigned => Values::Unsigned(vec![0; row_count]),
                _ => Values::Integer(vec![0; row_count]),
            },
            present: Some(vec![false; row_count]),
        },
    };

    let has_integer = integers
        .present
        .get_or_insert_with(|| vec![true; row_count]);
    for source in table.fields.iter_mut().filter(|field| field.name == name) {
        let has_number = source.present.get_or_insert_with(|| vec![true; row_count]);
        for &row in rows {
            if std::mem::take(&mut has_number[row]) {
                copy_number(&source.values, &mut integers.values, row)
                    .expect("`adopted_type` has chosen a type that represents the number");
                has_integer[row] = true;
            }
        }
    }

    table.fields.push(integers);
    table.fields.retain(|field| {
        let present = field.present.as_ref();
        present.is_none_or(|present| present.contains(&true))
    });
}

fn copy_number(from: &Values, to: &mut Values, row: usize) -> Option<()> {
    let number = FieldNumber::from_row(from, row)?;
    match to {
        Values::Integer(values) => values[row] = number.to_integer()?,
        Values::Unsigned(values) => values[row] = number.to_integer()?,
        _ => return None,
    }
    Some(())
}
