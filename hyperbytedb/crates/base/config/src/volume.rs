//! A node on the volumes of a container, where an InfluxDB may have run before.
//!
//! Two mistakes would look like success: a node that starts empty beside an InfluxDB's files, and one that keeps its data
//! in the container although there is a volume. This module looks at the volumes without changing them, and `choice`
//! decides. The directories are chosen while the configuration is loaded, so that the commands which repair a stopped node
//! find the same ones as the node.

mod account;
mod choice;
mod layout;
pub(crate) mod twins;
mod warnings;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use influxdb_conf::InfluxDbDirectories;
use plumbing::files::is_visible;

pub use self::account::{Account, account_after_root, may_give_files_away};
pub use self::choice::Obstacle;
use self::choice::{DirectoryChoice, DirectoryFacts, SourceVersion, StartChoice, StartFacts};
use self::layout::{DirectoryKind, InfluxDbLayout};
pub use self::twins::find_influxdb_path;
pub use self::warnings::warnings;
use crate::influxdb2::{BOLT_NAME, IMAGE_DATA_ROOT};
use crate::mounts::{Backing, backing, device, is_on_volume};
use crate::{Config, Storage, takeover_file};

/// The variable that our images set. Elsewhere, InfluxDB's files may belong to a service that is still in use, so a node
/// never takes over by itself.
pub(crate) const IMAGE_VARIABLE: &str = "HYPERBYTEDB_IN_IMAGE";
/// The variable that lets a new node start although an InfluxDB's files are nearby.
pub const IGNORE_VARIABLE: &str = "HYPERBYTEDB_IGNORE_INFLUXDB_FILES";
/// The directory on a volume for a node that cannot use the volume itself.
pub(crate) const SUBDIRECTORY: &str = "hyperbytedb";
/// The directory on a volume that messages suggest for a migration by hand. A node uses it only if its settings say so.
pub(crate) const MIGRATED_DIRECTORY: &str = "migrated";

/// The files of an InfluxDB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InfluxDbFiles {
    V1(InfluxDbDirectories),
    V2 {
        bolt: PathBuf,
        /// `None` if nothing says that the engine is not beside the Bolt file.
        engine: Option<PathBuf>,
    },
}

/// What a node must do about its volumes before it serves.
#[derive(Debug)]
pub enum StartPlan {
    Serve,
    /// The node's directories are to be created in `target`, from `source`.
    TakeOver {
        source: InfluxDbFiles,
        target: PathBuf,
        /// The files of a 1.x that lie beside a `source` of 2.x.
        passed_over: Option<InfluxDbDirectories>,
    },
    /// The owner must migrate `source` into `target`.
    Refuse {
        source: InfluxDbFiles,
        target: PathBuf,
        obstacle: Obstacle,
    },
    /// The node has begun empty on an anonymous volume, and would ignore this one, which the owner has mounted since.
    HiddenVolume {
        volume: PathBuf,
    },
    /// The node would keep directories in the container that InfluxDB's image kept on a volume.
    UnusedVolume {
        first: UnusedVolume,
        others: Vec<UnusedVolume>,
    },
}

/// A directory that the node would keep in the container.
#[derive(Debug)]
pub struct UnusedVolume {
    /// The variable that moves it.
    pub variable: &'static str,
    pub node_directory: PathBuf,
    pub influxdb_directory: PathBuf,
    kind: DirectoryKind,
}

impl InfluxDbFiles {
    #[must_use]
    pub fn is_v2(&self) -> bool {
        matches!(self, Self::V2 { .. })
    }

    /// The directory in which a node's files can lie beside these, on the same volume.
    #[must_use]
    pub fn volume(&self) -> &Path {
        match self {
            Self::V1(directories) => volume_around(&directories.data),
            Self::V2 { bolt, .. } => bolt.parent().unwrap_or(bolt),
        }
    }

    fn version(&self) -> SourceVersion {
        match self {
            Self::V1(_) => SourceVersion::V1,
            Self::V2 { .. } => SourceVersion::V2,
        }
    }
}

impl Config {
    /// Returns true if the node's directories are a part of something that may have other data too.
    #[must_use]
    pub fn has_cluster_or_s3(&self) -> bool {
        self.cluster.enabled || self.storage.backend == "s3"
    }
}

impl Storage {
    /// The directory whose `files`, `wal` and `meta` are the node's three directories, if there is one.
    #[must_use]
    pub fn common_root(&self) -> Option<PathBuf> {
        let root = Path::new(&self.meta_dir).parent()?;
        let is_common = DirectoryKind::ALL
            .into_iter()
            .all(|kind| Path::new(kind.setting(self)) == root.join(kind.node_name()));
        is_common.then(|| std::path::absolute(root).ok())?
    }

    /// Makes `files`, `wal` and `meta` in `root` the node's directories.
    pub fn set_common_root(&mut self, root: &Path) {
        for kind in DirectoryKind::ALL {
            kind.set(self, &root.join(kind.node_name()));
        }
    }

    #[must_use]
    pub fn has_catalog(&self) -> bool {
        has_store(Path::new(&self.meta_dir))
    }
}

/// Moves the node's directories to where they are, or should be, on the volumes of a container. `is_set` says whether
/// the owner has set a key, which then stays as it is.
pub(crate) fn place_directories(config: &mut Config, is_set: &dyn Fn(&str) -> bool) {
    if !is_in_image() {
        return;
    }

    follow_default_image(&mut config.storage);

    let movable: Vec<DirectoryKind> = DirectoryKind::ALL
        .into_iter()
        .filter(|kind| !is_set(kind.key()))
        .collect();
    let has_own_keys = movable.len() < DirectoryKind::ALL.len();
    if !has_own_keys {
        follow_influxdb_directories(config);
    }

    if let Some(root) = find_subdirectory(config, &movable, has_own_keys) {
        for kind in movable {
            kind.set(&mut config.storage, &root.join(kind.node_name()));
        }
    }
}

/// Finds a node with relative paths that the default image has started, which works in another directory than `drop-in`.
fn follow_default_image(storage: &mut Storage) {
    let locate = |directory: &str| twins::resolve(&Path::new(IMAGE_DATA_ROOT).join(directory));
    if storage.has_catalog() || !has_store(&locate(&storage.meta_dir)) {
        return;
    }

    for kind in DirectoryKind::ALL {
        let directory = locate(kind.setting(storage));
        kind.set(storage, &directory);
    }
}

/// Uses InfluxDB's directories if they are on volumes and the image's are not, as when only `influxdb.conf` names them.
fn follow_influxdb_directories(config: &mut Config) {
    let mut storage = config.storage.clone();
    for unused in find_unused_volumes(&InfluxDbLayout::read(config)) {
        if is_empty(&unused.node_directory) {
            unused.kind.set(&mut storage, &unused.influxdb_directory);
        }
    }

    if directories_in_container(&storage).is_empty() {
        config.storage = storage;
    }
}

/// Returns the subdirectory of a volume that the node has or gets, or `None` if it uses its usual directories.
fn find_subdirectory(
    config: &Config,
    movable: &[DirectoryKind],
    has_own_keys: bool,
) -> Option<PathBuf> {
    let layout = InfluxDbLayout::read(config);
    let meta_dir = layout.node_dir(DirectoryKind::Meta);
    let has_usual_node = movable
        .iter()
        .any(|kind| *kind != DirectoryKind::Data && has_store(layout.node_dir(*kind)));

    // If a key names another catalog, the one in the subdirectory is that of another node.
    let existing = existing_subdirectory(config, &layout).filter(|root| {
        let catalog = root.join(DirectoryKind::Meta.node_name());
        movable.contains(&DirectoryKind::Meta) || catalog == meta_dir || !has_store(&catalog)
    });
    let is_new = existing.is_none() && !has_usual_node;
    let source = is_new.then(|| find_source(config, &layout)).flatten();
    let closed_volume = closed_volume(&layout);

    let choice = choice::choose_directories(DirectoryFacts {
        has_usual_node,
        is_usual_node_mixed: DirectoryKind::Meta.is_at(meta_dir),
        has_subdirectory: existing.is_some(),
        has_own_keys,
        source: source.as_ref().map(InfluxDbFiles::version),
        ignores_influxdb: is_on(IGNORE_VARIABLE),
        expects_v2: config.influxdb2.is_replaced,
        is_volume_closed: closed_volume.is_some(),
    });
    match choice {
        DirectoryChoice::Usual => None,
        DirectoryChoice::ExistingSubdirectory => existing,
        DirectoryChoice::BesideInfluxDb => Some(source?.volume().join(SUBDIRECTORY)),
        DirectoryChoice::InClosedVolume => Some(closed_volume?.join(SUBDIRECTORY)),
    }
}

/// Searches every volume on which InfluxDB's files may have been, because the owner may have removed them since.
fn existing_subdirectory(config: &Config, layout: &InfluxDbLayout) -> Option<PathBuf> {
    let bolts = bolt_candidates(config, layout);
    let data_dirs = layout.candidates(DirectoryKind::Data);
    let volumes = bolts
        .iter()
        .filter_map(|bolt| bolt.parent())
        // The mounts may have been others when the subdirectory was made.
        .chain(data_dirs.iter().flat_map(|data| data.ancestors().take(2)));

    let has_node_directory = |root: &PathBuf| {
        DirectoryKind::ALL
            .into_iter()
            .any(|kind| is_visible(root.join(kind.node_name())))
    };
    volumes
        .map(|volume| volume.join(SUBDIRECTORY))
        .filter(|root| root != Path::new(IMAGE_DATA_ROOT))
        .find(|root| has_node_directory(root) || is_private_subdirectory(root))
}

/// Returns true for the subdirectory of a volume in which this user may not look for a catalog.
fn is_private_subdirectory(root: &Path) -> bool {
    let is_subdirectory = root.ends_with(SUBDIRECTORY) && root != Path::new(IMAGE_DATA_ROOT);
    is_subdirectory && root.is_dir() && is_forbidden(&root.join("meta/CURRENT"))
}

/// The directory in which all three of the node's directories would be created, if the account to which the node will
/// switch cannot write to it.
fn closed_volume(layout: &InfluxDbLayout) -> Option<&Path> {
    let meta_dir = layout.node_dir(DirectoryKind::Meta);
    let volume = meta_dir.parent()?;
    let is_new_entry = |kind: DirectoryKind| {
        let directory = layout.node_dir(kind);
        directory.parent() == Some(volume) && !is_visible(directory)
    };

    let account = account::for_catalog(meta_dir)?;
    let is_closed = !account.may_create_in(&fs::metadata(volume).ok()?);
    (is_closed && DirectoryKind::ALL.into_iter().all(is_new_entry)).then_some(volume)
}

/// Decides what a node that is about to start does with its volumes.
#[must_use]
pub fn plan_start(config: &Config) -> StartPlan {
    let layout = InfluxDbLayout::read(config);
    // The two servers' files must never mix.
    let is_mixed = DirectoryKind::Meta.is_at(layout.node_dir(DirectoryKind::Meta));
    if config.storage.has_catalog() && !is_mixed {
        return find_hidden_volume(config, &layout).map_or(StartPlan::Serve, |volume| {
            StartPlan::HiddenVolume { volume }
        });
    }
    // A catalog that another user has made is not lost. The check of the permissions says how to reach it.
    if config
        .storage
        .common_root()
        .is_some_and(|root| is_private_subdirectory(&root))
    {
        return StartPlan::Serve;
    }

    let Some(source) = find_source(config, &layout) else {
        let mut unused = find_unused_volumes(&layout).into_iter();
        return unused.next().map_or(StartPlan::Serve, |first| {
            let others = unused.collect();
            StartPlan::UnusedVolume { first, others }
        });
    };

    let migrated = source.volume().join(MIGRATED_DIRECTORY);
    // A root outside the volumes is that of a disk which has not been mounted.
    let root = config
        .storage
        .common_root()
        .filter(|root| is_on_volume(root) || !is_on_volume(source.volume()));
    let choice = choice::choose_start(StartFacts {
        source: source.version(),
        may_take_over: may_take_over(),
        has_unused_migration: has_store(&migrated.join("meta")),
        is_root_vacant: root.as_deref().is_some_and(is_vacant),
        is_root_subdirectory: root == Some(source.volume().join(SUBDIRECTORY)),
        expects_v2: config.influxdb2.is_replaced,
        has_cluster_or_s3: config.has_cluster_or_s3(),
    });

    match (choice, root) {
        (StartChoice::TakeOver, Some(target)) => StartPlan::TakeOver {
            passed_over: layout
                .find_files()
                .filter(|v1| source.is_v2() && is_visible(v1.meta_db())),
            source,
            target,
        },
        (StartChoice::RefuseForRoot(obstacle), Some(target)) => StartPlan::Refuse {
            source,
            target,
            obstacle,
        },
        (choice, _) => StartPlan::Refuse {
            source,
            target: migrated,
            obstacle: choice.obstacle(),
        },
    }
}

/// Compose hands an anonymous volume on, also after the owner has mounted the one that had been missing.
fn find_hidden_volume(config: &Config, layout: &InfluxDbLayout) -> Option<PathBuf> {
    let meta_dir = layout.node_dir(DirectoryKind::Meta);
    let has_taken_over = is_visible(meta_dir.with_file_name(takeover_file::FILE_NAME));
    if !may_take_over() || !is_anonymous(meta_dir) || has_taken_over {
        return None;
    }

    let of_influxdb = find_source(config, layout).map(|source| source.volume().into());
    of_influxdb
        .into_iter()
        .chain(existing_subdirectory(config, layout))
        .find(|volume| backing(volume) == Backing::OwnersVolume)
}

/// Returns true if a path is on a volume that only the container which has it can give to another.
#[must_use]
pub fn is_anonymous(path: &Path) -> bool {
    is_in_image() && backing(path) == Backing::AnonymousVolume
}

pub(crate) fn is_in_image() -> bool {
    is_on(IMAGE_VARIABLE)
}

/// Returns true if a new node takes over by itself, as far as its variables tell.
#[must_use]
pub fn may_take_over() -> bool {
    is_in_image() && !is_on(IGNORE_VARIABLE)
}

/// Returns true if the node is new, and will get the data of an InfluxDB 2.x, by itself or by the owner's command.
pub(crate) fn awaits_v2_data(config: &Config) -> bool {
    may_take_over()
        && !config.storage.has_catalog()
        && find_source(config, &InfluxDbLayout::read(config)).is_some_and(|source| source.is_v2())
}

/// Returns true if a node in this container would take over InfluxDB's data into `target`.
#[must_use]
pub fn is_takeover_target(config: &Config, target: &Path) -> bool {
    is_in_image() && config.storage.common_root().as_deref() == Some(target)
}

/// Returns true if a directory can be given this path by a rename.
#[must_use]
pub fn is_vacant(path: &Path) -> bool {
    let is_mount = path
        .parent()
        .is_none_or(|parent| device(parent) != device(path));
    is_empty(path) && !is_mount
}

/// Finds the files that a new node must not ignore.
fn find_source(config: &Config, layout: &InfluxDbLayout) -> Option<InfluxDbFiles> {
    if is_on(IGNORE_VARIABLE) {
        let shared = layout.find_files().filter(|_| layout.shares_directory());
        return shared.map(InfluxDbFiles::V1);
    }

    // This comes first, because a server that was upgraded to 2.x still has its files of 1.x.
    let usual = config.influxdb2.bolt_path.as_ref();
    let bolt = bolt_candidates(config, layout)
        .into_iter()
        // InfluxDB's image makes its volume private.
        .find(|bolt| is_visible(bolt) || Some(bolt) == usual && is_forbidden(bolt));
    match bolt {
        Some(bolt) => Some(InfluxDbFiles::V2 {
            bolt,
            engine: config.influxdb2.engine_path.clone(),
        }),
        None => layout.find_files().map(InfluxDbFiles::V1),
    }
}

/// The places of the Bolt file of an InfluxDB 2.x: on its usual volume, or beside this node's directories.
fn bolt_candidates(config: &Config, layout: &InfluxDbLayout) -> Vec<PathBuf> {
    let beside = layout
        .variable(DirectoryKind::Meta)
        .into_iter()
        .chain([layout.node_dir(DirectoryKind::Meta)])
        .map(|meta_dir| meta_dir.with_file_name(BOLT_NAME));

    config
        .influxdb2
        .bolt_path
        .clone()
        .into_iter()
        .chain(beside)
        .filter_map(|bolt| std::path::absolute(bolt).ok())
        .collect()
}

/// Finds the directories that our image would keep in a place that does not last as long as InfluxDB's.
fn find_unused_volumes(layout: &InfluxDbLayout) -> Vec<UnusedVolume> {
    let is_catalog_there = !has_store(layout.node_dir(DirectoryKind::Meta))
        && layout
            .configured(DirectoryKind::Meta)
            .is_some_and(|meta| has_store(&meta) && is_on_volume(&meta));

    let unused = DirectoryKind::ALL.into_iter().filter_map(|kind| {
        let influxdb_directory = layout.configured(kind)?;
        let node_directory = layout.node_dir(kind);
        let is_unused = layout.is_image_default(kind)
            && (is_catalog_there || backing(node_directory) < backing(&influxdb_directory));

        is_unused.then(|| UnusedVolume {
            variable: kind.variable(),
            node_directory: node_directory.into(),
            influxdb_directory,
            kind,
        })
    });
    unused.collect()
}

fn directories_in_container(storage: &Storage) -> Vec<&str> {
    DirectoryKind::ALL
        .into_iter()
        .map(|kind| kind.setting(storage))
        .filter(|directory| std::path::absolute(directory).is_ok_and(|path| !is_on_volume(&path)))
        .collect()
}

/// The parent of InfluxDB's data directory, unless that directory is a volume of its own, whose parent may be none.
fn volume_around(data_dir: &Path) -> &Path {
    data_dir
        .parent()
        // An anonymous volume shares its device with named ones.
        .filter(|parent| device(parent) == device(data_dir) && backing(parent) >= backing(data_dir))
        .unwrap_or(data_dir)
}

/// Returns true if a directory has a catalog or a WAL.
pub(crate) fn has_store(directory: &Path) -> bool {
    is_visible(directory.join("CURRENT"))
}

/// Returns true if a directory is missing or has no entries.
fn is_empty(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        // What lies behind a private directory shows when it is used.
        Err(_) => directory.symlink_metadata().is_err(),
    }
}

fn is_forbidden(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

pub(crate) fn is_on(variable: &str) -> bool {
    std::env::var(variable).is_ok_and(|value| value == "true")
}
