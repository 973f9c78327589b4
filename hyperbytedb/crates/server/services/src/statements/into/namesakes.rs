//! Joins the columns of a result that have the same alias. A table of points may have only one column for each name and type.

use std::collections::HashMap;

use points::{FieldColumn, Strings, Values};

/// Joins the fields with the same name and type. In a row that has several of them, the last one wins. All fields must have
/// the same length.
pub fn join_namesakes(fields: Vec<FieldColumn>) -> Vec<FieldColumn> {
    let mut joined: Vec<FieldColumn> = Vec::with_capacity(fields.len());
    let mut indexes = HashMap::with_capacity(fields.len());
    for field in fields {
        let index = *indexes
            .entry((field.name.clone(), field.field_type()))
            .or_insert(joined.len());
        match joined.get_mut(index) {
            Some(earlier) => overwrite(earlier, &field),
            None => joined.push(field),
        }
    }
    joined
}

fn overwrite(field: &mut FieldColumn, later: &FieldColumn) {
    match (&mut field.values, &later.values) {
        (Values::Float(old), Values::Float(new)) => copy_present(old, new, later),
        (Values::Integer(old), Values::Integer(new)) => copy_present(old, new, later),
        (Values::Unsigned(old), Values::Unsigned(new)) => copy_present(old, new, later),
        (Values::Boolean(old), Values::Boolean(new)) => copy_present(old, new, later),
        (Values::String(old), Values::String(new)) => {
            let mut texts = Strings::default();
            for row in 0..new.len() {
                let source = if later.is_present(row) { new } else { &*old };
                texts.push(source.get(row));
            }
            *old = texts;
        }
        _ => unreachable!("only columns of one type are joined"),
    }

    for (row, is_present) in field.present.iter_mut().flatten().enumerate() {
        *is_present |= later.is_present(row);
    }
}

/// Copies the values of the rows that have `field`.
fn copy_present<T: Copy>(old: &mut [T], new: &[T], field: &FieldColumn) {
    for row in (0..new.len()).filter(|row| field.is_present(*row)) {
        old[row] = new[row];
    }
}
