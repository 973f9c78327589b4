//! Gives up root in the image `drop-in`, which starts as root as InfluxDB's images do.
//!
//! The node needs root to read InfluxDB's files, to run init scripts that were written for root, and to bind its ports.
//! It then switches to the account that [`config::volume::account_after_root`] chooses. A node that serves is better than
//! one that cannot, so it first tries everything as that account, and stays root if anything fails.

use std::fs::{self, Metadata};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use config::Config;
use config::volume::{self, Account, may_give_files_away};
use daemon::directory_owners::hand_over;
use nix::unistd::{Gid, Uid, getgid, getgroups, setgroups, setresgid, setresuid};
use plumbing::files::{is_visible, may_exist};
use rustix::fs::{Access, access};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use walkdir::WalkDir;

use super::Recovery;

const ROOT: Uid = Uid::from_raw(0);
/// The first port that any user may bind, unless the kernel says otherwise.
const USUAL_UNPRIVILEGED_PORT: u16 = 1024;
/// The variables that name files with the credentials for S3.
const CREDENTIAL_VARIABLES: [&str; 3] = [
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
];

/// The reason why the node stays root.
#[derive(Debug, thiserror::Error)]
enum RootNeeded {
    #[error("this container may not switch users: {0}")]
    Switch(#[from] nix::Error),
    #[error("that user cannot use {}: {error}", path.display())]
    File { path: PathBuf, error: io::Error },
    #[error("that user cannot use the settings: {0}")]
    Settings(String),
    #[error("only root may listen on {0}")]
    Port(SocketAddr),
}

/// Returns true if the node should make its first start while it is root. A cluster node runs no scripts.
pub(super) fn precedes_first_start(config: &Config) -> bool {
    let is_new = !config.storage.has_catalog()
        || bootstrap::is_first_start_incomplete(Path::new(&config.storage.meta_dir));
    is_new && !config.cluster.enabled && volume::account_after_root(config).is_some()
}

/// Gives the directories of a new node to its account at once, because later starts choose the account by their owner.
pub(super) fn create_directories(config: &Config) {
    let Some(account) = volume::account_after_root(config) else {
        return;
    };
    if config.storage.has_catalog() || !may_give_files_away() {
        return;
    }

    for directory in node_directories(config) {
        if let Err(error) = create_directory(directory, account) {
            tracing::warn!(%error, "cannot give {} to user {account}", directory.display());
        }
    }
}

fn create_directory(directory: &Path, account: Account) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing_parents: Vec<&Path> = directory
        .ancestors()
        .skip(1)
        .take_while(|path| !may_exist(path))
        .collect();
    fs::create_dir_all(&directory)?;

    let has_entries = fs::read_dir(&directory)?
        .flatten()
        .any(|entry| entry.file_name() != "lost+found");
    if has_entries {
        return Ok(());
    }
    missing_parents
        .into_iter()
        .chain([directory.as_path()])
        .try_for_each(|path| lchown(path, Some(account.user), Some(account.group)))
}

/// Gives the node's account what root has written, in this start or an earlier one.
pub(super) fn hand_over_files(config: &Config) {
    let Some(account) = volume::account_after_root(config).filter(|account| !account.is_root())
    else {
        return;
    };
    if !may_give_files_away() {
        return;
    }

    for directory in node_directories(config)
        .into_iter()
        .filter(|directory| may_exist(directory))
    {
        if let Err(error) = hand_over(directory, account.user, account.group) {
            tracing::warn!(%error, "cannot give all files in {} to user {account}", directory.display());
        }
    }

    // This start has created it. If that fails, the check of the settings says so.
    let access_log = Path::new(&config.logging.access_log_path);
    if access_log
        .symlink_metadata()
        .is_ok_and(|file| is_new_file_of_root(&file))
    {
        let _ignored = lchown(access_log, Some(account.user), Some(account.group));
    }
}

fn is_new_file_of_root(file: &Metadata) -> bool {
    file.is_file() && file.len() == 0 && file.nlink() == 1 && file.uid() == ROOT.as_raw()
}

/// Switches to the node's account, if the image asks for that. Call it before the storage engine creates any file.
///
/// # Errors
/// When the process is left between the two accounts.
pub(super) fn give_up(config: &Config, recovery: &Recovery) -> nix::Result<()> {
    create_directories(config);
    hand_over_files(config);
    let Some(account) = volume::account_after_root(config) else {
        return Ok(());
    };
    if account.is_root() {
        let further_step = if may_give_files_away() {
            ""
        } else {
            ", and name that user in the service's `user:`, because this container lacks the capability DAC_OVERRIDE"
        };
        tracing::warn!(
            "the node stays root, because root owns its catalog. To change that, stop it, and give its three directories to \
             another user with `chown -R`{further_step}"
        );
        return Ok(());
    }

    let user = Uid::from_raw(account.user);
    let group = Gid::from_raw(account.group);
    let root_group = getgid();
    let root_groups = getgroups()?;
    let settings_files = settings_files(config);

    let trial = switch_for_trial(user, group, &root_groups)
        .and_then(|()| check_access(config, recovery, &settings_files));
    if let Err(reason) = trial {
        switch_back(root_group, &root_groups)?;
        tracing::warn!("the node stays root instead of becoming user {account}, because {reason}");
        return Ok(());
    }

    setresgid(group, group, group)?;
    setresuid(user, user, user)?;
    // The switch has given the process's own files in `/proc` to root. Only some metrics need them.
    let _ignored = set_dumpable_behavior(DumpableBehavior::Dumpable);
    tracing::info!("the node has given up root, and runs as user {account}");
    Ok(())
}

/// Keeps root as the saved user, so that the process can go back. The groups that the container has added stay.
fn switch_for_trial(user: Uid, group: Gid, root_groups: &[Gid]) -> Result<(), RootNeeded> {
    let added_groups: Vec<Gid> = root_groups
        .iter()
        .copied()
        .filter(|group| group.as_raw() != 0)
        .collect();

    setgroups(&added_groups)?;
    setresgid(group, group, getgid())?;
    Ok(setresuid(user, user, ROOT)?)
}

fn switch_back(root_group: Gid, root_groups: &[Gid]) -> nix::Result<()> {
    setresuid(ROOT, ROOT, ROOT)?;
    setresgid(root_group, root_group, root_group)?;

    // A container that forbids this has also kept the groups from being changed.
    if getgroups()? != root_groups {
        setgroups(root_groups)?;
    }
    Ok(())
}

/// Checks all that the node does after the switch, and all that it would do again in a restart after a fault of its disk.
fn check_access(
    config: &Config,
    recovery: &Recovery,
    settings_files: &[PathBuf],
) -> Result<(), RootNeeded> {
    let is_local_iceberg =
        !config.iceberg.location.is_empty() && !config.iceberg.location.starts_with("s3://");
    let other_directories = [
        is_local_iceberg.then_some(&config.iceberg.location),
        config.cluster.enabled.then_some(&config.cluster.socket_dir),
    ];
    for directory in node_directories(config) {
        check_may_create(directory)?;
        check_contents(directory)?;
    }
    for directory in other_directories.into_iter().flatten() {
        check_may_create(Path::new(directory))?;
    }
    for path in settings_files {
        check(path, Access::READ_OK)?;
    }

    if let Some(address) = privileged_listener(config) {
        return Err(RootNeeded::Port(address));
    }
    recovery
        .find_obstacle()
        .map_or(Ok(()), |obstacle| Err(RootNeeded::Settings(obstacle)))
}

/// The files that the node reads on demand. Those that are read with the configuration are checked with it.
fn settings_files(config: &Config) -> Vec<PathBuf> {
    let authorities =
        [&config.subscriptions.ca_path, &config.storage.s3.ca_path].map(PathBuf::from);
    let credentials = CREDENTIAL_VARIABLES
        .into_iter()
        .filter_map(std::env::var_os)
        .map(PathBuf::from);
    let in_home = std::env::home_dir().map(|home| home.join(".aws/credentials"));

    authorities
        .into_iter()
        .chain(credentials)
        .chain(in_home)
        .filter(|path| is_visible(path))
        .collect()
}

fn check(path: &Path, needed: Access) -> Result<(), RootNeeded> {
    access(path, needed).map_err(|error| RootNeeded::File {
        path: path.into(),
        error: error.into(),
    })
}

/// Checks a directory, or the one in which it would be created.
fn check_may_create(directory: &Path) -> Result<(), RootNeeded> {
    let is_missing = |path: &&Path| matches!(path.try_exists(), Ok(false));
    let absolute = std::path::absolute(directory).unwrap_or_else(|_| directory.into());
    let nearest = absolute
        .ancestors()
        .find(|path| !is_missing(path))
        .unwrap_or(directory);
    check(nearest, Access::WRITE_OK | Access::EXEC_OK)
}

fn check_contents(directory: &Path) -> Result<(), RootNeeded> {
    let entries = WalkDir::new(directory)
        .min_depth(1)
        .into_iter()
        .filter_entry(|entry| entry.file_name() != "lost+found")
        .flatten()
        .filter(|entry| is_visible(entry.path()));

    for entry in entries {
        if entry.file_type().is_dir() {
            check(
                entry.path(),
                Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK,
            )?;
        } else {
            check(entry.path(), Access::READ_OK | Access::WRITE_OK)?;
        }
    }
    Ok(())
}

/// The listeners for UDP, Graphite and collectd are bound only when the storage engine is open.
fn privileged_listener(config: &Config) -> Option<SocketAddr> {
    let first_unprivileged = fs::read_to_string("/proc/sys/net/ipv4/ip_unprivileged_port_start")
        .ok()
        .and_then(|text| text.trim().parse().ok())
        .unwrap_or(USUAL_UNPRIVILEGED_PORT);

    config
        .listeners()
        .filter_map(|(keys, _)| keys.bind_address.parse::<SocketAddr>().ok())
        .find(|address| (1..first_unprivileged).contains(&address.port()))
}

fn node_directories(config: &Config) -> [&Path; 3] {
    let storage = &config.storage;
    [&storage.data_dir, &storage.wal_dir, &storage.meta_dir].map(Path::new)
}
