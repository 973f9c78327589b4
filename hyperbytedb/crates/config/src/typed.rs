//! Deserializes the merged settings into the typed configuration. This goes through JSON values, because deserializing
//! all sections with figment itself took a sixth of this crate's machine code.

use figment::value::Dict;
use serde_json::{Map, Value};

use super::keys::Config;

/// The defaults, overridden by the configured values.
///
/// # Errors
/// When values do not fit their types, such as a port above 65535. There is one error for each key.
pub fn typed(given: &Dict) -> Result<Config, Vec<String>> {
    let json = |value: serde_json::Result<Value>| value.map_err(|error| vec![error.to_string()]);
    let defaults = json(serde_json::to_value(Config::default()))?;
    let given = json(serde_json::to_value(given))?;
    let read = |given: &Value| {
        let mut all = defaults.clone();
        replace(&mut all, given);
        serde_json::from_value::<Config>(all)
    };
    read(&given).map_err(|error| {
        // The error does not name its key, so each key is tried on its own.
        let mut mistakes = Vec::new();
        single(&given, &mut Vec::new(), &mut |path, alone| {
            if let Err(error) = read(&alone) {
                mistakes.push(format!("{}: {error}", path.join(".")));
            }
        });
        match mistakes.is_empty() {
            true => vec![error.to_string()],
            false => mistakes,
        }
    })
}

/// Applies overrides, section by section.
fn replace(all: &mut Value, given: &Value) {
    match (all, given) {
        (Value::Object(all), Value::Object(given)) => {
            for (key, value) in given {
                replace(all.entry(key.as_str()).or_insert(Value::Null), value);
            }
        }
        (all, given) => *all = given.clone(),
    }
}

/// Calls back for each key, with its path and a tree that contains only that key.
fn single<'a>(given: &'a Value, path: &mut Vec<&'a str>, each: &mut impl FnMut(&[&str], Value)) {
    if let Value::Object(section) = given {
        for (key, value) in section {
            path.push(key);
            single(value, path, each);
            path.pop();
        }
        return;
    }
    let alone = path.iter().rev().fold(given.clone(), |inner, key| {
        Value::Object(Map::from_iter([((*key).to_string(), inner)]))
    });
    each(path, alone);
}
