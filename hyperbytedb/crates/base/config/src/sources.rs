//! Reads the sources of a configuration, merges them, and rejects unknown keys and values of the wrong type.

use std::path::Path;

use figment::Figment;
use figment::providers::Format;
use proto::config::{Toml, environment};
use serde_json::{Map, Value};

use super::Config;
use super::ignored_keys::remove_ignored_keys;
use super::influxdb::InfluxDbSettings;
use super::repeated::{REPEATED_SECTIONS, number_instances, parse_index};
use super::takeover_file::TakeoverFile;

/// The keys that any source sets, without the defaults.
pub struct Settings {
    pub all: Value,
    /// Those of the file of `--config` and of our own variables.
    by_owner: Value,
    /// The keys without effect that a source sets. They are not in `all`.
    ignored_keys: Vec<&'static str>,
}

impl Settings {
    /// Merges a file of ours in place of InfluxDB's, the settings converted from InfluxDB's, those of a takeover, the file
    /// of `--config` and the environment. Later ones take precedence.
    ///
    /// # Errors
    /// When the file cannot be read, or there are unknown keys or wrong types.
    pub fn load(
        influxdb: &InfluxDbSettings,
        takeover: Option<&TakeoverFile>,
        file: Option<&Path>,
    ) -> Result<Self, Vec<String>> {
        let defaults = serde_json::json!(Config::default());
        let mut sources = vec![
            check_socket_mode(serde_json::json!(influxdb.native.0))?,
            serde_json::json!(influxdb.converted.settings),
        ];
        if let Some(takeover) = takeover {
            sources.push(check_socket_mode(serde_json::json!(takeover.settings))?);
        }

        let mut owners_sources = Vec::from_iter(file.map(read_file).transpose()?);
        owners_sources.push(extract(&environment(&defaults))?);
        let by_owner = merge_all(owners_sources.clone());
        sources.extend(owners_sources);

        Self::check(merge_all(sources), by_owner)
    }

    /// The keys of one file, whatever the environment of this process says.
    ///
    /// # Errors
    /// When there are unknown keys or wrong types.
    pub fn from_table(file: &toml::Table) -> Result<Self, Vec<String>> {
        let by_owner = merge_all(vec![check_socket_mode(serde_json::json!(file))?]);
        Self::check(by_owner.clone(), by_owner)
    }

    fn check(mut all: Value, by_owner: Value) -> Result<Self, Vec<String>> {
        let ignored_keys = remove_ignored_keys(&mut all);

        let mut errors = Vec::new();
        let all = check_value(&serde_json::json!(Config::default()), all, "", &mut errors);
        if errors.is_empty() {
            Ok(Self {
                all,
                by_owner,
                ignored_keys,
            })
        } else {
            Err(errors)
        }
    }

    /// Returns true if a source sets the key, given as `section.name`.
    pub fn contains(&self, key: &str) -> bool {
        has_key(&self.all, key)
    }

    /// Returns true if the file of `--config` or one of our own variables sets the key.
    pub fn is_set_by_owner(&self, key: &str) -> bool {
        has_key(&self.by_owner, key)
    }

    /// A warning for each key that this version accepts but ignores.
    pub fn ignored_key_warnings(&self) -> Vec<String> {
        self.ignored_keys
            .iter()
            .map(|key| format!("{key}: has no effect in this version"))
            .collect()
    }
}

fn has_key(settings: &Value, key: &str) -> bool {
    key.split('.').try_fold(settings, Value::get).is_some()
}

fn merge_all(sources: Vec<Value>) -> Value {
    let mut merged = Value::Object(Map::new());
    for mut source in sources {
        number_instances(&mut source);
        merge(&mut merged, &source);
    }
    merged
}

fn read_file(file: &Path) -> Result<Value, Vec<String>> {
    if !file.is_file() {
        let file = file.display();
        return Err(vec![format!("--config: {file} is not a readable file")]);
    }
    check_socket_mode(extract(&Figment::from(Toml::file(file)))?)
}

fn check_socket_mode(settings: Value) -> Result<Value, Vec<String>> {
    // TOML's 0o660 arrives as 432, which read as an octal mode would let everybody connect.
    if settings["server"]["unix_socket_permissions"].is_number() {
        let message =
            "server.unix_socket_permissions: expected text such as \"0770\", found a number";
        return Err(vec![message.into()]);
    }
    Ok(settings)
}

fn extract(source: &Figment) -> Result<Value, Vec<String>> {
    let settings = source.extract::<figment::value::Dict>();
    let to_messages = |errors: figment::Error| errors.into_iter().map(|error| error.to_string());
    Ok(serde_json::json!(settings.map_err(|errors| {
        to_messages(errors).collect::<Vec<_>>()
    })?))
}

/// Overrides the keys of `base`, section by section.
pub fn merge(base: &mut Value, overrides: &Value) {
    match (base, overrides) {
        (Value::Object(base), Value::Object(overrides)) => {
            for (key, value) in overrides {
                merge(base.entry(key.as_str()).or_insert(Value::Null), value);
            }
        }
        (base, overrides) => *base = overrides.clone(),
    }
}

/// Calls `visit` with the path and the value of each key, in alphabetical order.
pub fn for_each_key<'a>(
    settings: &'a Value,
    path: &mut Vec<&'a str>,
    visit: &mut impl FnMut(&[&str], &Value),
) {
    let Value::Object(section) = settings else {
        return visit(path, settings);
    };
    let mut keys: Vec<_> = section.iter().collect();
    keys.sort_by_key(|(key, _)| *key);
    for (key, value) in keys {
        path.push(key);
        for_each_key(value, path, visit);
        path.pop();
    }
}

/// Converts a value to the type of its default, or reports why it cannot.
fn check_value(default: &Value, value: Value, path: &str, errors: &mut Vec<String>) -> Value {
    match (default, value) {
        (Value::Object(_), Value::Object(keys)) => check_section(default, keys, path, errors),
        // A group or a status may be written as a number.
        (Value::String(_), value @ (Value::Number(_) | Value::Bool(_))) => value.to_string().into(),
        (Value::Array(_), value @ Value::Number(_)) => vec![value.to_string()].into(),
        (Value::Array(_), Value::String(text)) => {
            let entries = text.split(',').map(str::trim);
            entries.filter(|entry| !entry.is_empty()).collect()
        }
        (default, value) => {
            let expected = type_name(default);
            let found = type_name(&value);
            if expected != found {
                errors.push(format!("{path}: expected {expected}, found {found}"));
            }
            value
        }
    }
}

fn check_section(
    defaults: &Value,
    mut keys: Map<String, Value>,
    section: &str,
    errors: &mut Vec<String>,
) -> Value {
    let prefix = match section {
        "" => String::new(),
        section => format!("{section}."),
    };
    // A section without known keys maps names that the user chooses to text.
    let any_text = Value::from("");
    let is_map = defaults.as_object().is_some_and(Map::is_empty);
    let is_repeated = REPEATED_SECTIONS.contains(&section);
    keys.sort_keys();
    for (key, value) in &mut keys {
        let path = format!("{prefix}{key}");
        let default = match defaults.get(key) {
            Some(default) => default,
            None if is_map => &any_text,
            None if is_repeated && parse_index(key).is_some() => defaults,
            None => {
                let hint = closest_key(defaults, key)
                    .map(|name| format!("; did you mean {prefix}{name}?"))
                    .unwrap_or_default();
                errors.push(format!("{path}: unknown key{hint}"));
                continue;
            }
        };
        *value = check_value(default, value.take(), &path, errors);
    }
    Value::Object(keys)
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::String(_) => "text",
        Value::Bool(_) => "true or false",
        Value::Number(_) => "a number",
        Value::Object(_) => "a section",
        Value::Array(_) => "a list",
        Value::Null => "nothing",
    }
}

/// Suggests a correction for a mistyped key: the known key that shares the longest prefix and suffix with it.
fn closest_key<'a>(defaults: &'a Value, key: &str) -> Option<&'a str> {
    let similarity = |name: &str| {
        let prefix_len = name
            .bytes()
            .zip(key.bytes())
            .take_while(|(a, b)| a == b)
            .count();
        let suffix_len = name
            .bytes()
            .rev()
            .zip(key.bytes().rev())
            .take_while(|(a, b)| a == b)
            .count();
        prefix_len + suffix_len
    };
    defaults
        .as_object()?
        .keys()
        .map(|name| (similarity(name), name.as_str()))
        .max()
        .filter(|(similarity, _)| *similarity >= 3)
        .map(|(_, name)| name)
}
