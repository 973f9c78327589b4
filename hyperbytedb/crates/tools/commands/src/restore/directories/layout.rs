//! Finds the data files, the WAL and the catalog in the directories that a merge reads.

use std::fmt;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use client::output::{CommandError, format_count};
use storage::backup::{OldFile, OldFileKind, list_old_files};
use storage::{DirectoryLock, is_permanent_file};

use crate::node_directories::REPLACED_DIR;
use crate::restore::merge::MergeOptions;

/// The default names of a node's directories.
const FILES: &str = "files";
const WAL: &str = "wal";
const META: &str = "meta";
/// The beginning of the name of a member's copy of a WAL that its catalog did not name.
const FOREIGN_WAL: &str = "foreign-";
/// How RocksDB's `OPTIONS` file names a segment, which only a WAL has.
const SEGMENT_OPTIONS: &str = "[CFOptions \"segment-";

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("cannot read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error(
        "{} has no backups, no data files and no WAL: check the path, and that its disk is mounted",
        .0.display()
    )]
    Nothing(PathBuf),
    #[error("{} has no .kept or .untrusted files: check that it is the node's storage.data_dir", .0.display())]
    NothingSetAside(PathBuf),
    #[error("{} has no {what}: check the path, and that its disk is mounted", path.display())]
    NoStore { path: PathBuf, what: &'static str },
    #[error(
        "a running node uses {}, so its files may change during the merge: stop that node, or merge a backup of it. \
         To read only its .kept and .untrusted files, add --set-aside",
        .0.display()
    )]
    InUse(PathBuf),
    #[error("{} has a WAL and not a catalog: name it with --wal-dir instead of --meta-dir", .0.display())]
    WalAsCatalog(PathBuf),
}

/// What a merge reads of a node's directories.
pub struct OldDirectories {
    pub data_dir: PathBuf,
    pub files: Vec<OldFile>,
    pub wal_dir: Option<PathBuf>,
    pub meta_dir: Option<PathBuf>,
    /// Whether it reads the files that were set aside, instead of all others.
    pub reads_set_aside: bool,
    /// The folders in which earlier repairs have kept a WAL or data files. Each needs a merge of its own.
    pub kept_folders: Vec<PathBuf>,
}

impl OldDirectories {
    /// `from` contains a node's directories, or is a data directory or a WAL.
    pub fn find(from: &Path, options: &MergeOptions) -> Result<Self, CommandError> {
        let from = fs::canonicalize(from).map_err(|error| unreadable(from, error))?;
        let (data_dir, mut files) = find_data_files(&from)?;
        if options.set_aside {
            files.retain(|file| file.kind == OldFileKind::SetAside);
            if files.is_empty() {
                return Err(Refusal::NothingSetAside(from).into());
            }
            return Ok(Self {
                data_dir,
                files,
                wal_dir: None,
                meta_dir: None,
                reads_set_aside: true,
                kept_folders: Vec::new(),
            });
        }

        let wal_dir = find_store(
            options.wal_dir.as_deref(),
            &[from.join(WAL), from.clone()],
            "WAL",
        )?;
        // Naming the data directory itself is the way to read it without its catalog.
        let is_data_dir = data_dir == from && !files.is_empty();
        let meta_places = if is_data_dir {
            Vec::new()
        } else {
            vec![from.join(META)]
        };
        let meta_dir = find_store(options.meta_dir.as_deref(), &meta_places, "catalog")?;
        if files.is_empty() && wal_dir.is_none() {
            return Err(Refusal::Nothing(from).into());
        }

        if let Some(path) = &meta_dir
            && is_wal(path)?
        {
            return Err(Refusal::WalAsCatalog(path.clone()).into());
        }

        // A WAL has the newer values, and the first merge wins.
        let mut kept_folders = Vec::new();
        for directory in wal_dir
            .iter()
            .filter(|path| **path != data_dir)
            .chain([&data_dir])
        {
            kept_folders.extend(find_kept_folders(directory)?);
        }

        let directories = Self {
            kept_folders,
            data_dir,
            files,
            wal_dir,
            meta_dir,
            reads_set_aside: false,
        };
        directories.check_unused()?;
        Ok(directories)
    }

    fn check_unused(&self) -> Result<(), CommandError> {
        let mut stores: Vec<PathBuf> = self.wal_dir.iter().chain(&self.meta_dir).cloned().collect();
        if !self.files.is_empty() {
            // A data directory has no lock of its own, but its node's catalog is usually beside it.
            let beside = self.data_dir.with_file_name(META);
            stores.extend(beside.is_dir().then_some(beside));
        }

        for store in stores {
            if DirectoryLock::is_held(&store)? {
                return Err(Refusal::InUse(store).into());
            }
        }
        Ok(())
    }

    /// Returns true if the WAL has lost the file of its newest entries, which even an empty WAL has.
    pub fn lacks_wal_log(&self) -> Result<bool, CommandError> {
        let Some(wal_dir) = &self.wal_dir else {
            return Ok(false);
        };

        let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
        Ok(!store_files(wal_dir)?.iter().any(is_log))
    }

    /// Returns true if the merge tries to read a file.
    pub fn reads(&self, file: &OldFile) -> bool {
        match file.kind {
            OldFileKind::Ordinary | OldFileKind::Duplicate => true,
            OldFileKind::SetAside => self.reads_set_aside,
            OldFileKind::Corrupt | OldFileKind::Evicted => false,
        }
    }
}

impl fmt::Display for OldDirectories {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.files.iter().filter(|file| self.reads(file)).count();
        let files = format_count(count as u64, "data file");
        write!(formatter, "found {files} in {}", self.data_dir.display())?;

        for (name, store) in [("WAL", &self.wal_dir), ("catalog", &self.meta_dir)] {
            match store {
                Some(path) => write!(formatter, ", a {name} in {}", path.display())?,
                None => write!(formatter, ", no {name}")?,
            }
        }
        Ok(())
    }
}

fn find_data_files(from: &Path) -> Result<(PathBuf, Vec<OldFile>), CommandError> {
    // It may also be a database of that name, whose files are at another depth.
    let nested = from.join(FILES);
    if nested.is_dir() {
        let files = list_old_files(&nested)?;
        if !files.is_empty() {
            return Ok((nested, files));
        }
    }

    Ok((from.to_path_buf(), list_old_files(from)?))
}

fn find_kept_folders(directory: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let mut folders = Vec::new();
    for entry in fs::read_dir(directory).map_err(|error| unreadable(directory, error))? {
        let entry = entry.map_err(|error| unreadable(directory, error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();

        // A database may have a name like that of a foreign WAL, but has no store.
        let is_replaced = name.starts_with(REPLACED_DIR) && path.is_dir();
        let has_wal = (is_replaced || name.starts_with(FOREIGN_WAL)) && has_store(&path)?;
        if has_wal || is_replaced && !find_data_files(&path)?.1.is_empty() {
            folders.push(path);
        }
    }

    folders.sort_unstable_by(|a, b| b.cmp(a));
    Ok(folders)
}

fn is_wal(store: &Path) -> Result<bool, CommandError> {
    let is_options = |path: &&PathBuf| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("OPTIONS-"))
    };

    // If such a file is unreadable, the copy of the store says so.
    Ok(store_files(store)?
        .iter()
        .filter(is_options)
        .any(|path| fs::read_to_string(path).is_ok_and(|text| text.contains(SEGMENT_OPTIONS))))
}

/// The directory that an option names, or else the first of the usual places that has a store.
fn find_store(
    named: Option<&Path>,
    usual_places: &[PathBuf],
    what: &'static str,
) -> Result<Option<PathBuf>, CommandError> {
    if let Some(path) = named {
        if !has_store(path)? {
            let path = path.to_path_buf();
            return Err(Refusal::NoStore { path, what }.into());
        }
        return Ok(Some(path.to_path_buf()));
    }

    for place in usual_places {
        if has_store(place)? {
            return Ok(Some(place.clone()));
        }
    }
    Ok(None)
}

/// Returns true if a directory has files of RocksDB. Any of them will do, since a damaged store may have lost the others.
fn has_store(directory: &Path) -> Result<bool, CommandError> {
    let is_of_store = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_numbered = name.split_once('.').is_some_and(|(number, extension)| {
            number.parse::<u64>().is_ok() && ["log", "sst"].contains(&extension)
        });
        is_numbered || name == "CURRENT" || name.starts_with("MANIFEST-")
    };
    Ok(store_files(directory)?.iter().any(is_of_store))
}

/// The files of a WAL or a catalog, without the earlier stores that a repair has left in subdirectories.
pub fn store_files(directory: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(unreadable(directory, error)),
    };

    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(|error| unreadable(directory, error))?.path();
        if !path.is_dir() && !is_permanent_file(&path) {
            files.push(path);
        }
    }
    Ok(files)
}

fn unreadable(path: &Path, error: io::Error) -> CommandError {
    let path = path.to_path_buf();
    Refusal::Unreadable { path, error }.into()
}
