//! One run over all selected tables: those that the node has, and those that only the location still has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use file_store::{CaseConflicts, FileStore};

use crate::catalog::{DatabaseIndex, list_directories, read_index, update_index};
use crate::commit::Location;
use crate::layout::{TableDirectory, encode_name};
use crate::retention::is_same_database;
use crate::source::{NodeListing, Source, TableName};
use crate::table::{export_table, may_take_over_from_peer};
use crate::{IcebergError, Result};

/// During a long run, finished tables appear in the catalog this often.
const INDEX_INTERVAL: Duration = Duration::from_secs(30);

/// What to export.
#[derive(Debug, Clone, Default)]
pub struct ExportOptions {
    /// Empty for all databases but `_internal` and `_dashboards`.
    pub databases: Vec<String>,
    pub policy: Option<String>,
    pub measurement: Option<String>,
    /// How long replaced snapshots and their files stay.
    pub keep: Duration,
    /// Makes the node the owner of the tables of its databases, even if it does not continue their history.
    pub take_over: bool,
    /// Set if [`may_follow_peer`] has returned false. A table that another member has written since then fails.
    pub expects_no_peer: bool,
}

/// What a run has done.
#[derive(Debug, Default)]
pub struct ExportReport {
    /// The tables that have points and are up to date.
    pub tables: u64,
    /// The tables that got a new snapshot, which may be empty.
    pub changed_tables: u64,
    /// The number of new data files.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// The number of data files that have left their tables without a replacement, because their days have no points left.
    pub removed_files: u64,
    pub failures: Vec<TableFailure>,
    pub warnings: Vec<String>,
}

/// A table that may not be up to date.
#[derive(Debug)]
pub struct TableFailure {
    /// Its directory below the location.
    pub table: String,
    pub error: IcebergError,
}

/// The selected tables, each with its name if the node has it.
type Selection = BTreeMap<TableDirectory, Option<TableName>>;

/// Brings the selected tables up to date. A table that fails does not stop the others, and is listed in the report.
///
/// # Errors
/// When the node or the location is unavailable, or the options select nothing that exists.
pub fn export(
    source: &mut dyn Source,
    store: &FileStore,
    options: &ExportOptions,
) -> Result<ExportReport> {
    let node = source.list()?;
    export_listed(source, &node, store, options)
}

/// Like [`export`], for a caller that has the result of [`Source::list`].
///
/// # Errors
/// See [`export`].
pub fn export_listed(
    source: &mut dyn Source,
    node: &NodeListing,
    store: &FileStore,
    options: &ExportOptions,
) -> Result<ExportReport> {
    let mut report = ExportReport::default();
    let selection = select_tables(node, store, options, &mut report)?;
    check_names(node, &selection, options, &mut report)?;

    let conflicts = CaseConflicts::find(store, selection.keys().map(|table| table.key("")))?;
    let mut tables = Vec::new();
    for (directory, name) in selection {
        match conflicts.check(&directory.key("")) {
            Ok(()) => tables.push((directory, name)),
            Err(error) => report.add_failure(directory.prefix(), error.into())?,
        }
    }

    // After a rename, write the points under the new name before removing them under the old one.
    tables.sort_by_key(|(_, name)| name.is_none());
    let location = Location::new(store);
    for database in tables.chunk_by(|(a, _), (b, _)| a.database == b.database) {
        export_database(source, &location, database, options, &mut report)?;
    }
    Ok(report)
}

/// Returns true if another member of the node's cluster may have been the last to write a selected table. An export would
/// then remove the points that have yet to reach the node. Changes nothing.
///
/// # Errors
/// When the node or the location is unavailable.
pub fn may_follow_peer(
    source: &mut dyn Source,
    node: &NodeListing,
    store: &FileStore,
    options: &ExportOptions,
) -> Result<bool> {
    let location = Location::new(store);
    for (directory, name) in select_tables(node, store, options, &mut ExportReport::default())? {
        match may_take_over_from_peer(source, &location, &directory, name.as_ref()) {
            Err(error) if error.ends_run() => return Err(error),
            // The export reports these errors, and leaves the table alone.
            Ok(false)
            | Err(
                IcebergError::ForeignTable
                | IcebergError::NewerFormat(_)
                | IcebergError::Corrupt { .. },
            ) => {}
            // Any other error may have passed by then.
            Ok(true) | Err(_) => return Ok(true),
        }
    }
    Ok(false)
}

fn export_database(
    source: &mut dyn Source,
    location: &Location<'_>,
    tables: &[(TableDirectory, Option<TableName>)],
    options: &ExportOptions,
    report: &mut ExportReport,
) -> Result<()> {
    let mut changes = Vec::new();
    let mut last_update = Instant::now();
    for (index, (directory, name)) in tables.iter().enumerate() {
        match export_table(source, location, directory, name.as_ref(), options, report) {
            Ok(entry) => changes.push((directory.clone(), entry)),
            Err(error) => report.add_failure(directory.prefix(), error)?,
        }
        if index + 1 == tables.len() || last_update.elapsed() > INDEX_INTERVAL {
            let changes = std::mem::take(&mut changes);
            if let Err(error) = update_index(location.store, &directory.database, changes) {
                report.add_failure(directory.database.clone(), error)?;
            }
            last_update = Instant::now();
        }
    }
    Ok(())
}

impl ExportReport {
    /// Returns the error instead if it ends the run.
    fn add_failure(&mut self, table: String, error: IcebergError) -> Result<()> {
        if error.ends_run() {
            return Err(error);
        }
        self.failures.push(TableFailure { table, error });
        Ok(())
    }
}

impl ExportOptions {
    /// `directory` is an encoded name.
    fn selects_database(&self, directory: &str) -> bool {
        if self.databases.is_empty() {
            return system_databases::ALL
                .iter()
                .all(|name| encode_name(name) != directory);
        }
        let mut names = self.databases.iter();
        names.any(|name| encode_name(name) == directory)
    }

    fn selects_policy_and_measurement(&self, directory: &TableDirectory) -> bool {
        let matches = |filter: &Option<String>, encoded: &str| {
            (filter.as_ref()).is_none_or(|name| encode_name(name) == encoded)
        };
        matches(&self.policy, &directory.policy)
            && matches(&self.measurement, &directory.measurement)
    }
}

fn select_tables(
    node: &NodeListing,
    store: &FileStore,
    options: &ExportOptions,
    report: &mut ExportReport,
) -> Result<Selection> {
    let mut selected_databases = node.databases.clone();
    selected_databases.retain(|database| options.selects_database(&encode_name(&database.name)));

    let mut selection = Selection::new();
    let mut skipped = BTreeSet::new();
    for database in list_directories(store, "")? {
        let mut index = match read_index(store, &database) {
            Err(IcebergError::CorruptIndex { .. }) => DatabaseIndex::new(),
            result => result?,
        };
        if options.selects_database(&database) {
            if let Err(error) = check_not_renamed(node, &index, options) {
                report.add_failure(database.clone(), error)?;
                skipped.insert(database);
                continue;
            }
            let directories = list_table_directories(store, &database)?;
            selection.extend(directories.into_iter().map(|directory| (directory, None)));
        } else {
            // A selected database may have been exported under a former name.
            index.retain(|_, table| {
                selected_databases.iter().any(|database| {
                    is_same_database(database, &table.database, table.database_created)
                })
            });
        }
        selection.extend(index.into_keys().map(|directory| (directory, None)));
    }

    for name in &node.tables {
        let directory = TableDirectory::new(name);
        if options.selects_database(&directory.database) {
            selection.insert(directory, Some(name.clone()));
        } else {
            // The former name now belongs to a database that is not selected.
            selection.remove(&directory);
        }
    }

    selection.retain(|directory, _| {
        options.selects_policy_and_measurement(directory) && !skipped.contains(&directory.database)
    });
    Ok(selection)
}

/// Without the new name in the selection, a rename would empty the old tables and write no new ones.
fn check_not_renamed(
    node: &NodeListing,
    index: &DatabaseIndex,
    options: &ExportOptions,
) -> Result<()> {
    for table in index.values().filter(|entry| !entry.is_empty) {
        let mut databases = node.databases.iter();
        let current = databases
            .find(|database| is_same_database(database, &table.database, table.database_created));
        if let Some(current) = current
            && !options.selects_database(&encode_name(&current.name))
        {
            return Err(IcebergError::RenamedDatabase {
                old: table.database.clone(),
                new: current.name.clone(),
            });
        }
    }
    Ok(())
}

fn list_table_directories(store: &FileStore, database: &str) -> Result<Vec<TableDirectory>> {
    let mut directories = Vec::new();
    for policy in list_directories(store, database)? {
        let measurements = list_directories(store, &format!("{database}/{policy}"))?;
        directories.extend(measurements.into_iter().map(|measurement| TableDirectory {
            database: database.to_string(),
            policy: policy.clone(),
            measurement,
        }));
    }
    Ok(directories)
}

/// Reports names in the options that exist neither on the node nor at the location.
fn check_names(
    node: &NodeListing,
    selection: &Selection,
    options: &ExportOptions,
    report: &mut ExportReport,
) -> Result<()> {
    let not_found = |kind, name: &String| IcebergError::NotFound {
        kind,
        name: name.clone(),
    };

    let with_tables: BTreeSet<_> = selection.keys().map(|table| &table.database).collect();
    for name in &options.databases {
        let is_reported = |failure: &TableFailure| failure.table == encode_name(name);
        if node.databases.iter().any(|database| database.name == *name)
            || report.failures.iter().any(is_reported)
        {
            continue;
        } else if with_tables.contains(&encode_name(name)) {
            report.warnings.push(format!(
                "the node no longer has a database named {name}, so its tables keep only their expired points"
            ));
        } else if options.databases.len() == 1 {
            return Err(not_found("database", name));
        } else {
            report.add_failure(encode_name(name), not_found("database", name))?;
        }
    }

    if !selection.is_empty() || !report.failures.is_empty() {
        return Ok(());
    }

    let databases = node.databases.iter();
    let databases = databases.filter(|info| options.selects_database(&encode_name(&info.name)));
    let mut policies = databases.flat_map(|database| &database.policies);
    match (&options.policy, &options.measurement) {
        (Some(name), _) if !policies.any(|policy| policy.name == *name) => {
            Err(not_found("retention policy", name))
        }
        (_, Some(name)) => Err(not_found("measurement", name)),
        _ => Ok(()),
    }
}
