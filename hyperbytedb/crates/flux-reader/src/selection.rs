//! Divides a read among the measurements and fields of a bucket.

use std::collections::BTreeSet;
use std::sync::Arc;

use flux::{MEASUREMENT, Predicate, Read, TextTest};
use query::error::QueryError;
use query::scan::{FieldRef, FieldType, TableName, TimeSpan};
use query::window::ALL_TIMES;

use crate::BucketReader;

/// What a read needs of one measurement.
pub struct TableSelection {
    pub name: TableName,
    pub time: TimeSpan,
    /// Sorted by name; at least one.
    pub fields: Vec<SelectedField>,
    /// Sorted.
    pub tag_keys: Vec<String>,
}

pub struct SelectedField {
    pub field: FieldRef,
    /// The field's name, which all of its series share.
    pub name: Arc<str>,
    pub field_type: flux::FieldType,
    /// What is left to test: only tags and this field's value.
    pub predicate: Predicate,
}

impl TableSelection {
    /// Returns true if one filter of a scan is exact for every field.
    pub fn has_one_filter(&self) -> bool {
        let first = &self.fields[0].predicate;
        let mut others = self.fields[1..].iter();
        others.all(|other| other.predicate == *first && !first.tests_values())
    }
}

/// The times of a read that a point can have.
pub fn time_span(read: &Read) -> TimeSpan {
    TimeSpan::new(read.start_ns, read.stop_ns.saturating_sub(1)).intersect(ALL_TIMES)
}

impl BucketReader<'_> {
    /// The measurements that may have matching points, sorted.
    pub(crate) fn select(
        &self,
        predicate: &Predicate,
        time: TimeSpan,
    ) -> Result<Vec<TableSelection>, QueryError> {
        if time.is_empty() {
            return Ok(Vec::new());
        }
        // Listing all measurements would make a panel slower with each one that it does not read.
        let measurements = match named_measurements(predicate) {
            Some(names) => names.into_iter().map(str::to_owned).collect(),
            None => self.schema.measurements(&self.database, Some(&self.policy)),
        };
        let mut tables = Vec::new();
        for measurement in measurements {
            self.context.check()?;
            let predicate = predicate.for_measurement(&measurement);
            if predicate != Predicate::Constant(false) {
                tables.extend(self.select_fields(measurement, &predicate, time)?);
            }
        }
        Ok(tables)
    }

    fn select_fields(
        &self,
        measurement: String,
        predicate: &Predicate,
        time: TimeSpan,
    ) -> Result<Option<TableSelection>, QueryError> {
        let name = TableName {
            database: self.database.clone(),
            policy: self.policy.clone(),
            measurement,
        };
        self.schema.check_complete(&name)?;
        let Some(info) = self.schema.table(&name) else {
            return Ok(None);
        };
        // The type of a field may differ between shard groups, and only those of the range count.
        let all_fields = if info.other_types.is_empty() {
            info.fields
        } else {
            self.schema.fields_in(&name, time)
        };
        let select = |(name, field_type): (String, FieldType)| {
            let predicate = predicate.for_field(&name, flux_type(field_type));
            (predicate != Predicate::Constant(false)).then(|| SelectedField {
                name: name.as_str().into(),
                field_type: flux_type(field_type),
                field: FieldRef { name, field_type },
                predicate,
            })
        };
        let fields: Vec<SelectedField> = all_fields.into_iter().filter_map(select).collect();
        Ok((!fields.is_empty()).then(|| TableSelection {
            name,
            time,
            fields,
            tag_keys: info.tag_keys,
        }))
    }
}

/// The only measurements that can match; `None` if the predicate does not name them.
fn named_measurements(predicate: &Predicate) -> Option<BTreeSet<&str>> {
    match predicate {
        Predicate::Tag {
            key,
            test: TextTest::Equal(name),
        } if &**key == MEASUREMENT => Some(BTreeSet::from([&**name])),
        Predicate::And(operands) => operands.iter().find_map(named_measurements),
        Predicate::Or(operands) => operands
            .iter()
            .try_fold(BTreeSet::new(), |mut all, operand| {
                all.extend(named_measurements(operand)?);
                Some(all)
            }),
        _ => None,
    }
}

fn flux_type(field_type: FieldType) -> flux::FieldType {
    match field_type {
        FieldType::Float => flux::FieldType::Float,
        FieldType::Integer => flux::FieldType::Int,
        FieldType::Unsigned => flux::FieldType::UInt,
        FieldType::Boolean => flux::FieldType::Bool,
        FieldType::String => flux::FieldType::String,
    }
}
