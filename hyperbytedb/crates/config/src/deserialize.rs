//! Deserializes the merged settings into the typed configuration. This goes through JSON values, because deserializing
//! every section directly with figment accounted for a sixth of this crate's machine code.

use figment::value::Dict;
use serde_json::{Map, Value};

use super::keys::Config;

/// The defaults, overridden by the configured values.
///
/// # Errors
/// When values do not fit their types, such as a port above 65535. There is one error for each key.
pub fn to_config(overrides: &Dict) -> Result<Config, Vec<String>> {
    let stringify_error =
        |value: serde_json::Result<Value>| value.map_err(|error| vec![error.to_string()]);
    let defaults = stringify_error(serde_json::to_value(Config::default()))?;
    let overrides = stringify_error(serde_json::to_value(overrides))?;
    let deserialize = |overrides: &Value| {
        let mut merged = defaults.clone();
        apply_overrides(&mut merged, overrides);
        serde_json::from_value::<Config>(merged)
    };
    deserialize(&overrides).map_err(|error| {
        // The error does not name its key, so each key is tried on its own.
        let mut errors = Vec::new();
        for_each_key(&overrides, &mut Vec::new(), &mut |path, single_key| {
            if let Err(error) = deserialize(&single_key) {
                errors.push(format!("{}: {error}", path.join(".")));
            }
        });
        if errors.is_empty() {
            vec![error.to_string()]
        } else {
            errors
        }
    })
}

/// Applies overrides, section by section.
fn apply_overrides(merged: &mut Value, overrides: &Value) {
    match (merged, overrides) {
        (Value::Object(merged), Value::Object(overrides)) => {
            for (key, value) in overrides {
                apply_overrides(merged.entry(key.as_str()).or_insert(Value::Null), value);
            }
        }
        (merged, overrides) => *merged = overrides.clone(),
    }
}

/// Calls `visit` for each key, with its path and a tree that contains only that key.
fn for_each_key<'a>(
    overrides: &'a Value,
    path: &mut Vec<&'a str>,
    visit: &mut impl FnMut(&[&str], Value),
) {
    if let Value::Object(section) = overrides {
        for (key, value) in section {
            path.push(key);
            for_each_key(value, path, visit);
            path.pop();
        }
        return;
    }
    let single_key = path.iter().rev().fold(overrides.clone(), |inner, key| {
        Value::Object(Map::from_iter([((*key).to_string(), inner)]))
    });
    visit(path, single_key);
}
