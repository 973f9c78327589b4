//! The advice for a node whose directories are lost or corrupt. It depends on who else has the node's points: a rebuild
//! from an empty disk would leave a node with a bucket or peers healthy, and empty.

use std::path::Path;
use std::sync::OnceLock;

use plumbing::shell::shell_flag;

use super::StorageError;

const MOVE_ASIDE: &str = "move storage.data_dir, storage.wal_dir and storage.meta_dir aside";
const DAMAGED_MEMBER: &str =
    "For all steps, see \"A member's WAL or catalog is damaged\" in docs/cluster/wal-or-catalog.md";
const LOST_MEMBER: &str =
    "For all steps, see \"A member has lost everything\" in docs/cluster/lost-member.md";

/// A process has one command line, and its messages arise far from where that is parsed.
static CONFIG_FLAG: OnceLock<String> = OnceLock::new();

/// The best place from which a node can get its points back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RepairSource {
    /// What is left in its own directories.
    #[default]
    Files,
    Bucket,
    Peers,
}

/// Names the file of this process's `--config`, quoted for a shell, in all later advice. Only the first call counts.
pub fn advise_config_file(quoted_path: &str) {
    CONFIG_FLAG.get_or_init(|| format!(" --config {quoted_path}"));
}

/// What a command needs to work on the same node as this process, with a space before it. It is empty if the process
/// has no configuration file.
#[must_use]
pub fn config_flag() -> &'static str {
    CONFIG_FLAG.get().map_or("", String::as_str)
}

/// The whole command that repairs this node, in backticks. `options` are such as `--from files`.
#[must_use]
pub fn recover_command(options: &str) -> String {
    format!("`hyperbytedb recover {options}{}`", config_flag())
}

/// The whole command that lists what this node lacks of some old files, in backticks. `options` begin with `--from`.
#[must_use]
pub fn merge_command(options: &str) -> String {
    format!("`hyperbytedb restore --merge {options}{}`", config_flag())
}

/// The [`merge_command`] for the `.kept` and `.untrusted` files of a data directory.
#[must_use]
pub fn set_aside_command(data_dir: &Path) -> String {
    // The owner may run it in another directory than the node's.
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_path_buf());
    let from = shell_flag("from", &data_dir.to_string_lossy());
    merge_command(&format!("{from} --set-aside"))
}

/// The whole command that repairs this node's data files, in backticks. `options` are empty, or begin with a space.
#[must_use]
pub(crate) fn repair_command(options: &str) -> String {
    format!("`hyperbytedb repair{options}{}`", config_flag())
}

/// What to do about a data file that is corrupt or missing. Where that is found, the kind of node is not known.
#[must_use]
pub fn damaged_file_advice() -> String {
    format!(
        "unless a peer or an S3 bucket has it, run {}, with --from and the place of your backups if you have any. See \"A data file is \
         corrupt\" in docs/repair/corrupt-file.md, or for a cluster \"A member's data file is corrupt\" in docs/cluster/corrupt-file.md",
        repair_command("")
    )
}

impl RepairSource {
    /// Peers come first, since they also have the points that a bucket still lacks.
    #[must_use]
    pub fn new(has_peers: bool, has_bucket: bool) -> Self {
        if has_peers {
            Self::Peers
        } else if has_bucket {
            Self::Bucket
        } else {
            Self::Files
        }
    }

    pub(super) fn for_lost_files(self) -> String {
        match self {
            Self::Files => format!(
                "restore a backup (docs/reference/backup.md). Without one, {} gives up all their points, and keeps the schema, \
                 the users and the points in the WAL",
                recover_command("--from files --force")
            ),
            Self::Bucket => recover_from_bucket(),
            Self::Peers => format!(
                "{}. If no other node is left, move nothing, and restore it from its S3 bucket or a backup instead. \
                 {LOST_MEMBER}",
                copy_peers()
            ),
        }
    }

    pub(super) fn for_lost_catalog(self) -> String {
        let rebuild = format!(
            "{} rebuilds it from the data files and the WAL, without users, tokens and tasks; deleted points may return",
            recover_command("--from files")
        );
        match self {
            Self::Files => format!("{rebuild}. To start anew without any points, {MOVE_ASIDE}"),
            Self::Bucket => format!(
                "{}. If nothing was uploaded yet, see \"Rebuild the catalog\" in docs/repair/catalog.md",
                recover_from_bucket()
            ),
            Self::Peers => format!(
                "{}. If no other node is left, {rebuild}. {DAMAGED_MEMBER}",
                copy_peers()
            ),
        }
    }

    /// With a bucket too, a rebuild keeps the most. It refuses if files are only in the bucket.
    pub(super) fn for_corrupt_catalog(self) -> String {
        let rebuild = format!(
            "{} rebuilds it from the data files, the WAL and its readable parts; deleted points may return",
            recover_command("--from files")
        );
        match self {
            Self::Files | Self::Bucket => rebuild,
            Self::Peers => format!(
                "To repair the node, {}. If no other node is left, {rebuild}. {DAMAGED_MEMBER}",
                copy_peers()
            ),
        }
    }

    pub(super) fn for_corrupt_wal(self) -> String {
        match self {
            Self::Files | Self::Bucket => format!(
                "{} gets its readable points back; deleted points may return. Move that directory aside only to start \
                 without the points that were not in a data file yet",
                recover_command("--from files")
            ),
            Self::Peers => format!(
                "To repair the node, move that directory aside and start the node, which then gets its latest points \
                 from its peers. {}. {DAMAGED_MEMBER}",
                undelivered("--from OLD_WAL_DIR")
            ),
        }
    }
}

fn recover_from_bucket() -> String {
    format!(
        "{} brings back the schema, the users and the points of the last upload. It moves later points aside, and says \
         how to get them back",
        recover_command("--from s3 --force")
    )
}

fn copy_peers() -> String {
    format!(
        "{MOVE_ASIDE} and start the node, which then copies its peers. {}",
        undelivered("--from OLD_DATA_DIR --wal-dir OLD_WAL_DIR")
    )
}

fn undelivered(options: &str) -> String {
    format!(
        "Its undelivered points, which only this node has, are then missing, although the nodes compare as equal: to \
         get them back from what you have moved aside, run {}",
        merge_command(options)
    )
}

impl StorageError {
    /// Fits the advice in this error to a node. Where it arises, the node's configuration is not known.
    #[must_use]
    pub fn with_repair_source(mut self, source: RepairSource) -> Self {
        if let Self::EmptyDataDirectory { repair, .. }
        | Self::AllFilesMissing { repair, .. }
        | Self::LostCatalog { repair, .. }
        | Self::CorruptCatalog { repair, .. }
        | Self::UnreadableWal { repair, .. } = &mut self
        {
            *repair = source;
        }
        self
    }
}
