//! Opens the selected files of a source as an engine, and leaves out those that are corrupt or missing.

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::Path;

use client::output::{CommandError, format_count, format_time, warn};
use client::progress::ProgressDisplay;
use file_store::StoreError;
use points::TimeSpan;
use storage::backup::{self, Manifest, find_bad_sector, verify_copy};
use storage::{Engine, EngineConfig, FileEntry, StorageError, Table, split_into_slices};
use tempfile::TempDir;

use crate::backup::StoredBackup;
use crate::store::FileStore;

const OLD_VALUES: &str = "warning: an older file overlaps a skipped one, so values that were overwritten there may return. \
    No later merge replaces them. If you have an intact source for those times, merge that first";

/// A manifest, and the place of its files.
pub struct Snapshot<'a> {
    pub manifest: Manifest,
    pub store: &'a FileStore,
    /// Returns the key of a file in the store.
    pub key: Box<dyn Fn(&FileEntry) -> String + 'a>,
    /// The paths of the files that are only in an S3 mirror.
    pub evicted: HashSet<String>,
    /// False if the checksums were computed from the files as they are now, and so cannot reveal damage.
    pub has_original_checksums: bool,
}

/// An engine with the intact files of a snapshot.
pub struct OpenSnapshot {
    pub engine: Engine,
    /// The size of its files.
    pub bytes: u64,
    pub skipped_files: u64,
    /// Declared last, so that it outlives the engine.
    _scratch: TempDir,
}

/// The reasons why files cannot be read, by their paths.
type Damage = BTreeMap<String, String>;

impl<'a> Snapshot<'a> {
    pub fn of_backup(store: &'a FileStore, backup: StoredBackup) -> Self {
        Self {
            manifest: backup.manifest.clone(),
            store,
            key: Box::new(move |file| backup.file_key(file)),
            evicted: HashSet::new(),
            has_original_checksums: true,
        }
    }

    /// Fetches and verifies the files, and warns of each that it skips.
    pub fn open(mut self) -> Result<OpenSnapshot, CommandError> {
        self.manifest.validate()?;
        // The node's durations decide what has expired, so this engine must hide no point.
        for database in &mut self.manifest.databases {
            for policy in &mut database.policies {
                policy.duration_ns = 0;
            }
        }

        let scratch = create_scratch()?;
        let files_dir = scratch.path().join("fetched");
        let mut damage = self.fetch_files(&files_dir)?;
        let mut skipped_files = 0;
        let mut attempt = 0;
        loop {
            skipped_files += damage.len() as u64;
            self.skip(&damage);

            attempt += 1;
            let engine = self.open_engine(&files_dir, &scratch.path().join(attempt.to_string()))?;
            damage = self.find_undecodable_files(&engine)?;
            if damage.is_empty() {
                return Ok(OpenSnapshot {
                    engine,
                    bytes: self.manifest.files().map(|file| file.bytes).sum(),
                    skipped_files,
                    _scratch: scratch,
                });
            }
        }
    }

    fn fetch_files(&self, directory: &Path) -> Result<Damage, CommandError> {
        let bytes = self.manifest.files().map(|file| file.bytes).sum();
        let mut progress = ProgressDisplay::new(Some(bytes));

        let mut damage = Damage::new();
        for file in self.manifest.files() {
            if let Some(reason) = self.fetch_file(file, directory)? {
                damage.insert(file.path.clone(), reason);
            }
            progress.add(file.bytes);
        }
        Ok(damage)
    }

    /// Returns the reason if the file is damaged. A lack of permission, room or network is an error instead.
    fn fetch_file(
        &self,
        file: &FileEntry,
        directory: &Path,
    ) -> Result<Option<String>, CommandError> {
        if self.evicted.contains(&file.path) {
            return Ok(Some("it is only in S3".to_string()));
        }

        let destination = directory.join(&file.path);
        let key = (self.key)(file);
        let exists = match self.store {
            FileStore::Directory(root) => link_if_present(&root.join(key), &destination)?,
            FileStore::Bucket(_) => {
                create_parents(&destination)?;
                match self.store.fetch(&key, &destination) {
                    Err(StoreError::ObjectNotFound(_)) => false,
                    fetched => fetched.map(|()| true)?,
                }
            }
        };
        if !exists {
            return Ok(Some("it is missing".to_string()));
        }

        verify_copy(directory, file)
            .or_else(|error| find_bad_sector(&destination).map(Some).ok_or(error))
            .map_err(|error| format!("{}: {error}", self.locate(file)).into())
    }

    /// Where the owner finds a file.
    fn locate(&self, file: &FileEntry) -> String {
        let FileStore::Directory(root) = self.store else {
            return file.path.clone();
        };

        // The files of old directories are behind links.
        let path = root.join((self.key)(file));
        fs::canonicalize(path).map_or_else(|_| file.path.clone(), |path| path.display().to_string())
    }

    fn skip(&mut self, damage: &Damage) {
        for file in self.manifest.files() {
            if let Some(reason) = damage.get(&file.path) {
                warn(&format!(
                    "skipped {}, with {} from {} to {}: {reason}",
                    self.locate(file),
                    format_count(file.rows, "row"),
                    format_time(file.min_time),
                    format_time(file.max_time),
                ));
            }
        }

        if self
            .manifest
            .tables
            .iter()
            .any(|table| may_uncover_old_values(&table.files, damage))
        {
            warn(OLD_VALUES);
        }

        for table in &mut self.manifest.tables {
            table.files.retain(|file| !damage.contains_key(&file.path));
        }
        self.manifest.tables.retain(|table| !table.files.is_empty());
    }

    /// The engine gets only links, since it may remove or rename what is in its data directory.
    fn open_engine(&self, files_dir: &Path, directory: &Path) -> Result<Engine, CommandError> {
        let config = reader_config(directory);
        fs::create_dir_all(&config.data_dir)?;
        for file in self.manifest.files() {
            link_if_present(
                &files_dir.join(&file.path),
                &config.data_dir.join(&file.path),
            )?;
        }

        backup::restore(&config, &self.manifest)?;
        Ok(Engine::open(config)?)
    }

    /// Reads all points once if checksums cannot vouch for them. A corrupt file would otherwise stop the merge halfway.
    fn find_undecodable_files(&self, engine: &Engine) -> Result<Damage, CommandError> {
        let mut damage = Damage::new();
        for table in engine.with_schema(|schema| schema.tables(None)) {
            let files = table.files();
            if self.has_original_checksums && files.iter().all(|file| !file.crc32c.is_empty()) {
                continue;
            }

            for slice in time_slices(&table, TimeSpan::ALL) {
                let Err(error) = engine.visit_points(&table, slice, usize::MAX, &mut |_| true)
                else {
                    continue;
                };
                let culprit = files.iter().find(|file| {
                    matches!(&error, StorageError::CorruptFile { path, .. } if path.ends_with(&file.path))
                });
                let path = culprit.ok_or(error)?.path.clone();
                damage.insert(path, "it cannot be decoded".to_string());
            }
        }
        Ok(damage)
    }
}

/// Returns true if a damaged file may have overwritten values of an intact file of its table.
fn may_uncover_old_values(files: &[FileEntry], damage: &Damage) -> bool {
    let (skipped, intact): (Vec<_>, Vec<_>) = files
        .iter()
        .partition(|file| damage.contains_key(&file.path));
    skipped.iter().any(|file| {
        intact
            .iter()
            .any(|other| other.min_version <= file.max_version && other.has_rows(file.time_span()))
    })
}

/// Divides a time range into slices in each of which a table has only a few files.
pub fn time_slices(table: &Table, time: TimeSpan) -> Vec<TimeSpan> {
    let starts_and_sizes = table
        .files()
        .iter()
        .filter(|file| file.time_span().overlaps(time))
        .map(|file| (file.min_time, file.bytes))
        .collect();
    split_into_slices(time, starts_and_sizes)
}

/// Creates a folder in `TMPDIR`. The umask of commands makes it private.
pub fn create_scratch() -> Result<TempDir, CommandError> {
    TempDir::with_prefix("hyperbytedb-merge-").map_err(|error| {
        format!("cannot create a temporary folder; set TMPDIR to another directory: {error}").into()
    })
}

/// The settings of an engine that is only read: it has no compaction, expiry, summaries, peers or S3.
pub fn reader_config(directory: &Path) -> EngineConfig {
    EngineConfig {
        summary_percent_max: 0,
        ..EngineConfig::in_directory(directory)
    }
}

/// Makes a symbolic link, which needs no room, and no write access to the file's disk. Returns false if the file is missing.
pub fn link_if_present(file: &Path, link: &Path) -> Result<bool, CommandError> {
    let target = match fs::canonicalize(file) {
        Ok(target) => target,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(format!("cannot read {}: {error}", file.display()).into()),
    };

    create_parents(link)?;
    symlink(target, link).map_err(|error| scratch_error(link, &error))?;
    Ok(true)
}

fn create_parents(path: &Path) -> Result<(), CommandError> {
    let directory = path.parent().unwrap_or(path);
    fs::create_dir_all(directory).map_err(|error| scratch_error(directory, &error))
}

fn scratch_error(path: &Path, error: &io::Error) -> CommandError {
    format!(
        "cannot create {}; set TMPDIR to another directory: {error}",
        path.display()
    )
    .into()
}
