//! Turns the new values of a step into a batch.

use std::collections::{BTreeMap, HashMap};

use correction_protocol::{Step, ValueChange};
use points::{Batch, FieldColumn, FieldType, Table as PointTable, Values};

use super::lookup::tag_set;

/// Each field becomes a table of its own, so that the batch grows with its values, however sparse they are.
pub(super) fn new_values<'a>(
    step: &'a Step,
    values: impl Iterator<Item = &'a ValueChange>,
) -> Batch {
    let mut by_column: BTreeMap<(&str, &str, FieldType), Vec<&ValueChange>> = BTreeMap::new();
    for value in values {
        if let Some(content) = &value.new {
            let measurement = &step.series[value.series].measurement;
            by_column
                .entry((measurement, &value.field, content.field_type()))
                .or_default()
                .push(value);
        }
    }

    let mut batch = Batch::default();
    for ((measurement, field, field_type), values) in by_column {
        let mut table = PointTable {
            measurement: measurement.to_string(),
            ..PointTable::default()
        };
        let mut indexes: HashMap<usize, u32> = HashMap::new();
        let mut column = Values::new(field_type);
        for value in values {
            let index = indexes.entry(value.series).or_insert_with(|| {
                table.series.push(tag_set(&step.series[value.series]));
                table.series.len() as u32 - 1
            });
            table.series_indexes.push(*index);
            table.times.push(value.time.0);
            if let Some(content) = &value.new {
                content.push_to(&mut column);
            }
        }

        table.fields.push(FieldColumn {
            name: field.to_string(),
            values: column,
            present: None,
        });
        batch.tables.push(table);
    }
    batch
}
