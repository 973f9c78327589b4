//! `hyperbytedb restore`: restores nodes and databases from backups.

mod copy;
mod credentials;
mod directories;
mod expiry;
mod fetch;
mod from_bucket;
mod merge;
mod recover;
mod refusals;
mod replaced;
mod running_node;
mod stopped_node;

use std::path::Path;
use std::process::ExitCode;

use clap::{ArgMatches, Args};
use client::connection::Connection;
use client::output::{CommandError, fail, report_outcome};
use config::Config;
use influxdb_files::{FindOptions, InfluxSource};
use plumbing::shell::shell_flag;
use storage::backup::Manifest;

use self::directories::NoPoints;
pub(crate) use self::fetch::{OnDamage, describe_rows};
use self::merge::MergeOptions;
pub(crate) use self::merge::merge_table;
pub use self::recover::{RecoverCommand, run_recover};
use self::running_node::restore_database;
pub(crate) use self::running_node::{
    check_name_available, has_database, label_bucket, restore_continuous_query,
    warn_of_subscription, write_database, write_policy,
};
use self::stopped_node::restore_node;
pub(crate) use self::stopped_node::run_repair;
use super::backup::{StoredBackup, list_backup_names};
use super::store::FileStore;

/// Restore a backup to an empty node, or one database or missing points to a running node.
///
/// The node's directories must be empty. Start the node as usual afterwards. With `--database`, the database is
/// written to the running node at `--url`, whose other databases stay as they are.
///
/// To get deleted points back, use `--merge`.
#[derive(Debug, Clone, Args)]
pub struct RestoreCommand {
    /// Backup location: a directory or `s3://BUCKET/PREFIX`. With `--merge`, it may also be a node's old directories
    #[arg(long)]
    from: String,
    /// Name of the backup, as printed by `backup list` (default: the newest)
    #[arg(long)]
    manifest: Option<String>,
    /// Replace a node that has data. The node then lacks the points that were written since the backup.
    ///
    /// Without this flag, the command refuses directories that are not empty. With it, the command first copies the
    /// backup, and then removes the node's data files, WAL and catalog.
    ///
    /// An intact standalone node that gets its own backup keeps its users, passwords and tokens, if it has an
    /// administrator. The command moves its WAL, its catalog and the data files that the backup lacks to folders named
    /// `.replaced-N`, unless their disk is short of space. A node that was restored to a new disk counts as another node.
    ///
    /// Any other node gets the backup's users and tokens, and its files are deleted. They are moved to those folders
    /// only if there are data files or WAL entries that the node's catalog does not know.
    ///
    /// If the node has an S3 mirror, the restored data replaces that mirror when the node starts. Files that the backup
    /// lacks are deleted from the S3 bucket after `storage.s3.delete_after`.
    #[arg(long)]
    force: bool,
    /// Take the users, passwords and tokens from the backup, although the node has its own. Revoked ones then work again
    #[arg(long, requires = "force")]
    credentials_from_backup: bool,
    /// Leave out the files that are corrupt or missing in the backup, and name each with its times and rows.
    ///
    /// This does not work with `--force`, which could delete the node's intact copy of such a file. A merge
    /// always leaves such files out, and then exits with 3.
    #[arg(long, conflicts_with = "merge")]
    skip_missing: bool,
    /// Restore only this database, to the node at `--url`.
    ///
    /// Without `--merge`, the node must not have a database of that name; use `--as` to choose another name. If the
    /// backup is in S3, the command downloads its files to `TMPDIR`.
    #[arg(long, visible_alias = "db", conflicts_with = "force")]
    database: Option<String>,
    /// Name of the restored database (default: its original name)
    #[arg(long = "as", requires = "database")]
    name: Option<String>,
    /// Add to the node at `--url` the values that it lacks. The node's own values stay as they are.
    ///
    /// Without `--apply`, the command only lists what would return, and exits with 3 if there is anything. Without
    /// `--db`, it takes all databases but `_internal`.
    ///
    /// If `--from` has no backups, it may contain a stopped node's directories `files`, `wal` and `meta`, or be a data
    /// directory or a WAL itself. The command never changes them.
    #[arg(long, conflicts_with = "force")]
    merge: bool,
    #[command(flatten)]
    merge_options: MergeOptions,
    #[command(flatten)]
    connection: Connection,
}

impl RestoreCommand {
    /// Returns true if it writes to the directories of the configuration, and not to a running node.
    #[must_use]
    pub fn fills_directories(&self) -> bool {
        self.database.is_none() && !self.merge
    }

    fn on_damage(&self) -> OnDamage {
        if self.skip_missing {
            OnDamage::Skip
        } else {
            OnDamage::Fail
        }
    }
}

pub fn run(command: &RestoreCommand, config: &Config) -> ExitCode {
    if command.merge {
        return report_outcome(merge::merge(command, config));
    }
    if command.skip_missing && command.force {
        return fail(
            &"--skip-missing does not work with --force, which could delete the node's intact copy of a file that the \
              backup lacks. Move storage.data_dir, storage.wal_dir and storage.meta_dir aside, and restore without --force",
        );
    }

    match &command.database {
        None => run_repair(config, || restore_node(command, config)),
        Some(database) => report_outcome(restore_database(command, database, config)),
    }
}

/// Adds a takeover's first copy, with its `files`, `wal` and `meta`, to the node that has the second, and prints the report.
///
/// # Errors
/// As `restore --merge --apply`, but different values are a partial failure, and the copy need not have any points.
pub fn merge_earlier_copy(root: &Path, connection: Connection) -> Result<(), CommandError> {
    let command = RestoreCommand {
        from: root.to_string_lossy().into_owned(),
        manifest: None,
        force: false,
        credentials_from_backup: false,
        skip_missing: false,
        database: None,
        name: None,
        merge: true,
        merge_options: MergeOptions::for_earlier_copy(),
        connection,
    };

    match merge::merge(&command, &Config::default()) {
        Err(error) if error.is::<NoPoints>() => Ok(()),
        outcome => outcome,
    }
}

/// Returns true if a node holds the catalog in this directory.
///
/// # Errors
/// When its lock cannot be examined.
pub fn is_node_running(meta_dir: &Path) -> Result<bool, CommandError> {
    Ok(storage::DirectoryLock::is_held(meta_dir)?)
}

/// Returns true if the arguments of `restore` make it write to a running node, and not to local directories.
#[must_use]
pub fn contacts_node(arguments: &ArgMatches) -> bool {
    arguments.contains_id("database") || arguments.get_flag("merge")
}

/// The error for a location that has a backup or the directories of InfluxDB; `None` for any other.
fn refuse_files_of_influxdb(command: &RestoreCommand) -> Option<CommandError> {
    let path = std::path::absolute(&command.from).ok()?;
    InfluxSource::find(&path, &FindOptions::default()).ok()?;

    let source = shell_flag("from", &path.to_string_lossy());
    let target = shell_flag("to", &command.connection.redacted_url());
    let message = format!(
        "{} has files of InfluxDB, which only `migrate` reads. To see what it would copy to the node, run \
         `hyperbytedb migrate plan {source} {target}`, and then follow docs/reference/from-influxdb.md",
        command.from
    );
    Some(message.into())
}

/// The backup with the given name, or the newest one for which `is_candidate` returns true.
fn select_backup(
    command: &RestoreCommand,
    store: &FileStore,
    is_candidate: impl Fn(&Manifest) -> bool,
) -> Result<StoredBackup, CommandError> {
    if let Some(name) = &command.manifest {
        return StoredBackup::read(store, name);
    }

    let names = list_backup_names(store)?;
    if names.is_empty() {
        return Err(refuse_files_of_influxdb(command).unwrap_or_else(|| {
            format!("{} has no backups; check the location", command.from).into()
        }));
    }

    let mut candidates = Vec::new();
    for name in names.into_iter().rev() {
        let candidate = StoredBackup::read(store, &name)?;
        if is_candidate(&candidate.manifest) {
            candidates.push(candidate);
        }
    }
    let lineage = |index: usize| {
        candidates
            .get(index)
            .map(|stored| stored.manifest.lineage())
    };
    if (1..candidates.len()).any(|index| lineage(index) != lineage(0)) {
        let location = &command.from;
        let message = format!(
            "{location} has backups of several nodes: list them with `hyperbytedb backup list {location}` and choose \
             one with --manifest"
        );
        return Err(message.into());
    }
    if !candidates.is_empty() {
        return Ok(candidates.swap_remove(0));
    }
    let description = match &command.database {
        None => {
            "of a whole node; for that of one database, pass --database or --manifest".to_string()
        }
        Some(database) => format!("that contains the database {database}"),
    };
    Err(format!("{} has no backup {description}", command.from).into())
}
