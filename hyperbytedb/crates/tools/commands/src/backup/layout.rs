//! Where the manifest and the files of a backup are. The manifest is written last, so a backup only exists once its
//! manifest does. A location may hold backups of both layouts.

use chrono::DateTime;
use client::output::CommandError;
use storage::backup::Manifest;
use storage::{CatalogId, FileEntry};

use crate::node_directories::with_path;
use crate::store::FileStore;

const FILES_DIR: &str = "files";
const MANIFESTS_DIR: &str = "manifests";
/// Not `.manifest`, by which InfluxDB's format is recognized.
const FLAT_MANIFEST_SUFFIX: &str = ".hyperbytedb.json";
/// A backup's name begins with the year.
const NAME_START: &str = "2";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupLayout {
    /// `manifests/` has the manifests, and `files/` a directory for each node. All backups of a node share that
    /// directory; see `reuse`.
    Shared,
    /// Every file is at the top and begins with the name of its backup. Scripts that were written for InfluxDB rely on
    /// that when they empty a directory with `rm DIR/*`, or remove files by their age.
    Flat,
}

impl BackupLayout {
    fn manifest_key(self, name: &str) -> String {
        match self {
            Self::Shared => format!("{MANIFESTS_DIR}/{name}.json"),
            Self::Flat => format!("{name}{FLAT_MANIFEST_SUFFIX}"),
        }
    }
}

/// A backup in a location.
pub struct StoredBackup {
    pub name: String,
    pub manifest: Manifest,
    layout: BackupLayout,
}

impl StoredBackup {
    /// Names a backup that is about to be stored.
    pub fn new(manifest: Manifest, layout: BackupLayout) -> Self {
        let time = DateTime::from_timestamp_nanos(manifest.taken_ns);
        let name = format!("{}-{}", time.format("%Y%m%dT%H%M%S%.3fZ"), manifest.version);
        Self {
            name,
            manifest,
            layout,
        }
    }

    pub fn read(store: &FileStore, name: &str) -> Result<Self, CommandError> {
        for layout in [BackupLayout::Shared, BackupLayout::Flat] {
            let Some(text) = store.read(&layout.manifest_key(name))? else {
                continue;
            };
            let manifest = Manifest::decode(&text).map_err(|error| format!("{name}: {error}"))?;
            return Ok(Self {
                name: name.to_string(),
                manifest,
                layout,
            });
        }
        Err(format!("{name}: no such backup").into())
    }

    pub fn write_manifest(&self, store: &FileStore) -> Result<(), CommandError> {
        store.put(&self.manifest_key(), &mut |path| {
            std::fs::write(path, self.manifest.encode()?)
                .map_err(|error| with_path(path, &error))?;
            Ok(true)
        })
    }

    pub fn manifest_key(&self) -> String {
        self.layout.manifest_key(&self.name)
    }

    /// The directory whose files this backup shares with others. Each node has its own, because nodes number their files
    /// independently.
    pub fn shared_dir(&self) -> Option<String> {
        match (self.layout, self.manifest.catalog_id) {
            (BackupLayout::Flat, _) => None,
            (BackupLayout::Shared, CatalogId::UNKNOWN) => Some(FILES_DIR.to_string()),
            (BackupLayout::Shared, id) => Some(format!("{FILES_DIR}/{id}")),
        }
    }

    /// The key of a file of the manifest.
    pub fn file_key(&self, file: &FileEntry) -> String {
        match self.shared_dir() {
            Some(directory) => format!("{directory}/{}", file.path),
            None => format!("{}.{}.parquet", self.name, file.id),
        }
    }

    pub fn file_keys(&self) -> impl Iterator<Item = String> {
        self.manifest.files().map(|file| self.file_key(file))
    }
}

/// The names of all backups in a location, oldest first.
pub fn list_backup_names(store: &FileStore) -> Result<Vec<String>, CommandError> {
    let shared = store.list(MANIFESTS_DIR)?;
    let flat = store.list_top(NAME_START)?;
    let shared = shared.keys().filter_map(|key| {
        let name = key.strip_prefix(MANIFESTS_DIR)?.strip_prefix('/')?;
        name.strip_suffix(".json")
    });
    let flat = flat
        .iter()
        .filter_map(|key| key.strip_suffix(FLAT_MANIFEST_SUFFIX));
    let mut names: Vec<String> = shared.chain(flat).map(str::to_string).collect();
    names.sort_unstable();
    Ok(names)
}
