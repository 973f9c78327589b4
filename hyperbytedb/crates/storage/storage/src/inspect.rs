//! Read-only inspection of the data on disk, either of a running engine or of a copy.
//!
//! `catalog`, `wal`, `file` and `orphans` each produce a report, `verify` checks all files against their checksums, and
//! `usage` computes the disk usage of databases, which a running engine also reports.

mod catalog;
mod file;
mod orphans;
pub(crate) mod usage;
mod verify;
mod wal;

pub use catalog::{
    CatalogReport, ContinuousQueryReport, DatabaseReport, MeasurementReport, PolicyReport,
    SlotReport, TombstoneReport,
};
pub use file::{ColumnReport, FileReport, inspect_file};
pub use orphans::OrphanReport;
pub(crate) use usage::largest_measurements;
pub use usage::{DatabaseUsage, FileUsage, MeasurementUsage, PolicyUsage};
pub(crate) use verify::read_all;
pub use verify::{FileVerdict, FileVerification};
pub use wal::{EntriesReport, WalReport};

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::catalog::file::FileEntry;
use crate::catalog::record::{TableName, Tombstone};
use crate::catalog::{Catalog, CatalogVisitor, TableRecord};
use crate::config::EngineConfig;
use crate::error::Result;
use crate::files::LocalStore;
use crate::series::keys::KeyBatch;

/// Read-only access to the directories of an engine.
pub struct Inspector {
    meta_dir: PathBuf,
    wal_dir: PathBuf,
    store: LocalStore,
    scratch_dir: PathBuf,
    /// The number of catalogs and WALs opened so far. Each one's scratch directory is named after this counter.
    open_count: AtomicUsize,
    /// The length of the longest partitions in nanoseconds.
    partition_ns: i64,
}

impl Inspector {
    /// Opens the directories of an engine that may be running. `scratch_dir` is an empty directory for temporary files.
    ///
    /// # Errors
    /// When there is no catalog, or it cannot be read.
    pub fn open(config: &EngineConfig, scratch_dir: &Path) -> Result<Self> {
        let inspector = Self {
            meta_dir: config.meta_dir.clone(),
            wal_dir: config.wal_dir.clone(),
            store: LocalStore::open_read_only(&config.data_dir)?,
            scratch_dir: scratch_dir.to_path_buf(),
            open_count: AtomicUsize::new(0),
            partition_ns: config.layout.partition_ns,
        };
        inspector.open_catalog()?;
        Ok(inspector)
    }

    /// Opens a current, read-only view of the catalog.
    fn open_catalog(&self) -> Result<Catalog> {
        Catalog::open_read_only(&self.meta_dir, &self.new_scratch_dir())
    }

    fn new_scratch_dir(&self) -> PathBuf {
        let number = self.open_count.fetch_add(1, Ordering::Relaxed);
        self.scratch_dir.join(number.to_string())
    }
}

/// The catalog's records of tables, tombstones and garbage files.
#[derive(Default)]
struct CatalogRecords {
    tables: BTreeMap<TableName, TableContents>,
    tombstones: Vec<(String, Tombstone)>,
    /// Paths of files that are marked for removal.
    garbage: Vec<String>,
}

/// The contents of a measurement in a policy.
#[derive(Default)]
struct TableContents {
    columns: usize,
    series: u64,
    files: Vec<FileEntry>,
}

impl CatalogRecords {
    fn load(catalog: &Catalog) -> Result<Self> {
        let mut records = Self::default();
        catalog.visit(&mut records)?;
        Ok(records)
    }

    /// The paths of all files in the catalog.
    fn paths(&self) -> impl Iterator<Item = &str> {
        let files = self.tables.values().flat_map(|table| &table.files);
        files.map(|file| file.path.as_str())
    }
}

impl CatalogVisitor for CatalogRecords {
    fn visit_table(&mut self, table: TableName, record: TableRecord) -> Result<()> {
        self.tables.entry(table).or_default().columns = record.columns.len();
        Ok(())
    }

    fn visit_series(
        &mut self,
        table: TableName,
        keys: &mut dyn Iterator<Item = KeyBatch>,
    ) -> Result<()> {
        self.tables.entry(table).or_default().series = keys.map(|batch| batch.count() as u64).sum();
        Ok(())
    }

    fn visit_file(&mut self, table: TableName, file: FileEntry) -> Result<()> {
        self.tables.entry(table).or_default().files.push(file);
        Ok(())
    }

    fn visit_tombstone(&mut self, database: &str, tombstone: Tombstone) -> Result<()> {
        self.tombstones.push((database.to_string(), tombstone));
        Ok(())
    }

    fn visit_garbage(&mut self, file: FileEntry) -> Result<()> {
        self.garbage.push(file.path);
        Ok(())
    }
}
