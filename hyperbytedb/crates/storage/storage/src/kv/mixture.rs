//! Notices an archive that was unpacked over a later state of its store.
//!
//! Unpacking puts the earlier MANIFEST, RocksDB's list of files, back in force, and leaves the later files beside it.
//! RocksDB would replay the later logs over the earlier state, and delete the table files with everything in between.
//!
//! So each store has a marker: an empty file whose name says how far the MANIFEST has come. An archive cannot overwrite
//! a name that it does not have, and a marker that is ahead of the MANIFEST shows the mixture. A marker may lag, so
//! crashes and releases that know nothing of it do no harm. Nor do the earlier markers that a later copy leaves in place.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use parking_lot::Mutex;
use rocksdb::{WriteBatch, WriteBatchIteratorCf};

use super::directory::{CURRENT_FILE, parse_manifest_number};
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// Separates a MANIFEST's name from its length. With this one, `restore --force` of earlier releases removes the marker
/// along with its store.
const SEPARATOR: &str = ".old.";

/// How far the MANIFEST of a store has come. It only ever increases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Progress {
    manifest: u64,
    bytes: u64,
}

impl Progress {
    /// Also returns the MANIFEST.
    fn read(directory: &Path) -> io::Result<(Self, File)> {
        let current = fs::read_to_string(directory.join(CURRENT_FILE))?;
        let name = current.trim();
        let manifest = parse_manifest_number(name).ok_or(io::ErrorKind::InvalidData)?;

        let file = File::open(directory.join(name))?;
        let bytes = file.metadata()?.len();
        Ok((Self { manifest, bytes }, file))
    }

    fn from_marker_name(name: &str) -> Option<Self> {
        let (manifest, bytes) = name.split_once(SEPARATOR)?;
        Some(Self {
            manifest: parse_manifest_number(manifest)?,
            bytes: bytes.parse().ok()?,
        })
    }

    fn marker_name(self) -> String {
        format!("MANIFEST-{:06}{SEPARATOR}{:06}", self.manifest, self.bytes)
    }
}

fn list_markers(directory: &Path) -> io::Result<Vec<Progress>> {
    let mut markers = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        markers.extend(name.to_str().and_then(Progress::from_marker_name));
    }
    Ok(markers)
}

/// Removes the markers that an earlier store has left in the directory of a new one.
pub(super) fn remove_markers(directory: &Path) -> Result<()> {
    let remove = |marker: Progress| fs::remove_file(directory.join(marker.marker_name()));
    list_markers(directory)
        .and_then(|markers| markers.into_iter().try_for_each(remove))
        .map_err(|error| StorageError::io("cannot clear", directory, error))
}

/// The marker of an open store.
#[derive(Default)]
pub(super) struct ProgressMarker(Mutex<Option<Progress>>);

impl ProgressMarker {
    pub fn advance(&self, directory: &Path) -> io::Result<()> {
        let mut recorded = self.0.lock();
        let (progress, manifest) = Progress::read(directory)?;
        if *recorded == Some(progress) {
            return Ok(());
        }

        // RocksDB may be in the middle of a write, which a power loss must not undo while the marker stays.
        manifest.sync_data()?;
        File::create(directory.join(progress.marker_name()))?;
        for marker in list_markers(directory)? {
            if marker < progress {
                fs::remove_file(directory.join(marker.marker_name()))?;
            }
        }
        *recorded = Some(progress);
        Ok(())
    }
}

/// Returns true if a directory has the files of a store from different times. One that cannot be read does not count,
/// since opening it gives the better error.
pub fn is_mixed(directory: &Path) -> bool {
    // The markers come first, in case the store is open.
    let newest = list_markers(directory)
        .unwrap_or_default()
        .into_iter()
        .max();
    Progress::read(directory).is_ok_and(|(progress, _)| Some(progress) < newest)
}

/// Call it before either store is opened for writing, which would make the mixture final.
///
/// # Errors
/// When the WAL or the catalog [is mixed](is_mixed).
pub fn check_stores_unmixed(config: &EngineConfig) -> Result<()> {
    let directories = [&config.meta_dir, &config.wal_dir];
    match directories
        .into_iter()
        .find(|directory| is_mixed(directory))
    {
        Some(path) => Err(StorageError::MixedStore { path: path.clone() }),
        None => Ok(()),
    }
}

/// The keys and values that a batch puts into any column family.
#[derive(Default)]
struct Puts(Vec<(Vec<u8>, Vec<u8>)>);

impl WriteBatchIteratorCf for Puts {
    fn put_cf(&mut self, _family: u32, key: &[u8], value: &[u8]) {
        self.0.push((key.to_vec(), value.to_vec()));
    }

    fn delete_cf(&mut self, _family: u32, _key: &[u8]) {}

    fn merge_cf(&mut self, _family: u32, _key: &[u8], _value: &[u8]) {}
}

/// Calls `visit` with each key and value in the logs of a store, whether or not its MANIFEST knows their column family.
///
/// # Errors
/// When a log cannot be read, or when `visit` fails.
pub fn visit_logged_records(
    directory: &Path,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let list_error = |error| StorageError::io("cannot list directory", directory, error);
    for entry in fs::read_dir(directory).map_err(list_error)? {
        let path = entry.map_err(list_error)?.path();
        if path.extension().is_none_or(|extension| extension != "log") {
            continue;
        }

        let log = fs::read(&path).map_err(|error| StorageError::io("cannot read", &path, error))?;
        for batch in rocksdb_files::intact_records(&log) {
            let mut puts = Puts::default();
            WriteBatch::from_data(&batch).iterate_cf(&mut puts);
            for (key, value) in puts.0 {
                visit(&key, &value)?;
            }
        }
    }
    Ok(())
}
