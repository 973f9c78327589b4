//! Converts an InfluxDB 1.x configuration file to a HyperbyteDB one.

mod rules;
mod values;

use std::collections::BTreeMap;

use proto::config::describe_toml_error;
use toml::{Table, Value};

use self::rules::ConversionRule::{self, Ignored, MapsTo, UnsupportedUnless};
use self::rules::rules;
use self::values::convert_key;
pub(super) use self::values::parse_bool;
use super::repeated::{REPEATED_SECTIONS, instance_path, parse_index, split_instances};
use super::{Config, Flush};

/// InfluxDB's settings by their lowercase paths, such as `http.auth-enabled` and `udp.1.database`.
pub(super) type InfluxDbKeys = BTreeMap<String, Value>;

/// The variable by which InfluxDB 1.x requires credentials, whatever its file says.
pub const AUTH_VARIABLE: &str = "INFLUXDB_HTTP_AUTH_ENABLED";
/// InfluxDB's only listener that has no equivalent. It is reported only if it is enabled.
pub(super) const OPENTSDB: &str = "opentsdb";
const HEADERS_PREFIX: &str = "http.headers.";
/// The limits that only InfluxDB's `inmem` index enforces. With `tsi1`, a database may be far above them.
const INMEM_LIMITS: [&str; 2] = ["data.max-series-per-database", "data.max-values-per-tag"];

/// A converted configuration.
#[derive(Debug, Default)]
pub struct ConvertedConfig {
    /// The resulting HyperbyteDB settings.
    pub settings: Table,
    /// Keys that are set here because InfluxDB's default for them differs from ours.
    pub added: Vec<String>,
    /// Keys that have no effect here, with the reason.
    pub ignored: Vec<String>,
    /// Keys that affect InfluxDB's behaviour and have no equivalent here.
    pub unsupported: Vec<String>,
}

impl ConvertedConfig {
    /// The text of the converted configuration file.
    ///
    /// # Errors
    /// When TOML cannot express a value.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        let mut settings = self.settings.clone();
        for name in REPEATED_SECTIONS {
            let instances = split_instances(&serde_json::json!(settings.get(name)));
            if let (2.., Ok(list)) = (instances.len(), Value::try_from(&instances)) {
                settings.insert(name.to_string(), list);
            }
        }
        toml::to_string(&settings)
    }

    /// The listeners that are enabled without an address: the name of the section and the number of the instance.
    pub(super) fn listeners_without_address(&self) -> Vec<(&'static str, usize)> {
        let mut listeners = Vec::new();
        for name in REPEATED_SECTIONS {
            let instances = split_instances(&serde_json::json!(self.settings.get(name)));
            for (index, keys) in instances.iter().enumerate() {
                if keys["enabled"] == true && keys["bind_address"].is_null() {
                    listeners.push((name, index));
                }
            }
        }
        listeners
    }
}

/// Converts the text of an `influxdb.conf`. `auth_variable` is the value of [`AUTH_VARIABLE`]. It can only turn
/// authentication on, because this process need not have InfluxDB's environment.
///
/// # Errors
/// When the text is not valid TOML.
pub fn convert(text: &str, auth_variable: Option<&str>) -> Result<ConvertedConfig, String> {
    let table = text
        .parse()
        .map_err(|error| describe_toml_error(text, &error))?;
    let mut converted = convert_keys(&flatten(&table));
    add_default_bind_addresses(&mut converted);
    if auth_variable.and_then(parse_bool) == Some(true) {
        converted.added.push(format!(
            "{AUTH_VARIABLE} is true, which overrides InfluxDB's file; auth.enabled = true does the same"
        ));
        set_key(&mut converted.settings, "auth.enabled", true);
    } else if is_of_influxdb_1(&table) {
        add_default_authentication(&mut converted);
    }
    Ok(converted)
}

/// InfluxDB 2.x always requires credentials. Its keys are outside of any section, where 1.x has hardly any.
fn is_of_influxdb_1(file: &Table) -> bool {
    let is_known = |key: &str| rules().any(|(section, name, _)| section.is_empty() && *name == key);
    file.iter()
        .all(|(key, value)| value.is_table() || value.is_array() || is_known(key))
}

/// Serves everybody unless the file asks for credentials, because that is InfluxDB's default.
fn add_default_authentication(converted: &mut ConvertedConfig) {
    let auth = converted.settings.get("auth");
    let enabled = auth.and_then(|keys| keys.get("enabled"));
    if enabled.is_some_and(|value| *value != Value::Boolean(false)) {
        return;
    }

    converted.added.push(format!(
        "auth-enabled of [http] is not true, so the file asks for no credentials; auth.enabled = false does the same. \
         But InfluxDB's variables override its file, so look at those of its service or container, as in \
         /etc/default/influxdb. If {AUTH_VARIABLE} is true there, set auth.enabled = true. If \
         INFLUXDB_HTTP_BIND_ADDRESS is set, put its address into server.bind_address"
    ));
    set_key(&mut converted.settings, "auth.enabled", false);
}

/// Binds to all addresses if the file sets no bind address, because that is InfluxDB's default.
pub(super) fn add_default_bind_addresses(converted: &mut ConvertedConfig) {
    let mut missing = Vec::new();
    let server = converted.settings.get("server");
    if server.and_then(|keys| keys.get("bind_address")).is_none() {
        missing.push(("[http]".to_string(), "server".to_string(), "::".to_string()));
    }
    let defaults = serde_json::json!(Config::default());
    for (name, index) in converted.listeners_without_address() {
        let default = defaults[name]["bind_address"].as_str().unwrap_or_default();
        let address = default.replace("127.0.0.1", "[::]");
        missing.push((format!("[[{name}]]"), instance_path(name, index), address));
    }
    for (influxdb_section, section, address) in missing {
        let key = format!("{section}.bind_address");
        converted.added.push(format!(
            "bind-address of {influxdb_section} is not set, so InfluxDB listens on all addresses; {key} = {address:?} \
             does the same"
        ));
        set_key(&mut converted.settings, &key, address);
    }
}

/// The section and key that an environment variable sets. `variable` excludes the prefix `INFLUXDB_`.
pub fn key_for_variable(variable: &str) -> Option<(&'static str, &str)> {
    let to_variable_name = |text: &str| text.replace(['-', '.'], "_").to_uppercase();
    let strip_section = |section: &str| match section {
        "" => Some(variable),
        section => variable
            .strip_prefix(&to_variable_name(section))?
            .strip_prefix('_'),
    };
    let exact_rule =
        rules().find(|(section, name, _)| strip_section(section) == Some(&to_variable_name(name)));
    if let Some((section, name, _)) = exact_rule {
        return Some((section, name));
    }
    let wildcards = rules().filter(|(_, name, _)| *name == "*");
    let mut sections = wildcards.map(|(section, _, _)| *section).chain([OPENTSDB]);
    sections.find_map(|section| Some((section, strip_section(section)?)))
}

/// Converts InfluxDB's settings.
pub(super) fn convert_keys(keys: &InfluxDbKeys) -> ConvertedConfig {
    let mut converted = ConvertedConfig::default();
    let index = keys.get("data.index-version").and_then(Value::as_str);
    for (key, value) in keys {
        if index == Some("tsi1") && INMEM_LIMITS.contains(&key.as_str()) {
            converted.add(key, &Value::Integer(0));
            converted.ignored.push(format!(
                "{key}: InfluxDB does not enforce it with index-version = \"tsi1\", so there is no limit"
            ));
        } else {
            converted.add(key, value);
        }
    }
    let settings = &mut converted.settings;
    normalize_tls_paths(settings);
    raise_body_memory_limit(settings);
    remove_default_flush_interval(settings);
    add_implied_settings(keys, settings);
    converted
}

/// `influxd config` prints every default. An interval that is set would keep flushes from being postponed.
fn remove_default_flush_interval(settings: &mut Table) {
    let seconds = Flush::default().interval_secs.cast_signed();
    let default = Table::from_iter([("interval_secs".to_string(), Value::Integer(seconds))]);

    if settings.get("flush") == Some(&Value::Table(default)) {
        settings.remove("flush");
    }
}

impl ConvertedConfig {
    /// Converts one setting, or records why it has no effect.
    fn add(&mut self, key: &str, value: &Value) {
        let value_text = display_value(value);
        if let Some(name) = key.strip_prefix(HEADERS_PREFIX) {
            // The name may contain dots, so it is not part of the path.
            if let Some(headers) = section_mut(&mut self.settings, "server.response_headers") {
                headers.insert(name.to_string(), value_text.into());
            }
            return;
        }
        let (section, index, name) = split_key(key);
        if section == OPENTSDB {
            if name == "enabled" && parse_bool(&value_text) == Some(true) {
                self.unsupported.push(format!(
                    "{key}: this protocol is not supported; use Telegraf to receive it"
                ));
            }
            return;
        }
        match find_rule(section, name) {
            Some(MapsTo(target_key, conversion)) => {
                let target_key = match index {
                    0 => (*target_key).to_string(),
                    index => target_key.replacen('.', &format!(".{index}."), 1),
                };
                if !convert_key(&mut self.settings, &target_key, *conversion, value) {
                    self.unsupported
                        .push(format!("{key} = {value_text}: invalid value"));
                }
            }
            Some(Ignored(reason)) => self.ignored.push(format!("{key}: {reason}")),
            Some(UnsupportedUnless(allowed_value)) if value_text == *allowed_value => {}
            Some(UnsupportedUnless(_)) => self
                .unsupported
                .push(format!("{key} = {value_text}: not supported")),
            // Misspelt keys may hold secrets, so their values are left out.
            None => self
                .unsupported
                .push(format!("{key}: InfluxDB has no such key")),
        }
    }
}

/// Splits a key into its section, the number of the section's instance, and its name.
pub(super) fn split_key(key: &str) -> (&str, usize, &str) {
    let (path, name) = key.rsplit_once('.').unwrap_or(("", key));
    let numbered = path
        .split_once('.')
        .filter(|(section, _)| is_listener(section));
    match numbered.and_then(|(section, index)| Some((section, parse_index(index)?))) {
        Some((section, index)) => (section, index, name),
        None => (path, 0, name),
    }
}

/// Returns true for the sections that InfluxDB allows to repeat.
pub(super) fn is_listener(section: &str) -> bool {
    REPEATED_SECTIONS.contains(&section) || section == OPENTSDB
}

/// Flattens a file. The keys are lowercase because InfluxDB ignores case.
pub(super) fn flatten(file: &Table) -> InfluxDbKeys {
    fn add(keys: &mut InfluxDbKeys, path: String, value: &Value) {
        match value {
            Value::Table(section) => {
                for (name, value) in section {
                    add(keys, format!("{path}.{}", name.to_lowercase()), value);
                }
            }
            Value::Array(instances) if instances.first().is_some_and(Value::is_table) => {
                for (index, instance) in instances.iter().enumerate() {
                    add(keys, instance_path(&path, index), instance);
                }
            }
            value => {
                keys.insert(path, value.clone());
            }
        }
    }
    let mut keys = InfluxDbKeys::new();
    for (name, value) in file {
        add(&mut keys, name.to_lowercase(), value);
    }
    keys
}

/// Adds InfluxDB's defaults where a setting relies on one that differs from ours.
fn add_implied_settings(keys: &InfluxDbKeys, settings: &mut Table) {
    let text = |key: &str| keys.get(key).map(display_value).unwrap_or_default();
    if parse_bool(&text("http.unix-socket-enabled")) == Some(true)
        && !keys.contains_key("http.unix-socket-permissions")
    {
        set_key(settings, "server.unix_socket_permissions", "0777");
    }
    let configures_access_log = !text("http.access-log-path").is_empty()
        || !matches!(text("http.access-log-status-filters").as_str(), "" | "[]");
    if configures_access_log && !keys.contains_key("http.log-enabled") {
        set_key(settings, "logging.access_log", true);
    }
}

/// Returns true if InfluxDB has a key, given as in [`InfluxDbKeys`].
pub(super) fn is_influxdb_key(key: &str) -> bool {
    let (section, _, name) = split_key(key);
    key.starts_with(HEADERS_PREFIX) || section == OPENTSDB || find_rule(section, name).is_some()
}

/// Returns true if a file is written for HyperbyteDB: it has a key that only we have, and none that only InfluxDB has.
pub(super) fn is_native_file(keys: &InfluxDbKeys) -> bool {
    let defaults = serde_json::json!(Config::default());
    let is_our_key = |key: &str| {
        let (section, _, name) = split_key(key);
        let mut names = section.split('.').chain([name]);
        names.try_fold(&defaults, serde_json::Value::get).is_some()
    };
    // Early versions of InfluxDB have a `[cluster]` too.
    let is_in_our_section = |key: &str| {
        let section = key.split('.').next().unwrap_or_default();
        section != "cluster"
            && defaults.get(section).is_some()
            && rules().all(|(theirs, ..)| *theirs != section)
    };
    let is_only_ours =
        |key: &String| !is_influxdb_key(key) && (is_our_key(key) || is_in_our_section(key));
    let is_only_theirs = |key: &String| is_influxdb_key(key) && !is_our_key(key);
    keys.keys().any(is_only_ours) && !keys.keys().any(is_only_theirs)
}

fn find_rule(section: &str, name: &str) -> Option<&'static ConversionRule> {
    let find = |rule_name: &str| {
        rules().find(|(rule_section, name, _)| *rule_section == section && *name == rule_name)
    };
    let entry = find(name).or_else(|| find("*"));
    entry.map(|(_, _, rule)| rule)
}

pub(super) fn display_value(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_string)
}

/// Sets a key, given as `section.name`.
pub fn set_key(settings: &mut Table, key: &str, value: impl Into<Value>) {
    let (section, name) = key.rsplit_once('.').unwrap_or(("", key));
    if let Some(section) = section_mut(settings, section) {
        section.insert(name.to_string(), value.into());
    }
}

/// Finds or creates the section with a dotted path.
fn section_mut<'a>(settings: &'a mut Table, path: &str) -> Option<&'a mut Table> {
    path.split('.').try_fold(settings, |table, name| {
        table
            .entry(name)
            .or_insert(Table::new().into())
            .as_table_mut()
    })
}

/// Raises the memory limit for request bodies so that it holds at least one body, both as sent and decompressed (up to
/// ten times as large). InfluxDB has no such limit.
fn raise_body_memory_limit(settings: &mut Table) {
    let server = settings.get("server").and_then(Value::as_table);
    let max_body_bytes = server.and_then(|server| server.get("max_body_size_bytes")?.as_integer());
    let Some(max_body_bytes) = max_body_bytes else {
        return;
    };
    let required_bytes = max_body_bytes.saturating_mul(11);
    let default_mb = Config::default().server.body_memory_max_mb;
    let mebibytes = (required_bytes >> 20) + 1;
    if usize::try_from(mebibytes).is_ok_and(|mebibytes| mebibytes > default_mb) {
        set_key(settings, "server.body_memory_max_mb", mebibytes);
    }
}

/// Drops the certificate paths if TLS is off, since InfluxDB's configuration may then name a file that does not exist.
/// If TLS is on, the key path defaults to the certificate file, which may contain the key as well.
fn normalize_tls_paths(settings: &mut Table) {
    let Some(server) = settings.get_mut("server").and_then(Value::as_table_mut) else {
        return;
    };
    if server.get("tls_enabled").and_then(Value::as_bool) != Some(true) {
        server.remove("tls_cert_path");
        server.remove("tls_key_path");
        return;
    }
    let key = server.get("tls_key_path").and_then(Value::as_str);
    if key.unwrap_or_default().is_empty()
        && let Some(certificate) = server.get("tls_cert_path").cloned()
    {
        server.insert("tls_key_path".into(), certificate);
    }
}

#[cfg(test)]
mod tests;
