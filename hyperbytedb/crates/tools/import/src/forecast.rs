//! Tells in a preview which points of an upload the node would reject, as far as its user may read the schema.

use std::collections::{BTreeSet, HashMap, HashSet};

use client::output::format_count;
use points::{Batch, FieldType};

/// So many fields with another type are named.
const MAX_NAMED_FIELDS: usize = 10;

/// What a node has of a measurement.
#[derive(Default)]
pub struct StoredMeasurement {
    /// Without those that are already fields in the policy of the import.
    pub tags: HashSet<String>,
    pub fields: HashMap<String, FieldType>,
}

/// The policy that an upload goes to. By default, nothing is known of it.
pub struct UploadTarget {
    /// Earlier points have expired.
    pub cutoff_ns: i64,
    pub find_measurement: Box<dyn Fn(&str) -> StoredMeasurement + Send>,
}

impl Default for UploadTarget {
    fn default() -> Self {
        Self {
            cutoff_ns: i64::MIN,
            find_measurement: Box::new(|_| StoredMeasurement::default()),
        }
    }
}

#[derive(Default)]
pub struct Forecast {
    expired_points: u64,
    type_warnings: BTreeSet<String>,
}

impl Forecast {
    pub fn observe(&mut self, batch: &Batch, target: &UploadTarget) {
        for table in &batch.tables {
            self.expired_points += table
                .times
                .iter()
                .filter(|time| **time < target.cutoff_ns)
                .count() as u64;

            let stored = (target.find_measurement)(&table.measurement).fields;
            let warnings = table.fields.iter().filter_map(|field| {
                let stored_type = stored.get(&field.name).filter(|stored| **stored != field.field_type())?;
                Some(format!(
                    "the field {:?} of {:?} is stored as {stored_type}, so its values of the type {} are rejected wherever \
                     their shard group has that field already",
                    field.name,
                    table.measurement,
                    field.field_type()
                ))
            });
            let room = MAX_NAMED_FIELDS - self.type_warnings.len();
            self.type_warnings.extend(warnings.take(room));
        }
    }

    pub fn warnings(self) -> impl Iterator<Item = String> {
        let expired = (self.expired_points > 0).then(|| {
            format!(
                "{} would be rejected for being older than the retention policy keeps points; choose a longer policy",
                format_count(self.expired_points, "point")
            )
        });
        expired.into_iter().chain(self.type_warnings)
    }
}
