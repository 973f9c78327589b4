//! Sections that may occur several times, such as `[[udp]]`.
//!
//! Lists cannot be merged key by key, so while the sources of a configuration are combined, a repeated section is one
//! table. It holds the keys of the first instance, and a numbered table for each further one: `udp.database`,
//! `udp.1.database`. The same paths appear in messages and in the names of environment variables.

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// The names of the sections that may repeat.
pub const REPEATED_SECTIONS: [&str; 3] = ["udp", "graphite", "collectd"];

/// Bounds the list that a single numbered key can create.
const INSTANCES_MAX: usize = 1000;

/// The prefix of the keys of an instance.
pub fn instance_path(section: &str, index: usize) -> String {
    match index {
        0 => section.to_string(),
        index => format!("{section}.{index}"),
    }
}

/// Parses the number of an instance. Each number has one spelling, so that two keys cannot name the same instance.
pub fn parse_index(key: &str) -> Option<usize> {
    let index = key.parse::<usize>().ok()?;
    (index < INSTANCES_MAX && index.to_string() == key).then_some(index)
}

/// Brings the repeated sections of one source into the numbered form. Values of the wrong type are left for the
/// validation to report.
pub fn number_instances(source: &mut Value) {
    for name in REPEATED_SECTIONS {
        let Some(section) = source.get_mut(name) else {
            continue;
        };
        if let Value::Array(instances) = section {
            let numbered = instances.drain(..).enumerate();
            *section = numbered
                .map(|(index, instance)| (index.to_string(), instance))
                .collect();
        }
        if let Value::Object(keys) = section
            && let Some(Value::Object(first)) = keys.get("0").cloned()
        {
            keys.remove("0");
            keys.extend(first);
        }
    }
}

/// Splits a section in the numbered form into its instances. Instances whose numbers were skipped are empty.
pub fn split_instances(section: &Value) -> Vec<Value> {
    let empty = || Value::Object(Map::new());
    let mut instances = vec![empty()];
    for (key, value) in section.as_object().into_iter().flatten() {
        match parse_index(key) {
            Some(index @ 1..) => {
                instances.resize_with(instances.len().max(index + 1), empty);
                instances[index] = value.clone();
            }
            _ => instances[0][key] = value.clone(),
        }
    }
    instances
}

/// Serializes a single instance as a plain section, and several as a list.
pub fn serialize<T: Serialize, S: Serializer>(
    instances: &[T],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match instances {
        [single] => single.serialize(serializer),
        instances => instances.serialize(serializer),
    }
}
