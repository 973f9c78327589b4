//! Reports how a change of type would affect the values of a field.

use points::{FieldType, TagSet};

use crate::error::StorageError;
use crate::read::view::ReadView;
use crate::rows::cast::{CastEffect, Scalar};
use crate::rows::retyped::{MultiTypeFields, RetypedField};
use crate::rows::{ColumnId, Rows};

/// The approximate number of rows that are read at once.
const PART_ROWS: u64 = 1 << 16;
/// The maximum number of examples, and the maximum length of each in characters.
const MAX_EXAMPLES: usize = 3;
const MAX_EXAMPLE_CHARS: usize = 40;

/// Counts how a cast would affect the values of a field.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CastReport {
    /// The number of values that are stored in another type and would be cast.
    pub cast: u64,
    /// How many of the cast values are integers above 2^53 that are rounded to the nearest float.
    pub rounded: u64,
    /// How many of the cast values change: fractions are truncated, and numbers other than 0 and 1 become true.
    pub changed: u64,
    /// How many of the cast values become null because the new type cannot represent them.
    pub hidden: u64,
    /// The first changed or hidden values.
    pub examples: Vec<LossyValue>,
}

/// A value that a cast changes or hides.
#[derive(Debug, Clone, PartialEq)]
pub struct LossyValue {
    pub tags: TagSet,
    /// Nanoseconds since 1970.
    pub time: i64,
    /// The value as text, truncated to `MAX_EXAMPLE_CHARS` characters.
    pub value: String,
}

impl CastReport {
    /// Adds a field's values in `view` to the report, reading them in their stored types. Calls `check` between reads.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or `check` fails.
    pub fn add<E: From<StorageError>>(
        &mut self,
        mut view: ReadView,
        name: &str,
        field_type: FieldType,
        check: impl Fn() -> Result<(), E>,
    ) -> Result<(), E> {
        view.multi_type_fields = MultiTypeFields::default();
        let sources = FieldType::ALL
            .iter()
            .filter_map(|stored_type| view.find_column(name, *stored_type));
        let field = RetypedField {
            field_type,
            target: view.find_column(name, field_type).unwrap_or(ColumnId::MAX),
            sources: sources.collect(),
        };

        let mut add = |rows: Rows| {
            self.add_rows(&rows, &field, &view);
            check()
        };
        let columns = &field.sources;

        for file in &view.separate_read_plan().files {
            if view
                .file_projection(file, columns)
                .iter()
                .all(|(id, _)| *id == field.target)
            {
                continue;
            }
            for part in view.file_parts(file, PART_ROWS)? {
                add(view.outside_windows(view.read_part_to_merge(&part, view.time, columns)?)?)?;
            }
        }

        for part in view
            .runs
            .iter()
            .flat_map(|run| view.run_parts(run, PART_ROWS))
        {
            add(part.read(columns)?)?;
        }

        view.merged_rows(columns).try_for_each(|rows| add(rows?))
    }

    fn add_rows(&mut self, rows: &Rows, field: &RetypedField, view: &ReadView) {
        let latest = field.latest_columns(rows);
        for column in latest.iter().filter(|column| column.id != field.target) {
            let array = column.values.to_array();
            let values =
                (0..rows.len()).filter_map(|row| Some((row, Scalar::from_row(&array, row)?)));
            for (row, value) in values {
                let effect = value.effect(field.field_type);
                self.cast += 1;
                self.rounded += u64::from(effect == CastEffect::Rounded);
                self.changed += u64::from(effect == CastEffect::Changed);
                self.hidden += u64::from(effect == CastEffect::Hidden);
                let is_lossy = matches!(effect, CastEffect::Changed | CastEffect::Hidden);
                if is_lossy && self.examples.len() < MAX_EXAMPLES {
                    self.examples.push(LossyValue {
                        tags: view.table.with_series(|index| index.tags(rows.series[row])),
                        time: rows.times[row],
                        value: value.to_string().chars().take(MAX_EXAMPLE_CHARS).collect(),
                    });
                }
            }
        }
    }
}
