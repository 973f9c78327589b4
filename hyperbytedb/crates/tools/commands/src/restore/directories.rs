//! Reads a node's old directories as the source of a merge, without ever writing to them.
//!
//! The WAL and the catalog are copied to a private folder, and each data file gets a symbolic link there. That needs
//! little room, and works from a read-only disk. An engine on that folder replays the WAL and flushes it, after which
//! the directories are read like a backup.

mod layout;

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use client::output::{CommandError, warn};
use plumbing::shell::shell_flag;
use storage::backup::{self, CatalogState, Manifest, OldFile, OldFileKind, WalState};
use storage::{Engine, EngineConfig, StorageError, merge_command};
use tempfile::TempDir;

pub(super) use self::layout::OldDirectories;
use self::layout::store_files;
use super::merge::{Snapshot, create_scratch, link_if_present, reader_config};
use crate::store::FileStore;

#[derive(Debug, thiserror::Error)]
#[error("these directories have no points: check the paths")]
pub(super) struct NoPoints;

/// The points of old directories.
pub(super) struct OldNode<'a> {
    directories: &'a OldDirectories,
    /// There are several if the files of a table have conflicting columns, and so cannot share a catalog.
    copies: Vec<NodeCopy>,
    /// The files whose points no copy has, with the reasons.
    unread: Vec<(&'a OldFile, Unread)>,
    /// The paths of the missing files that a rebuild has taken out of the old catalog.
    missing: Vec<String>,
    is_wal_corrupt: bool,
}

/// Why a data file is not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unread {
    /// The old catalog does not list it, or has no place for it.
    Unlisted,
    SetAside,
    Corrupt,
    Evicted,
}

/// A flushed engine's folder, and what it contains.
struct NodeCopy {
    manifest: Manifest,
    /// Its data directory.
    store: FileStore,
    has_old_catalog: bool,
    _scratch: TempDir,
}

impl<'a> OldNode<'a> {
    pub fn read(directories: &'a OldDirectories) -> Result<Self, CommandError> {
        let mut node = Self {
            directories,
            copies: Vec::new(),
            unread: Vec::new(),
            missing: Vec::new(),
            is_wal_corrupt: directories.lacks_wal_log()?,
        };

        let (mut files, others): (Vec<_>, Vec<_>) = directories
            .files
            .iter()
            .partition(|file| directories.reads(file));
        loop {
            let left_out = node.read_files(&files)?;
            // What an old catalog has no place for was dropped, so the owner must ask for it.
            if left_out.is_empty()
                || left_out.len() == files.len()
                || directories.meta_dir.is_some()
            {
                let unlisted = left_out.into_iter().map(|file| (file, Unread::Unlisted));
                node.unread.extend(unlisted);
                break;
            }
            files = left_out;
        }

        node.note_other_files(&others);
        if node.unread.is_empty()
            && node
                .copies
                .iter()
                .all(|copy| copy.manifest.databases.is_empty())
        {
            return Err(NoPoints.into());
        }
        Ok(node)
    }

    /// Adds a copy with these files, and returns those that its catalog leaves out. Only the first copy gets the WAL
    /// and the old catalog.
    fn read_files(&mut self, files: &[&'a OldFile]) -> Result<Vec<&'a OldFile>, CommandError> {
        let directories = self.directories;
        let is_first = self.copies.is_empty();
        let scratch = create_scratch()?;
        let config = reader_config(scratch.path());

        // An engine takes an empty data directory for a disk that is not mounted.
        fs::create_dir_all(config.data_dir.join("lost+found"))?;
        for file in files {
            let link = config.data_dir.join(file.data_path());
            link_if_present(&directories.data_dir.join(&file.path), &link)?;
        }
        if is_first {
            copy_store(directories.wal_dir.as_deref(), &config.wal_dir)?;
            copy_store(directories.meta_dir.as_deref(), &config.meta_dir)?;
        }

        let opened = match directories.meta_dir {
            Some(_) => open_with_old_catalog(&config, files)?,
            None => None,
        };
        let has_old_catalog = opened.is_some();
        let (engine, left_out) = match opened {
            Some(opened) => opened,
            None => self.rebuild_catalog(&config, files)?,
        };

        self.is_wal_corrupt |= engine.corrupt_wal_copy().is_some();

        // Only flushed points are in a manifest.
        engine.flush()?;
        let manifest = engine.backup_without_flush(None)?.manifest;
        drop(engine);

        self.copies.push(NodeCopy {
            manifest,
            store: FileStore::Directory(config.data_dir),
            has_old_catalog,
            _scratch: scratch,
        });
        Ok(left_out)
    }

    fn rebuild_catalog(
        &mut self,
        config: &EngineConfig,
        files: &[&'a OldFile],
    ) -> Result<(Engine, Vec<&'a OldFile>), CommandError> {
        let report = backup::recover_without_files(config)?;
        if self.copies.is_empty() && report.old_catalog != CatalogState::Intact {
            warn(
                "warning: there is no intact catalog, so deleted points may appear, renamed databases and measurements \
                 may have their first names, and damage to a file may go undetected and give wrong values",
            );
        }

        self.is_wal_corrupt |= report.old_wal == WalState::Unreadable;
        self.missing.extend(report.given_up);

        let corrupt_links = report.unreadable.into_iter().map(|(link, _)| link);
        for file in self.linked_files(files, corrupt_links)? {
            self.unread.push((file, Unread::Corrupt));
        }

        let unfit_links = report
            .left_out
            .iter()
            .map(|path| config.data_dir.join(path));
        let left_out = self.linked_files(files, unfit_links)?;
        Ok((Engine::open(config.clone())?, left_out))
    }

    /// Those of `files` that some links lead to. A rebuild may have given the links other names.
    fn linked_files(
        &self,
        files: &[&'a OldFile],
        links: impl Iterator<Item = PathBuf>,
    ) -> io::Result<Vec<&'a OldFile>> {
        let targets: HashSet<PathBuf> = links.map(fs::read_link).collect::<io::Result<_>>()?;
        let is_linked = |file: &&OldFile| {
            fs::canonicalize(self.directories.data_dir.join(&file.path))
                .is_ok_and(|path| targets.contains(&path))
        };
        Ok(files.iter().copied().filter(is_linked).collect())
    }

    /// Adds the files that were not linked to the unread ones.
    fn note_other_files(&mut self, files: &[&'a OldFile]) {
        let listed: HashSet<&str> = self
            .copies
            .iter()
            .flat_map(|copy| copy.manifest.files())
            .map(|file| file.path.as_str())
            .collect();

        for file in files {
            let reason = match file.kind {
                OldFileKind::SetAside => Unread::SetAside,
                // A snapshot names these, if they are selected.
                OldFileKind::Evicted if listed.contains(file.data_path()) => continue,
                OldFileKind::Evicted => Unread::Evicted,
                _ => Unread::Corrupt,
            };
            self.missing.retain(|path| path != file.data_path());
            self.unread.push((file, reason));
        }
    }

    pub fn snapshots(&self) -> Vec<Snapshot<'_>> {
        let evicted: HashSet<String> = self
            .directories
            .files
            .iter()
            .filter(|file| file.kind == OldFileKind::Evicted)
            .map(|file| file.data_path().to_string())
            .collect();

        self.copies
            .iter()
            .map(|copy| Snapshot {
                manifest: copy.manifest.clone(),
                store: &copy.store,
                key: Box::new(|file| file.path.clone()),
                evicted: evicted.clone(),
                has_original_checksums: copy.has_old_catalog,
            })
            .collect()
    }

    /// Names the files that no snapshot has, and returns their number. `arguments` go into the commands that read them.
    pub fn warn_of_unread_files(&self, arguments: &str) -> u64 {
        let data_dir = &self.directories.data_dir;
        if self.is_wal_corrupt {
            warn(
                "the WAL is corrupt: the merge has taken its readable entries, but others may be lost",
            );
        }
        for path in &self.missing {
            warn(&format!("skipped {path}: it is missing"));
        }
        for (file, reason) in &self.unread {
            let reason = match reason {
                Unread::Unlisted => "the catalog does not list it",
                Unread::SetAside => "it was set aside",
                Unread::Corrupt => "it is corrupt",
                Unread::Evicted => "it is only in S3",
            };
            let path = data_dir.join(&file.path);
            warn(&format!("skipped {}: {reason}", path.display()));
        }

        let from = shell_flag("from", &data_dir.to_string_lossy());
        let has = |reason| self.unread.iter().any(|(_, it)| *it == reason);
        if has(Unread::Unlisted) {
            warn(&format!(
                "to read the files that the catalog does not list, merge the data files without it: {}",
                merge_command(&format!("{from}{arguments}"))
            ));
        }
        if has(Unread::SetAside) {
            warn(&format!(
                "to read the files that were set aside, run {}",
                merge_command(&format!("{from} --set-aside{arguments}"))
            ));
        }
        let folders = &self.directories.kept_folders;
        for folder in folders {
            let from = shell_flag("from", &folder.to_string_lossy());
            warn(&format!(
                "skipped {}, which an earlier repair has moved aside. To read it, run {}",
                folder.display(),
                merge_command(&format!("{from}{arguments}"))
            ));
        }

        (self.missing.len() + self.unread.len() + folders.len()) as u64
            + u64::from(self.is_wal_corrupt)
    }
}

/// Returns the engine and the files that its catalog hides, or `None` if only a rebuild can use the stores.
fn open_with_old_catalog<'a>(
    config: &EngineConfig,
    files: &[&'a OldFile],
) -> Result<Option<(Engine, Vec<&'a OldFile>)>, CommandError> {
    // This comes first, because the engine forgets its garbage once it has removed the links.
    let cataloged = backup::cataloged_paths(&config.meta_dir, create_scratch()?.path());

    let engine = match Engine::open(config.clone()) {
        Ok(engine) => engine,
        Err(
            StorageError::LostCatalog { .. }
            | StorageError::CorruptCatalog { .. }
            | StorageError::CorruptRecord { .. }
            | StorageError::MixedStore { .. }
            | StorageError::ForeignWal { .. }
            | StorageError::UnreadableWal { .. },
        ) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let cataloged = match cataloged {
        // The engine has upgraded it by now.
        Err(StorageError::OlderFormat { .. }) => {
            backup::cataloged_paths(&config.meta_dir, create_scratch()?.path())?
        }
        cataloged => cataloged?,
    };

    let hidden = files
        .iter()
        .copied()
        .filter(|file| file.kind == OldFileKind::Ordinary && !cataloged.contains(&file.path));
    Ok(Some((engine, hidden.collect())))
}

fn copy_store(source: Option<&Path>, copy: &Path) -> Result<(), CommandError> {
    let Some(source) = source else {
        return Ok(());
    };

    fs::create_dir_all(copy)?;
    for path in store_files(source)? {
        let target = copy.join(path.file_name().unwrap_or_default());
        // Unlike `fs::copy`, this does not pass on the permissions of a read-only source.
        File::open(&path)
            .and_then(|mut file| io::copy(&mut file, &mut File::create(&target)?))
            .map_err(|error| format!("cannot copy {} to TMPDIR: {error}", path.display()))?;
    }
    Ok(())
}
