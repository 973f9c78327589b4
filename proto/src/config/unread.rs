//! Finds settings that spell a key, but in a way or a place in which nothing reads them, such as
//! `HYPERBYTEDB_AUTH_ENABLED`. Most deserve a warning. One that would have protected the node must stop the start.

use serde::Serialize;
use toml::Value;

use super::ENV_PREFIX;

/// The keys that protect a node unless they have one of the [`OPEN_VALUES`].
const PROTECTING_KEYS: [&str; 12] = [
    "auth.enabled",
    "cluster.secret",
    "cluster.secret_file",
    "collectd.security_level",
    "metrics.require_auth",
    "server.allowed_origins",
    "server.bind_address",
    "server.tls_client_ca_path",
    "server.tls_enabled",
    "sql.sandbox",
    "statement_summary.require_auth",
    "storage.s3.sse",
];
const OPEN_VALUES: [&str; 13] = [
    "", "[]", "*", "false", "f", "0", "no", "off", "none", "disabled", "0.0.0.0", "::", "[::]",
];
/// The endings by which the two main switches are recognized in any section, with InfluxDB's names or ours.
const SWITCH_ENDINGS: [(&str, &str); 5] = [
    ("authenable", "auth.enabled"),
    ("authenticationenable", "auth.enabled"),
    ("httpsenable", "server.tls_enabled"),
    ("sslenable", "server.tls_enabled"),
    ("tlsenable", "server.tls_enabled"),
];
/// Other names for the main protections. They count only in the [`MAIN_SECTIONS`], because elsewhere they mean
/// something else, such as the address of a listener.
const ALIASES: [(&str, &[&str]); 3] = [
    (
        "auth.enabled",
        &[
            "auth",
            "authentication",
            "authrequired",
            "authenticationrequired",
            "enableauth",
            "enableauthentication",
            "requireauth",
            "requireauthentication",
        ],
    ),
    (
        "server.bind_address",
        &[
            "bind",
            "bindaddr",
            "bindaddress",
            "listen",
            "listenaddr",
            "listenaddress",
        ],
    ),
    (
        "server.tls_enabled",
        &["https", "tls", "enablehttps", "enablessl", "enabletls"],
    ),
];
/// No section, and the section of the HTTP server by InfluxDB's name and by ours.
const MAIN_SECTIONS: [&str; 3] = ["", "http", "server"];

/// A setting without effect, and the key that its author meant.
#[derive(Debug)]
pub struct UnreadSetting {
    origin: String,
    key: String,
    /// Whether its value asks for protection. The value itself may be a secret, and is not kept.
    is_protecting: bool,
}

/// The keys of a configuration, for recognizing other spellings of them.
#[derive(Debug)]
pub struct KeySpellings(Vec<String>);

impl KeySpellings {
    #[must_use]
    pub fn new(defaults: &impl Serialize) -> Self {
        fn collect(path: &str, value: &Value, keys: &mut Vec<String>) {
            match value.as_table().filter(|section| !section.is_empty()) {
                Some(section) => {
                    for (name, value) in section {
                        collect(&format!("{path}.{name}"), value, keys);
                    }
                }
                None => keys.push(path.trim_start_matches('.').to_string()),
            }
        }
        let mut keys = Vec::new();
        if let Ok(defaults) = Value::try_from(defaults) {
            collect("", &defaults, &mut keys);
        }
        Self(keys)
    }

    /// Recognizes the key that `name` spells, whatever its case and separators. `origin` names the setting in messages.
    #[must_use]
    pub fn recognize(&self, origin: &str, name: &str, value: &str) -> Option<UnreadSetting> {
        let name = letters(name);
        let mut keys = self.0.iter().map(String::as_str);
        let key = keys
            .find(|key| letters(key) == name)
            .or_else(|| protection_named(&name))?;
        Some(UnreadSetting {
            origin: origin.to_string(),
            key: key.to_string(),
            is_protecting: PROTECTING_KEYS.contains(&key) && !is_open(value),
        })
    }

    /// The variables of this process that spell a key but lack an underscore of [`ENV_PREFIX`].
    #[must_use]
    pub fn misspelt_variables(&self) -> Vec<UnreadSetting> {
        let settings = std::env::vars_os().filter_map(|(variable, value)| {
            let variable = variable.to_str()?;
            let uppercase = variable.to_ascii_uppercase();
            let name = uppercase.strip_prefix(ENV_PREFIX.trim_end_matches('_'))?;
            if uppercase.starts_with(ENV_PREFIX) || value.is_empty() {
                return None;
            }
            self.recognize(variable, name, &value.to_string_lossy())
        });
        settings.collect()
    }
}

impl UnreadSetting {
    /// The error, if the setting asks for a protection that the configuration in effect lacks.
    #[must_use]
    pub fn error(&self, effective: &impl Serialize) -> Option<String> {
        let effective = Value::try_from(effective).ok()?;
        let value = self.key.split('.').try_fold(&effective, Value::get)?;
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_string);
        (self.is_protecting && is_open(&text))
            .then(|| self.describe("is not read, and the node would lack this protection"))
    }

    #[must_use]
    pub fn warning(&self) -> String {
        self.describe("has no effect")
    }

    fn describe(&self, consequence: &str) -> String {
        let Self { origin, key, .. } = self;
        let variable = key.replace('.', "__").to_uppercase();
        format!(
            "{origin}: {consequence}; set {ENV_PREFIX}{variable} instead, or {key} in the file of --config"
        )
    }
}

/// The protection that a name other than its key stands for. The name is given as by [`letters`].
fn protection_named(name: &str) -> Option<&'static str> {
    let stem = name.strip_suffix('d').unwrap_or(name);
    let mut endings = SWITCH_ENDINGS.into_iter();
    let switch = endings.find_map(|(ending, key)| stem.ends_with(ending).then_some(key));
    switch.or_else(|| {
        MAIN_SECTIONS.into_iter().find_map(|section| {
            let alias = name.strip_prefix(section)?;
            let mut keys = ALIASES.into_iter();
            keys.find_map(|(key, aliases)| aliases.contains(&alias).then_some(key))
        })
    })
}

/// A name in lowercase, without separators and without the number of a listener.
fn letters(name: &str) -> String {
    let words = name.split(|character: char| !character.is_ascii_alphanumeric());
    let words = words.filter(|word| word.parse::<usize>().is_err());
    words.collect::<String>().to_ascii_lowercase()
}

fn is_open(value: &str) -> bool {
    let value = value.trim_matches([' ', '"', '\'']).to_ascii_lowercase();
    // An address may come with a port.
    let host = match value.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => &value,
    };
    OPEN_VALUES.contains(&host)
}
