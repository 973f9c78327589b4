//! Converts an InfluxDB 1.x configuration file to a HyperbyteDB one.

mod rules;

use std::collections::BTreeMap;
use std::time::Duration;

use proto::config::describe_toml_error;
use toml::{Table, Value};

use self::rules::ConversionRule::{self, Ignored, MapsTo, UnsupportedUnless};
use self::rules::RULES;
use self::rules::ValueConversion::{
    self, ByteSize, DurationText, FsyncDelay, HostAndPort, Limit, LogFormat, Mebibytes,
    Milliseconds, Seconds, SocketAddress, TimeoutMs, Unchanged,
};
use super::Config;

/// InfluxDB services that have no equivalent. They are reported only if they are enabled.
const UNSUPPORTED_SERVICES: &[&str] = &["graphite", "collectd", "opentsdb"];

/// A cache limit below this many MiB also sets the flush threshold.
const SMALL_CACHE_MB: i64 = 128;
/// The body size limit that replaces InfluxDB's "no limit".
const UNLIMITED_BODY_BYTES: i64 = 256 << 20;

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
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string(&self.settings).unwrap_or_default()
    }
}

/// Converts the text of an `influxdb.conf`.
///
/// # Errors
/// When the text is not valid TOML.
pub fn convert(text: &str) -> Result<ConvertedConfig, String> {
    let table = text
        .parse()
        .map_err(|error| describe_toml_error(text, &error))?;
    let mut converted = convert_layers(&[&table]);
    add_default_bind_addresses(&mut converted);
    Ok(converted)
}

/// Binds to all addresses if the file sets no bind address, because that is InfluxDB's default.
fn add_default_bind_addresses(converted: &mut ConvertedConfig) {
    let listener_state = |section: &str| {
        let keys = converted.settings.get(section).and_then(Value::as_table);
        let key = |name: &str| keys.and_then(|keys| keys.get(name));
        (
            key("bind_address").is_some(),
            key("enabled") == Some(&Value::Boolean(true)),
        )
    };
    let (has_http_address, (has_udp_address, is_udp_enabled)) =
        (listener_state("server").0, listener_state("udp"));
    for (is_missing, influxdb_key, target_key, address) in [
        (
            !has_http_address,
            "bind-address of [http]",
            "server.bind_address",
            "0.0.0.0",
        ),
        (
            is_udp_enabled && !has_udp_address,
            "bind-address of [[udp]]",
            "udp.bind_address",
            "0.0.0.0:8089",
        ),
    ] {
        if is_missing {
            set_key(&mut converted.settings, target_key, address);
            converted.added.push(format!(
                "{influxdb_key} is not set, so InfluxDB listens on all addresses; {target_key} = {address:?} does the \
                 same"
            ));
        }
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
    let mut rules = RULES.iter();
    let exact_rule =
        rules.find(|(section, name, _)| strip_section(section) == Some(&to_variable_name(name)));
    if let Some((section, name, _)) = exact_rule {
        return Some((section, name));
    }
    let mut rules = RULES.iter().filter(|(_, name, _)| *name == "*");
    rules.find_map(|(section, _, _)| Some((*section, strip_section(section)?)))
}

/// Flattens layers of InfluxDB settings into `section.name` keys. Later layers override earlier ones.
pub(super) fn flatten_layers(layers: &[&Table]) -> BTreeMap<String, Value> {
    layers.iter().flat_map(|layer| flatten("", layer)).collect()
}

/// Converts layers of InfluxDB settings. Later layers override earlier ones.
pub(super) fn convert_layers(layers: &[&Table]) -> ConvertedConfig {
    let (mut settings, mut converted) = (Table::new(), ConvertedConfig::default());
    for (key, value) in flatten_layers(layers) {
        let section = key.split('.').next().unwrap_or_default();
        if UNSUPPORTED_SERVICES.contains(&section) {
            if key == format!("{section}.enabled") && value.as_bool() == Some(true) {
                converted.unsupported.push(format!(
                    "{key}: this protocol is not supported; use Telegraf to receive it"
                ));
            }
            continue;
        }
        let value_text = display_value(&value);
        match find_rule(&key) {
            Some(MapsTo(target_key, conversion)) => {
                if !convert_key(&mut settings, target_key, *conversion, &value) {
                    converted
                        .unsupported
                        .push(format!("{key} = {value_text}: invalid value"));
                }
            }
            Some(Ignored(reason)) => converted.ignored.push(format!("{key}: {reason}")),
            Some(UnsupportedUnless(allowed_value)) if value_text == *allowed_value => {}
            // Headers and misspelt keys may hold secrets, so their values are left out.
            Some(UnsupportedUnless(_)) if key.starts_with("http.headers.") => {
                converted.unsupported.push(format!("{key}: not supported"));
            }
            Some(UnsupportedUnless(_)) => converted
                .unsupported
                .push(format!("{key} = {value_text}: not supported")),
            None => converted
                .unsupported
                .push(format!("{key}: InfluxDB has no such key")),
        }
    }
    converted.unsupported.extend(
        layers
            .iter()
            .flat_map(|layer| extra_listener_warnings(layer)),
    );
    normalize_tls_paths(&mut settings);
    raise_body_memory_limit(&mut settings);
    converted.settings = settings;
    converted
}

/// Flattens a table into `section.name` keys, in lower case because InfluxDB ignores case. For a repeated section,
/// only the first enabled instance is included.
fn flatten(prefix: &str, table: &Table) -> Vec<(String, Value)> {
    let mut keys = Vec::new();
    for (name, value) in table {
        let key = format!("{prefix}{}", name.to_lowercase());
        let first_instance = || section_instances(value).first().copied();
        match value.as_table().or_else(first_instance) {
            Some(inner) => keys.extend(flatten(&format!("{key}."), inner)),
            None => keys.push((key, value.clone())),
        }
    }
    keys
}

/// The instances of a repeated section, enabled ones first.
fn section_instances(value: &Value) -> Vec<&Table> {
    let list = value.as_array().into_iter().flatten();
    let mut sections: Vec<&Table> = list.filter_map(Value::as_table).collect();
    sections.sort_by_key(|section| !is_enabled(section));
    sections
}

fn is_enabled(section: &Table) -> bool {
    section.get("enabled").and_then(Value::as_bool) == Some(true)
}

/// A warning for each enabled listener after the first of its kind, since only one is supported.
fn extra_listener_warnings(table: &Table) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in table {
        for section in section_instances(value)
            .into_iter()
            .skip(1)
            .filter(|section| is_enabled(section))
        {
            let setting = |key: &str| section.get(key).map(display_value).unwrap_or_default();
            warnings.push(format!(
                "another [[{name}]] (bind-address {:?}, database {:?}): only one is supported; use Telegraf \
                 for the other",
                setting("bind-address"),
                setting("database")
            ));
        }
    }
    warnings
}

fn find_rule(key: &str) -> Option<&'static ConversionRule> {
    let (section, name) = key.rsplit_once('.').unwrap_or(("", key));
    let find = |rule_name: &str| {
        let mut rules = RULES.iter();
        rules.find(|(rule_section, name, _)| *rule_section == section && *name == rule_name)
    };
    let entry = find(name).or_else(|| find("*"));
    entry.map(|(_, _, rule)| rule)
}

fn display_value(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_string)
}

/// Sets a key, given as `section.name`.
pub fn set_key(settings: &mut Table, key: &str, value: impl Into<Value>) {
    let (section, name) = key.rsplit_once('.').unwrap_or(("", key));
    let section = settings
        .entry(section)
        .or_insert_with(|| Value::Table(Table::new()));
    if let Some(section) = section.as_table_mut() {
        section.insert(name.to_string(), value.into());
    }
}

/// Parses a boolean as Go does.
pub(super) fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Converts a value to the type of the target key, since environment variables are always strings.
fn coerce(key: &str, value: &Value) -> Value {
    let (section, name) = key.rsplit_once('.').unwrap_or(("", key));
    let defaults = Table::try_from(Config::default()).unwrap_or_default();
    let default = defaults.get(section).and_then(|keys| keys.get(name));
    let text = value.as_str().unwrap_or_default();
    let coerced = match default {
        Some(Value::Boolean(_)) => parse_bool(text).map(Value::from),
        Some(Value::Integer(_)) => text.parse::<i64>().ok().map(Value::from),
        _ => None,
    };
    coerced.unwrap_or_else(|| value.clone())
}

/// Converts a value and sets the target key. Returns false if the value is invalid.
fn convert_key(
    settings: &mut Table,
    key: &str,
    conversion: ValueConversion,
    value: &Value,
) -> bool {
    let value = &match value {
        Value::String(_) if matches!(conversion, Unchanged | Limit) => coerce(key, value),
        _ => value.clone(),
    };
    // Zero needs no unit.
    let is_zero = value.as_integer() == Some(0) || value.as_str() == Some("0");
    let duration = || {
        // A bare number means nanoseconds.
        let number = value.as_integer().or_else(|| value.as_str()?.parse().ok());
        let nanoseconds = number.or_else(|| influxql::parse_duration(value.as_str()?).ok())?;
        Some(Duration::from_nanos(u64::try_from(nanoseconds).ok()?))
    };
    let in_units =
        |duration: Duration, unit: u128| i64::try_from(duration.as_nanos().div_ceil(unit)).ok();
    let converted: Option<Value> = match conversion {
        Unchanged => Some(value.clone()),
        Limit if value.as_integer() == Some(0) => return true,
        Limit => value.as_integer().map(Value::from),
        ByteSize => parse_size(value).map(|bytes| match bytes {
            0 => UNLIMITED_BODY_BYTES.into(),
            bytes => bytes.into(),
        }),
        DurationText if is_zero => return true,
        DurationText => duration().and_then(|duration| {
            let nanoseconds = i64::try_from(duration.as_nanos()).ok()?;
            Some(influxql::format_duration(nanoseconds).into())
        }),
        Mebibytes if parse_size(value) == Some(0) => return true,
        Mebibytes => parse_size(value).map(|bytes| {
            let mebibytes = (bytes >> 20).max(1);
            if mebibytes < SMALL_CACHE_MB {
                set_key(settings, "flush.wal_size_threshold_mb", mebibytes);
            }
            mebibytes.into()
        }),
        Seconds => duration()
            .and_then(|duration| in_units(duration, 1_000_000_000))
            .map(Value::from),
        TimeoutMs if duration() == Some(Duration::ZERO) => return true,
        Milliseconds | TimeoutMs => duration()
            .and_then(|duration| in_units(duration, 1_000_000))
            .map(Value::from),
        LogFormat => Some(
            if value.as_str() == Some("json") {
                "json"
            } else {
                "text"
            }
            .into(),
        ),
        FsyncDelay => duration().map(|duration| match duration.as_nanos() {
            0 => "always".into(),
            _ => {
                let interval_ms = in_units(duration, 1_000_000).unwrap_or(i64::MAX);
                set_key(settings, "wal.sync_interval_ms", interval_ms);
                "interval".into()
            }
        }),
        SocketAddress => parse_address(value).map(|(host, port)| {
            if host.contains(':') {
                format!("[{host}]:{port}").into()
            } else {
                format!("{host}:{port}").into()
            }
        }),
        HostAndPort => parse_address(value).map(|(host, port)| {
            set_key(settings, "server.port", port);
            host.into()
        }),
    };
    let is_valid = converted.is_some();
    if let Some(converted) = converted {
        set_key(settings, key, converted);
    }
    is_valid
}

/// Parses a size from a number or a string. `50m` and `1GiB` use binary units, `50MB` a decimal one.
fn parse_size(value: &Value) -> Option<i64> {
    let Some(text) = value.as_str() else {
        return value.as_integer();
    };
    let text = text.trim().to_ascii_lowercase();
    let unit_start = text.find(|ch: char| ch.is_ascii_alphabetic());
    let (number, unit) = text.split_at(unit_start.unwrap_or(text.len()));
    let multiplier: f64 = match unit {
        "" | "b" => 1.0,
        "k" | "kib" => 1024.0,
        "m" | "mib" => 1_048_576.0,
        "g" | "gib" => 1_073_741_824.0,
        "t" | "tib" => 1_099_511_627_776.0,
        "kb" => 1e3,
        "mb" => 1e6,
        "gb" => 1e9,
        "tb" => 1e12,
        _ => return None,
    };
    let bytes = number.trim().parse::<f64>().ok()? * multiplier;
    (0.0..9e15).contains(&bytes).then_some(bytes as i64)
}

/// Parses `host:port`. An empty host, as in `:8086`, means all addresses.
fn parse_address(value: &Value) -> Option<(String, i64)> {
    let (host, port) = value.as_str()?.rsplit_once(':')?;
    let host = match host.trim_matches(['[', ']']) {
        "" => "0.0.0.0",
        "localhost" => "127.0.0.1",
        host => host,
    };
    Some((host.to_string(), i64::from(port.parse::<u16>().ok()?)))
}

/// Raises the memory limit for request bodies so that it holds at least one body, both as sent and decompressed (up to
/// ten times as large). InfluxDB has no such limit.
fn raise_body_memory_limit(settings: &mut Table) {
    let server = settings.get("server").and_then(Value::as_table);
    let max_body_bytes = server.and_then(|server| server.get("max_body_size_bytes")?.as_integer());
    let Some(max_body_bytes) = max_body_bytes else {
        return;
    };
    let (required_bytes, default_mb) = (
        max_body_bytes.saturating_mul(11),
        Config::default().server.body_memory_max_mb,
    );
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
mod tests {
    use super::*;

    const INFLUXDB_CONF: &str = r#"
        reporting-enabled = false
        [data]
          dir = "/var/lib/influxdb/data"
          cache-max-memory-size = "1g"
          wal-fsync-delay = "100ms"
        [coordinator]
          query-timeout = "1m30s"
          max-select-series = 7
        [http]
          bind-address = ":9999"
          https-enabled = true
          https-certificate = "/etc/ssl/influxdb.pem"
          max-connection-limit = 0
          bnid-address = "x"
        [[graphite]]
          enabled = true
          database = "graphite"
        [[collectd]]
          enabled = false
        [[udp]]
          enabled = true
          bind-address = ":8089"
          batch-timeout = "2s"
    "#;

    #[test]
    fn body_memory_limit_is_raised_when_max_body_size_is_large() {
        let converted = convert("[http]\nbind-address = \"\"\nmax-body-size = 50000000").unwrap();
        let expected = "[server]\nmax_body_size_bytes = 50000000\nbody_memory_max_mb = 525";
        let mut settings = converted.settings;
        settings["server"]
            .as_table_mut()
            .unwrap()
            .remove("bind_address");
        assert_eq!(settings, expected.parse::<Table>().unwrap());
    }

    #[test]
    fn parses_values_like_influxdb() {
        let convert_one = |section: &str, key: &str, value: &str| {
            let text = format!("[{section}]\n{key} = {value}");
            let converted = convert(&text).unwrap();
            assert_eq!(converted.unsupported, [""; 0], "{text}");
            let settings = converted.settings;
            let keys = settings
                .iter()
                .flat_map(|(_, keys)| keys.as_table().unwrap());
            let keys = keys.filter(|(name, _)| *name != "bind_address");
            let keys: Vec<String> = keys
                .map(|(name, value)| format!("{name} = {value}"))
                .collect();
            keys.join(", ")
        };
        for (value, bytes) in [
            ("1000", "1000"),
            ("\"512k\"", "524288"),
            ("\"1MiB\"", "1048576"),
            ("\"1.5 MB\"", "1500000"),
        ] {
            let expected = format!("max_body_size_bytes = {bytes}");
            assert_eq!(convert_one("http", "max-body-size", value), expected);
        }
        let unlimited = convert_one("http", "max-body-size", "0");
        assert!(
            unlimited.contains("max_body_size_bytes = 268435456"),
            "{unlimited}"
        );
        assert_eq!(
            convert_one("data", "cache-max-memory-size", "\"1GiB\""),
            "cache_max_memory_mb = 1024"
        );
        assert_eq!(convert_one("data", "cache-max-memory-size", "0"), "");
        assert_eq!(convert_one("data", "engine", "\"tsm1\""), "");
        assert_eq!(
            convert_one("coordinator", "query-timeout", "30000000000"),
            "query_timeout_secs = 30"
        );
        assert_eq!(
            convert_one("http", "enqueued-write-timeout", "30000000000"),
            "request_queue_timeout_ms = 30000"
        );
        assert_eq!(
            convert_one("retention", "check-interval", "1800000000000"),
            "interval = \"30m\""
        );
        assert_eq!(
            convert_one("HTTP", "Auth-Enabled", "true"),
            "enabled = true"
        );
    }

    #[test]
    fn converts_first_listener_and_reports_others() {
        let listeners = r#"
            [[udp]]
            enabled = true
            database = "one"
            [[udp]]
            enabled = false
            [[udp]]
            enabled = true
            bind-address = ":8090"
            database = "two"
        "#;
        let converted = convert(listeners).unwrap();
        let expected = r#"
            [server]
            bind_address = "0.0.0.0"
            [udp]
            enabled = true
            bind_address = "0.0.0.0:8089"
            database = "one"
        "#;
        assert_eq!(converted.settings, expected.parse::<Table>().unwrap());
        assert_eq!(converted.added.len(), 2);
        assert!(converted.added[0].starts_with("bind-address of [http] is not set"));
        let [warning] = converted.unsupported.as_slice() else {
            panic!("{:?}", converted.unsupported);
        };
        assert!(
            warning.contains(":8090") && warning.contains("two"),
            "{warning}"
        );
    }

    #[test]
    fn keys_are_converted_or_reported() {
        let converted = convert(INFLUXDB_CONF).unwrap();
        let settings: Table = converted.to_toml().parse().unwrap();
        let expected = r#"
            [storage]
            cache_max_memory_mb = 1024
            [wal]
            sync = "interval"
            sync_interval_ms = 100
            [server]
            query_timeout_secs = 90
            bind_address = "0.0.0.0"
            port = 9999
            tls_enabled = true
            tls_cert_path = "/etc/ssl/influxdb.pem"
            tls_key_path = "/etc/ssl/influxdb.pem"
            [udp]
            enabled = true
            bind_address = "0.0.0.0:8089"
            batch_timeout = "2s"
        "#;
        assert_eq!(settings, expected.parse::<Table>().unwrap());
        let mut unsupported = converted.unsupported;
        unsupported.sort();
        let [series, graphite, unknown] = unsupported.as_slice() else {
            panic!("{unsupported:?}");
        };
        assert!(series.starts_with("coordinator.max-select-series = 7"));
        assert!(graphite.starts_with("graphite.enabled"));
        assert!(unknown.starts_with("http.bnid-address: InfluxDB has no such key"));
        assert!(
            converted
                .ignored
                .iter()
                .any(|key| key.starts_with("data.dir: "))
        );
    }

    /// Covers the keys that `influxd config` prints in versions after 1.6.
    #[test]
    fn defaults_of_newer_influxdb_are_supported() {
        let newer_defaults = r#"
            reporting-disabled = false
            [data]
            aggressive-points-per-block = 10000
            ingress-metric-by-login-enabled = false
            ingress-metric-by-measurement-enabled = false
            max-concurrent-deletes = 1
            series-id-set-cache-size = 100
            series-id-set-cache-max-size = 0
            series-id-set-cache-target-hit-rate = 0.0
            series-id-set-cache-shrink-conservatism = 2.5
            strict-error-handling = false
            tar-stream-buffer-size = 1048576
            [coordinator]
            log-timedout-queries = false
            termination-query-log = false
            [http]
            enqueued-write-timeout = 0
            prom-read-auth-enabled = false
            https-insecure-certificate = false
            user-query-bytes-enabled = false
            [[udp]]
            writers = 1
        "#;
        let converted = convert(newer_defaults).unwrap();
        assert_eq!(converted.unsupported, [""; 0]);
        let expected = "[server]\nbind_address = \"0.0.0.0\"";
        assert_eq!(converted.settings, expected.parse::<Table>().unwrap());
    }

    /// The target key of every rule exists and accepts the converted value.
    #[test]
    fn converted_config_can_be_loaded() {
        let mut settings = Table::new();
        for (section, name, rule) in RULES {
            let MapsTo(key, conversion) = rule else {
                continue;
            };
            let value: Value = match conversion {
                Unchanged | LogFormat => continue,
                HostAndPort | SocketAddress => "127.0.0.1:8086".into(),
                Limit => 100.into(),
                Mebibytes => "50m".into(),
                ByteSize => "1m".into(),
                Seconds | Milliseconds | TimeoutMs | FsyncDelay | DurationText => "10s".into(),
            };
            assert!(
                convert_key(&mut settings, key, *conversion, &value),
                "{section}.{name}"
            );
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        std::fs::write(&path, toml::to_string(&settings).unwrap()).unwrap();
        crate::load(Some(&path)).unwrap();
    }
}
