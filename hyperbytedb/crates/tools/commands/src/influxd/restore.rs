//! `influxd restore -portable`: restores databases to a running node.
//!
//! A nightly job that outlives the switch from InfluxDB leaves backups of both formats in one directory, possibly from
//! several nodes and of single databases. As in InfluxDB, the newest backup of each database is restored, a database
//! that the node already has is an error, and users are not restored. Only the database of the dashboards is left out instead.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

use client::output::{CommandError, PartialFailure, print, shell_quote, warn};

use super::influxdb_backup;
use super::target::NodeTarget;
use crate::backup::{StoredBackup, list_backup_names};
use crate::restore::{OnDamage, check_name_available, has_database, write_database};
use crate::store::FileStore;

/// The names of both formats' manifests begin with the time, as in `20240131T235959`.
const TIME_PREFIX_BYTES: usize = 15;

pub(crate) struct RestoreRequest<'a> {
    pub(crate) node: NodeTarget,
    pub(crate) directory: &'a Path,
    pub(crate) database: Option<&'a str>,
    pub(crate) new_name: Option<&'a str>,
    /// Applies to InfluxDB's backups, as in `hyperbytedb migrate`.
    pub(crate) missing_shards_are_empty: bool,
}

impl RestoreRequest<'_> {
    pub(super) fn includes(&self, database: &str) -> bool {
        match self.database {
            Some(selected) => selected == database,
            None => system_databases::is_copied_by_default(database),
        }
    }

    /// Fails unless there is something to restore, and the node has none of it.
    pub(super) fn check_databases(&self, databases: &[&str]) -> Result<(), CommandError> {
        if databases.is_empty() {
            let name = self.database.unwrap_or("to restore");
            let directory = self.directory.display();
            return Err(format!("the backups in {directory} have no database {name}").into());
        }
        let mut session = self.node.connection()?.session()?;
        databases.iter().try_for_each(|database| {
            check_name_available(
                &mut session,
                self.new_name.unwrap_or(database),
                "-db and -newdb",
            )
        })
    }
}

/// Maps each database to restore to the name of its newest backup. Returns `None` if InfluxDB wrote a newer one.
pub(crate) fn find_own_backups(
    request: &RestoreRequest<'_>,
) -> Result<Option<BTreeMap<String, String>>, CommandError> {
    let influxdb_time = newest_influxdb_time(request.directory)?;
    let store = FileStore::Directory(request.directory.into());
    let names = list_backup_names(&store)?;
    let backups = select_backups(request, &store, &names)?;
    let time = backups
        .values()
        .max()
        .and_then(|name| name.get(..TIME_PREFIX_BYTES));
    if names.is_empty() || influxdb_time.as_deref() > time {
        return Ok(None);
    }
    if influxdb_time.is_some() {
        warn("the older backups of InfluxDB in this directory are not restored");
    }
    Ok(Some(backups))
}

pub(super) fn run(request: &RestoreRequest<'_>) -> Result<ExitCode, CommandError> {
    let Some(mut backups) = find_own_backups(request)? else {
        return influxdb_backup::restore(request);
    };
    // A node with a dashboard of its own must still get the other databases.
    if request.database.is_none()
        && backups.contains_key(system_databases::DASHBOARDS)
        && has_database(
            &mut request.node.connection()?.session()?,
            system_databases::DASHBOARDS,
        )?
    {
        backups.remove(system_databases::DASHBOARDS);
        warn_of_dashboards(request.directory);
    }

    request.check_databases(&backups.keys().map(String::as_str).collect::<Vec<_>>())?;
    let store = FileStore::Directory(request.directory.into());
    let connection = request.node.connection()?;
    let mut partial_failure = None;
    for (database, name) in backups {
        print(&format!("restoring {database} from the backup {name}\n"));
        let stored = StoredBackup::read(&store, &name)?;
        match write_database(
            &store,
            stored,
            &database,
            request.new_name,
            &connection,
            OnDamage::Fail,
        ) {
            Err(error) if error.is::<PartialFailure>() => {
                warn(&format!("{database}: {error}"));
                partial_failure = Some(PartialFailure("some points were not restored".into()));
            }
            outcome => outcome?,
        }
    }
    partial_failure.map_or(Ok(ExitCode::SUCCESS), |error| Err(error.into()))
}

/// Says how to get the dashboards of a backup, which a command has left out.
pub(crate) fn warn_of_dashboards(directory: &Path) {
    warn(&format!(
        "not restored: the dashboards. To add those that the node lacks, run `hyperbytedb restore --merge --from {} --db {} --apply`",
        shell_quote(&directory.to_string_lossy()),
        system_databases::DASHBOARDS
    ));
}

/// Maps each database to restore to the name of its newest backup.
fn select_backups(
    request: &RestoreRequest<'_>,
    store: &FileStore,
    names: &[String],
) -> Result<BTreeMap<String, String>, CommandError> {
    let mut backups = BTreeMap::new();
    for name in names.iter().rev() {
        let manifest = StoredBackup::read(store, name)?.manifest;
        for database in &manifest.databases {
            if request.includes(&database.name) {
                backups
                    .entry(database.name.clone())
                    .or_insert_with(|| name.clone());
            }
        }
        // A database that a backup of the whole node lacks had been dropped, so it comes back only if it is named.
        let is_done = match request.database {
            Some(_) => !backups.is_empty(),
            None => manifest.database.is_none(),
        };
        if is_done {
            break;
        }
    }
    Ok(backups)
}

/// The time of the newest portable backup of InfluxDB in a directory.
fn newest_influxdb_time(directory: &Path) -> Result<Option<String>, CommandError> {
    let entries = fs::read_dir(directory);
    let entries = entries.map_err(|error| format!("{}: {error}", directory.display()))?;
    let mut newest = None;
    for entry in entries {
        let name = entry?.file_name();
        let stem = name
            .to_str()
            .and_then(|name| name.strip_suffix(".manifest"));
        newest = newest.max(stem.and_then(|stem| Some(stem.get(..TIME_PREFIX_BYTES)?.to_string())));
    }
    Ok(newest)
}
