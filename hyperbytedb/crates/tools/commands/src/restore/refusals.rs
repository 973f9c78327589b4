//! Why a backup does not simply replace a node, and how to keep the points that the backup lacks.

use client::output::{CommandError, shell_quote, warn};
use config::Config;
use mirror::{MirrorError, Predecessors};
use storage::backup::{self, Manifest, ReplacedCatalog};
use storage::{EngineConfig, config_flag, recover_command};
use storage_settings::{MirrorSettings, mirror_settings};
use tempfile::TempDir;

use super::replaced::{describe_files, find_unknown_files};
use crate::backup::StoredBackup;
use crate::node_directories::{Contents, absolute_engine_config, examine};

pub(super) const NOT_EMPTY: &str =
    "these directories are not empty; use --force to replace the node's data";

/// Says why a node is not replaced without `--force`, and how to keep the points that have outlived its catalog.
pub(super) fn explain_refusal(
    config: &Config,
    manifest: &Manifest,
) -> Result<String, CommandError> {
    let engine_config = absolute_engine_config(config);
    let replaced = ReplacedCatalog::read(&engine_config, TempDir::new()?.path(), manifest);
    let unknown = find_unknown_files(&engine_config, &replaced, manifest)?;
    let has_unknown_data = !unknown.is_empty() || replaced.has_unknown_wal;
    let has_bucket = mirror_settings(config).is_some();
    // The replaced catalog says nothing about the bucket: a start on a new machine creates one, even if it is refused.
    if !has_bucket && !has_unknown_data && replaced.catalog_id.is_some() {
        return Ok(NOT_EMPTY.to_string());
    }

    let better_way = if config.cluster.enabled {
        "move the node's directories aside, and start it with empty ones, so that it copies its peers".to_string()
    } else if has_bucket {
        format!(
            "run {} instead, which uses nothing of the backup, and moves aside what the bucket lacks",
            recover_command("--from s3 --force")
        )
    } else if has_unknown_data {
        format!(
            "restore to empty directories, copy the surviving data files and WAL in without overwriting, and run {} \
             before any start; deleted points may return",
            recover_command("--from files")
        )
    } else {
        return Ok(NOT_EMPTY.to_string());
    };

    let mut message = format!("{NOT_EMPTY}. ");
    if !unknown.is_empty() {
        let files = describe_files(&unknown)?;
        message += &format!(
            "Neither the catalog nor the backup has {files}, so that data is moved aside. "
        );
    }
    if has_bucket {
        message += "The bucket then loses the files that the backup lacks, even those that only it has. To keep them \
                    there, first set another storage.s3.prefix. ";
    }
    let section = if config.cluster.enabled {
        "\"A member has lost everything\" in docs/cluster/lost-member.md"
    } else {
        "\"A node has lost everything\" in docs/repair/lost-everything.md"
    };
    Ok(format!(
        "{message}To keep the points that the backup lacks in service, {better_way}. See {section}"
    ))
}

/// Fails if the backup of one database would replace more than that database.
pub(super) fn check_no_other_data(
    location: &str,
    stored: &StoredBackup,
    config: &EngineConfig,
) -> Result<(), CommandError> {
    let Some(database) = &stored.manifest.database else {
        return Ok(());
    };
    if examine(config)? != Contents::Node
        || !backup::has_more_than(config, TempDir::new()?.path(), &stored.manifest)?
    {
        return Ok(());
    }

    Err(format!(
        "this backup has only the database {database}, and would delete this node's other databases and its users. \
         Restore it to empty directories, or to the running node with `hyperbytedb restore --from {} \
         --manifest {} --database {} --as NEW_NAME{}`",
        shell_quote(location),
        shell_quote(&stored.name),
        shell_quote(database),
        config_flag()
    )
    .into())
}

/// Checks that the restored node will be able to use its bucket. With `force`, returns the predecessors whose bucket
/// contents the restored node may take over: the node that it replaces, and the node that the backup was taken from.
pub(super) fn check_bucket(
    bucket: &MirrorSettings,
    config: &EngineConfig,
    manifest: &Manifest,
    replaced: &ReplacedCatalog,
    force: bool,
) -> Result<Option<Predecessors>, CommandError> {
    let mut predecessors = Predecessors::default();
    if force {
        predecessors = Predecessors::read(&config.meta_dir)?;
        predecessors.add(manifest.catalog_id);
        if let Some(catalog_id) = replaced.catalog_id {
            predecessors.add(catalog_id);
        }
    }
    match tokio::runtime::Runtime::new()?.block_on(predecessors.check(bucket)) {
        Ok(()) => {}
        Err(MirrorError::OwnedByOther { location, .. }) if !force => {
            return Err(explain_occupied_bucket(&location, config).into());
        }
        Err(error) if error.is_permanent() => return Err(error.into()),
        // A restore must be possible while the bucket is down.
        Err(error) => warn(&format!(
            "the node will check its bucket when it starts: {error}"
        )),
    }
    Ok(force.then_some(predecessors))
}

fn explain_occupied_bucket(location: &str, config: &EngineConfig) -> String {
    let message = format!(
        "{location} already contains a node's files. Set another storage.s3.prefix to keep them, or use --force to \
         replace them with the backup, which deletes the points that the backup lacks"
    );
    // A recovery would take a member out of its cluster.
    if config.replication.is_some() {
        return message;
    }

    format!(
        "{message}. To get that node back with all that it has uploaded, run {} instead of the restore",
        recover_command("--from s3")
    )
}

/// What a node with an S3 mirror will delete after `restore --force`, and how to prevent that.
pub(super) fn explain_bucket_loss(config: &EngineConfig) -> String {
    let message = "warning: if the bucket has files that the backup lacks, the node will delete them. To keep both the \
                   restored points and those files, set another storage.s3.prefix before the start";
    if config.replication.is_some() {
        return message.to_string();
    }

    format!(
        "{message}. If you want the bucket's points instead of the backup's, run {} before the start, which undoes \
         this restore",
        recover_command("--from s3 --force")
    )
}
