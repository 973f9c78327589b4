//! The settings of InfluxDB 2.x. Each has one name as a flag and as a key of the file, and a variable that follows from
//! it. `influxd` turns its flags into variables, which override the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use serde_saphyr::NonFiniteFloatPolicy;

use self::Effect::{Needless, Read, Unread};
use crate::convert::display_value;
use crate::duration::DurationSetting;

pub(crate) const BOLT_PATH: &str = "bolt-path";
pub(crate) const ENGINE_PATH: &str = "engine-path";
pub(crate) const BIND_ADDRESS: &str = "http-bind-address";
pub(crate) const TLS_FILES: [&str; 2] = ["tls-cert", "tls-key"];
pub(crate) const TLS_MIN_VERSION: &str = "tls-min-version";

pub(crate) const VARIABLE_PREFIX: &str = "INFLUXD_";
/// Names the file, or the directory that holds it.
pub(crate) const CONFIG_VARIABLE: &str = "INFLUXD_CONFIG_PATH";
/// In the order in which InfluxDB looks for them.
const FILE_NAMES: [&str; 4] = ["config.json", "config.toml", "config.yaml", "config.yml"];

/// What a setting means for the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Read,
    /// The node does what any value asks for.
    Needless,
    /// The node does what the default asks for, and nothing else.
    Unread,
}

/// The name, the default and the effect of each setting.
#[rustfmt::skip]
pub const SETTINGS: &[(&str, &str, Effect)] = &[
    (BOLT_PATH, "", Read),
    (ENGINE_PATH, "", Read),
    (BIND_ADDRESS, ":8086", Read),
    (TLS_FILES[0], "", Read),
    (TLS_FILES[1], "", Read),
    (TLS_MIN_VERSION, "1.2", Read),
    ("reporting-disabled", "false", Needless),
    ("sqlite-path", "", Needless),
    ("tls-strict-ciphers", "false", Needless),
    ("assets-path", "", Unread),
    ("e2e-testing", "false", Unread),
    ("flux-log-enabled", "false", Unread),
    ("hardening-enabled", "false", Unread),
    ("http-idle-timeout", "3m", Unread),
    ("http-read-header-timeout", "10s", Unread),
    ("http-read-timeout", "0", Unread),
    ("http-write-timeout", "0", Unread),
    ("influxql-max-select-buckets", "0", Unread),
    ("influxql-max-select-point", "0", Unread),
    ("influxql-max-select-series", "0", Unread),
    ("instance-id", "", Unread),
    ("log-level", "info", Unread),
    ("metrics-disabled", "false", Unread),
    ("nats-max-payload-bytes", "0", Unread),
    ("nats-port", "4222", Unread),
    ("no-tasks", "false", Unread),
    ("overwrite-pid-file", "false", Unread),
    ("pid-file", "", Unread),
    ("pprof-disabled", "false", Unread),
    ("query-concurrency", "1024", Unread),
    ("query-initial-memory-bytes", "0", Unread),
    ("query-max-memory-bytes", "0", Unread),
    ("query-memory-bytes", "0", Unread),
    ("query-queue-size", "1024", Unread),
    ("secret-store", "bolt", Unread),
    ("session-length", "60", Unread),
    ("session-renew-disabled", "false", Unread),
    ("storage-cache-max-memory-size", "1073741824", Unread),
    ("storage-cache-snapshot-memory-size", "26214400", Unread),
    ("storage-cache-snapshot-write-cold-duration", "10m", Unread),
    ("storage-compact-full-write-cold-duration", "4h", Unread),
    ("storage-compact-throughput-burst", "50331648", Unread),
    ("storage-max-concurrent-compactions", "0", Unread),
    ("storage-max-index-log-file-size", "1048576", Unread),
    ("storage-no-validate-field-size", "false", Unread),
    ("storage-retention-check-interval", "30m", Unread),
    ("storage-series-file-max-concurrent-snapshot-compactions", "0", Unread),
    ("storage-series-id-set-cache-size", "0", Unread),
    ("storage-shard-precreator-advance-period", "30m", Unread),
    ("storage-shard-precreator-check-interval", "10m", Unread),
    ("storage-tsm-use-madv-willneed", "false", Unread),
    ("storage-validate-keys", "false", Unread),
    ("storage-wal-flush-on-shutdown", "false", Unread),
    ("storage-wal-fsync-delay", "0", Unread),
    ("storage-wal-max-concurrent-writes", "0", Unread),
    ("storage-wal-max-write-delay", "10m", Unread),
    ("storage-write-timeout", "10s", Unread),
    ("store", "disk", Unread),
    ("strong-passwords", "false", Unread),
    ("template-file-urls-disabled", "false", Unread),
    ("testing-always-allow-setup", "false", Unread),
    ("tracing-type", "", Unread),
    ("ui-disabled", "false", Unread),
];

/// The variable of a setting.
#[must_use]
pub fn variable_name(setting: &str) -> String {
    format!(
        "{VARIABLE_PREFIX}{}",
        setting.replace('-', "_").to_ascii_uppercase()
    )
}

/// Returns true if a value asks for something that the node does not do. So does any value of an unknown setting.
#[must_use]
pub fn is_unmet(setting: &str, value: &str) -> bool {
    let known = SETTINGS.iter().find(|(name, ..)| *name == setting);
    known.is_none_or(|(_, default, effect)| *effect == Unread && !is_same_value(value, default))
}

fn is_same_value(value: &str, default: &str) -> bool {
    // `influx server-config` prints some durations in nanoseconds.
    let nanoseconds = |text: &str| match DurationSetting::from(text).positive() {
        Some(duration) => Some(duration.as_nanos()),
        None if text == "0s" => Some(0),
        None => text.parse().ok(),
    };
    value.eq_ignore_ascii_case(default)
        || nanoseconds(value).is_some_and(|ns| Some(ns) == nanoseconds(default))
}

/// A value that is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    pub value: String,
    /// The variable, or the key with its file.
    pub origin: String,
    pub is_from_file: bool,
}

/// The settings that are given, by their names.
pub(crate) type V2Settings = BTreeMap<String, Setting>;

pub(crate) fn from_variables(environment: &BTreeMap<String, String>) -> V2Settings {
    let variables = environment
        .iter()
        .filter(|(name, _)| *name != CONFIG_VARIABLE);
    let settings = variables.filter_map(|(variable, value)| {
        let name = variable
            .strip_prefix(VARIABLE_PREFIX)?
            .replace('_', "-")
            .to_ascii_lowercase();
        let setting = Setting {
            value: value.clone(),
            origin: variable.clone(),
            is_from_file: false,
        };
        Some((name, setting))
    });
    settings.collect()
}

/// Reads the file at `path`, or the first one in that directory. As in InfluxDB, it need not exist.
pub(crate) fn from_file(path: &Path) -> Result<V2Settings, String> {
    let candidates: Vec<PathBuf> = if path.is_dir() {
        FILE_NAMES.iter().map(|name| path.join(name)).collect()
    } else {
        vec![path.into()]
    };
    let Some(path) = candidates
        .iter()
        .find(|path| !matches!(path.try_exists(), Ok(false)))
    else {
        return Ok(V2Settings::new());
    };
    let text = influxdb_conf::read_text(path).map_err(|error| error.to_string());
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    let entries = text.and_then(|text| parse(&text, &extension.to_string_lossy()));
    let entries = entries.map_err(|cause| {
        format!(
            "{}: {cause}. It may name InfluxDB's files or ask for TLS, so repair or remove it",
            path.display()
        )
    })?;
    let settings = entries
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(key, value)| {
            let setting = Setting {
                value,
                origin: format!("{key} in {}", path.display()),
                is_from_file: true,
            };
            (key.to_ascii_lowercase(), setting)
        });
    Ok(settings.collect())
}

/// The keys at the top level, with their values as text. Errors quote nothing, since the file can hold a token.
fn parse(text: &str, extension: &str) -> Result<Vec<(String, String)>, String> {
    let invalid = |format: &str| format!("the file is not a table of settings in {format}");
    Ok(match extension {
        "json" => entries_as_text(serde_json::from_str(text).map_err(|_| invalid("JSON"))?),
        "toml" => {
            let table: toml::Table = text.parse().map_err(|_| invalid("TOML"))?;
            table
                .iter()
                .map(|(key, value)| (key.clone(), display_value(value)))
                .collect()
        }
        _ => {
            let options = serde_saphyr::options! {
                strict_booleans: true,
                // An id such as `123e456` is too large for a float, which must not stop the start.
                non_finite_float_policy: NonFiniteFloatPolicy::AsString,
                // The library would read `007` as 7.0.
                leading_zero_numbers_as_strings: true,
            };
            let documents: Vec<Map<String, Value>> =
                serde_saphyr::from_str_multiple_with_options(text, options)
                    .map_err(|_| invalid("YAML"))?;
            documents
                .into_iter()
                .take(1)
                .flat_map(entries_as_text)
                .collect()
        }
    })
}

fn entries_as_text(table: Map<String, Value>) -> Vec<(String, String)> {
    table
        .into_iter()
        .filter_map(|(key, value)| match value {
            Value::Null => None,
            // `influxd print-config` writes `feature-flags: {}`.
            Value::Object(members) if members.is_empty() => None,
            Value::String(text) => Some((key, text)),
            other => Some((key, other.to_string())),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn same_settings_are_read_from_every_format() {
        for (name, text) in [
            (
                "config.yml",
                "---\n# tls-cert: a\nBolt-Path: '/a b' # c\nhttp-bind-address: :9\ntls-key:\nnats-port: 1\n",
            ),
            (
                "config.yaml",
                "{bolt-path: /a b, http-bind-address: \":9\", nats-port: 1}",
            ),
            (
                "config.toml",
                "bolt-path = '/a b'\nhttp-bind-address = ':9'\ntls-key = ''\nnats-port = 1",
            ),
            (
                "config.json",
                "{\"bolt-path\":\n\"/a b\", \"http-bind-address\": \":9\", \"x\": null, \"nats-port\": 1}",
            ),
        ] {
            let directory = tempfile::tempdir().unwrap();
            assert_eq!(from_file(directory.path()), Ok(V2Settings::new()));
            fs::write(directory.path().join(name), text).unwrap();
            let settings = from_file(directory.path()).unwrap();
            let values: Vec<_> = settings
                .iter()
                .map(|(name, setting)| (&**name, &*setting.value))
                .collect();
            assert_eq!(
                values,
                [
                    (BOLT_PATH, "/a b"),
                    (BIND_ADDRESS, ":9"),
                    ("nats-port", "1")
                ],
                "{name}"
            );
            fs::write(directory.path().join(name), "[secret").unwrap();
            let error = from_file(&directory.path().join(name)).unwrap_err();
            assert!(error.contains(name) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn yaml_value_that_only_resembles_a_float_is_accepted() {
        let entries = parse("a: 007\ninstance-id: 123e456", "yaml").unwrap();

        assert_eq!(entries[0].1, "007");
        assert_eq!(entries[1].0, "instance-id");
    }

    #[test]
    fn only_a_default_of_an_unread_setting_is_met() {
        for value in ["3m0s", "180s", "180000000000"] {
            assert!(!is_unmet("http-idle-timeout", value), "{value}");
        }
        assert!(!is_unmet("http-read-timeout", "0s") && !is_unmet("reporting-disabled", "true"));
        assert!(
            is_unmet("http-idle-timeout", "1m")
                && is_unmet("store", "memory")
                && is_unmet("other", "0")
        );
    }
}
