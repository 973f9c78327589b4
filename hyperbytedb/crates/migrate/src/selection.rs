//! Selects the databases, policies and time range to migrate, and maps source names to target names.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use clap::Args;
use client::output::CommandError;
use influxdb_files::Schema;
use influxql::{TIME_MAX, TIME_MIN};
use migration_protocol::MigrationStatus;
use storage::TimeSpan;

use super::PROBE_DATABASE;

/// The database in which InfluxDB keeps its own metrics.
const INTERNAL_DATABASE: &str = "_internal";

#[derive(Debug, Clone, Args)]
pub struct MigrationSelection {
    /// Database to migrate; may be repeated. `OLD:NEW` renames it (default: all except `_internal`)
    #[arg(long = "db", visible_alias = "database", value_name = "NAME[:NEW]")]
    databases: Vec<String>,
    /// Migrate only this retention policy
    #[arg(
        long = "rp",
        visible_alias = "retention-policy",
        alias = "retention",
        value_name = "POLICY"
    )]
    pub policy: Option<String>,
    /// Start time of the points, inclusive, in RFC 3339 format
    #[arg(long)]
    start: Option<DateTime<Utc>>,
    /// End time of the points, inclusive, in RFC 3339 format
    #[arg(long)]
    end: Option<DateTime<Utc>>,
    /// The target names that earlier runs used, by source name.
    #[arg(skip)]
    earlier_names: BTreeMap<String, String>,
}

impl MigrationSelection {
    /// The name of a database on the target node; `None` if it is not selected.
    pub fn target_name<'a>(&'a self, database: &'a str) -> Option<&'a str> {
        if self.databases.is_empty() {
            let earlier = self.earlier_names.get(database).map(String::as_str);
            let name = earlier.or((database != INTERNAL_DATABASE).then_some(database));
            return name.filter(|_| database != PROBE_DATABASE);
        }
        if self.databases.iter().any(|argument| argument == database) {
            return Some(database);
        }
        let mut renamed = self
            .databases
            .iter()
            .filter_map(|argument| argument.split_once(':'));
        renamed.find_map(|(old, new)| (old == database && !new.is_empty()).then_some(new))
    }

    /// Applies the renames of earlier runs, and validates the selection against the source.
    ///
    /// # Errors
    /// When the selection matches nothing, or two databases would get the same name.
    pub fn resolve(&self, schema: &Schema, status: &MigrationStatus) -> Result<Self, CommandError> {
        let earlier = status.databases.iter();
        let earlier = earlier
            .filter_map(|(name, database)| Some((database.source_name.clone()?, name.clone())));
        let selection = Self {
            earlier_names: earlier.collect(),
            ..self.clone()
        };
        let names: Vec<&str> = schema
            .databases
            .iter()
            .map(|database| database.name.as_str())
            .collect();
        // A database that InfluxDB has dropped can still be selected, so that it is dropped on the node too.
        let copied = selection.earlier_names.keys().filter(|_| status.is_open());
        let valid_names: Vec<&str> = names
            .iter()
            .copied()
            .chain(copied.map(String::as_str))
            .collect();
        if let Some(unknown) = self.unknown_databases(&valid_names).first() {
            return Err(format!(
                "InfluxDB has no database {unknown}; it has: {}",
                names.join(", ")
            )
            .into());
        }
        let mut targets: Vec<&str> = names
            .iter()
            .filter_map(|name| selection.target_name(name))
            .collect();
        targets.sort_unstable();
        if let Some(pair) = targets.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!(
                "two databases would both be named {}: rename one with --db OLD:NEW",
                pair[0]
            )
            .into());
        }
        let selected = schema
            .databases
            .iter()
            .filter(|database| selection.target_name(&database.name).is_some());
        let mut policies = selected.flat_map(|database| &database.policies);
        if let Some(policy) = self
            .policy
            .as_ref()
            .filter(|name| !policies.any(|policy| policy.name == **name))
        {
            return Err(format!(
                "no selected InfluxDB database has a retention policy {policy}: check --rp"
            )
            .into());
        }
        if self.time_range().is_empty() {
            return Err("--start is after --end".into());
        }
        Ok(selection)
    }

    /// Returns true if `--start` or `--end` is set.
    pub fn has_time_range(&self) -> bool {
        self.start.is_some() || self.end.is_some()
    }

    /// The `--db` arguments that match none of `databases`.
    fn unknown_databases<'a>(&'a self, databases: &[&str]) -> Vec<&'a str> {
        let exists = |argument: &&str| {
            let old = argument.split_once(':').map_or(*argument, |(old, _)| old);
            databases.contains(argument) || databases.contains(&old)
        };
        let arguments = self.databases.iter().map(String::as_str);
        arguments.filter(|argument| !exists(argument)).collect()
    }

    pub fn includes_policy(&self, policy: &str) -> bool {
        self.policy
            .as_deref()
            .is_none_or(|selected| selected == policy)
    }

    /// The first and the last time, in nanoseconds since 1970.
    pub fn time_range(&self) -> TimeSpan {
        let nanoseconds = |time: Option<DateTime<Utc>>, default: i64| {
            time.map_or(default, |time| {
                let clamped = if time.timestamp() < 0 {
                    TIME_MIN
                } else {
                    TIME_MAX
                };
                time.timestamp_nanos_opt().unwrap_or(clamped)
            })
        };
        TimeSpan::new(
            nanoseconds(self.start, TIME_MIN),
            nanoseconds(self.end, TIME_MAX),
        )
    }
}

#[cfg(test)]
impl MigrationSelection {
    /// Builds a selection from `--db` arguments.
    pub fn from_databases(databases: &[&str]) -> Self {
        Self {
            databases: databases.iter().map(ToString::to_string).collect(),
            policy: None,
            start: None,
            end: None,
            earlier_names: BTreeMap::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_rename_allows_colon_in_name() {
        assert_eq!(
            MigrationSelection::from_databases(&[]).target_name("a"),
            Some("a")
        );
        assert_eq!(
            MigrationSelection::from_databases(&[]).target_name("_internal"),
            None
        );
        let selection = MigrationSelection::from_databases(&["_internal", "a:b", "c:d"]);
        assert_eq!(selection.target_name("_internal"), Some("_internal"));
        assert_eq!(selection.target_name("a"), Some("b"));
        assert_eq!(selection.target_name("c:d"), Some("c:d"));
        assert_eq!(selection.target_name("b"), None);
        assert_eq!(selection.unknown_databases(&["a", "c:d"]), ["_internal"]);
    }
}
