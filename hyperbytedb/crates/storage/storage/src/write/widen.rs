//! Widens integers to floats, for writes to a field that already has float values.

use points::{FieldColumn, Table as PointTable, Values};

/// Moves the integers of the given rows into the field's float column, which is added if necessary. Integers above 2^53
/// are rounded to the nearest float.
pub(super) fn widen(table: &mut PointTable, name: &str, rows: &[usize]) {
    let row_count = table.times.len();
    let is_float =
        |field: &FieldColumn| field.name == name && matches!(field.values, Values::Float(_));
    let mut floats = match table.fields.iter().position(is_float) {
        Some(index) => table.fields.remove(index),
        None => FieldColumn {
            name: name.to_string(),
            values: Values::Float(vec![0.0; row_count]),
            present: Some(vec![false; row_count]),
        },
    };
    if let Values::Float(values) = &mut floats.values {
        let float_present = floats.present.get_or_insert_with(|| vec![true; row_count]);
        for field in table.fields.iter_mut().filter(|field| field.name == name) {
            let float_at: &dyn Fn(usize) -> f64 = match &field.values {
                Values::Integer(integers) => &|row| integers[row] as f64,
                Values::Unsigned(integers) => &|row| integers[row] as f64,
                _ => continue,
            };
            let integer_present = field.present.get_or_insert_with(|| vec![true; row_count]);
            for row in rows {
                if std::mem::take(&mut integer_present[*row]) && !float_present[*row] {
                    values[*row] = float_at(*row);
                    float_present[*row] = true;
                }
            }
        }
    }
    table.fields.push(floats);
    let has_value = |field: &FieldColumn| {
        let present = field.present.as_ref();
        present.is_none_or(|present| present.contains(&true))
    };
    table.fields.retain(has_value);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(values: Values, present: Option<Vec<bool>>) -> FieldColumn {
        FieldColumn {
            name: "f".into(),
            values,
            present,
        }
    }

    fn widened(fields: Vec<FieldColumn>, rows: &[usize]) -> Vec<FieldColumn> {
        let mut table = PointTable {
            times: vec![1, 2, 3],
            fields,
            ..PointTable::default()
        };
        widen(&mut table, "f", rows);
        table.fields
    }

    #[test]
    fn widen_converts_integers_in_given_rows() {
        let integers = || field(Values::Integer(vec![1, -2, 3]), None);
        let all = widened(vec![integers()], &[0, 1, 2]);
        let floats = Values::Float(vec![1.0, -2.0, 3.0]);
        assert_eq!(all, [field(floats, Some(vec![true; 3]))]);
        let partial = widened(vec![integers()], &[1]);
        let floats = Values::Float(vec![0.0, -2.0, 0.0]);
        let expected = [
            field(integers().values, Some(vec![true, false, true])),
            field(floats, Some(vec![false, true, false])),
        ];
        assert_eq!(partial, expected);
    }

    #[test]
    fn widen_keeps_existing_floats() {
        let fields = vec![
            field(
                Values::Unsigned(vec![7, 8, 0]),
                Some(vec![true, true, false]),
            ),
            field(
                Values::Float(vec![0.0, 0.5, 1.5]),
                Some(vec![false, true, true]),
            ),
        ];
        let floats = Values::Float(vec![7.0, 0.5, 1.5]);
        assert_eq!(
            widened(fields, &[0, 1]),
            [field(floats, Some(vec![true; 3]))]
        );
    }
}
