//! Writes a new catalog for files that stay in the bucket until they are read.

use std::collections::HashSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::Manifest;
use super::restore::{create_catalog, record_restore, table_files, write_records, write_series};
use crate::catalog::CatalogTransaction;
use crate::catalog::corruption::Corruption;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::files::{DownloadLimits, LocalStore, RemoteStore};
use crate::parquet::access::DataFiles;

/// Writes the catalog of a manifest to `config.meta_dir`. It reads the footers from the bucket, and needs
/// `config.data_dir` only as an empty directory for temporary files. Before a node uses the catalog, call
/// [`mark_evicted`] on that node's directory.
///
/// The files at the `missing` paths are skipped, and so are those whose footers are corrupt. They stay in the catalog
/// without their series. Returns the paths of both kinds.
///
/// # Errors
/// When there is a catalog with databases, or the bucket cannot be read.
pub fn restore_from_bucket(
    config: &EngineConfig,
    manifest: &Manifest,
    remote: Arc<dyn RemoteStore>,
    missing: HashSet<String>,
) -> Result<HashSet<String>> {
    let catalog = create_catalog(config, manifest)?;

    create_directory(&config.data_dir)?;
    let mut files = table_files(manifest);
    files.retain(|(_, file)| !missing.contains(&file.path));
    for day in files
        .iter()
        .filter_map(|(_, file)| Path::new(&file.path).parent())
    {
        create_directory(&config.data_dir.join(day))?;
    }
    let store = LocalStore::open_read_only(&config.data_dir)?;
    let data = DataFiles::new(store, 0, 0).with_remote(Some(remote), DownloadLimits::default());
    data.set_evicted(manifest.files().map(|file| file.path.clone()).collect())?;

    let mut skipped = missing;
    write_series(&catalog, &data, &files, |file, error| {
        // Any other error may be an outage.
        if !matches!(error, StorageError::CorruptFile { .. }) {
            return Err(error);
        }
        skipped.insert(file.path.clone());
        Ok(())
    })?;

    let mut transaction = CatalogTransaction::default();
    for path in &skipped {
        transaction.set_corruption(path, Some(&Corruption::skipped()));
    }
    catalog.commit_without_sync(transaction)?;
    record_restore(&catalog, manifest)?;
    write_records(&catalog, manifest)?;
    Ok(skipped)
}

/// Records in a data directory that the files of a manifest are in the bucket.
///
/// # Errors
/// When the directory cannot be written.
pub fn mark_evicted(data_dir: &Path, manifest: &Manifest) -> Result<()> {
    create_directory(data_dir)?;
    let paths: Vec<&str> = manifest.files().map(|file| file.path.as_str()).collect();
    LocalStore::open_read_only(data_dir)?.write_eviction_markers(&paths)
}

fn create_directory(path: &Path) -> Result<()> {
    fs::create_dir_all(path)
        .map_err(|error| StorageError::io("cannot create directory", path, error))
}
