//! Keeps a new node from starting empty where an InfluxDB's container has run, or from missing that container's volume.
//!
//! Both would look like success: the node serves, but the old points are absent, or the new ones vanish with the
//! container. The checks only read, and come before anything else touches the directories. They apply only to a node
//! without a catalog, so they never stop one that has started before.

mod layout;
mod migrate;
mod passage;

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use client::output::format_time;
use config::Config;
use config::influxdb2::IMAGE_DATA_ROOT;
use rustix::process::{getegid, geteuid};

use layout::{DirectoryKind, InfluxDbDirectories, InfluxDbLayout};
pub use migrate::MigrateVolumeCommand;

/// The variable that lets a new node start although an InfluxDB's files are nearby.
const IGNORE_VARIABLE: &str = "HYPERBYTEDB_IGNORE_INFLUXDB_FILES";
/// The suggested name for the directory with the migrated data.
const TARGET_NAME: &str = "migrated";

/// The reason why a new node must not start with its configured directories.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    #[error("{0}")]
    InfluxDbFiles(String),
    #[error(
        "InfluxDB's directory {} is on a volume, but this node would use {}, which is lost with the container. Add \
         these variables to keep the data on the volume:\n\n{variables}",
        theirs.display(),
        ours.display()
    )]
    UnusedVolume {
        theirs: PathBuf,
        ours: PathBuf,
        variables: String,
    },
}

/// Checks the directories of a node that is about to start. `influxdb_conf` is InfluxDB's configuration file, if any.
///
/// # Errors
/// When the node is new, and would ignore an InfluxDB's files or its volume. The message says what to do.
pub fn check(config: &Config, influxdb_conf: Option<&Path>) -> Result<(), VolumeError> {
    let layout = InfluxDbLayout::read(config, influxdb_conf);
    let meta_dir = Path::new(&config.storage.meta_dir);
    // The two servers' files must never mix.
    let shares_meta = DirectoryKind::Meta.is_at(meta_dir);
    if !shares_meta && meta_dir.join("CURRENT").exists() {
        return Ok(());
    }
    let shares_directory = shares_meta || layout.shares_directory();
    let is_ignored = std::env::var(IGNORE_VARIABLE).is_ok_and(|value| value == "true");
    // This comes first, because a server that was upgraded to 2.x still has its files of 1.x.
    if !is_ignored && let Some(bolt) = find_bolt(config, &layout) {
        return Err(VolumeError::InfluxDbFiles(v2_advice(
            &bolt,
            config.influxdb2.engine_path.as_deref(),
        )));
    }
    if let Some(found) = layout.find_files()
        && (shares_directory || !is_ignored)
    {
        return Err(VolumeError::InfluxDbFiles(v1_advice(&found)));
    }
    check_volumes_are_used(&layout)
}

/// Finds a directory that our image would keep in the container, while InfluxDB's image kept it on a volume.
fn check_volumes_are_used(layout: &InfluxDbLayout) -> Result<(), VolumeError> {
    let is_in_container = |path: &Path| device(path) == device(Path::new("/"));
    let mut unused = DirectoryKind::ALL
        .into_iter()
        .filter_map(|kind| {
            let theirs = layout.configured(kind)?;
            let ours = layout.node_dir(kind);
            let is_image_default =
                layout.variable(kind) == Some(ours) && ours.starts_with(IMAGE_DATA_ROOT);
            (is_image_default && is_in_container(ours) && !is_in_container(&theirs))
                .then_some((kind, theirs, ours))
        })
        .peekable();
    let Some((_, theirs, ours)) = unused.peek().cloned() else {
        return Ok(());
    };
    let lines =
        unused.map(|(kind, theirs, _)| format!("    {}={}\n", kind.variable(), theirs.display()));
    Err(VolumeError::UnusedVolume {
        theirs,
        ours: ours.into(),
        variables: lines.collect(),
    })
}

/// The file system that holds a path, or would hold it if it were created.
fn device(path: &Path) -> Option<u64> {
    let mut ancestors = path.ancestors();
    ancestors.find_map(|path| Some(fs::metadata(path).ok()?.dev()))
}

/// The Bolt file of an InfluxDB 2.x on its usual volume, or beside this node's directories.
fn find_bolt(config: &Config, layout: &InfluxDbLayout) -> Option<PathBuf> {
    let usual = config.influxdb2.bolt_path.clone();
    // InfluxDB's image makes its volume private.
    let is_private = |bolt: &PathBuf| {
        fs::metadata(bolt).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    };
    let meta_dirs = layout.variable(DirectoryKind::Meta).into_iter();
    let meta_dirs = meta_dirs.chain([layout.node_dir(DirectoryKind::Meta)]);
    let mut beside = meta_dirs.map(|path| path.with_file_name("influxd.bolt"));
    let usual = usual.filter(|bolt| bolt.exists() || is_private(bolt));
    usual.or_else(|| beside.find(|bolt| bolt.exists()))
}

fn v2_advice(bolt: &Path, engine: Option<&Path>) -> String {
    let volume = bolt.parent().unwrap_or(bolt);
    let remark = if bolt.exists() {
        String::new()
    } else {
        format!(
            " This user may not look into {}. If it has no such files, give it to user {} instead.",
            volume.display(),
            geteuid().as_raw()
        )
    };
    let engine = engine.filter(|engine| *engine != volume.join("engine"));
    let engine = engine.map(|engine| format!(" --engine-path {}", shell_quote(engine)));
    MigrationAdvice {
        found: volume.display().to_string(),
        source: format!(
            "--bolt-path {}{}",
            shell_quote(bolt),
            engine.unwrap_or_default()
        ),
        target: volume.join(TARGET_NAME),
        remark,
        is_v2: true,
    }
    .text()
}

fn v1_advice(found: &InfluxDbDirectories) -> String {
    let InfluxDbDirectories { meta, data, wal } = found;
    // The new files must be on a volume too. If the data directory is a volume of its own, its parent may not be.
    let parent = data
        .parent()
        .filter(|parent| device(parent) == device(data));
    let remark = if DirectoryKind::Meta.is_at(meta) {
        String::new()
    } else {
        format!(
            " InfluxDB's meta.db is missing from {}, or cannot be read. The migration needs it: mount it there, or \
             change --meta-dir below.",
            meta.display()
        )
    };
    let [meta, data_dir, wal] = [meta, data, wal].map(|path| shell_quote(path));
    MigrationAdvice {
        found: found.with_files().join(", "),
        source: format!("--meta-dir {meta} --data-dir {data_dir} --wal-dir {wal}"),
        target: parent.unwrap_or(data).join(TARGET_NAME),
        remark,
        is_v2: false,
    }
    .text()
}

/// The message for a node that has found an InfluxDB's files.
struct MigrationAdvice {
    /// The directories with the files.
    found: String,
    /// The options of `migrate-volume` that name them.
    source: String,
    target: PathBuf,
    /// Further sentences, each after a space.
    remark: String,
    is_v2: bool,
}

impl MigrationAdvice {
    fn text(&self) -> String {
        let Self {
            found,
            source,
            target,
            remark,
            is_v2,
        } = self;
        let arguments = format!(
            "migrate-volume {source} --into {} --owner {}:{}",
            shell_quote(target),
            geteuid().as_raw(),
            getegid().as_raw()
        );
        let reason = match copy_time(target) {
            Some(time) => format!(
                "A copy of them was made in {} at {time}. If InfluxDB has not run since, only the variables below are \
                 missing. If its files have changed, the copy is outdated: move that directory away, stop InfluxDB and \
                 migrate them again",
                target.display()
            ),
            None => "Stop InfluxDB and migrate them".to_string(),
        };
        format!(
            "found the files of an InfluxDB in {found}, and will not start empty beside them. {reason}, as a user who \
             can read them. This does not change them.{remark}\n\n\
             \x20   hyperbytedb {arguments}\n\n\
             With Compose, that is:\n\n\
             \x20   docker compose run --rm --user root --entrypoint hyperbytedb SERVICE {arguments}\n\n\
             Then start this node with these variables:\n\n{}\n\
             To start empty instead, give the node directories of its own and set {IGNORE_VARIABLE}=true. See \
             docs/reference/drop-in.md",
            node_variables(target, *is_v2)
        )
    }
}

/// When `migrate-volume` completed `target`, if it has. A node changes only the directories inside it. Whether
/// InfluxDB's files are newer cannot be told, since they are often private.
fn copy_time(target: &Path) -> Option<String> {
    let metadata = fs::metadata(target).ok()?;
    let time = format_time(metadata.mtime().saturating_mul(1_000_000_000));
    target.join("meta/CURRENT").exists().then_some(time)
}

/// The variables that make a node use the directories under `root`, one on each line. InfluxDB 2.x has no
/// setting for authentication that the node could take over, since it is always on.
fn node_variables(root: &Path, is_v2: bool) -> String {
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

fn shell_quote(path: &Path) -> String {
    client::output::shell_quote(&path.to_string_lossy())
}
