//! Generates `docs/reference/configuration.md`: every key with its default and description.

use std::fmt::Write;

use proto::config::{ConfigSection, Replication, SyncQuorum};
use toml::{Table, Value};

use super::ignored_keys::ignored_keys;
use super::keys::Notifications;
use super::keys::{Compaction, Retention};
use super::{
    Auth, Cardinality, Chdb, Cluster, Collectd, Config, Console, ContinuousQueries, Flush,
    Graphite, HintedHandoff, Iceberg, Logging, Metrics, Query, RateLimit, S3, Server, Sql,
    StatementSummary, Storage, Subscriptions, Udp, Wal,
};

/// All sections, in the order of the documentation.
const SECTIONS: &[(&str, ConfigSection)] = &[
    ("server", Server::SECTION),
    ("storage", Storage::SECTION),
    ("storage.s3", S3::SECTION),
    ("wal", Wal::SECTION),
    ("flush", Flush::SECTION),
    ("compaction", Compaction::SECTION),
    ("retention", Retention::SECTION),
    ("write", super::Write::SECTION),
    ("udp", Udp::SECTION),
    ("graphite", Graphite::SECTION),
    ("collectd", Collectd::SECTION),
    ("subscriptions", Subscriptions::SECTION),
    ("notifications", Notifications::SECTION),
    ("query", Query::SECTION),
    ("sql", Sql::SECTION),
    ("chdb", Chdb::SECTION),
    ("iceberg", Iceberg::SECTION),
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

const INTRODUCTION: &str = "\
# Configuration

Settings come from four sources. Later ones take precedence:

1. the built-in defaults
2. [InfluxDB's settings](drop-in.md): first the file named by `INFLUXDB_CONFIG_PATH`, then
   InfluxDB's environment variables, such as `INFLUXDB_HTTP_AUTH_ENABLED=true`, and then
   [the settings that a takeover has written](drop-in.md#the-takeover)
3. the TOML file given with `--config`
4. environment variables. Each key has one: `HYPERBYTEDB__`, then the key in capitals with `__` for each dot, as in
   `HYPERBYTEDB__SERVER__BIND_ADDRESS` or `HYPERBYTEDB__STORAGE__S3__BUCKET`

A configuration file only needs the keys that differ from the defaults:

    [server]
    bind_address = \"0.0.0.0\"
    port = 9086

Unknown keys are errors. Each error names its key. The log and `config check` warn of
[obsolete keys](#obsolete-keys), of an S3 bucket without `storage.backend`, and of peers, a listener or a rate limit
without `enabled`. Other keys of a feature that is off may be ignored silently.

They also report a directory that begins with `~`, a `./node.toml` that `--config` does not name, and a variable that
spells a key with the wrong underscores, such as `HYPERBYTEDB_SERVER_PORT`. If such a variable asks for a protection
that the node would lack, as `HYPERBYTEDB_AUTH_ENABLED=true` does, the node does not start.
At the start, the log line that begins with
`configuration:` names the files and directories in use, and says whether authentication and TLS are on.

[`hyperbytedb config`](command-line.md) checks, shows and converts configurations.

If the name of a duration key does not end in a unit such as `_secs`, write the value as an InfluxQL duration: `90s`,
`30m` or `1d`.

Two further environment variables [trade memory for CPU time](../internals/decisions.md#huge-pages-only-under-load).
`MIMALLOC_ALLOW_THP=0` turns transparent huge pages off. The node then takes less memory after heavy work, but more CPU time.

With less than 2 GiB of memory, the node returns free memory at once, and uses no huge pages. `MIMALLOC_PURGE_DELAY=1000` makes it
behave as on a larger machine, which saves CPU time.

<!-- Generated from hyperbytedb/crates/base/config/src/keys.rs -->
";

/// The text of `docs/reference/configuration.md`.
#[must_use]
pub fn document() -> String {
    let defaults = Table::try_from(Config::default()).unwrap_or_default();
    let mut text = String::from(INTRODUCTION);
    for (name, section) in SECTIONS {
        // Writing to a string cannot fail.
        let _written = write!(
            text,
            "\n## {name}\n\n{}\n\n| Key | Default | Description |\n|---|---|---|\n",
            section.about.trim()
        );
        for key in section.keys {
            let path = format!("{name}.{}", key.name);
            let default = match format_default(&defaults, &path) {
                Some(_) if path == "auth.enabled" => "not set".to_string(),
                Some(default) => default,
                None => continue,
            };
            let lines: Vec<&str> = key.lines.iter().map(|line| line.trim()).collect();
            let description = lines.join(" ");
            let _written = writeln!(text, "| `{path}` | {default} | {description} |");
        }
    }

    text.push_str("\n## Obsolete keys\n\nThese are accepted so that existing files still load, but have no effect:\n\n");
    for key in ignored_keys() {
        let _written = writeln!(text, "- `{key}`");
    }
    text
}

/// Formats a default value for the documentation; `None` for a section.
fn format_default(defaults: &Table, path: &str) -> Option<String> {
    let (sections, key) = path.rsplit_once('.')?;
    let mut sections = sections.split('.');
    let section = sections.try_fold(defaults, |table, name| table.get(name)?.as_table())?;
    match section.get(key)? {
        Value::Table(map) => map.is_empty().then(|| "empty".to_string()),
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
    fn configuration_page_is_up_to_date() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../../docs/reference/configuration.md"
        );
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            return std::fs::write(path, document()).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap(), document());
    }

    fn collect_keys(table: &Table, prefix: &str, keys: &mut BTreeSet<String>) {
        for (key, value) in table {
            let path = format!("{prefix}{key}");
            match value {
                Value::Table(section) if !section.is_empty() => {
                    collect_keys(section, &format!("{path}."), keys)
                }
                _ => {
                    keys.insert(path);
                }
            }
        }
    }

    #[test]
    fn every_key_is_documented() {
        let mut keys = BTreeSet::new();
        let defaults = Table::try_from(Config::default()).unwrap();
        collect_keys(&defaults, "", &mut keys);
        keys.extend(ignored_keys().map(str::to_string));
        let document = document();
        let rows = document
            .lines()
            .filter_map(|line| line.strip_prefix("| `").or(line.strip_prefix("- `")));
        let documented: BTreeSet<String> = rows
            .filter_map(|row| Some(row.split_once('`')?.0.to_string()))
            .collect();
        assert_eq!(documented, keys);
    }

    #[test]
    fn each_description_is_a_sentence_that_gives_the_unit() {
        let units = [
            ("_secs", "econds"),
            ("_ms", "illiseconds"),
            ("_mb", "MiB"),
            ("_kb", "KiB"),
            ("_bytes", "ytes"),
        ];
        for (name, section) in SECTIONS {
            for key in section.keys {
                let (path, description) = (format!("{name}.{}", key.name), key.lines.concat());
                assert!(description.ends_with('.'), "{path}: {description}");
                assert!(!description.contains('|'), "{path}: {description}");
                let unit = units.iter().find(|(suffix, _)| path.ends_with(suffix));
                if let Some((_, unit)) = unit {
                    assert!(description.contains(unit), "{path}: {description}");
                }
            }
        }
    }
}
