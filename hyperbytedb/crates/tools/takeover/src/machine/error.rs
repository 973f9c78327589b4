//! Why `take-over` refuses or fails.

use std::io;
use std::path::{Path, PathBuf};

use client::connection::ConnectionError;
use client::output::CommandError;
use config::ConfigError;

use super::retreat::InfluxDbState;
use super::{EARLIER_NODE_FILE, NODE_FILE};
use crate::copy::{CopyError, LackOfSpace};

const BY_HAND: &str = "docs/reference/from-influxdb.md#by-hand has the steps by hand";

#[derive(Debug, thiserror::Error)]
pub(super) enum MachineError {
    #[error("take-over switches two services of systemd, which does not run here; {BY_HAND}")]
    NoSystemd,
    #[error("take-over needs root: run it with sudo")]
    NotRoot,
    #[error(
        "take-over sets up the service hyperbytedb, whose file is {NODE_FILE}: leave out --config"
    )]
    OtherConfigFile,
    #[error(
        "systemd has no service {0}: name InfluxDB's with --service, or see docs/reference/drop-in.md if it runs in a container"
    )]
    NoInfluxDbService(String),
    #[error(
        "no influxd runs in the service {0}, and its settings are read from its process: run `systemctl start {0}`, and repeat \
         the command. If InfluxDB cannot run, {BY_HAND}"
    )]
    NoInfluxDbProcess(String),
    #[error(
        "the service {0} runs InfluxDB with a root directory or a network of its own; {BY_HAND}"
    )]
    Confined(String),
    #[error(
        "systemd has no service hyperbytedb, or it is masked: install the package first, as docs/guide/install.md says"
    )]
    NoNodeService,
    #[error(
        "the service hyperbytedb has settings besides those of {NODE_FILE}, which could override InfluxDB's: move them into that \
         file, and remove them with `systemctl edit hyperbytedb`. Otherwise {BY_HAND}"
    )]
    ServiceHasSettings,
    #[error("the service hyperbytedb runs as {0}, but this machine has no such user or group")]
    NoAccount(String),
    #[error("{NODE_FILE} has a cluster or S3, which may have other data too; {BY_HAND}")]
    ClusterOrS3,
    #[error(
        "take-over needs the node's directories to be `files`, `wal` and `meta` in one directory, and no links or mount points; {BY_HAND}"
    )]
    ScatteredDirectories,
    #[error(
        "the service hyperbytedb is running: run `systemctl stop hyperbytedb`, and repeat the command"
    )]
    NodeIsRunning,
    #[error(
        "the node has run before, and take-over only fills new directories. To add InfluxDB's data to the node's, {BY_HAND}. To \
         begin without the node's data, move it aside with this command, and repeat take-over:\n\n    {0}"
    )]
    NodeHasData(String),
    #[error("{EARLIER_NODE_FILE} exists already: move it away, and repeat the command")]
    EarlierFileExists,
    #[error("{0}\nCorrect that in {NODE_FILE}, and repeat the command.")]
    NodeFile(ConfigError),
    #[error(
        "{} is a link, with which systemd does not start the service: remove it, and mount the disk at that path instead",
        .0.display()
    )]
    LinkedStateDirectory(PathBuf),
    #[error(
        "the service hyperbytedb may not write to {}: allow that as in step 3 of docs/reference/moving.md#to-another-directory-or-disk, \
         and repeat the command",
        .0.display()
    )]
    ReadOnlyRoot(PathBuf),
    #[error(
        "InfluxDB keeps its data in {}, which is not on the root disk, so choose the place of the node's. Add `--into DIRECTORY` \
         for a new directory on a disk with room, or `--into /var/lib/hyperbytedb` for the root disk",
        .0.display()
    )]
    OtherDisk(PathBuf),
    #[error(
        "{} is inside /var/lib/influxdb, which a purge of InfluxDB's package deletes: give --into another directory",
        .0.display()
    )]
    PurgedPlace(PathBuf),
    #[error(
        "the service hyperbytedb cannot reach {}: give --into a directory outside /home, /root and /tmp, whose parents let \
         its user pass",
        .0.display()
    )]
    UnreachablePlace(PathBuf),
    #[error("there is no directory {}: mount its disk or create it, and repeat the command", .0.display())]
    MissingParent(PathBuf),
    #[error("{} is a link, or has other files: give --into a new directory", .0.display())]
    OccupiedPlace(PathBuf),
    #[error(transparent)]
    Settings(#[from] ConfigError),
    #[error("{key}: the node's user may not read {}; give that user access, or name a copy in InfluxDB's settings", path.display())]
    Unreadable { key: &'static str, path: PathBuf },
    #[error(
        "InfluxDB's settings say that it serves {url}, but {cause}. If it is still starting, repeat the command. If its settings \
         have changed since its start, restart it first"
    )]
    NoAnswer { url: String, cause: String },
    #[error(
        "InfluxDB rejects a query without credentials, but its settings do not ask for any, so the node would accept that query. \
         Set auth-enabled = true in InfluxDB's settings, or `enabled = true` in the section [auth] of {NODE_FILE}"
    )]
    WouldBeOpen,
    #[error(
        "InfluxDB's settings open port {0} on all addresses, but InfluxDB listens on fewer, so the node would be more open. Give the \
         settings that address again, or restart InfluxDB if the change is meant"
    )]
    WouldListenWider(u16),
    #[error("cannot copy to {}: {lack}. Free some space, or give --into a directory on a larger disk", root.display())]
    NoSpace { root: PathBuf, lack: LackOfSpace },
    #[error("InfluxDB's data cannot move as it is:\n{0}")]
    Plan(CommandError),
    #[error("nothing has changed, because the answer was not y; a script can add --yes")]
    Declined,
    #[error(
        "an earlier take-over has not ended: repeat it without --dry-run, or take its changes back with --undo"
    )]
    Unfinished,
    #[error("no take-over has changed this machine, so there is nothing to undo")]
    NothingToUndo,
    #[error(
        "the copy is incomplete, for the reason above. Remove that cause, and repeat the command. It has no --force: to accept \
         that the node lacks some values, {BY_HAND}"
    )]
    Incomplete,
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error("the command was interrupted")]
    Interrupted,
    #[error("the service {0} has failed to start; `journalctl --unit {0}` says why")]
    StartFailed(String),
    #[error("the node is not ready at {0}; `journalctl --unit hyperbytedb` may say why")]
    NotReady(String),
    #[error("cannot go back to InfluxDB, so the node stays in its place: {0}")]
    NoWayBack(String),
    #[error("`{command}` has failed: {message}")]
    Command { command: String, message: String },
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("cannot catch signals: {0}")]
    Signals(io::Error),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(
        "{0}\n\nThe node does not serve. Remove that cause and repeat the command, or go back to InfluxDB with \
         `sudo hyperbytedb take-over --undo`."
    )]
    NodeStaysDown(Box<Self>),
    #[error(
        "{0}\n\nThe way back to InfluxDB has not ended. Remove that cause, and run `sudo hyperbytedb take-over --undo`."
    )]
    UnfinishedRetreat(Box<Self>),
    #[error("{cause}\n\n{state} The node's settings are as before.")]
    WentBack {
        cause: Box<Self>,
        state: InfluxDbState,
    },
    #[error(
        "{cause}\n\nThe way back to InfluxDB has failed too: {failure}\nRemove that cause, and run `sudo hyperbytedb take-over --undo`."
    )]
    Stuck {
        cause: Box<Self>,
        failure: Box<Self>,
    },
}

pub(super) fn io_error(path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> MachineError {
    let path = path.as_ref().to_path_buf();
    |error| MachineError::Io { path, error }
}
