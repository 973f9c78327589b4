//! Takes a lost file into the catalog again once an operator has put an intact copy at its path, or S3 has one.
//!
//! A single node keeps a corrupt or missing file in its catalog, so there the copy from S3 only takes the file's place.
//! If a recovery has skipped the file, its series are indexed too.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use plumbing::files::is_visible;

use crate::catalog::CatalogTransaction;
use crate::catalog::corruption::FileState;
use crate::catalog::file::FileEntry;
use crate::catalog::missing::LostPoints;
use crate::clock::Version;
use crate::ddl::index_cleanup::remove_empty_series;
use crate::error::{Result, StorageError};
use crate::files::LocalStore;
use crate::parquet::access::DataFiles;
use crate::parquet::corrupt_files::file_state;
use crate::state::EngineState;
use crate::table::Table;

/// How often the object of a lost file is looked for.
const DOWNLOAD_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct ReturnedFiles {
    /// The copies that were found unusable, by path. They are not read again until they change.
    unusable: HashMap<String, FileState>,
    /// The recent attempts to download a file, by path.
    downloads: HashMap<String, Instant>,
}

impl ReturnedFiles {
    /// Restores all lost files that are back.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn restore(&mut self, state: &EngineState) -> Result<()> {
        let missing = state.replication.missing.read().clone();
        self.downloads
            .retain(|_, time| time.elapsed() < DOWNLOAD_INTERVAL);
        self.replace_corrupt_files(state);
        self.index_skipped_files(state)?;
        for (lost, file) in missing.lost_files() {
            if !is_visible(state.data_files.local_path(file)) {
                self.try_download(state, file);
            }
            let Some(copy) = self.new_copy(state, file) else {
                continue;
            };
            let table = state.get_or_create_table(&lost.table);
            let data = &state.data_files;
            match check_columns(data, &table, file).and_then(|()| read_series(data, file)) {
                Ok(keys) => restore_file(state, &table, lost, file, &keys)?,
                Err(error) => {
                    tracing::error!(%error, "the file that was put back is not usable");
                    state.data_files.release(file);
                    self.unusable.insert(file.path.clone(), copy);
                }
            }
        }
        Ok(())
    }

    /// The state of the copy at a file's path, if it is worth reading.
    fn new_copy(&self, state: &EngineState, file: &FileEntry) -> Option<FileState> {
        // A shorter file may still be being copied.
        file_state(&state.data_files.local_path(file))
            .filter(|copy| copy.bytes == file.bytes && self.unusable.get(&file.path) != Some(copy))
    }

    fn index_skipped_files(&mut self, state: &EngineState) -> Result<()> {
        let data = &state.data_files;
        if !data
            .corrupt_paths()
            .iter()
            .any(|path| data.is_skipped(path))
        {
            return Ok(());
        }

        for table in state.tables() {
            for file in table.files() {
                if data.is_skipped(&file.path) && !state.scrub.is_stopped() {
                    self.index_if_returned(state, &table, &file)?;
                }
            }
        }
        Ok(())
    }

    fn index_if_returned(
        &mut self,
        state: &EngineState,
        table: &Table,
        file: &FileEntry,
    ) -> Result<()> {
        let Some(copy) = self.new_copy(state, file) else {
            let data = &state.data_files;
            // Files that have returned cannot be evicted before their upload, so more must wait for that.
            let is_due = !self.downloads.contains_key(&file.path) && !data.awaits_any_upload();
            if is_due && data.is_evicted(file) {
                // One listing then serves all skipped files, of which a half-copied bucket has thousands.
                data.suspect(&file.path, true);
                self.downloads.insert(file.path.clone(), Instant::now());
            }
            return Ok(());
        };

        // The engine's own files refuse to open a skipped one.
        let data = DataFiles::new(LocalStore::open_read_only(&state.config.data_dir)?, 0, 0);
        match read_series(&data, file) {
            Ok(keys) => {
                index_file(state, table, file, &keys)?;
                // Others have probably returned too.
                self.downloads.clear();
            }
            Err(error) => {
                tracing::error!(%error, "the file that was put back is not usable");
                self.unusable.insert(file.path.clone(), copy);
            }
        }
        Ok(())
    }

    fn replace_corrupt_files(&mut self, state: &EngineState) {
        let data = &state.data_files;
        let is_single_node = state.replication.source.is_none();
        if !is_single_node || data.remote().is_none() || data.corrupt_paths().is_empty() {
            return;
        }

        for file in state.tables().iter().flat_map(|table| table.files()) {
            // The objects of evicted files have their own check.
            if data.corruption(&file.path).is_some() && !data.is_evicted(&file) {
                self.try_download(state, &file);
                data.recheck(&file);
            }
        }
    }

    /// The object takes the file's path only once all of it has passed the file's checksums.
    fn try_download(&mut self, state: &EngineState, file: &FileEntry) {
        let data = &state.data_files;
        // Without checksums, the object could be another file with the same name.
        let can_verify = data.remote().is_some() && !file.crc32c.is_empty();
        if !can_verify || self.downloads.contains_key(&file.path) || state.scrub.is_stopped() {
            return;
        }
        if state.check_data_disk_mounted().is_err() {
            // The file may be intact on that disk, and a copy beneath it would make the directory look mounted.
            return;
        }

        // A sweep would take the partial copy for a leftover.
        data.store().await_sweep();
        if let Err(error) = data.download(file) {
            tracing::debug!(%error, "S3 has no usable copy of a lost file");
        }
        self.downloads.insert(file.path.clone(), Instant::now());
    }
}

/// Takes a skipped file into use whose copy is in its place.
///
/// # Errors
/// When the copy is not intact, or the catalog cannot be written.
pub(crate) fn index_skipped_file(
    state: &EngineState,
    table: &Table,
    file: &FileEntry,
) -> Result<()> {
    // The engine's own files refuse to open a skipped one.
    let data = DataFiles::new(LocalStore::open_read_only(&state.config.data_dir)?, 0, 0);
    index_file(state, table, file, &read_series(&data, file)?)
}

/// Checks that the table has not given the columns of a lost file to other fields.
fn check_columns(data: &DataFiles, table: &Table, file: &FileEntry) -> Result<()> {
    let is_column_reused = table.read().columns.iter().any(|column| {
        let mut stored = file.columns.iter();
        stored.any(|stored| stored.physical == column.physical && stored != column)
    });
    if is_column_reused {
        return Err(StorageError::CorruptFile {
            path: data.local_path(file),
            message: "one of its fields was dropped and has another type now".into(),
        });
    }
    Ok(())
}

/// Verifies a file, and returns the keys of its series.
fn read_series(data: &DataFiles, file: &FileEntry) -> Result<Vec<Vec<u8>>> {
    data.verify(file)?;
    let footer = data.footer_uncached(file)?;
    let mut series = data.series_reader(file, &footer)?;
    let mut keys = Vec::new();
    while let Some((key, _)) = series.current() {
        keys.push(key.to_vec());
        let advanced = series.advance();
        advanced.ok_or_else(|| data.corrupt_series_error(file))?;
    }
    Ok(keys)
}

/// Adds the series of a skipped file to the index, and lets readers open the file.
fn index_file(
    state: &EngineState,
    table: &Table,
    file: &FileEntry,
    keys: &[Vec<u8>],
) -> Result<()> {
    let mut transaction = CatalogTransaction::default();
    for key in keys {
        transaction.put_series(&table.stored_name, key);
    }

    let positions = state.positions.lock();
    let is_listed = table.read().files.iter().any(|other| other.id == file.id);
    if !is_listed || table.is_dropped() {
        return Ok(());
    }
    state.catalog.commit(transaction)?;

    let mut inner = table.write();
    let series = inner.register_series(keys).new_ids;
    inner.lower_marks(file.min_version);
    let watch = inner.watch(Version::ZERO);
    drop((inner, positions));
    state.data_files.accept_copy(file);
    tracing::info!(file = file.path, "a skipped file is back");

    // Some may have been deleted meanwhile.
    remove_empty_series(state, table, &watch, series.into_iter().collect())
}

fn restore_file(
    state: &EngineState,
    table: &Table,
    lost: &LostPoints,
    file: &Arc<FileEntry>,
    keys: &[Vec<u8>],
) -> Result<()> {
    // Whoever has put the file back may have created its directory too.
    let store = state.data_files.store();
    store.sync_directories(std::iter::once(file.path.as_str()))?;

    let mut transaction = CatalogTransaction::default();
    transaction.replace_files(&lost.table, std::iter::empty(), std::iter::once(&**file));
    // A delete has meanwhile removed the series from the index that had points only in this file.
    for key in keys {
        transaction.put_series(&lost.table, key);
    }
    let positions = state.positions.lock();
    let replication = &state.replication;
    let is_wanted = matches!(replication.missing.read().lost.get(lost), Some(Some(_)));
    if !is_wanted || table.is_dropped() {
        return Ok(());
    }
    // Readers must find the file as soon as the record is gone, so the table stays locked meanwhile.
    let mut inner = table.write();
    replication.commit_missing(&state.catalog, transaction, |missing| {
        missing.lost.remove(lost);
    })?;
    let series = inner.register_series(keys).new_ids;
    inner.replace_files(&[], vec![state.new_file_handle(FileEntry::clone(file))]);
    inner.lower_marks(file.min_version);
    let watch = inner.watch(Version::ZERO);
    drop((inner, positions));
    tracing::info!(file = file.path, "a lost file is back");
    remove_empty_series(state, table, &watch, series.into_iter().collect())
}
