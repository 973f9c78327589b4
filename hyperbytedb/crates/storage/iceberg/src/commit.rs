//! Reads a table's latest version, commits the next one, and removes the files that no version needs.
//!
//! Version N exists once `vN.metadata.json` does. That file is created only if it is absent, so of two runs that start
//! from the same version, one fails. The hint for readers follows, and only then is anything removed. A run that is
//! killed at any step therefore leaves a readable table, and the next run completes the remaining steps.
//!
//! Every other file carries in its name the version for which it was written. Once that version exists, no running
//! export can still commit the file. So cleanup needs no clock and no lock: it removes the files of existing versions
//! that the latest version does not mention.
//!
//! Before its first upload, an export tries the conditional write with a probe file. Cleanup never removes a file whose
//! name has none of the forms in `layout`.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use chrono::Utc;
use file_store::FileStore;
use serde_json::Value;

use crate::layout::{
    FileRole, MetadataFile, TableDirectory, file_role, hint_path, latest_version, metadata_path,
};
use crate::manifest::SnapshotFiles;
use crate::metadata::{DATABASE_PROPERTY, STATE_PROPERTY, TableMetadata};
use crate::state::{STATE_FORMAT, SnapshotId, TableState};
use crate::{IcebergError, Result};

/// A committed version of a table.
pub struct TableVersion {
    pub number: u64,
    metadata: TableMetadata,
    pub state: TableState,
}

/// The location as one run knows it.
pub struct Location<'a> {
    pub store: &'a FileStore,
    /// True once a conditional write has succeeded.
    is_probed: Cell<bool>,
}

impl<'a> Location<'a> {
    pub fn new(store: &'a FileStore) -> Self {
        let is_probed = Cell::new(false);
        Self { store, is_probed }
    }
}

/// A table's directory as one run knows it.
pub struct StoredTable<'a> {
    pub store: &'a FileStore,
    is_probed: &'a Cell<bool>,
    pub directory: &'a TableDirectory,
    /// The lengths of the files, by path.
    pub files: BTreeMap<String, u64>,
    pub latest: Option<TableVersion>,
    /// The files that this run has written for the next version.
    uncommitted: Vec<String>,
}

/// Returns the number and the metadata of a table's latest version.
pub fn read_latest_metadata(
    store: &FileStore,
    directory: &TableDirectory,
) -> Result<Option<(u64, Value)>> {
    let Some(number) = find_latest_version(store, directory)? else {
        return Ok(None);
    };
    Ok(read_json(store, &directory.key(&metadata_path(number)))?.map(|json| (number, json)))
}

fn find_latest_version(store: &FileStore, directory: &TableDirectory) -> Result<Option<u64>> {
    let files = store.list(&directory.key("metadata"))?;
    let prefix = directory.key("");
    let paths = files.keys().filter_map(|key| key.strip_prefix(&prefix));
    Ok(latest_version(paths))
}

fn read_json(store: &FileStore, key: &str) -> Result<Option<Value>> {
    let json = store.read(key)?.map(|bytes| serde_json::from_slice(&bytes));
    json.transpose()
        .map_err(|error| IcebergError::corrupt(key, error))
}

fn list_files(store: &FileStore, directory: &TableDirectory) -> Result<BTreeMap<String, u64>> {
    let files = store.list_with_partial_files(&directory.prefix())?;
    let prefix = directory.key("");
    let paths = files
        .into_iter()
        .filter_map(|(key, bytes)| Some((key.strip_prefix(&prefix)?.to_string(), bytes)));
    Ok(paths.collect())
}

impl<'a> StoredTable<'a> {
    /// Returns `None` for another program's table, unless `is_needed` says that a measurement belongs there.
    pub fn open(
        location: &'a Location<'_>,
        directory: &'a TableDirectory,
        is_needed: bool,
    ) -> Result<Option<Self>> {
        let store = location.store;
        let mut table = Self {
            store,
            is_probed: &location.is_probed,
            directory,
            files: list_files(store, directory)?,
            latest: None,
            uncommitted: Vec::new(),
        };
        let paths = || table.files.keys().map(String::as_str);
        if !is_needed && !paths().any(|path| matches!(file_role(path), FileRole::WrittenFor(_))) {
            return Ok(None);
        }
        // Engines that commit through a catalog name their metadata differently.
        if paths()
            .any(|path| path.ends_with(".metadata.json") && file_role(path) == FileRole::Foreign)
        {
            return Err(IcebergError::ForeignTable);
        }
        let Some(number) = latest_version(paths()) else {
            return table.check_safe_to_create().map(|()| Some(table));
        };
        let latest = table.read_version(number)?;
        // A listing is not atomic. It may show a new version, but not the files that were written just before it.
        if !table.has_all_files(&latest.state) {
            table.files = list_files(store, directory)?;
        }
        table.latest = Some(latest);
        Ok(Some(table))
    }

    /// Checks that a directory without versions holds nothing that a new table's cleanup would destroy.
    fn check_safe_to_create(&self) -> Result<()> {
        for path in self.files.keys() {
            let is_committed_data = path.starts_with("data/")
                && matches!(file_role(path), FileRole::WrittenFor(version) if version > 1);
            if is_committed_data || file_role(path) == FileRole::Hint {
                let key = self.directory.key("metadata");
                return Err(IcebergError::corrupt(&key, "it has no version"));
            }
        }
        Ok(())
    }

    fn read_version(&self, number: u64) -> Result<TableVersion> {
        let key = self.directory.key(&metadata_path(number));
        let metadata = read_json(self.store, &key)?.ok_or(IcebergError::ConcurrentExport)?;
        // Other programs keep the property when they commit, but then it names the state of an earlier version.
        let state_path = metadata["properties"][STATE_PROPERTY].as_str();
        let state_path = state_path.filter(|path| file_role(path) == FileRole::WrittenFor(number));
        let state_key = self
            .directory
            .key(state_path.ok_or(IcebergError::ForeignTable)?);
        let Some(state) = self.store.read(&state_key)? else {
            if find_latest_version(self.store, self.directory)? != Some(number) {
                return Err(IcebergError::ConcurrentExport);
            }
            return Err(IcebergError::corrupt(&state_key, "the file is missing"));
        };
        Ok(TableVersion {
            number,
            metadata: serde_json::from_value(metadata)
                .map_err(|error| IcebergError::corrupt(&key, error))?,
            state: parse_state(&state_key, &state)?,
        })
    }

    fn has_all_files(&self, state: &TableState) -> bool {
        let mut paths = state.current_paths().into_iter();
        paths.all(|path| self.files.contains_key(path))
    }

    pub fn next_version(&self) -> u64 {
        self.latest.as_ref().map_or(1, |latest| latest.number + 1)
    }

    /// Returns true if a run has written files for a version that does not exist. Only a commit allows their removal.
    fn has_abandoned_files(&self) -> bool {
        self.files.keys().any(|path| {
            matches!(file_role(path), FileRole::WrittenFor(version) if version == self.next_version())
        })
    }

    /// Records a file that is about to be written for the next version.
    pub fn add_uncommitted(&mut self, path: &str) -> Result<()> {
        if !self.is_probed.get() {
            self.probe()?;
            self.is_probed.set(true);
        }
        self.uncommitted.push(path.to_string());
        Ok(())
    }

    /// Tries a conditional write before the run's first upload. Without one, no commit can succeed, and nothing may
    /// remove the uploaded files. The probe is named like the version's other files, so cleanup removes it.
    fn probe(&mut self) -> Result<()> {
        let path = MetadataFile::Probe.unique_path(self.next_version());
        let key = self.directory.key(&path);
        self.uncommitted.push(path);
        match self.store.write_if_absent(&key, b"probe") {
            Ok(_) => Ok(()),
            // A plain write tells whether the condition is the cause.
            Err(error) if !error.is_unreachable() && self.store.write(&key, b"probe").is_ok() => {
                Err(IcebergError::NoConditionalWrites(error))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Removes the files of a commit that will not happen. Whatever remains is removed after the next commit.
    pub fn discard_uncommitted(&mut self) {
        let mut paths = self.uncommitted.drain(..);
        let _result = paths.try_for_each(|path| self.store.remove(&self.directory.key(&path)));
    }

    /// Commits `state` unless there is nothing to change. Returns true if readers see a new snapshot.
    pub fn commit(
        &mut self,
        mut state: TableState,
        snapshot: SnapshotId,
        keep: Duration,
    ) -> Result<bool> {
        if self.latest.is_none() && state.is_empty() && !self.has_abandoned_files() {
            return Ok(false);
        }
        let location = self.store.absolute_location(&self.directory.prefix())?;
        let mut metadata = self.next_metadata(&state, location);
        let keep_ms = i64::try_from(keep.as_millis()).unwrap_or(i64::MAX);
        let expiry_cutoff_ms = metadata.last_updated_ms.saturating_sub(keep_ms);
        let is_new_snapshot = metadata.current_snapshot_id.is_none()
            || self.latest.as_ref().is_none_or(|latest| {
                latest.state.columns != state.columns
                    || latest.state.current_paths() != state.current_paths()
                    || !self.has_all_files(&latest.state)
            });
        if is_new_snapshot {
            self.write_snapshot(&mut state, snapshot, &mut metadata)?;
        }
        state.replaced.retain(|_, time| {
            *time = metadata.last_updated_ms.min(*time);
            *time > expiry_cutoff_ms
        });
        let is_unchanged = (self.latest.as_ref()).is_some_and(|latest| latest.state == state);
        if is_unchanged && !self.has_abandoned_files() {
            return Ok(false);
        }
        metadata.expire(expiry_cutoff_ms);
        self.write_version(metadata, state)?;
        Ok(is_new_snapshot)
    }

    fn next_metadata(&self, state: &TableState, location: String) -> TableMetadata {
        // Old snapshots are invalid in a moved table, and must not be visible to readers of another database
        // or policy.
        let latest = self.latest.as_ref().filter(|latest| {
            latest.metadata.location == location
                && latest.state.provenance.is_same_policy(&state.provenance)
        });
        let mut metadata = match latest {
            None => TableMetadata::new(location),
            Some(latest) => {
                let mut metadata = latest.metadata.clone();
                metadata.begin_next_version(&metadata_path(latest.number));
                metadata
            }
        };
        metadata.set_time(Utc::now().timestamp_millis());
        metadata
    }

    fn write_snapshot(
        &mut self,
        state: &mut TableState,
        snapshot: SnapshotId,
        metadata: &mut TableMetadata,
    ) -> Result<()> {
        let schema = metadata.set_columns(&state.columns);
        let files = SnapshotFiles {
            location: &metadata.location,
            snapshot,
            files: state.data_files().collect(),
        };
        let mut manifest = None;
        if !files.files.is_empty() {
            let content = files.encode_manifest(&schema)?;
            let path = self.write_metadata_file(MetadataFile::Manifest, &content)?;
            manifest = Some((path, content.len()));
        }
        let entry = (manifest.as_ref()).map(|(path, bytes)| (path.as_str(), *bytes));
        let list = files.encode_manifest_list(entry, metadata.current_snapshot_id)?;
        let list_path = self.write_metadata_file(MetadataFile::ManifestList, &list)?;
        metadata.add_snapshot(snapshot, &list_path, state);
        state.manifests = vec![list_path];
        state.manifests.extend(manifest.map(|(path, _)| path));
        if let Some(latest) = &self.latest {
            let replaced = &latest.state.current_paths() - &state.current_paths();
            let replaced = replaced.into_iter().map(str::to_string);
            let replaced: Vec<_> = replaced.collect();
            let now_ms = metadata.last_updated_ms;
            (state.replaced).extend(replaced.into_iter().map(|path| (path, now_ms)));
        }
        Ok(())
    }

    fn write_metadata_file(&mut self, kind: MetadataFile, content: &[u8]) -> Result<String> {
        let path = kind.unique_path(self.next_version());
        self.add_uncommitted(&path)?;
        self.store.write(&self.directory.key(&path), content)?;
        Ok(path)
    }

    fn write_version(&mut self, mut metadata: TableMetadata, state: TableState) -> Result<()> {
        let state_path =
            self.write_metadata_file(MetadataFile::State, &serde_json::to_vec(&state)?)?;
        metadata.properties = [(STATE_PROPERTY.to_string(), state_path)].into();
        if !state.is_empty() {
            let created = state.provenance.database_created.to_string();
            metadata
                .properties
                .insert(DATABASE_PROPERTY.to_string(), created);
        }
        let number = self.next_version();
        let content = serde_json::to_vec(&metadata)?;
        // During a long run, others may have committed the next version and even removed it again.
        let base = self.latest.as_ref().map(|latest| latest.number);
        if find_latest_version(self.store, self.directory)? != base {
            return Err(IcebergError::ConcurrentExport);
        }
        // After an error the version may exist, so its files must stay.
        let mut written = std::mem::take(&mut self.uncommitted);
        let path = metadata_path(number);
        let key = self.directory.key(&path);
        if !self.store.write_if_absent(&key, &content)? {
            self.uncommitted = written;
            return Err(IcebergError::ConcurrentExport);
        }
        written.push(path);
        self.files.extend(written.into_iter().map(|path| (path, 0)));
        self.latest = Some(TableVersion {
            number,
            metadata,
            state,
        });
        Ok(())
    }

    /// Points the hint to the latest version and removes unused files. Removes the whole table once it has no points,
    /// not even in an old snapshot.
    pub fn clean_up(&self) -> Result<()> {
        let Some(latest) = &self.latest else {
            return self.remove_table();
        };
        self.update_hint(latest.number)?;
        let state = &latest.state;
        let current = state.current_paths();
        let state_path = latest.metadata.properties.get(STATE_PROPERTY);
        let oldest_version = (latest.number).saturating_sub(latest.metadata.earlier_versions());
        self.remove_files(|path, role| match role {
            FileRole::Metadata(version) => version < oldest_version,
            FileRole::WrittenFor(version) => {
                version <= latest.number
                    && !current.contains(path.as_str())
                    && !state.replaced.contains_key(path)
                    && Some(path) != state_path
            }
            FileRole::PartialHint => true,
            FileRole::Hint | FileRole::Foreign => false,
        })?;
        if state.is_obsolete() {
            self.remove_table()?;
        }
        Ok(())
    }

    /// A slower run may overwrite the hint of a faster one, so each checks for newer versions afterwards.
    fn update_hint(&self, mut number: u64) -> Result<()> {
        let key = self.directory.key(&hint_path());
        if self.store.read(&key)? == Some(number.to_string().into_bytes()) {
            return Ok(());
        }
        loop {
            self.store.write(&key, number.to_string().as_bytes())?;
            match find_latest_version(self.store, self.directory)? {
                Some(latest) if latest > number => number = latest,
                _ => return Ok(()),
            }
        }
    }

    /// Removes the versions from the oldest, so that an interrupted removal never exposes an earlier one.
    fn remove_table(&self) -> Result<()> {
        let latest = self.latest.as_ref().map(|latest| latest.number);
        if let Some(number) = latest {
            self.store.remove(&self.directory.key(&hint_path()))?;
            self.remove_files(|_, role| matches!(role, FileRole::Metadata(old) if old < number))?;
            self.remove_files(|_, role| role == FileRole::Metadata(number))?;
        }
        // If no version exists, files for versions above 1 remain from an interrupted removal.
        self.remove_files(|_, role| {
            let is_removable = |version| latest.map_or(version > 1, |number| version <= number);
            matches!(role, FileRole::WrittenFor(version) if is_removable(version))
        })?;
        for child in ["data", "metadata"] {
            self.store
                .remove_empty_directories(&self.directory.key(child));
        }
        Ok(())
    }

    fn remove_files(&self, is_unused: impl Fn(&String, FileRole) -> bool) -> Result<()> {
        let paths = self.files.keys();
        let mut unused = paths.filter(|path| is_unused(path, file_role(path)));
        Ok(unused.try_for_each(|path| self.store.remove(&self.directory.key(path)))?)
    }
}

fn parse_state(key: &str, json: &[u8]) -> Result<TableState> {
    #[derive(serde::Deserialize)]
    struct FormatOnly {
        format: u32,
    }
    let corrupt = |error| IcebergError::corrupt(key, error);
    let FormatOnly { format } = serde_json::from_slice(json).map_err(corrupt)?;
    if format > STATE_FORMAT {
        return Err(IcebergError::NewerFormat(key.to_string()));
    }
    serde_json::from_slice(json).map_err(corrupt)
}
