//! `hyperbytedb recover`: restores a node from its bucket, or its catalog from its data files.

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use client::output::{CommandError, format_count, print, warn};
use config::Config;
use influxql::{format_duration, quote_ident};
use storage::backup::{self, CatalogState, RecoveryReport, WalState};
use storage::{
    DirectoryLock, EngineConfig, RepairSource, StorageError, merge_command, recover_command,
    set_aside_command,
};
use storage_settings::mirror_settings;

use super::from_bucket::{RecoveryOptions, recover_from_bucket};
use super::stopped_node::{print_destinations, run_repair};
use crate::node_directories::{
    Contents, absolute_engine_config, describe_directories, examine, foreign_error,
};

/// What only the catalog has.
const CATALOG_CONTENTS: &str = "users and their privileges, tokens, bucket ids and mappings, tasks, secrets, \
    continuous queries, subscriptions, replication streams, renames, changes of field types, the durations of retention \
    policies, and which policy is the default";

pub(super) const EXPORT_ADVICE: &str = "Parquet and Iceberg exports need a decision now, since they may have points that the node \
    lacks: export to a new location, or pass --take-over once. See docs/repair/after-a-restore.md\n";

/// The last resort: recover a node from its S3 mirror, or rebuild its catalog from the data files.
///
/// Do not use it to get back something that you have deleted, or to mend a corrupt data file. Try `restore` first if you
/// have a backup, and `repair` if the node still runs. Unlike them, `--from files` can bring back points that you have
/// deleted on purpose.
///
/// `--from s3` brings back the schema, the users and all uploaded points. It is refused while the node that owns the
/// mirror is running.
///
/// `--from files` rebuilds the catalog. Use it if the catalog is lost or corrupt, if data files are missing, if the
/// node refuses to start with its WAL, or to add orphans (data files that the catalog does not list) to the catalog. It
/// reads the data files, the WAL, and all that the old catalog still has.
///
/// Without an old catalog, these are lost: users and their privileges, tokens, bucket ids and mappings, tasks, secrets,
/// continuous queries, subscriptions, replication streams, renames, changes of field types, the durations of retention
/// policies, and which policy is the default.
#[derive(Debug, Clone, Args)]
pub struct RecoverCommand {
    /// Source to recover from
    #[arg(long, value_parser = ["files", "s3"])]
    from: String,
    /// Go on although the node may lose points that it had.
    ///
    /// With `--from s3`: replace the node that is in the directories, which must otherwise be empty. The command moves
    /// the WAL, the catalog and the data files that the S3 mirror lacks to folders named `.replaced-N`, and prints how
    /// to get their points back. It deletes the local data files that the mirror has too.
    ///
    /// `--from s3` also needs this flag if `cluster.peers` names other members. The recovered node cannot rejoin them,
    /// so use it there only if all members have lost their data.
    ///
    /// With `--from files`: rebuild the catalog although none of its data files is in `storage.data_dir`. The new
    /// catalog omits those files, so the node loses all their points. First check that the disk is mounted.
    #[arg(long)]
    force: bool,
    /// With `--from s3`: go on if data files are missing or corrupt in the S3 bucket. Queries that need those files
    /// fail until you put them back.
    ///
    /// The flag also accepts the incomplete mirror of a member that was still copying its peers. The recovered node
    /// then deletes the older data files that are left in that mirror.
    #[arg(long)]
    skip_missing: bool,
}

/// Runs `hyperbytedb recover`.
pub fn run_recover(recover: &RecoverCommand, config: &Config) -> ExitCode {
    let options = RecoveryOptions {
        force: recover.force,
        skip_missing: recover.skip_missing,
    };

    print(&format!("{}\n", describe_directories(config)));
    run_repair(config, || match recover.from.as_str() {
        "s3" => recover_from_bucket(config, options),
        _ if recover.skip_missing => Err("--skip-missing works only with --from s3".into()),
        _ => recover_from_files(
            &absolute_engine_config(config),
            mirror_settings(config).is_some(),
            recover.force,
        ),
    })
}

fn recover_from_files(
    config: &EngineConfig,
    has_bucket: bool,
    force: bool,
) -> Result<(), CommandError> {
    storage::check_no_restore_interrupted(config)?;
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
    let recovered = if force {
        backup::recover_without_files(config)
    } else {
        backup::recover(config)
    };
    if let Err(StorageError::EvictedFiles { files }) = recovered {
        return Err(format!(
            "{files} data file(s) are only in the bucket, so the files on this disk are incomplete: use {}, which \
             moves aside what has not reached the bucket, and says how to get it back. If a start refuses only the \
             WAL, move that away instead, start the node, and get the WAL's points back with {}",
            recover_command("--from s3 --force"),
            merge_command("--from OLD_WAL_DIR")
        )
        .into());
    }
    let repair = RepairSource::new(config.replication.is_some(), has_bucket);
    let report = recovered.map_err(|error| error.with_repair_source(repair))?;

    print_files(&report, &config.data_dir);
    print_wal(&report);
    print_losses(&report);
    print_durations(&report);
    print(EXPORT_ADVICE);
    print_destinations(&report.manifest, &[]);

    let next_step = if has_bucket {
        next_step_with_bucket(&report, config.replication.is_some())
    } else {
        "start the node".to_string()
    };
    print(&format!(
        "{} of {}; {next_step}\n",
        format_count(report.manifest.files().count() as u64, "file"),
        format_count(report.manifest.databases.len() as u64, "database"),
    ));
    Ok(())
}

/// The node cannot take over its bucket, because that would delete whatever this disk has lost.
fn next_step_with_bucket(report: &RecoveryReport, is_member: bool) -> String {
    // A recovery would take a member out of its cluster.
    let lost = if is_member {
        None
    } else if !report.given_up.is_empty() || !report.unreadable.is_empty() {
        Some("the files that were given up or skipped")
    } else if report.old_catalog == CatalogState::Lost {
        Some("the users, the tokens and all else that was lost with the catalog")
    } else {
        None
    };

    match lost {
        Some(lost) => format!(
            "the bucket may have {lost}, so run {} before the start. That command moves aside the points which are \
             not yet uploaded, and says how to get them back",
            recover_command("--from s3 --force")
        ),
        None => "the bucket belongs to the old catalog, so set a new storage.s3.prefix, and start the node".to_string(),
    }
}

fn print_files(report: &RecoveryReport, data_dir: &Path) {
    for path in &report.given_up {
        print(&format!(
            "given up: {path}, which is missing; other files or the WAL may have had its points\n"
        ));
    }
    if report.old_catalog != CatalogState::Lost {
        for table in &report.taken_in {
            let name = [&table.database, &table.policy, &table.measurement]
                .map(|name| quote_ident(name))
                .join(".");
            print(&format!(
                "taken in: orphans of {name}; if that was dropped, drop it again\n"
            ));
        }
    }
    for path in &report.left_out {
        print(&format!(
            "set aside: {path}, whose database, policy, measurement or field seems to have been dropped, or has \
             another type or column now. To get its points, start the node and run {}\n",
            set_aside_command(data_dir)
        ));
    }
    for (path, reason) in &report.unreadable {
        print(&format!("skipped {}: {reason}\n", path.display()));
    }
    for directory in &report.replaced {
        print(&format!(
            "the replaced files are in {}\n",
            directory.display()
        ));
    }

    if report.new_checksums > 0 || report.old_catalog == CatalogState::Lost {
        warn(&format!(
            "warning: the checksums of {} were not in the catalog, and are computed from the files as they are now. \
             Earlier damage to them can give wrong values; if the disk is faulty, restore a backup instead",
            format_count(report.new_checksums as u64, "data file")
        ));
    }
}

fn print_wal(report: &RecoveryReport) {
    if report.old_wal == WalState::Unreadable {
        warn("warning: the WAL was corrupt. Its readable entries are kept, but others may be lost");
    } else if report.is_wal_foreign {
        print("taken in: all entries of the WAL, although the catalog named another one\n");
    }

    for hole in &report.holes {
        warn(&format!(
            "warning: the entries {} to {} are missing from the WAL, and the catalog did not have their files. Their \
             points are lost, unless orphans had them",
            hole.start(),
            hole.end()
        ));
    }
}

fn print_durations(report: &RecoveryReport) {
    if report.lifted_durations.is_empty() {
        return;
    }

    let reason = if report.is_doubtful {
        "may be outdated"
    } else {
        "would expire points that were taken in"
    };
    print(&format!(
        "these policies now keep their points forever, since their durations {reason}. To restore one, which deletes \
         its older points, run after the start:\n"
    ));
    for lifted in &report.lifted_durations {
        print(&format!(
            "  ALTER RETENTION POLICY {} ON {} DURATION {}\n",
            quote_ident(&lifted.policy),
            quote_ident(&lifted.database),
            format_duration(lifted.duration_ns)
        ));
    }
}

/// The node is stopped, so all that its owner can do comes after the start.
fn print_losses(report: &RecoveryReport) {
    warn("warning: points that were deleted or dropped may have returned");
    match report.old_catalog {
        CatalogState::Intact => {
            print("kept: the schema, users, tokens, tasks and continuous queries\n")
        }
        CatalogState::Corrupt => print(&format!(
            "taken from the corrupt catalog where it was readable: {CATALOG_CONTENTS}. Review them after the start\n"
        )),
        CatalogState::Lost => print(&format!(
            "lost with the catalog: {CATALOG_CONTENTS}. Create them again after the start; until then, retention \
             policies keep their points forever\n"
        )),
    }
    if report.is_doubtful {
        warn(
            "warning: users, passwords and tokens may be outdated, so revoked ones may work again",
        );
    }

    for (database, policy) in &report.guessed_defaults {
        let [database, policy] = [database, policy].map(|name| quote_ident(name));
        print(&format!(
            "the default policy of {database} is now {policy}; if that is wrong, run ALTER RETENTION POLICY … ON \
             {database} DEFAULT after the start, before clients write\n"
        ));
    }
    if report.old_catalog != CatalogState::Intact
        && !report.manifest.users.iter().any(|user| user.admin)
    {
        print(
            "there is no administrator: with authentication, create one on this machine after the start, with `hyperbytedb query \
             \"CREATE USER admin WITH PASSWORD '…' WITH ALL PRIVILEGES\"`\n",
        );
    }
}
