//! Reads the environment variables of the configuration.

use figment::Figment;
use figment::providers::{Env, Serialized};
use figment::value::Value;
use serde::Serialize;

/// The start of every variable, as in `HYPERBYTEDB__SECTION__KEY`.
pub const ENV_PREFIX: &str = "HYPERBYTEDB__";

/// The settings in the environment. A value's type is guessed from its form, unless the key's value in `defaults` is
/// text: a secret such as `007` or `[x]` must stay as it is.
#[must_use]
pub fn environment(defaults: &impl Serialize) -> Figment {
    let defaults = Value::serialize(defaults).ok();
    let variables = Env::prefixed(ENV_PREFIX).split("__");
    let mut settings = Figment::from(&variables);
    for (key, text) in variables.iter() {
        let key = key.as_str();
        let is_guessed_text = matches!(settings.find_value(key), Ok(Value::String(..)));
        if !is_guessed_text && defaults.as_ref().is_some_and(|root| is_text_key(root, key)) {
            settings = settings.merge(Serialized::default(key, text));
        }
    }
    settings
}

fn is_text_key(defaults: &Value, key: &str) -> bool {
    // The numbered instances of a repeated section share its defaults.
    let names = key.split('.').filter(|name| name.parse::<usize>().is_err());
    let mut default = defaults;
    for name in names {
        default = match default.as_dict() {
            // A section without defaults maps names that the user chooses to text.
            Some(section) if section.is_empty() => return true,
            Some(section) if section.contains_key(name) => &section[name],
            _ => return false,
        };
    }
    default.as_str().is_some()
}
