//! Generates `docs/configuration.md`: every key with its default, description and environment variable.

use std::fmt::Write;

use proto::config::{Replication, Section, SyncQuorum};
use toml::{Table, Value};

use super::keys::{Compaction, Retention};
use super::{
    Auth, Cardinality, Chdb, Cluster, Config, Console, ContinuousQueries, ENV_PREFIX, Flush,
    HintedHandoff, Logging, Metrics, Query, RateLimit, S3, Server, StatementSummary, Storage,
    Subscriptions, Udp, Wal,
};

/// All sections, in the order of the documentation.
const SECTIONS: &[(&str, Section)] = &[
    ("server", Server::SECTION),
    ("storage", Storage::SECTION),
    ("storage.s3", S3::SECTION),
    ("wal", Wal::SECTION),
    ("flush", Flush::SECTION),
    ("compaction", Compaction::SECTION),
    ("retention", Retention::SECTION),
    ("write", super::Write::SECTION),
    ("udp", Udp::SECTION),
    ("subscriptions", Subscriptions::SECTION),
    ("query", Query::SECTION),
    ("chdb", Chdb::SECTION),
    ("continuous_queries", ContinuousQueries::SECTION),
    ("cardinality", Cardinality::SECTION),
    ("rate_limit", RateLimit::SECTION),
    ("auth", Auth::SECTION),
    ("console", Console::SECTION),
    ("cluster", Cluster::SECTION),
    ("cluster.replication", Replication::SECTION),
    ("cluster.replication.sync_quorum", SyncQuorum::SECTION),
    ("hinted_handoff", HintedHandoff::SECTION),
    ("metrics", Metrics::SECTION),
    ("statement_summary", StatementSummary::SECTION),
    ("logging", Logging::SECTION),
];

const HEAD: &str = "\
# Configuration

Settings come from four sources. Later ones take precedence:

1. the built-in defaults
2. [InfluxDB's settings](install.md#in-place-of-influxdb): the file in `INFLUXDB_CONFIG_PATH`, then its variables
   (`INFLUXDB_HTTP_AUTH_ENABLED=true`)
3. the TOML file given with `--config`
4. the environment variables listed on this page

A configuration file only needs the keys that differ from the defaults:

    [server]
    bind_address = \"0.0.0.0\"
    port = 9086

Unknown keys are errors. All errors are reported at once, each with its key. Keys that are set but have no effect are
reported in the log and by `config check`.

- `hyperbytedb config check` checks a configuration.
- `hyperbytedb config show --changed` prints the settings that differ from the defaults.
- `hyperbytedb config convert influxdb.conf` converts an InfluxDB configuration file.

Durations without a unit in the key's name are written as in InfluxQL: `90s`, `30m`, `1d`.

This page is generated from `hyperbytedb/crates/config/src/keys.rs`. A test checks that it is up to date.
";

/// The text of `docs/configuration.md`.
#[must_use]
pub fn document() -> String {
    let defaults = Table::try_from(Config::default()).unwrap_or_default();
    let mut text = String::from(HEAD);
    for (name, section) in SECTIONS {
        // Writing to a string cannot fail.
        let _written = write!(
            text,
            "\n## {name}\n\n{}\n\n| Key | Default | Description | Variable |\n|---|---|---|---|\n",
            section.about.trim()
        );
        for key in section.keys {
            let path = format!("{name}.{}", key.name);
            let Some(default) = default_of(&defaults, &path) else {
                continue;
            };
            let lines: Vec<&str> = key.lines.iter().map(|line| line.trim()).collect();
            let meaning = lines.join(" ");
            let variable = variable_of(&path);
            let _written = writeln!(text, "| `{path}` | {default} | {meaning} | `{variable}` |");
        }
    }
    text
}

/// The environment variable that sets a key.
fn variable_of(path: &str) -> String {
    format!("{ENV_PREFIX}{}", path.replace('.', "__").to_uppercase())
}

/// A default as the documentation shows it; `None` for a section.
fn default_of(defaults: &Table, path: &str) -> Option<String> {
    let (sections, key) = path.rsplit_once('.')?;
    let mut sections = sections.split('.');
    let section = sections.try_fold(defaults, |table, name| table.get(name)?.as_table())?;
    match section.get(key)? {
        Value::Table(_) => None,
        Value::String(text) if text.is_empty() => Some("empty".to_string()),
        Value::String(text) => Some(format!("`{text}`")),
        value => Some(format!("`{value}`")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// `HYPERBYTEDB_WRITE_DOCS=1 cargo test --release --workspace` regenerates the page.
    #[test]
    fn the_documentation_is_that_of_the_keys() {
        let place = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/configuration.md"
        );
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            return std::fs::write(place, document()).unwrap();
        }
        assert_eq!(std::fs::read_to_string(place).unwrap(), document());
    }

    fn keys_below(table: &Table, before: &str, found: &mut BTreeSet<String>) {
        for (key, value) in table {
            let path = format!("{before}{key}");
            match value {
                Value::Table(inner) => keys_below(inner, &format!("{path}."), found),
                _ => {
                    found.insert(path);
                }
            }
        }
    }

    #[test]
    fn every_key_is_documented() {
        let mut keys = BTreeSet::new();
        let defaults = Table::try_from(Config::default()).unwrap();
        keys_below(&defaults, "", &mut keys);
        let document = document();
        let rows = document.lines().filter_map(|line| line.strip_prefix("| `"));
        let documented: BTreeSet<String> = rows
            .filter_map(|row| Some(row.split_once('`')?.0.to_string()))
            .collect();
        assert_eq!(documented, keys);
    }

    #[test]
    fn what_is_said_of_a_key_fits_its_name() {
        let idle: Vec<&str> = super::super::later::WITHOUT_EFFECT
            .iter()
            .chain(proto::config::WITHOUT_EFFECT)
            .copied()
            .collect();
        let units = [
            ("_secs", "econds"),
            ("_ms", "illiseconds"),
            ("_mb", "MiB"),
            ("_kb", "KiB"),
            ("_bytes", "ytes"),
        ];
        for (name, section) in SECTIONS {
            for key in section.keys {
                let (path, meaning) = (format!("{name}.{}", key.name), key.lines.concat());
                assert!(meaning.ends_with('.'), "{path}: {meaning}");
                assert!(!meaning.contains('|'), "{path}: {meaning}");
                let is_idle = meaning.trim().starts_with("No effect");
                assert_eq!(is_idle, idle.contains(&path.as_str()), "{path}");
                let unit = units.iter().find(|(end, _)| path.ends_with(end));
                if let Some((_, unit)) = unit
                    && !is_idle
                {
                    assert!(meaning.contains(unit), "{path}: {meaning}");
                }
            }
        }
    }
}
