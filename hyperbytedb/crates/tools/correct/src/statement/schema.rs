//! The keys of each measurement, over all its retention policies.

use correction_protocol::DatabaseDescription;
use foldhash::{HashMap, HashSet};
use influxql::ast::DataType;
use points::FieldType;
use points::special::{SPECIAL_FIELD, VALUE_FIELD};

#[derive(Debug, Default)]
pub struct Schema {
    measurements: HashMap<String, MeasurementKeys>,
}

#[derive(Debug, Default)]
struct MeasurementKeys {
    tags: HashSet<String>,
    fields: HashMap<String, FieldTypes>,
}

#[derive(Debug, Default)]
pub struct FieldTypes {
    /// The type to which the node casts all values after `ALTER FIELD`.
    pub declared: Option<FieldType>,
    /// Each type, with a retention policy that has it.
    stored: Vec<(String, FieldType)>,
}

impl FieldTypes {
    /// The types in this retention policy, or else those in the others.
    pub fn preferred_in(&self, policy: &str) -> Vec<FieldType> {
        let has_own = self.stored.iter().any(|(name, _)| name == policy);
        self.stored
            .iter()
            .filter(|(name, _)| !has_own || name == policy)
            .map(|&(_, field_type)| field_type)
            .collect()
    }

    /// Returns true if the field has only floats in this retention policy, so that an integer which moves into it is to become one.
    pub fn has_only_floats(&self, policy: &str) -> bool {
        let mut own = self
            .stored
            .iter()
            .filter(|(name, _)| name == policy)
            .peekable();
        own.peek().is_some() && own.all(|(_, one)| *one == FieldType::Float)
    }
}

impl Schema {
    pub fn new(description: &DatabaseDescription) -> Self {
        let mut measurements: HashMap<String, MeasurementKeys> = HashMap::default();
        for policy in &description.policies {
            for table in &policy.tables {
                let keys = measurements.entry(table.measurement.clone()).or_default();
                keys.tags.extend(table.tag_keys.iter().cloned());

                for field in &table.fields {
                    let types = keys.fields.entry(field.name.clone()).or_default();
                    for field_type in field
                        .types
                        .iter()
                        .filter_map(|name| FieldType::from_name(name))
                    {
                        types.stored.push((policy.name.clone(), field_type));
                        if field.is_declared {
                            types.declared = Some(field_type);
                        }
                    }
                }

                // Markers are samples of `value`, so a statement can name that field even if a metric has no numbers.
                let has_field = |name: &str| table.fields.iter().any(|field| field.name == name);
                if has_field(SPECIAL_FIELD) && !has_field(VALUE_FIELD) {
                    let types = keys.fields.entry(VALUE_FIELD.to_string()).or_default();
                    types.stored.push((policy.name.clone(), FieldType::Float));
                }
            }
        }
        Self { measurements }
    }

    pub fn field(&self, measurement: &str, name: &str) -> Option<&FieldTypes> {
        self.measurements.get(measurement)?.fields.get(name)
    }

    /// Returns true if the measurement has this key, as a tag or a field if `cast` says which.
    pub fn has_key(&self, measurement: &str, name: &str, cast: Option<DataType>) -> bool {
        self.measurements
            .get(measurement)
            .is_some_and(|keys| match cast {
                None => keys.tags.contains(name) || keys.fields.contains_key(name),
                Some(DataType::Tag) => keys.tags.contains(name),
                Some(_) => keys.fields.contains_key(name),
            })
    }
}
