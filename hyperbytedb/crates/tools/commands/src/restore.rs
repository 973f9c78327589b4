//! `hyperbytedb restore`: restores nodes and databases from backups.

mod copy;
mod expiry;
mod fetch;
mod from_bucket;
mod recover;
mod refusals;
mod replaced;
mod running_node;
mod stopped_node;

use std::process::ExitCode;

use clap::Args;
use client::connection::Connection;
use client::output::{CommandError, report_outcome};
use config::Config;
use storage::backup::Manifest;

pub use self::recover::{RecoverCommand, run_recover};
use self::running_node::restore_database;
pub(crate) use self::running_node::{
    check_name_available, label_bucket, warn_of_subscription, write_database, write_policy,
};
use self::stopped_node::{restore_node, run_repair};
use super::backup::{StoredBackup, list_backup_names};
use super::store::FileStore;

/// Restore a backup to an empty node, or one database to a running node.
///
/// The node's directories must be empty. Start the node as usual afterwards. With `--database`, the database is
/// written to the running node at `--url`, whose other databases stay as they are.
#[derive(Debug, Clone, Args)]
pub struct RestoreCommand {
    /// Backup location: a directory or `s3://BUCKET/PREFIX`
    #[arg(long)]
    from: String,
    /// Name of the backup, as printed by `backup list` (default: the newest)
    #[arg(long)]
    manifest: Option<String>,
    /// Replace a node that has data. This deletes all that the backup lacks, including newer points, users and tokens.
    ///
    /// Without this flag, the command refuses directories that are not empty. With it, the command first copies the
    /// backup, and then deletes the node's data files, WAL and catalog.
    ///
    /// If the directories contain data files or WAL entries that the node's catalog does not know, the command still
    /// restores the backup. But it then keeps the WAL, the catalog and the data files that the backup lacks, in folders
    /// named `.replaced-N`.
    ///
    /// If the node has an S3 mirror, the restored data replaces that mirror when the node starts. Files that the backup
    /// lacks are deleted from the S3 bucket after `storage.s3.delete_after`.
    #[arg(long)]
    force: bool,
    /// Restore only this database, to the node at `--url`.
    ///
    /// The node must not have a database of that name; use `--as` to choose another name. If the backup is in S3, the
    /// command downloads its files to `TMPDIR`.
    #[arg(long, visible_alias = "db", conflicts_with = "force")]
    database: Option<String>,
    /// Name of the restored database (default: its original name)
    #[arg(long = "as", requires = "database")]
    name: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[must_use]
pub fn run(command: &RestoreCommand, config: &Config) -> ExitCode {
    match &command.database {
        None => run_repair(config, || restore_node(command, config)),
        Some(database) => report_outcome(restore_database(command, database, config)),
    }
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
        return Err(format!("{} has no backups; check the location", command.from).into());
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
