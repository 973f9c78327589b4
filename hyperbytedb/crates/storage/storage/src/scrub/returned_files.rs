//! Takes a lost file into the catalog again once an operator has put an intact copy at its path, or S3 has one.
//!
//! A single node keeps a corrupt or missing file in its catalog, so there the copy from S3 only takes the file's place.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::catalog::CatalogTransaction;
use crate::catalog::corruption::FileState;
use crate::catalog::file::FileEntry;
use crate::catalog::missing::LostPoints;
use crate::clock::Version;
use crate::ddl::index_cleanup::remove_empty_series;
use crate::error::{Result, StorageError};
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
        for (lost, file) in missing.lost_files() {
            if !state.data_files.local_path(file).exists() {
                self.try_download(state, file);
            }
            let copy = file_state(&state.data_files.local_path(file));
            // A shorter file may still be being copied.
            let Some(copy) = copy.filter(|copy| copy.bytes == file.bytes) else {
                continue;
            };
            if self.unusable.get(&file.path) == Some(&copy) {
                continue;
            }
            let table = state.get_or_create_table(&lost.table);
            match read_series(state, &table, file) {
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

/// Verifies a file, and returns the keys of its series.
fn read_series(state: &EngineState, table: &Table, file: &FileEntry) -> Result<Vec<Vec<u8>>> {
    let data = &state.data_files;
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
