//! `hyperbytedb recover`: restores a node from its bucket, or its catalog from its data files.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use client::output::{
    CommandError, format_bytes, format_count, format_time, print, report_outcome, warn,
};
use config::Config;
use mirror::OwnerEnd;
use storage::backup::{self, ReplacedCatalog};
use storage::{DirectoryLock, EngineConfig, StorageError};
use storage_settings::mirror_settings;
use tempfile::TempDir;

use super::{lock_for_replacement, print_destinations};
use crate::node_directories::{
    Contents, absolute_engine_config, describe_directories, examine, foreign_error, remove_node,
};

/// Recover an empty node from its bucket, or rebuild a lost catalog from the data files.
///
/// A recovery from the bucket is refused while the node that owns it is running.
///
/// A catalog that is rebuilt from the data files and the WAL lacks users, the durations of retention policies, and
/// deletes that had not been applied to the files yet.
#[derive(Debug, Clone, Args)]
pub struct RecoverCommand {
    /// Source to recover from
    #[arg(long, value_parser = ["files", "s3"])]
    from: String,
    /// With `s3`: delete the node's data first
    #[arg(long)]
    force: bool,
}

/// Runs `hyperbytedb recover`.
#[must_use]
pub fn run_recover(recover: &RecoverCommand, config: &Config) -> ExitCode {
    print(&format!("{}\n", describe_directories(config)));
    report_outcome(match recover.from.as_str() {
        "s3" => recover_from_bucket(config, recover.force),
        _ => recover_from_files(
            &absolute_engine_config(config),
            mirror_settings(config).is_some(),
        ),
    })
}

fn recover_from_bucket(config: &Config, force: bool) -> Result<(), CommandError> {
    let settings = mirror_settings(config);
    let settings = settings.ok_or("this configuration has no bucket: set storage.backend to s3")?;
    let engine_config = absolute_engine_config(config);
    let runtime = tokio::runtime::Runtime::new()?;
    let remote = runtime.block_on(mirror::find_mirrored_node(&settings))?;
    let _lock = lock_for_replacement(config, force)?;

    // No local data is removed until the bucket is known to be complete, and its owner to be gone.
    let on_wait = |silence: Duration| {
        warn(&format!(
            "the bucket's owner has not stopped cleanly: watching for {} s whether it is still running",
            silence.as_secs()
        ));
    };
    let mut recovery = runtime.block_on(remote.prepare_recovery(on_wait))?;
    let senders = task_script::deactivate_senders(&mut recovery.manifest.organization);
    let replaced =
        ReplacedCatalog::read(&engine_config, TempDir::new()?.path(), &recovery.manifest);
    remove_node(&engine_config)?;
    runtime.block_on(recovery.restore(&engine_config, &settings))?;
    replaced.pass_on_lineage(&engine_config)?;

    let owner = match recovery.owner_end() {
        OwnerEnd::Stopped { time_ns } => format!("stopped at {}", format_time(time_ns)),
        OwnerEnd::Silent { since_ns } => format!("has been silent since {}", format_time(since_ns)),
        OwnerEnd::Unknown => "does not show whether it is running".to_string(),
    };
    warn(&format!(
        "the bucket's owner {owner}. If it still exists, it loses the bucket when this node starts"
    ));
    let manifest = &recovery.manifest;
    print_destinations(manifest, &senders);
    print(&format!(
        "{} of {} in {}, as of {}; start the node\n",
        format_bytes(manifest.files().map(|file| file.bytes).sum()),
        format_count(manifest.databases.len() as u64, "database"),
        format_count(manifest.files().count() as u64, "file"),
        format_time(manifest.taken_ns),
    ));
    Ok(())
}

fn recover_from_files(config: &EngineConfig, has_bucket: bool) -> Result<(), CommandError> {
    match examine(config)? {
        Contents::Node => {}
        Contents::Foreign(file) => return Err(foreign_error(&file)),
        Contents::Nothing => {
            let advice =
                "pass the node's --config, and run the command in the node's working directory";
            return Err(format!("there is no node in these directories: {advice}").into());
        }
    }

    let _lock = DirectoryLock::acquire(config)?;
    let recovered = match backup::recover(config) {
        Err(StorageError::EvictedFiles { files }) => {
            return Err(format!(
                "{files} data file(s) are only in the bucket, so the files on this disk are incomplete: use \
                 `hyperbytedb recover --from s3 --force`, which loses the points that have not reached the bucket"
            )
            .into());
        }
        recovered => recovered?,
    };

    for (path, reason) in &recovered.unreadable {
        print(&format!("skipped {}: {reason}\n", path.display()));
    }
    warn(
        "warning: the checksums of the data files were lost with the catalog, and are computed from the files as they \
         are now. Earlier damage to them can give wrong values; if the disk is faulty, restore a backup instead",
    );

    let schema_advice = match &recovered.corrupt_catalog {
        None => {
            "retention policies now have infinite durations and there are no users: set both, then start the node".to_string()
        }
        Some(corrupt_catalog) => format!(
            "policies, users and continuous queries were salvaged where possible from the corrupt catalog, which \
             was moved to {}: review them once the node is running",
            corrupt_catalog.display()
        ),
    };
    print(&format!(
        "{} of {}; {schema_advice}\n",
        format_count(recovered.files as u64, "file"),
        format_count(recovered.databases as u64, "database"),
    ));

    if has_bucket {
        // Do not take over the bucket: that would delete the copies of any files this disk lost along with its catalog.
        warn(
            "the bucket belongs to the lost catalog: set a new storage.s3.prefix before you start the node",
        );
    }
    Ok(())
}
