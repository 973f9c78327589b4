//! Lets a continuous query take over the totals that a client has stored as integers.
//!
//! The query computes the totals of a meter as floats, whatever the meter writes, and a target of integers would refuse them.

use points::{Batch, FieldColumn, FieldType, Values};
use storage::{FieldSelection, Schema, TableName};

/// Up to this magnitude, a float without a fraction stands for exactly one integer.
const MAX_EXACT: f64 = (1_u64 << 53) as f64;

/// Gives each column of floats the type of its field in the target, if that field has only integers and no fraction is lost.
pub fn adopt_integer_types(
    batch: &mut Batch,
    schema: &Schema,
    database: &str,
    policy: Option<&str>,
) {
    // The write reports a missing target.
    let Ok(policy) = schema
        .database(database)
        .and_then(|database| database.policy(policy))
    else {
        return;
    };

    for table in &mut batch.tables {
        let name = TableName {
            database: database.to_string(),
            policy: policy.name.clone(),
            measurement: table.measurement.clone(),
        };
        let Some(target) = schema.table(&name) else {
            continue;
        };

        for (name, stored_type) in target.selected_fields(FieldSelection::All) {
            let mut namesakes = table.fields.iter_mut().filter(|field| field.name == name);
            if let (Some(field), None) = (namesakes.next(), namesakes.next())
                && let Some(integers) = to_integers(field, stored_type)
            {
                field.values = integers;
            }
        }
    }
}

fn to_integers(field: &FieldColumn, target: FieldType) -> Option<Values> {
    let Values::Float(floats) = &field.values else {
        return None;
    };
    let are_whole_from = |least: f64| {
        floats.iter().enumerate().all(|(row, value)| {
            !field.is_present(row) || value.fract() == 0.0 && (least..=MAX_EXACT).contains(value)
        })
    };

    match target {
        FieldType::Integer if are_whole_from(-MAX_EXACT) => Some(Values::Integer(
            floats.iter().map(|value| *value as i64).collect(),
        )),
        FieldType::Unsigned if are_whole_from(0.0) => Some(Values::Unsigned(
            floats.iter().map(|value| *value as u64).collect(),
        )),
        _ => None,
    }
}
