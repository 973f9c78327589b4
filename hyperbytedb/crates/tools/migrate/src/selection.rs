//! Selects the databases, policies and time range to migrate, and maps source names to target names.

use std::collections::BTreeMap;

use chrono::{DateTime, SecondsFormat, Utc};
use clap::Args;
use client::output::CommandError;
use influxdb_files::Schema;
use influxql::{TIME_MAX, TIME_MIN};
use migration_protocol::MigrationStatus;
use storage::{ResourceId, TimeSpan};

use super::PROBE_DATABASE;
use super::arguments::option;

#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct MigrationSelection {
    /// Database to migrate; may be repeated (default: all except `_internal`). Naming a database that InfluxDB has
    /// dropped removes it from the node too.
    ///
    /// `OLD:NEW` gives the database another name on the node. For InfluxDB 2.x, `ID:NEW` renames the bucket with that
    /// id, and all other buckets are still migrated.
    #[arg(long = "db", visible_alias = "database", value_name = "NAME[:NEW]")]
    databases: Vec<String>,
    /// Migrate only this retention policy
    #[arg(long = "rp", visible_alias = "retention-policy", value_name = "POLICY")]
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
    /// True if `databases` only renames buckets, and so narrows nothing.
    #[arg(skip)]
    only_renames: bool,
    /// If set, exactly these databases are selected. Maps source names to target names.
    #[arg(skip)]
    exact_names: Option<BTreeMap<String, String>>,
    /// True if no database may be removed for being in `databases`, as when they come from a state file.
    #[arg(skip)]
    pub forbids_removals: bool,
}

/// What the final run covers.
#[derive(Debug)]
pub struct FinalSelection {
    /// The selections that together make up the run. There is at least one.
    pub parts: Vec<MigrationSelection>,
    pub notes: Vec<String>,
    /// Unselected databases of which earlier runs copied a part. It is not known which part.
    pub left_out: Vec<String>,
}

pub fn has_database(schema: &Schema, name: &str) -> bool {
    schema
        .databases
        .iter()
        .any(|database| database.name == name)
}

impl MigrationSelection {
    /// Selects exactly these databases or buckets, by source and target name. A name may contain a colon.
    pub fn for_restore(names: BTreeMap<String, String>, policy: Option<String>) -> Self {
        // These give each bucket a database of its own. An id has no colon, so they are not ambiguous.
        let bucket_renames = names
            .iter()
            .filter(|(source, target)| source != target && ResourceId::parse(source).is_some())
            .map(|(id, target)| format!("{id}:{target}"))
            .collect();

        Self {
            databases: bucket_renames,
            policy,
            exact_names: Some(names),
            ..Self::default()
        }
    }

    /// Selects as these values of `--db` do.
    pub fn from_databases(databases: &[&str]) -> Self {
        Self {
            databases: databases.iter().map(ToString::to_string).collect(),
            ..Self::default()
        }
    }

    /// The name of a database on the target node; `None` if it is not selected.
    pub fn target_name<'a>(&'a self, database: &'a str) -> Option<&'a str> {
        if let Some(names) = &self.exact_names {
            return names.get(database).map(String::as_str);
        }
        if self.databases.iter().any(|argument| argument == database) {
            return Some(database);
        }
        let given = self.renames().find(|(old, _)| *old == database);
        if given.is_some() || !(self.databases.is_empty() || self.only_renames) {
            return given.map(|(_, new)| new);
        }
        if database == PROBE_DATABASE {
            return None;
        }
        let earlier = self.earlier_names.get(database).map(String::as_str);
        earlier.or(system_databases::is_copied_by_default(database).then_some(database))
    }

    /// Returns true if this command line names all of a database, and its copy `target`.
    pub fn may_remove(&self, database: &str, target: &str) -> bool {
        if !self.allows_removals() {
            return false;
        }

        let is_named = self.databases.iter().any(|argument| argument == database);
        (is_named && database == target) || self.renames().any(|names| names == (database, target))
    }

    fn allows_removals(&self) -> bool {
        !(self.forbids_removals || self.only_renames || self.is_partial())
    }

    /// Returns true if these options would remove a database once InfluxDB has dropped it.
    pub fn may_remove_any(&self) -> bool {
        self.allows_removals() && !self.databases.is_empty()
    }

    fn renames(&self) -> impl Iterator<Item = (&str, &str)> {
        let arguments = self.databases.iter();
        let renames = arguments.filter_map(|argument| argument.split_once(':'));
        renames.filter(|(_, new)| !new.is_empty())
    }

    /// The ids and the new names in `--db ID:NEW`, if the source is an InfluxDB 2.x.
    pub fn bucket_renames(&self) -> impl Iterator<Item = (&str, &str)> {
        self.renames()
            .filter(|(old, _)| ResourceId::parse(old).is_some())
    }

    /// This selection, as it applies to an InfluxDB 2.x.
    pub fn for_buckets(&self) -> Self {
        Self {
            only_renames: self.bucket_renames().count() == self.databases.len(),
            ..self.clone()
        }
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

    /// Widens a resolved selection by the databases that earlier steps of the open migration have selected in full.
    pub fn widen(&self, schema: &Schema, status: &MigrationStatus) -> FinalSelection {
        let mut notes = Vec::new();
        let mut left_out = Vec::new();
        // Whether only a part of each database is selected, by source and target name.
        let mut databases = BTreeMap::new();
        let linked = status.linked_databases();
        for (source, target, database) in linked.filter(|(source, ..)| *source != PROBE_DATABASE) {
            let is_selected = self.target_name(source) == Some(target);
            if !has_database(schema, source) {
                // Nothing of it can be left out. The run says what becomes of it.
                databases.insert((source, target), false);
            } else if database.was_fully_selected {
                if !is_selected || self.is_partial() {
                    notes.push(format!(
                        "all of {source:?} is included, as in an earlier step"
                    ));
                }
                databases.insert((source, target), false);
            } else if is_selected {
                databases.insert((source, target), self.is_partial());
            } else if !database.is_dropped_by_client {
                left_out.push(source.to_string());
            }
        }

        for source in schema
            .databases
            .iter()
            .map(|database| database.name.as_str())
        {
            if let Some(target) = self.target_name(source) {
                databases
                    .entry((source, target))
                    .or_insert(self.is_partial());
            } else if !self.earlier_names.contains_key(source)
                && Self::default().target_name(source).is_some()
            {
                notes.push(format!("{source:?} is not selected, and not migrated"));
            }
        }

        let mut groups: Vec<(bool, BTreeMap<String, String>)> = vec![(false, BTreeMap::new())];
        for ((source, target), is_partial) in databases {
            if is_partial {
                notes.push(format!(
                    "only the selected policies and time range of {source:?} are migrated"
                ));
            }
            // A database that is copied under two names needs two selections.
            let group = groups
                .iter_mut()
                .find(|(other, names)| *other == is_partial && !names.contains_key(source));
            let names = (source.to_string(), target.to_string());
            match group {
                Some((_, group)) => group.extend([names]),
                None => groups.push((is_partial, BTreeMap::from([names]))),
            }
        }
        if groups.len() > 1 {
            groups.retain(|(_, names)| !names.is_empty());
        }

        let whole = Self {
            databases: self.databases.clone(),
            forbids_removals: !self.allows_removals(),
            ..Self::default()
        };
        let parts = groups.into_iter().map(|(is_partial, names)| Self {
            exact_names: Some(names),
            ..if is_partial {
                self.clone()
            } else {
                whole.clone()
            }
        });
        FinalSelection {
            parts: parts.collect(),
            notes,
            left_out,
        }
    }

    /// The options that make this selection.
    pub fn arguments(&self) -> Vec<String> {
        let databases = self.databases.iter().map(|name| option("db", name));
        let policy = self.policy.iter().map(|name| option("rp", name));
        let times = [("start", self.start), ("end", self.end)];
        let times = times.into_iter().filter_map(|(name, time)| {
            Some(option(
                name,
                &time?.to_rfc3339_opts(SecondsFormat::AutoSi, true),
            ))
        });
        databases.chain(policy).chain(times).collect()
    }

    /// Returns true if only some policies or times are selected.
    pub fn is_partial(&self) -> bool {
        self.policy.is_some() || self.has_time_range()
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
mod tests {
    use super::*;

    #[test]
    fn copy_may_be_removed_only_under_the_name_that_is_given() {
        let selection = MigrationSelection::from_databases(&["a", "b:c"]);
        assert!(selection.may_remove("a", "a"));
        assert!(selection.may_remove("b", "c"));
        assert!(!selection.may_remove("a", "other"));
        assert!(!selection.may_remove("b", "b"));
        assert!(!MigrationSelection::default().may_remove("a", "a"));

        let rename = MigrationSelection::from_databases(&["00000000000000b4:c"]).for_buckets();
        assert!(!rename.may_remove("00000000000000b4", "c"));
    }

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
