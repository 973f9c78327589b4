//! Restores a whole node that is stopped, by filling its directories.

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use client::output::{CommandError, format_count, print, report_outcome, warn};
use config::Config;
use daemon::directory_owners::DirectoryOwners;
use influxql::quote_ident;
use plumbing::files::may_exist;
use storage::backup::{Manifest, ReplacedCatalog};
use storage::{Database, DirectoryLock, ResourceId, Streams};
use storage_settings::mirror_settings;
use task_script::deactivate_senders;
use tempfile::TempDir;

use super::credentials::choose_credentials;
use super::fetch::copy_files;
use super::refusals::{check_bucket, check_no_other_data, explain_bucket_loss, explain_refusal};
use super::replaced::clear_for_backup;
use super::{RestoreCommand, select_backup};
use crate::node_directories::{
    Contents, STAGING_DIR, absolute_engine_config, describe_directories, examine, foreign_error,
    move_contents,
};
use crate::store::open_store_with_config;

/// Locks the directories that are about to be filled. They must be empty or, with `force`, belong to a node.
pub(super) fn lock_for_replacement(
    config: &Config,
    force: bool,
    refusal: impl FnOnce() -> Result<String, CommandError>,
) -> Result<DirectoryLock, CommandError> {
    let engine_config = absolute_engine_config(config);
    // This comes first, because taking the lock creates directories and files.
    let contents = examine(&engine_config)?;
    if let Contents::Foreign(file) = &contents {
        return Err(foreign_error(file));
    }
    let lock = DirectoryLock::acquire(&engine_config)?;
    if contents == Contents::Node && !force {
        return Err(refusal()?.into());
    }
    if contents == Contents::Nothing && force && Path::new(&config.storage.data_dir).is_relative() {
        warn(
            "there is no node here to replace: if you meant an existing node, run the command in its working directory",
        );
    }
    Ok(lock)
}

/// Runs a command that fills the node's directories. If root runs it, the service can open them afterwards, or a warning
/// gives the `chown`. That is no failure, because the service may run as root too.
pub(crate) fn run_repair(
    config: &Config,
    repair: impl FnOnce() -> Result<(), CommandError>,
) -> ExitCode {
    let storage = &config.storage;
    let directories = [&storage.data_dir, &storage.wal_dir, &storage.meta_dir].map(Path::new);
    let owners = DirectoryOwners::record(&directories);

    let outcome = repair();
    if outcome.is_ok()
        && let Err(error) = owners.check_none_is_roots()
    {
        warn(&format!("warning: {error}"));
    }

    let status = report_outcome(outcome);
    if let Err(error) = owners.hand_back() {
        warn(&format!("warning: {error}"));
    }
    status
}

pub(super) fn restore_node(command: &RestoreCommand, config: &Config) -> Result<(), CommandError> {
    let store = open_store_with_config(&command.from, config)?;
    let mut stored = select_backup(command, &store, |manifest| manifest.database.is_none())?;
    let senders = deactivate_senders(&mut stored.manifest.organization);
    let name = &stored.name;
    let manifest = &stored.manifest;
    print(&format!("{}\n", describe_directories(config)));
    let bucket = mirror_settings(config);
    let config_sets_auth = config.auth_basis == config::AuthBasis::Setting;
    // This comes before the lock, whose errors would advise stopping the node and adding `--force`.
    check_no_other_data(&command.from, &stored, &absolute_engine_config(config))?;
    let _lock = lock_for_replacement(config, command.force, || explain_refusal(config, manifest))?;
    let config = absolute_engine_config(config);
    let mut replaced = ReplacedCatalog::read(&config, TempDir::new()?.path(), manifest);
    replaced.resume(&config, manifest)?;
    if config.replication.is_some() {
        // A member's credentials are its cluster's, and its peers have the newer points.
        replaced.own_credentials = None;
    }
    let predecessors = match &bucket {
        Some(bucket) => check_bucket(bucket, &config, manifest, &replaced, command.force)?,
        None => None,
    };

    // None of the node's data is removed until the whole backup has arrived intact.
    let staging_dir = config.data_dir.join(STAGING_DIR);
    if may_exist(&staging_dir) {
        fs::remove_dir_all(&staging_dir)?;
    }
    fs::create_dir_all(&staging_dir)?;
    let skipped = copy_files(
        &store,
        &stored,
        &staging_dir,
        config.disk_free_bytes_min,
        command.on_damage(),
    )?;
    let mut manifest = skipped.remove_from(manifest);
    let credentials_report = choose_credentials(command, name, &replaced, &mut manifest);
    clear_for_backup(&config, &replaced, &manifest)?;

    move_contents(&staging_dir, &config.data_dir)?;
    replaced.replace(&config, &manifest)?;
    print(&credentials_report);
    // The replaced catalog proves nothing: a start on a new machine creates one, even if it is refused.
    if bucket.is_some() && command.force {
        warn(&explain_bucket_loss(&config));
    }
    if let Some(predecessors) = predecessors {
        predecessors.write(&config.meta_dir)?;
        print("when the node starts, the restored state replaces the contents of its bucket\n");
    }
    if manifest.is_secured && !config_sets_auth {
        print("the node will require credentials, as the node of the backup did\n");
    }
    print_destinations(&manifest, &senders);
    let files = format_count(manifest.files().count() as u64, "file");
    print(&format!("{name}: {files}; start the node\n"));
    Ok(())
}

/// Names what sends the points of a restored node to other servers. Their URLs are left out, since they may contain
/// passwords. `senders` has the ids of the tasks that the restore has made inactive.
pub(super) fn print_destinations(manifest: &Manifest, senders: &[u64]) {
    let buckets = manifest.databases.iter().flat_map(Database::buckets);
    let bucket_ids: Vec<_> = buckets.map(|bucket| bucket.id()).collect();
    for stream in manifest.organization.streams.iter().flat_map(Streams::iter) {
        if bucket_ids.contains(&stream.definition.bucket) {
            print(&format!(
                "paused: stream {:?}, until `hyperbytedb influx replication update --id {}`\n",
                stream.definition.name, stream.id
            ));
        }
    }

    for task in manifest.organization.tasks.values() {
        if senders.contains(&task.id) {
            print(&format!(
                "inactive: task {:?}, which sends, until `hyperbytedb influx task update --id {} --status active`\n",
                task.definition.name,
                ResourceId(task.id)
            ));
        }
    }

    for database in &manifest.databases {
        for subscription in &database.subscriptions {
            let [name, database, policy] =
                [&subscription.name, &database.name, &subscription.policy]
                    .map(|name| quote_ident(name));
            print(&format!(
                "active: subscription {name} on {database}.{policy}; on a second node, set subscriptions.enabled = false\n"
            ));
        }
    }
}
