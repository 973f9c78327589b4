//! Disks that ignore the case of names, such as exFAT. There, `kWh` and `kwh` are one directory.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use crate::error::WithPath;
use crate::{FileStore, Result, StoreError};

const PROBE_PREFIX: &str = ".case-probe-";
/// The unit tests must know the probe's whole name, to give it a second spelling.
const PROBE_RANDOM_BYTES: usize = if cfg!(test) { 0 } else { 6 };

/// Returns true if the disk of a directory, which need not exist, ignores the case of names.
///
/// # Errors
/// When the disk cannot be written.
fn ignores_case(directory: &Path) -> Result<bool> {
    let existing = directory
        .ancestors()
        .find(|ancestor| ancestor.is_dir())
        .unwrap_or(Path::new("."));

    // If a crash leaves an empty directory behind, nothing takes it for another program's data.
    let probe = tempfile::Builder::new()
        .prefix(PROBE_PREFIX)
        .rand_bytes(PROBE_RANDOM_BYTES)
        .tempdir_in(existing)
        .with_path(existing)?;
    let name = probe.path().file_name().unwrap_or_default();
    existing
        .join(name.to_ascii_uppercase())
        .try_exists()
        .with_path(existing)
}

/// The directories of a store to which several names lead.
#[derive(Debug, Default)]
pub struct CaseConflicts {
    /// The keys of each directory, by their lowercase form.
    spellings: HashMap<String, BTreeSet<String>>,
}

impl CaseConflicts {
    /// Compares the directories of some keys with each other, and with those that exist beside them.
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn find(
        store: &FileStore,
        keys: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Self> {
        let FileStore::Directory(root) = store else {
            return Ok(Self::default());
        };

        let conflicts = Self::compare(store, keys);
        if conflicts.spellings.is_empty() || !ignores_case(root)? {
            return Ok(Self::default());
        }
        Ok(conflicts)
    }

    /// The conflicts that there are if the disk ignores case.
    fn compare(store: &FileStore, keys: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut conflicts = Self::default();
        let mut parents = BTreeSet::new();
        for key in keys {
            let mut parent = "";
            for directory in directories(key.as_ref()) {
                conflicts.add(directory.to_string());
                parents.insert(parent.to_string());
                parent = directory;
            }
        }

        for parent in parents {
            // A directory that cannot be listed fails only its own files, when they are written.
            for name in store.list_directories(&parent).into_iter().flatten() {
                conflicts.add(format!("{parent}{name}/"));
            }
        }

        conflicts.spellings.retain(|_, keys| keys.len() > 1);
        conflicts
    }

    /// Checks one of the keys that [`CaseConflicts::find`] has compared.
    ///
    /// # Errors
    /// When another name leads to one of its directories.
    pub fn check(&self, key: &str) -> Result<()> {
        for directory in directories(key) {
            let other = self
                .spellings
                .get(&directory.to_lowercase())
                .and_then(|keys| keys.iter().find(|other| *other != directory));
            if let Some(other) = other {
                return Err(StoreError::SharedDirectory(
                    directory.to_string(),
                    other.clone(),
                ));
            }
        }
        Ok(())
    }

    fn add(&mut self, directory: String) {
        self.spellings
            .entry(directory.to_lowercase())
            .or_default()
            .insert(directory);
    }
}

/// The directories that contain a key, from the outermost, each with a slash at its end.
fn directories(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('/').map(|(index, _)| &key[..=index])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Few kernels can mount a disk that ignores case. As on such a disk, the probe's name in capitals leads to the
    /// probe, and only while that exists.
    fn directory_that_ignores_case() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(PROBE_PREFIX, root.path().join(".CASE-PROBE-")).unwrap();
        root
    }

    #[test]
    fn case_is_ignored_only_if_the_name_in_capitals_leads_to_the_probe() {
        let ordinary = tempfile::tempdir().unwrap();
        let ignoring = directory_that_ignores_case();

        for (root, expected) in [(ordinary.path(), false), (ignoring.path(), true)] {
            assert_eq!(ignores_case(root).unwrap(), expected);
            assert_eq!(ignores_case(&root.join("not/yet")).unwrap(), expected);
            assert!(!root.join(PROBE_PREFIX).exists());
        }
    }

    #[test]
    fn keys_that_differ_in_case_conflict_only_where_case_is_ignored() {
        let ordinary = tempfile::tempdir().unwrap();
        let ignoring = directory_that_ignores_case();

        for (root, is_refused) in [(ordinary.path(), false), (ignoring.path(), true)] {
            let store = FileStore::Directory(root.into());
            let conflicts = CaseConflicts::find(&store, ["kWh/1", "kwh/2"]).unwrap();
            assert_eq!(conflicts.check("kWh/1").is_err(), is_refused);
        }
    }

    #[test]
    fn key_conflicts_if_a_new_or_stored_directory_differs_only_in_case() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("d/Öl")).unwrap();
        let store = FileStore::Directory(root.path().into());
        let keys = ["d/kWh/1", "d/kwh/2", "d/öl/day/1", "d/m/1", "e/M/1"];

        let conflicts = CaseConflicts::compare(&store, keys);

        let are_refused = keys.map(|key| conflicts.check(key).is_err());
        assert_eq!(are_refused, [true, true, true, false, false]);
    }
}
