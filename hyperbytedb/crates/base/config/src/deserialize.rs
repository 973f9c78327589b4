//! Deserializes the merged settings into the typed configuration. This goes through JSON values, because deserializing
//! every section directly with figment accounted for a sixth of this crate's machine code.

use serde_json::{Value, json};

use super::access::AuthBasis;
use super::keys::Config;
use super::repeated::{REPEATED_SECTIONS, split_instances};
use super::sources::{for_each_key, merge};

/// The defaults, overridden by the configured values.
///
/// # Errors
/// When values do not fit their types, such as a port above 65535. There is one error for each key.
pub fn to_config(settings: &Value) -> Result<Config, Vec<String>> {
    let defaults = json!(Config::default());
    deserialize(&defaults, settings).map_err(|error| {
        // The error does not name its key, so each key is tried on its own.
        let mut errors = Vec::new();
        for_each_key(settings, &mut Vec::new(), &mut |path, value| {
            let nest = |inner: Value, key: &&str| json!({ *key: inner });
            let single_key = path.iter().rev().fold(value.clone(), nest);
            if let Err(error) = deserialize(&defaults, &single_key) {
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

fn deserialize(defaults: &Value, settings: &Value) -> serde_json::Result<Config> {
    let with_defaults = |defaults: &Value, settings: &Value| {
        let mut merged = defaults.clone();
        merge(&mut merged, settings);
        merged
    };
    let mut merged = with_defaults(defaults, settings);
    for name in REPEATED_SECTIONS {
        merged[name] = split_instances(&settings[name])
            .iter()
            .map(|instance| with_defaults(&defaults[name], instance))
            .collect();
    }

    let mut config: Config = serde_json::from_value(merged)?;
    if settings["auth"]["enabled"].is_boolean() {
        config.auth_basis = AuthBasis::Setting;
    }
    config.sets_tag_value_limit =
        settings["cardinality"]["max_tag_values_per_measurement"].is_number();
    Ok(config)
}
