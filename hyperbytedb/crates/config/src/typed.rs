//! From merged values to the typed configuration. By way of JSON values: read by figment itself,
//! the types of all sections were a sixth of this crate's machine code.

use figment::value::Dict;
use serde_json::{Map, Value};

use super::keys::Config;

/// The defaults with what was given in their place.
///
/// # Errors
/// With each key whose value does not fit its type: a port above 65535, say.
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
        // The error knows no key: each is tried by itself.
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

/// Puts given values in the place of others, section by section.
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

/// Calls back for each key, with its path and the whole tree as if it alone were given.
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
