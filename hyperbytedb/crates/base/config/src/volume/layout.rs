//! Finds the directories of an InfluxDB that ran with the same variables, configuration file and volumes as this node.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use influxdb_conf::{InfluxDbDirectories, NamedDirectories};
use plumbing::files::is_visible;

use super::twins;
use crate::influxdb::{CONFIG_PATH_VARIABLE, read_file};
use crate::influxdb2::IMAGE_DATA_ROOT;
use crate::{Config, Storage};

/// One of the three directories that InfluxDB and this node both have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DirectoryKind {
    Meta,
    Data,
    Wal,
}

impl DirectoryKind {
    pub const ALL: [Self; 3] = [Self::Meta, Self::Data, Self::Wal];

    /// The variable that sets the directory in InfluxDB's image. Our image gives it a default.
    pub fn variable(self) -> &'static str {
        match self {
            Self::Meta => "INFLUXDB_META_DIR",
            Self::Data => "INFLUXDB_DATA_DIR",
            Self::Wal => "INFLUXDB_DATA_WAL_DIR",
        }
    }

    /// The node's key for the directory.
    pub fn key(self) -> &'static str {
        match self {
            Self::Meta => "storage.meta_dir",
            Self::Data => "storage.data_dir",
            Self::Wal => "storage.wal_dir",
        }
    }

    pub fn setting(self, storage: &Storage) -> &str {
        match self {
            Self::Meta => &storage.meta_dir,
            Self::Data => &storage.data_dir,
            Self::Wal => &storage.wal_dir,
        }
    }

    pub fn set(self, storage: &mut Storage, path: &Path) {
        let setting = match self {
            Self::Meta => &mut storage.meta_dir,
            Self::Data => &mut storage.data_dir,
            Self::Wal => &mut storage.wal_dir,
        };
        *setting = path.to_string_lossy().into_owned();
    }

    /// The name that our images give to the node's directory.
    pub fn node_name(self) -> &'static str {
        match self {
            Self::Data => "files",
            Self::Meta | Self::Wal => self.usual_name(),
        }
    }

    /// The name of the directory in the volume of InfluxDB's image.
    fn usual_name(self) -> &'static str {
        match self {
            Self::Meta => "meta",
            Self::Data => "data",
            Self::Wal => "wal",
        }
    }

    /// Returns true if `path` is a directory of this kind with an InfluxDB's files in it.
    pub fn is_at(self, path: &Path) -> bool {
        // Shards are at DATABASE/POLICY/SHARD, and the series file at DATABASE/_series/PARTITION.
        let has_shard_file = |extension: &str| {
            let shards = entries(path)
                .flat_map(|database| entries(&database))
                .flat_map(|policy| entries(&policy));
            let mut files = shards.flat_map(|shard| entries(&shard));
            files.any(|file| file.extension().is_some_and(|found| found == extension))
        };
        let has_series_file =
            || entries(path).any(|database| database.join("_series/00/0000").is_file());
        match self {
            Self::Meta => is_visible(path.join("meta.db")),
            Self::Data => has_series_file() || has_shard_file("tsm"),
            Self::Wal => has_shard_file("wal"),
        }
    }
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.filter_map(|entry| Some(entry.ok()?.path()))
}

/// Returns true if a directory has a subdirectory that this user may not read. InfluxDB's image runs as root and makes
/// the directory of each database private, so that is all that we can see of them.
fn has_private_subdirectory(directory: &Path) -> bool {
    let is_private = |path: PathBuf| {
        path.is_dir()
            && fs::read_dir(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    };
    entries(directory)
        .filter(|path| !path.ends_with("lost+found"))
        .any(is_private)
}

/// Returns the parent of a node's directory if it is InfluxDB's data directory. By default, a node's directories are in
/// `./data`, so that happens when it starts in InfluxDB's directory. A parent with another name is not searched, since
/// it may be as large as `/var/lib`.
fn find_enclosing_data(node_dir: &Path) -> Option<PathBuf> {
    let data_name = DirectoryKind::Data.usual_name();
    let parent = node_dir
        .parent()
        .filter(|parent| parent.ends_with(data_name))?;
    let has_files = |kind: DirectoryKind| kind.is_at(&parent.with_file_name(kind.usual_name()));
    [DirectoryKind::Meta, DirectoryKind::Data]
        .into_iter()
        .any(has_files)
        .then(|| parent.into())
}

/// The places where each of InfluxDB's directories may be, indexed by [`DirectoryKind`].
pub(super) struct InfluxDbLayout {
    node_dirs: [PathBuf; 3],
    variables: [Option<PathBuf>; 3],
    has_image_default: [bool; 3],
    in_conf: [Option<PathBuf>; 3],
    /// InfluxDB's data directory, if one of this node's directories would be among its databases.
    enclosing_data: Option<PathBuf>,
}

impl InfluxDbLayout {
    pub fn read(config: &Config) -> Self {
        // The configuration has been loaded, so a file that cannot be read here is one that may be missing.
        let conf = std::env::var(CONFIG_PATH_VARIABLE)
            .ok()
            .and_then(|path| read_file(&path).ok())
            .unwrap_or_default();
        let named = NamedDirectories::find(&conf);

        let variables =
            DirectoryKind::ALL.map(|kind| std::env::var_os(kind.variable()).map(PathBuf::from));
        let locate = |path: &Path| Some(twins::resolve(&std::path::absolute(path).ok()?));

        let storage = &config.storage;
        let node_dirs = [&storage.meta_dir, &storage.data_dir, &storage.wal_dir]
            .map(|path| std::path::absolute(path).unwrap_or_else(|_| path.into()));
        Self {
            enclosing_data: node_dirs.iter().find_map(|path| find_enclosing_data(path)),
            node_dirs,
            has_image_default: variables.each_ref().map(|path| {
                path.as_ref()
                    .is_some_and(|path| path.starts_with(IMAGE_DATA_ROOT))
            }),
            variables: variables.map(|path| locate(&path?)),
            in_conf: [named.meta, named.data, named.wal].map(|path| locate(Path::new(path?))),
        }
    }

    /// This node's directory.
    pub fn node_dir(&self, kind: DirectoryKind) -> &Path {
        &self.node_dirs[kind as usize]
    }

    pub fn variable(&self, kind: DirectoryKind) -> Option<&Path> {
        self.variables[kind as usize].as_deref()
    }

    /// Returns true if nothing but our image's variable has chosen this node's directory.
    pub fn is_image_default(&self, kind: DirectoryKind) -> bool {
        self.has_image_default[kind as usize] && self.variable(kind) == Some(self.node_dir(kind))
    }

    /// InfluxDB's directory if the variable is only our image's default: the one in its configuration file, or else the
    /// usual one in the same volume.
    pub fn configured(&self, kind: DirectoryKind) -> Option<PathBuf> {
        let usual = || {
            Some(twins::resolve(
                &self.variable(kind)?.with_file_name(kind.usual_name()),
            ))
        };
        self.in_conf[kind as usize].clone().or_else(usual)
    }

    /// Returns true if one of this node's directories has an InfluxDB's files, or is among its databases.
    pub fn shares_directory(&self) -> bool {
        self.enclosing_data.is_some()
            || DirectoryKind::ALL
                .into_iter()
                .any(|kind| kind.is_at(self.node_dir(kind)))
    }

    /// The places of one directory, in the order in which InfluxDB prefers them.
    pub fn candidates(&self, kind: DirectoryKind) -> Vec<PathBuf> {
        let variable = self.variable(kind).map(PathBuf::from);
        let beside_variables = self
            .variables
            .iter()
            .flatten()
            .chain(&self.enclosing_data)
            .map(|path| path.with_file_name(kind.usual_name()));
        let places: Vec<PathBuf> = variable
            .into_iter()
            .chain(self.configured(kind))
            .chain(beside_variables)
            .chain([self.node_dir(kind).into()])
            .collect();

        let twins = places
            .iter()
            .filter_map(|place| twins::find(place))
            .collect();
        [places, twins].concat()
    }

    fn find(&self, kind: DirectoryKind) -> Option<PathBuf> {
        self.candidates(kind).into_iter().find(|path| {
            // If it is the node's own directory, the check of its permissions has the better advice.
            let may_be_private = kind == DirectoryKind::Data && path != self.node_dir(kind);
            kind.is_at(path) || (may_be_private && has_private_subdirectory(path))
        })
    }

    /// Finds an InfluxDB's files, even if only one of its directories has any. The others are then where they should be.
    pub fn find_files(&self) -> Option<InfluxDbDirectories> {
        let found = DirectoryKind::ALL.map(|kind| self.find(kind));
        let known = found.iter().flatten().next()?;
        let [meta, data, wal] = DirectoryKind::ALL.map(|kind| {
            if let Some(path) = &found[kind as usize] {
                return path.clone();
            }
            // The directory is empty, private or missing.
            let beside = known.with_file_name(kind.usual_name());
            let mut candidates = self.candidates(kind).into_iter();
            let existing = candidates.find(|path| is_visible(path));
            existing
                .or_else(|| self.in_conf[kind as usize].clone())
                .unwrap_or(beside)
        });
        Some(InfluxDbDirectories { meta, data, wal })
    }
}
