//! The messages of a node that will not start beside an InfluxDB's files. Each has the command that leads on.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use client::output::format_time;
use config::Config;
use config::volume::{self, Account, IGNORE_VARIABLE, InfluxDbFiles, Obstacle};
use influxdb_conf::InfluxDbDirectories;
use plumbing::files::is_visible;

use super::copy::staging_directory;
use super::{VolumeError, shell_quote};

const EXPECTS_V2: &str = "the container has the variables, the settings or the volume of InfluxDB 2.x, but only the files of \
    InfluxDB 1.x, which may be left over from an upgrade. If 2.x ran here, mount the volume with its influxd.bolt. If 1.x ran here, \
    remove DOCKER_INFLUXDB_INIT_* and whatever else is meant for 2.x. The node then takes over by itself.";

/// A migration that the owner can make by hand, in place of a takeover.
pub(super) struct ManualMigration<'a> {
    pub config: &'a Config,
    pub source: &'a InfluxDbFiles,
    pub target: &'a Path,
}

/// The message for a node that may not take over by itself.
pub(super) fn refusal(
    config: &Config,
    source: &InfluxDbFiles,
    target: &Path,
    obstacle: Obstacle,
) -> VolumeError {
    let migration = ManualMigration {
        config,
        source,
        target,
    };

    match obstacle {
        Obstacle::NotAutomatic => VolumeError::InfluxDbFiles(migration.with_variables()),
        Obstacle::ExpectsV2 => VolumeError::InfluxDbFiles(format!("{EXPECTS_V2}\n\nOtherwise: {}", migration.with_variables())),
        Obstacle::ClusterOrS3 => migration.instead_of_takeover(
            "the settings have a cluster or S3, which may have other data already",
            "If this is the first node of a new cluster, and its S3 bucket is empty, copy the data with this command",
            "",
        ),
        Obstacle::LostCatalog => VolumeError::InfluxDbFiles(format!(
            "{target} has files, but no catalog, and InfluxDB's files in {} may be older than those. To rebuild the catalog, \
             run `hyperbytedb recover --from files` in a one-off container of this service. To take over InfluxDB's data \
             again instead, move {target} away. See docs/reference/drop-in.md",
            migration.found(),
            target = target.display()
        )),
    }
}

impl ManualMigration<'_> {
    /// The message for a takeover that cannot be made, or has failed. `remedy` introduces the command, which gets `options`.
    pub fn instead_of_takeover(&self, cause: &str, remedy: &str, options: &str) -> VolumeError {
        let staging = staging_directory(self.target);
        let leftover = if is_visible(&staging) {
            format!(
                " You can then delete the unfinished copy, {}.",
                staging.display()
            )
        } else {
            String::new()
        };

        VolumeError::InfluxDbFiles(format!(
            "cannot take over the data of the InfluxDB in {}: {}\n\n{remedy}:\n\n{}\n\
             Then start this node again. It needs no new variables.\n\n\
             InfluxDB's files are unchanged, so to go back, restore the image's name.{leftover} See docs/reference/drop-in.md",
            self.found(),
            cause.trim_end(),
            self.commands(&format!(" --take-over{options}"))
        ))
    }

    /// The message for a takeover whose cause of failure no command can get past.
    pub fn without_command(&self, cause: &str, remedy: &str) -> VolumeError {
        VolumeError::InfluxDbFiles(format!(
            "cannot take over the data of the InfluxDB in {}: {cause}. {remedy}. InfluxDB's files are unchanged, so to go back, \
             restore the image's name. See docs/reference/drop-in.md",
            self.found()
        ))
    }

    /// The ways on for a node whose copy lacks what InfluxDB has received since.
    pub fn after_second_switch(&self) -> String {
        let again = if self.config.has_cluster_or_s3() {
            "The copy cannot be replaced, because the settings have a cluster or S3. Export the new points from InfluxDB, and \
             import them once the node runs.\n"
                .to_string()
        } else {
            format!(
                "To get the points of both servers, stop this node and InfluxDB, and run this command. It copies InfluxDB's data \
                 again, adds this node's points and dashboards, and moves the present copy aside. Users, tokens, tasks and \
                 continuous queries become those of InfluxDB. What was deleted on only one of the two comes back:\n\n{}",
                self.commands(" --again")
            )
        };

        format!(
            "{again}\nTo keep the present copy, as is right if no client has written to InfluxDB since, run this command:\n\n{}\n\
             Then start this node again. See docs/reference/drop-in.md#a-second-switch",
            self.commands(" --keep-copy")
        )
    }

    /// The message for a migration into a directory that the node uses only once its settings name it.
    fn with_variables(&self) -> String {
        let reason = match copy_time(self.target) {
            Some(time) => format!(
                "A copy of them was made in {} at {time}. If InfluxDB has not run since, only the variables below are \
                 missing. If its files have changed, the copy is outdated: move that directory away, stop InfluxDB and \
                 migrate them again",
                self.target.display()
            ),
            None => "Stop InfluxDB and migrate them".to_string(),
        };

        format!(
            "found the files of an InfluxDB in {}, and will not start empty beside them. {reason}, as a user who \
             can read them. This does not change them.{}\n\n{}\n\
             Then start this node with these variables:\n\n{}\n\
             To start empty instead, give the node directories of its own and set {IGNORE_VARIABLE}=true. See \
             docs/reference/drop-in.md",
            self.found(),
            self.metadata_remark(),
            self.commands(""),
            node_variables(self.target, self.source.is_v2())
        )
    }

    /// Adds to the cause of a failure that InfluxDB's metadata cannot be seen, if that is so.
    pub fn with_metadata_remark(&self, cause: String) -> String {
        let remark = self.metadata_remark();
        if remark.is_empty() {
            cause
        } else {
            format!("{cause}.{remark}")
        }
    }

    /// A sentence after a space if InfluxDB's metadata cannot be seen, and otherwise nothing.
    fn metadata_remark(&self) -> String {
        match self.source {
            InfluxDbFiles::V1(directories) if !is_visible(directories.meta_db()) => format!(
                " InfluxDB's meta.db is missing from {}, or cannot be read. The migration needs it: mount it there, or \
                 change --meta-dir below.",
                directories.meta.display()
            ),
            InfluxDbFiles::V2 { bolt, .. } if !is_visible(bolt) => format!(
                " This user may not look into {}. If it has no such files, give it to user {} instead.",
                self.source.volume().display(),
                Account::current().user
            ),
            _ => String::new(),
        }
    }

    /// The directories with InfluxDB's files.
    pub fn found(&self) -> String {
        match self.source {
            InfluxDbFiles::V1(InfluxDbDirectories { meta, data, wal }) => [meta, data, wal]
                .into_iter()
                .filter(|path| is_visible(path))
                .map(|path| path.display().to_string())
                .collect::<Vec<_>>()
                .join(", "),
            InfluxDbFiles::V2 { .. } => self.source.volume().display().to_string(),
        }
    }

    fn commands(&self, options: &str) -> String {
        let owner = volume::account_after_root(self.config).unwrap_or_else(Account::current);
        let arguments = format!(
            "migrate-volume {} --into {} --owner {owner}{options}",
            self.source_options(),
            shell_quote(self.target)
        );

        // `docker compose run` would get new anonymous volumes.
        let in_compose = if [self.source.volume(), self.target]
            .into_iter()
            .any(volume::is_anonymous)
        {
            format!(
                "id=$(docker compose ps -aq SERVICE); docker inspect --format '{{{{join .Config.Env \"\\n\"}}}}' $id | docker run \
                 --rm --user root --env-file /dev/stdin --volumes-from $id --entrypoint hyperbytedb hyperbytedb-drop-in {arguments}"
            )
        } else {
            format!(
                "docker compose run --rm --user root --entrypoint hyperbytedb SERVICE {arguments}"
            )
        };
        format!("    hyperbytedb {arguments}\n\nWith Compose, that is:\n\n    {in_compose}\n")
    }

    fn source_options(&self) -> String {
        match self.source {
            InfluxDbFiles::V1(InfluxDbDirectories { meta, data, wal }) => {
                let [meta, data, wal] = [meta, data, wal].map(|path| shell_quote(path));
                format!("--meta-dir {meta} --data-dir {data} --wal-dir {wal}")
            }
            InfluxDbFiles::V2 { bolt, engine } => {
                let engine_option = engine
                    .as_ref()
                    .filter(|engine| **engine != bolt.with_file_name("engine"))
                    .map(|engine| format!(" --engine-path {}", shell_quote(engine)))
                    .unwrap_or_default();
                format!("--bolt-path {}{engine_option}", shell_quote(bolt))
            }
        }
    }
}

/// Says what to do with the copy that a second one has replaced. `is_complete` says that the second has all its values.
pub(super) fn after_second_copy(aside: &Path, is_complete: bool) -> String {
    let advice = if is_complete {
        "Delete it when the node has all that you need.".to_string()
    } else {
        format!(
            "Keep it, because it may have values that the new copy lacks. To look at them, run `hyperbytedb restore --merge \
             --from {} --db NAME --as NEW_NAME --apply` once the node runs. To take them, see \"Values that differ\" in \
             docs/reference/backup.md.",
            shell_quote(aside)
        )
    };
    format!(
        "\nThe earlier copy is now in {}. {advice} What was deleted on only one of the two servers is back, so repeat those \
         deletes.\n",
        aside.display()
    )
}

/// When `migrate-volume` completed `target`, if it has. A node changes only the directories inside it. Whether
/// InfluxDB's files are newer cannot be told, since they are often private.
fn copy_time(target: &Path) -> Option<String> {
    let metadata = fs::metadata(target).ok()?;
    let time = format_time(metadata.mtime().saturating_mul(1_000_000_000));
    is_visible(target.join("meta/CURRENT")).then_some(time)
}

/// The variables that make a node use the directories under `root`, one on each line. InfluxDB 2.x has no
/// setting for authentication that the node could take over, since it is always on.
pub(super) fn node_variables(root: &Path, is_v2: bool) -> String {
    let keys = [("DATA", "files"), ("WAL", "wal"), ("META", "meta")];
    let lines = keys.map(|(key, name)| {
        format!(
            "    HYPERBYTEDB__STORAGE__{key}_DIR={}\n",
            shell_quote(&root.join(name))
        )
    });
    let auth = is_v2.then_some("    HYPERBYTEDB__AUTH__ENABLED=true\n");
    lines.concat() + auth.unwrap_or_default()
}
