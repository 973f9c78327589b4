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

use super::directory::{CURRENT_FILE, parse_manifest_number};
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// Separates a MANIFEST's name from its length. Existing markers have it, so it cannot change.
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

/// Puts the MANIFEST with the highest number in force. `directory` must be a copy of a store.
///
/// # Errors
/// When the directory cannot be used.
pub fn use_newest_manifest(directory: &Path) -> io::Result<()> {
    let mut newest = None;
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        newest = newest.max(name.to_str().and_then(parse_manifest_number));
    }

    match newest {
        Some(number) => fs::write(
            directory.join(CURRENT_FILE),
            format!("MANIFEST-{number:06}\n"),
        ),
        None => Ok(()),
    }
}
