//! `hyperbytedb recover --from s3`.
//!
//! The new catalog is written to a temporary directory first. Only reading the footers shows whether an
//! object is corrupt, and a local file may be the last intact copy of it.

use std::collections::{BTreeSet, HashSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::output::{CommandError, format_bytes, format_count, format_time, print, warn};
use config::Config;
use influxql::quote_ident;
use mirror::{OwnerEnd, Recovery};
use proto::config::{PeerAddress, parse_peers};
use storage::backup::{Manifest, ManifestTable, ReplacedCatalog, mark_evicted};
use storage::{EngineConfig, LOCK_FILE, recover_command};
use storage_settings::mirror_settings;
use tempfile::TempDir;

use super::recover::EXPORT_ADVICE;
use super::refusals::NOT_EMPTY;
use super::replaced::move_node_aside;
use super::stopped_node::{lock_for_replacement, print_destinations};
use crate::node_directories::{STAGING_DIR, absolute_engine_config, move_contents};

/// The number of tables that a refusal names.
const MAX_NAMED_TABLES: usize = 20;

const CANNOT_REJOIN: &str = "warning: the recovered node cannot rejoin its cluster, and serves no clients beside it. It can \
    only form a new cluster, with members that have empty directories and another storage.s3.prefix: see \"A cluster has \
    lost all its disks\" in docs/cluster/lost-disks.md. If its cluster still runs, do not start this node, but empty its directories \
    first";

const INCOMPLETE_MIRROR: &str = "warning: the bucket's owner was still copying its peers, so any table may lack points. \
    If another member has a complete mirror, recover from that one instead";

/// What a recovery may give up.
#[derive(Debug, Clone, Copy)]
pub(super) struct RecoveryOptions {
    pub force: bool,
    pub skip_missing: bool,
}

impl RecoveryOptions {
    /// The same command with `--skip-missing`, in backticks.
    fn command_that_skips(self) -> String {
        let force = if self.force { " --force" } else { "" };
        recover_command(&format!("--from s3 --skip-missing{force}"))
    }
}

pub(super) fn recover_from_bucket(
    config: &Config,
    options: RecoveryOptions,
) -> Result<(), CommandError> {
    let settings = mirror_settings(config);
    let settings = settings.ok_or("this configuration has no bucket: set storage.backend to s3")?;
    let is_member = names_other_members(config);
    if is_member && !options.force {
        return Err(explain_member_refusal().into());
    }

    let engine_config = absolute_engine_config(config);
    let runtime = tokio::runtime::Runtime::new()?;
    let remote = runtime.block_on(mirror::find_mirrored_node(&settings))?;
    let _lock = lock_for_replacement(config, options.force, || Ok(NOT_EMPTY.to_string()))?;

    // No local data is touched until the bucket has been read, and its owner is known to be gone.
    let on_wait = |silence: Duration| {
        warn(&format!(
            "the bucket's owner has not stopped cleanly: watching for {} s whether it is still running",
            silence.as_secs()
        ));
    };
    let mut recovery = runtime.block_on(remote.prepare_recovery(on_wait))?;
    check_sync_has_ended(&recovery, options)?;
    check_may_skip(&recovery.manifest, &recovery.missing, options)?;
    let senders = task_script::deactivate_senders(&mut recovery.manifest.organization);
    let manifest = &recovery.manifest;

    let staging = Staging::new(&engine_config)?;
    let skipped = runtime.block_on(recovery.write_catalog(&staging.config, &settings))?;
    check_may_skip(manifest, &skipped, options)?;

    let replaced = ReplacedCatalog::read(&engine_config, TempDir::new()?.path(), manifest);
    let recovered = without_files(manifest, &skipped);
    move_node_aside(&engine_config, &recovered, "the bucket")?;
    mark_evicted(&engine_config.data_dir, manifest)?;
    staging.move_catalog_to(&engine_config.meta_dir)?;
    replaced.pass_on_lineage(&engine_config)?;

    warn_of_owner(&recovery);
    if manifest.is_in_initial_sync {
        warn(INCOMPLETE_MIRROR);
    }
    if is_member {
        warn(CANNOT_REJOIN);
    }
    print(EXPORT_ADVICE);
    print_destinations(manifest, &senders);
    print_skipped(&skipped);
    print(&format!(
        "{} of {} in {}, as of {}; start the node\n",
        format_bytes(recovered.files().map(|file| file.bytes).sum()),
        format_count(recovered.databases.len() as u64, "database"),
        format_count(recovered.files().count() as u64, "file"),
        format_time(recovered.taken_ns),
    ));
    Ok(())
}

fn names_other_members(config: &Config) -> bool {
    let cluster = &config.cluster;
    let is_other = |peer: &PeerAddress| peer.address != cluster.cluster_addr;
    // A list that cannot be parsed names somebody too.
    cluster.enabled
        && parse_peers(&cluster.peers, false).map_or(true, |peers| peers.iter().any(is_other))
}

fn explain_member_refusal() -> String {
    format!(
        "cluster.peers names other members, and a node that is recovered from S3 cannot rejoin them. Nothing was changed. \
         If another member still has its data, start this node with empty directories instead: it then copies its peers, \
         and takes its bucket back. Only if all members have lost their data, run {} on one of them: see \"A cluster has \
         lost all its disks\" in docs/cluster/lost-disks.md",
        recover_command("--from s3 --force")
    )
}

/// Temporary directories on the disks of the node's own, which are removed on drop.
struct Staging {
    config: EngineConfig,
    roots: [PathBuf; 2],
}

impl Staging {
    fn new(node: &EngineConfig) -> io::Result<Self> {
        let roots = [&node.data_dir, &node.meta_dir].map(|directory| directory.join(STAGING_DIR));
        for root in &roots {
            // An attempt that was killed has left it.
            if root.try_exists()? {
                fs::remove_dir_all(root)?;
            }
        }

        let config = EngineConfig {
            data_dir: roots[0].join("files"),
            meta_dir: roots[1].join("meta"),
            ..node.clone()
        };
        fs::create_dir_all(&config.meta_dir)?;
        Ok(Self { config, roots })
    }

    fn move_catalog_to(self, meta_dir: &Path) -> io::Result<()> {
        // The lock on the node's own file must stay in force.
        fs::remove_file(self.config.meta_dir.join(LOCK_FILE))?;
        move_contents(&self.config.meta_dir, meta_dir)?;
        File::open(meta_dir)?.sync_all()
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        for root in &self.roots {
            // No start looks there, and the next attempt removes it.
            let _ignored = fs::remove_dir_all(root);
        }
    }
}

/// A member in its initial sync lists only the files that it has so far. Its predecessor's files are still in the bucket,
/// and are the last copy of their points if the peers are lost.
fn check_sync_has_ended(recovery: &Recovery, options: RecoveryOptions) -> Result<(), CommandError> {
    if !recovery.manifest.is_in_initial_sync || recovery.unlisted_count == 0 || options.skip_missing
    {
        return Ok(());
    }

    let location = &recovery.location;
    Err(format!(
        "{location} is incomplete, because its owner was still copying its peers. It also has {} that its manifest \
         does not list, perhaps with the points that it lacks. Nothing was changed. Recover from another member's \
         mirror if there is one. Otherwise copy the folder {location} to a safe place first, because {} makes the \
         node delete the unlisted files. See \"A cluster has lost all its disks\" in docs/cluster/lost-disks.md",
        format_count(recovery.unlisted_count as u64, "data file"),
        options.command_that_skips()
    )
    .into())
}

/// A half-copied bucket looks like one that has lost objects, so only the operator can decide to go on.
fn check_may_skip(
    manifest: &Manifest,
    skipped: &HashSet<String>,
    options: RecoveryOptions,
) -> Result<(), CommandError> {
    if skipped.is_empty() || options.skip_missing {
        return Ok(());
    }

    let tables: BTreeSet<String> = manifest
        .tables
        .iter()
        .filter(|table| table.files.iter().any(|file| skipped.contains(&file.path)))
        .map(|table| table_name(manifest, table))
        .collect();
    let mut names: Vec<String> = tables.iter().take(MAX_NAMED_TABLES).cloned().collect();
    if tables.len() > names.len() {
        names.push(format!("and {} more", tables.len() - names.len()));
    }

    Err(format!(
        "missing or corrupt in the bucket: {} of {}. Nothing was changed. If the bucket is a copy, complete it and try \
         again. Otherwise {} recovers everything else; queries that need those files then fail until you put them back \
         or drop their points",
        format_count(skipped.len() as u64, "file"),
        names.join(", "),
        options.command_that_skips()
    )
    .into())
}

/// The name of a table as a statement has it, after any renames.
fn table_name(manifest: &Manifest, table: &ManifestTable) -> String {
    let name = manifest
        .databases
        .iter()
        .find(|database| database.stored_name() == table.name.database)
        .map_or_else(
            || table.name.clone(),
            |database| database.current_table_name(&table.name),
        );
    [&name.database, &name.policy, &name.measurement]
        .map(|part| quote_ident(part))
        .join(".")
}

fn without_files(manifest: &Manifest, paths: &HashSet<String>) -> Manifest {
    let mut manifest = manifest.clone();
    for table in &mut manifest.tables {
        table.files.retain(|file| !paths.contains(&file.path));
    }
    manifest
}

fn warn_of_owner(recovery: &Recovery) {
    let owner = match recovery.owner_end() {
        OwnerEnd::Stopped { time_ns } => format!("stopped at {}", format_time(time_ns)),
        OwnerEnd::Silent { since_ns } => format!("has been silent since {}", format_time(since_ns)),
        OwnerEnd::Unknown => "does not show whether it is running".to_string(),
    };
    warn(&format!(
        "the bucket's owner {owner}. If it still exists, it loses the bucket when this node starts"
    ));
}

fn print_skipped(skipped: &HashSet<String>) {
    if skipped.is_empty() {
        return;
    }

    for path in BTreeSet::from_iter(skipped) {
        print(&format!("skipped: {path}\n"));
    }
    warn(
        "warning: /health and the queries that need the skipped files fail until you put those back into the bucket, or \
         start the node and run `hyperbytedb repair`, which takes them from a backup or gives them up. A cluster node \
         instead fails all reads of their tables until a peer has supplied the points. See \"A data file is corrupt\" in \
         docs/repair/corrupt-file.md, or for a cluster \"A member's data file is corrupt\" in docs/cluster/corrupt-file.md. The node leaves \
         the files out of the bucket's manifest until it has found and uploaded them again. Another recovery before that \
         would delete their objects",
    );
}
