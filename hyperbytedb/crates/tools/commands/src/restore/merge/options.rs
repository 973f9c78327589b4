//! The options of a merge, and the points that they select. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::DateTime;
use clap::Args;
use client::output::{CommandError, shell_quote};
use plumbing::shell::shell_flag;
use points::calendar::rfc3339;
use points::{TagSet, TimeSpan};
use storage::backup::{Manifest, ManifestTable};
use storage::{Database, FileEntry, Policy};

use crate::restore::RestoreCommand;

/// A source may have thousands of measurements.
const MAX_LISTED_NAMES: usize = 50;

/// The options of `restore` that only a merge has.
#[derive(Debug, Clone, Default, Args)]
pub struct MergeOptions {
    /// With `--merge`: store the missing values. Without this flag, the command only lists them
    #[arg(long, requires = "merge")]
    pub apply: bool,
    /// With `--merge`: take only this retention policy
    #[arg(
        long = "rp",
        visible_alias = "retention-policy",
        value_name = "POLICY",
        requires = "merge"
    )]
    policy: Option<String>,
    /// With `--merge`: take only this measurement, by its name in the source
    #[arg(long, requires = "merge")]
    measurement: Option<String>,
    /// With `--merge`: take only the series that have this tag.
    ///
    /// You can repeat the option. A series must then match all keys, each with any of the values given for that key.
    /// An empty value selects the series that lack the tag.
    #[arg(long = "tag", value_name = "KEY=VALUE", value_parser = parse_tag, requires = "merge")]
    tags: Vec<(String, String)>,
    /// With `--merge`: start time, inclusive, in RFC 3339 format
    #[arg(long, value_parser = parse_time, requires = "merge")]
    start: Option<i64>,
    /// With `--merge`: end time, inclusive, in RFC 3339 format
    #[arg(long, value_parser = parse_time, requires = "merge")]
    end: Option<i64>,
    /// With `--merge` from old directories: their WAL, if it is not the folder `wal` in `--from`
    #[arg(
        long,
        value_name = "DIR",
        requires = "merge",
        conflicts_with = "manifest"
    )]
    pub wal_dir: Option<PathBuf>,
    /// With `--merge` from old directories: their catalog, if it is not the folder `meta` in `--from`
    #[arg(
        long,
        value_name = "DIR",
        requires = "merge",
        conflicts_with = "manifest"
    )]
    pub meta_dir: Option<PathBuf>,
    /// With `--merge` from a data directory: read only its `.kept` and `.untrusted` files. Its node may be running
    #[arg(long, requires = "merge", conflicts_with_all = ["manifest", "wal_dir", "meta_dir"])]
    pub set_aside: bool,
    /// Set if the source is a takeover's first copy, and the node has just been filled from the same InfluxDB. The source's
    /// dashboards and its longer durations then apply.
    #[arg(skip)]
    pub is_earlier_copy: bool,
}

fn parse_tag(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .filter(|(key, _)| !key.is_empty())
        .map(|(key, value)| (key.to_string(), value.to_string()))
        .ok_or("write the tag as KEY=VALUE")
}

fn parse_time(text: &str) -> Result<i64, &'static str> {
    DateTime::parse_from_rfc3339(text)
        .ok()
        .and_then(|time| time.timestamp_nanos_opt())
        .ok_or("write the time in RFC 3339 format, such as 2026-01-31T08:00:00Z")
}

impl MergeOptions {
    pub fn for_earlier_copy() -> Self {
        Self {
            apply: true,
            is_earlier_copy: true,
            ..Self::default()
        }
    }

    /// Fails if an option for old directories would be ignored.
    pub(super) fn check_fit_for_backup(&self, location: &str) -> Result<(), CommandError> {
        if self.wal_dir.is_none() && self.meta_dir.is_none() && !self.set_aside {
            return Ok(());
        }

        Err(format!(
            "{location} has backups, but --wal-dir, --meta-dir and --set-aside are for a node's old directories: leave \
             them out, or name those directories with --from"
        )
        .into())
    }
}

/// The options with which another merge takes the same points to the same node, each with a space before it.
pub(super) fn repeated_arguments(command: &RestoreCommand) -> String {
    let options = &command.merge_options;
    let values = [
        ("db", command.database.clone()),
        ("as", command.name.clone()),
        ("rp", options.policy.clone()),
        ("measurement", options.measurement.clone()),
        ("start", options.start.map(rfc3339)),
        ("end", options.end.map(rfc3339)),
        ("url", Some(command.connection.redacted_url())),
    ];
    let tags = options
        .tags
        .iter()
        .map(|(key, value)| ("tag", Some(format!("{key}={value}"))));
    let login = command.connection.login_arguments();

    values
        .into_iter()
        .chain(tags)
        .filter_map(|(flag, value)| Some(shell_flag(flag, &value?)))
        .chain(login.iter().map(|argument| shell_quote(argument)))
        .flat_map(|argument| [" ".to_string(), argument])
        .collect()
}

/// The points of a source that a merge takes, by their names there.
pub(super) struct Selection {
    database: Option<String>,
    policy: Option<String>,
    measurement: Option<String>,
    /// The accepted values of each tag key.
    pub tags: BTreeMap<String, BTreeSet<String>>,
    pub time: TimeSpan,
}

impl Selection {
    pub fn new(command: &RestoreCommand) -> Result<Self, CommandError> {
        let options = &command.merge_options;
        let time = TimeSpan::new(
            options.start.unwrap_or(i64::MIN),
            options.end.unwrap_or(i64::MAX),
        );
        if time.is_empty() {
            return Err("--start is after --end".into());
        }

        let mut tags: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (key, value) in &options.tags {
            tags.entry(key.clone()).or_default().insert(value.clone());
        }

        Ok(Self {
            database: command.database.clone(),
            policy: options.policy.clone(),
            measurement: options.measurement.clone(),
            tags,
            time,
        })
    }

    pub fn of_time(time: TimeSpan) -> Self {
        Self {
            database: None,
            policy: None,
            measurement: None,
            tags: BTreeMap::new(),
            time,
        }
    }

    pub fn has_series(&self, series: &TagSet) -> bool {
        self.tags
            .iter()
            .all(|(key, values)| values.contains(series.get(key).unwrap_or_default()))
    }

    /// The selected databases of a source, each with only its selected policies.
    ///
    /// # Errors
    /// When the source lacks the database or the policy that an option names.
    pub fn databases(&self, manifest: &Manifest) -> Result<Vec<SelectedDatabase>, CommandError> {
        let named: Vec<&Database> = manifest
            .databases
            .iter()
            .filter(|database| self.has_database(database))
            .collect();
        if let Some(name) = &self.database
            && named.is_empty()
        {
            let names = manifest
                .databases
                .iter()
                .map(|database| database.name.as_str());
            return Err(not_in_source("database", name, names));
        }

        let policies = named.iter().flat_map(|database| &database.policies);
        if let Some(name) = &self.policy
            && !policies.clone().any(|policy| policy.name == *name)
        {
            let names = policies.map(|policy| policy.name.as_str());
            return Err(not_in_source("retention policy", name, names));
        }

        let selected = named
            .into_iter()
            .map(|database| self.select_policies(database, manifest))
            .filter(|selected| !selected.policies.is_empty());
        Ok(selected.collect())
    }

    /// Fails if no manifest has the measurement that an option names, in the selected databases and policies.
    pub fn check_measurement<'a>(
        &self,
        manifests: impl IntoIterator<Item = &'a Manifest>,
    ) -> Result<(), CommandError> {
        let Some(name) = &self.measurement else {
            return Ok(());
        };

        let names: BTreeSet<&str> = manifests
            .into_iter()
            .flat_map(|manifest| self.measurements(manifest))
            .collect();
        if names.contains(name.as_str()) {
            return Ok(());
        }
        Err(not_in_source("measurement", name, names.into_iter()))
    }

    fn measurements<'a>(&self, manifest: &'a Manifest) -> Vec<&'a str> {
        let mut names = Vec::new();
        for database in manifest.databases.iter().filter(|it| self.has_database(it)) {
            let tables = manifest.tables.iter().filter(|table| {
                table.name.database == database.stored_name()
                    && is_selected(self.policy.as_deref(), &table.name.policy)
            });
            names.extend(
                tables.map(|table| database.measurement_names.current(&table.name.measurement)),
            );
        }
        names
    }

    /// Whoever asks for a measurement, a tag or a time does not want other policies to be created.
    fn select_policies(&self, database: &Database, manifest: &Manifest) -> SelectedDatabase {
        let takes_whole_policies =
            self.measurement.is_none() && self.tags.is_empty() && self.time == TimeSpan::ALL;
        let has_points = |policy: &str| {
            manifest
                .tables
                .iter()
                .any(|table| table.name.policy == policy && self.has_table(database, table))
        };

        let policies = database
            .policies
            .iter()
            .filter(|policy| is_selected(self.policy.as_deref(), &policy.name))
            .filter(|policy| takes_whole_policies || has_points(&policy.name))
            .cloned();
        SelectedDatabase {
            policies: policies.collect(),
            source: database.clone(),
        }
    }

    /// Removes the files that have no selected points, so that they are not fetched.
    pub fn narrow(&self, manifest: &mut Manifest) {
        let databases = &manifest.databases;
        manifest.tables.retain(|table| {
            databases
                .iter()
                .any(|database| self.has_database(database) && self.has_table(database, table))
        });
        self.narrow_to_time(manifest);
    }

    pub fn narrow_to_time(&self, manifest: &mut Manifest) {
        for table in &mut manifest.tables {
            table
                .files
                .retain(|file| file.time_span().overlaps(self.time));
        }
    }

    fn has_database(&self, database: &Database) -> bool {
        match &self.database {
            Some(name) => database.name == *name,
            None => system_databases::is_copied_by_default(&database.name),
        }
    }

    fn has_table(&self, database: &Database, table: &ManifestTable) -> bool {
        let measurement = database.measurement_names.current(&table.name.measurement);
        let mut spans = table.files.iter().map(FileEntry::time_span);

        table.name.database == database.stored_name()
            && is_selected(self.policy.as_deref(), &table.name.policy)
            && is_selected(self.measurement.as_deref(), measurement)
            && spans.any(|span| span.overlaps(self.time))
    }
}

/// A database of the source.
pub(super) struct SelectedDatabase {
    pub source: Database,
    /// Those of its policies that the merge takes.
    pub policies: Vec<Policy>,
}

fn is_selected(option: Option<&str>, name: &str) -> bool {
    option.is_none_or(|selected| selected == name)
}

fn not_in_source<'a>(kind: &str, name: &str, names: impl Iterator<Item = &'a str>) -> CommandError {
    format!(
        "the source has no {kind} {name:?}{}",
        describe_choice(names)
    )
    .into()
}

/// The end of a sentence that says that the source lacks a name. `names` are those that it has.
pub(super) fn describe_choice<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: BTreeSet<&str> = names.collect();
    let listed: Vec<&str> = names.iter().copied().take(MAX_LISTED_NAMES).collect();
    match names.len() - listed.len() {
        0 if listed.is_empty() => ", and no other either".to_string(),
        0 => format!(": choose one of {listed:?}"),
        more => format!(": choose one of {listed:?} and {more} more"),
    }
}
