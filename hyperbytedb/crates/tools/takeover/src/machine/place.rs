//! Chooses and checks the directory for the node's `files`, `wal` and `meta`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use config::Config;
use config::volume::{Account, is_vacant};

use super::error::{MachineError, io_error};
use super::journal::{COPY_DIRECTORY, NODE_ENTRIES};
use super::systemd::Properties;
use super::{EARLIER_NODE_FILE, node_settings};
use crate::copy::staging_directory;
use crate::shell_quote;

/// A purge of InfluxDB's package deletes this directory with all that is in it.
const PURGED_DIRECTORY: &str = "/var/lib/influxdb";
/// The directory in the node's file as our package ships it.
const PACKAGED_ROOT: &str = "/var/lib/hyperbytedb";

pub(super) struct Place {
    pub root: PathBuf,
    /// True if the node's file and its service do not name the directory yet.
    pub is_new: bool,
}

impl Place {
    /// `chosen` is the value of `--into`.
    pub fn find(
        chosen: Option<&Path>,
        service: &Properties,
        account: Account,
    ) -> Result<Self, MachineError> {
        let configured = find_root(&node_settings::read_config()?)?;
        let root = match chosen {
            Some(chosen) => std::path::absolute(chosen)
                .map_err(io_error(chosen))?
                .components()
                .collect(),
            None => configured.clone(),
        };
        if resolve(&root).starts_with(resolve(Path::new(PURGED_DIRECTORY))) {
            return Err(MachineError::PurgedPlace(root));
        }

        let is_new = root != configured;
        if is_new {
            check_node_is_new(&configured)?;
            check_new_root(&root, account)?;
        } else {
            check_service_may_write(service, &root)?;
        }
        check_node_is_new(&root)?;
        Ok(Self { root, is_new })
    }

    /// Refuses to fill the root disk unasked if the owner has given InfluxDB another one. It may be a small SD card.
    pub fn check_default_suits(&self, influxdb_data: &Path) -> Result<(), MachineError> {
        let root_disk = device(Path::new("/"));
        if self.root == Path::new(PACKAGED_ROOT)
            && device(&self.root) == root_disk
            && device(influxdb_data) != root_disk
        {
            return Err(MachineError::OtherDisk(influxdb_data.into()));
        }
        Ok(())
    }
}

fn device(path: &Path) -> Option<u64> {
    path.ancestors()
        .find_map(|path| Some(fs::metadata(path).ok()?.dev()))
}

/// Follows the links in a path whose end need not exist yet.
fn resolve(path: &Path) -> PathBuf {
    path.ancestors()
        .find_map(|start| {
            Some(
                start
                    .canonicalize()
                    .ok()?
                    .join(path.strip_prefix(start).ok()?),
            )
        })
        .unwrap_or_else(|| path.into())
}

/// The directory is given to the node's user, so it must have nothing of anybody else's.
fn check_new_root(root: &Path, account: Account) -> Result<(), MachineError> {
    let parent = root.parent().unwrap_or(root);
    if !parent.is_dir() {
        return Err(MachineError::MissingParent(parent.into()));
    }
    if !node_settings::may_enter(account, parent)? {
        return Err(MachineError::UnreachablePlace(root.into()));
    }

    let is_nodes = fs::metadata(root).is_ok_and(|directory| directory.uid() == account.user);
    let has_entries = fs::read_dir(root)
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| entry.file_name() != "lost+found");
    if root.is_symlink() || root.is_file() || has_entries && !is_nodes {
        return Err(MachineError::OccupiedPlace(root.into()));
    }
    Ok(())
}

/// Root copies the data, so the service's own limits would only show after the whole downtime.
fn check_service_may_write(service: &Properties, root: &Path) -> Result<(), MachineError> {
    let state_directory = Path::new("/var/lib").join(service.get("StateDirectory"));
    if state_directory.is_symlink() {
        return Err(MachineError::LinkedStateDirectory(state_directory));
    }
    if service.get("ProtectSystem") != "strict" {
        return Ok(());
    }

    // The entries may have prefixes and spaces, so only their ends are reliable.
    let writable = format!(
        "{} {} ",
        state_directory.display(),
        service.get("ReadWritePaths")
    );
    let is_writable = |path: &Path| {
        path.ancestors()
            .any(|directory| writable.contains(&format!("{} ", directory.display())))
    };
    if is_writable(root)
        || root.canonicalize().is_ok_and(|target| is_writable(&target))
        || !service.get("BindPaths").is_empty()
    {
        return Ok(());
    }
    Err(MachineError::ReadOnlyRoot(root.into()))
}

/// The directory with the `files`, `wal` and `meta` of a node that has no data elsewhere.
pub(super) fn find_root(config: &Config) -> Result<PathBuf, MachineError> {
    if config.has_cluster_or_s3() {
        return Err(MachineError::ClusterOrS3);
    }

    config
        .storage
        .common_root()
        .filter(|_| Path::new(&config.storage.meta_dir).is_absolute())
        .ok_or(MachineError::ScatteredDirectories)
}

fn check_node_is_new(root: &Path) -> Result<(), MachineError> {
    if Path::new(EARLIER_NODE_FILE).symlink_metadata().is_ok() {
        return Err(MachineError::EarlierFileExists);
    }

    let copy = root.join(COPY_DIRECTORY);
    let paths: Vec<PathBuf> = NODE_ENTRIES
        .iter()
        .map(|name| root.join(name))
        .chain([staging_directory(&copy), copy])
        .filter(|path| path.symlink_metadata().is_ok())
        .collect();

    // A rename can replace neither a link to a directory nor a mount point.
    let is_empty =
        |path: &Path| fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none());
    if paths
        .iter()
        .any(|path| path.is_symlink() || is_empty(path) && !is_vacant(path))
    {
        return Err(MachineError::ScatteredDirectories);
    }
    if paths.iter().all(|path| is_vacant(path)) {
        return Ok(());
    }

    let aside = shell_quote(
        &root.join(
            chrono::Utc::now()
                .format("old-data-%Y%m%d-%H%M%S")
                .to_string(),
        ),
    );
    let quoted: Vec<String> = paths.iter().map(|path| shell_quote(path)).collect();
    Err(MachineError::NodeHasData(format!(
        "sudo systemctl stop hyperbytedb && sudo mkdir {aside} && sudo mv {} {aside}",
        quoted.join(" ")
    )))
}
