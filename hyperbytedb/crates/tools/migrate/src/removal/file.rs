//! A file of removed points: an export of one retention policy, which `hyperbytedb import` reads without options.
//!
//! It grows by one gzip member for each range, so the ranges that were synced stay readable if a later one is cut off.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, lchown};
use std::path::{Path, PathBuf};

use chrono::Utc;
use client::output::{format_count, shell_quote};
use flate2::Compression;
use flate2::write::GzEncoder;
use influxql::quote_ident;
use migration_protocol::{Removal, RemovalCause};
use points::line_protocol::EXPORT_HEADER;
use serde::{Deserialize, Serialize};

pub const FILE_SUFFIX: &str = ".lp.gz";
/// Only its owner may read the file.
const FILE_MODE: u32 = 0o600;

/// A file in the report.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedFile {
    pub path: String,
    /// The name of the database on the node.
    pub database: String,
    pub policy: String,
    pub cause: RemovalCause,
    pub points: u64,
}

/// A file that is created when its first point arrives.
pub struct RemovalFile {
    directory: PathBuf,
    /// The first removal, whose policy and cause the later ones share.
    removal: Removal,
    path: Option<PathBuf>,
    synced_bytes: u64,
    synced_points: u64,
    unsynced: Option<UnsyncedRange>,
}

struct UnsyncedRange {
    encoder: GzEncoder<File>,
    points: u64,
}

impl SavedFile {
    /// Says what was removed, and how to bring it back to the node at `url`.
    pub fn report_lines(&self, url: &str) -> [String; 2] {
        let [database, policy] = [&self.database, &self.policy];
        let reason = match self.cause {
            RemovalCause::Deleted | RemovalCause::Dropped => "which InfluxDB no longer has",
            RemovalCause::Shortened => "which are older than InfluxDB now keeps points",
        };
        let summary = format!(
            "Removed {} of {database:?}.{policy:?}, {reason}. The file {} has a copy.",
            format_count(self.points, "point"),
            self.path
        );

        let url = shell_quote(&format!("--url={url}"));
        let mut command = format!("hyperbytedb import {url} {}", shell_quote(&self.path));
        if self.cause == RemovalCause::Shortened {
            let lengthen = shell_quote(&format!(
                "ALTER RETENTION POLICY {} ON {} DURATION INF",
                quote_ident(policy),
                quote_ident(database)
            ));
            command = format!("hyperbytedb query {url} {lengthen} && {command}");
        }
        let advice =
            format!("To get the copy back once the migration is finished, run `{command}`");
        [summary, advice]
    }
}

impl RemovalFile {
    pub fn new(directory: &Path, removal: &Removal) -> Self {
        Self {
            directory: directory.to_path_buf(),
            removal: removal.clone(),
            path: None,
            synced_bytes: 0,
            synced_points: 0,
            unsynced: None,
        }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn takes(&self, removal: &Removal) -> bool {
        self.removal.is_same_step(removal)
    }

    /// `None` until it has synced points.
    pub fn summary(&self) -> Option<SavedFile> {
        let path = self.path.as_ref().filter(|_| self.synced_points > 0)?;
        Some(SavedFile {
            path: path.to_string_lossy().into_owned(),
            database: self.removal.scope.database.clone(),
            policy: self.removal.scope.policy.clone(),
            cause: self.removal.cause,
            points: self.synced_points,
        })
    }

    /// Adds whole lines.
    pub fn append(&mut self, lines: &str, points: u64) -> io::Result<()> {
        if points == 0 {
            return Ok(());
        }

        let range = match self.unsynced.take() {
            Some(range) => range,
            None => self.begin_range()?,
        };
        let range = self.unsynced.insert(range);
        range.points += points;
        range.encoder.write_all(lines.as_bytes())
    }

    /// Makes the added lines survive a power cut.
    pub fn sync(&mut self) -> io::Result<()> {
        let Some(range) = self.unsynced.take() else {
            return Ok(());
        };

        let file = range.encoder.finish()?;
        file.sync_all()?;
        if self.synced_points == 0 {
            sync_directories(&self.directory)?;
        }

        self.synced_bytes = file.metadata()?.len();
        self.synced_points += range.points;
        Ok(())
    }

    /// Takes back the lines since the last sync. Their points stay on the node, so a failure of this loses nothing.
    pub fn discard_unsynced(&mut self) {
        self.unsynced = None;
        if let Some(path) = self.path.take_if(|_| self.synced_points == 0) {
            let _ignored = fs::remove_file(path);
        } else if let Some(path) = &self.path {
            let _ignored = open_after(path, self.synced_bytes);
        }
    }

    fn begin_range(&mut self) -> io::Result<UnsyncedRange> {
        let file = match &self.path {
            Some(path) => open_after(path, self.synced_bytes)?,
            None => {
                let (path, file) = create_new(&self.directory)?;
                self.path = Some(path);
                file
            }
        };

        let mut encoder = GzEncoder::new(file, Compression::fast());
        if self.synced_points == 0 {
            encoder.write_all(self.header().as_bytes())?;
        }
        Ok(UnsyncedRange { encoder, points: 0 })
    }

    /// The statement has no duration, so that it accepts an existing policy, and a new one lets no point expire.
    fn header(&self) -> String {
        let database = &self.removal.scope.database;
        let policy = &self.removal.scope.policy;
        format!(
            "{EXPORT_HEADER}\n# DDL\nCREATE DATABASE {} WITH NAME {}\n# DML\n\
             # CONTEXT-DATABASE:{database}\n# CONTEXT-RETENTION-POLICY:{policy}\n",
            quote_ident(database),
            quote_ident(policy)
        )
    }
}

/// Creates a file that is named after the present time, and never replaces one.
fn create_new(directory: &Path) -> io::Result<(PathBuf, File)> {
    let directory = std::path::absolute(directory)?;
    if !directory.is_dir() {
        fs::create_dir_all(&directory)?;
        // Only root can do this, and the directory serves this run without it.
        let _ignored = hand_over(&directory);
    }

    let time = Utc::now().format("%Y-%m-%dT%H-%M-%SZ");
    let mut path = directory.join(format!("{time}{FILE_SUFFIX}"));
    let mut number = 1;
    loop {
        let created = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(FILE_MODE)
            .open(&path);
        match created {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                number += 1;
                path = directory.join(format!("{time}-{number}{FILE_SUFFIX}"));
            }
            created => return Ok((path, created?)),
        }
    }
}

/// Gives a new directory to the owner of its parent, so that one run with `sudo` does not block that user's later ones.
fn hand_over(directory: &Path) -> io::Result<()> {
    let parent = fs::metadata(directory.parent().unwrap_or(directory))?;
    lchown(directory, Some(parent.uid()), Some(parent.gid()))
}

/// Opens a file for appending after its first bytes.
fn open_after(path: &Path, bytes: u64) -> io::Result<File> {
    let file = OpenOptions::new().append(true).open(path)?;
    if file.metadata()?.len() > bytes {
        file.set_len(bytes)?;
    }
    Ok(file)
}

/// Syncs a directory, and those above it, which may be new too.
fn sync_directories(directory: &Path) -> io::Result<()> {
    for directory in std::path::absolute(directory)?.ancestors() {
        match File::open(directory).and_then(|directory| directory.sync_all()) {
            // Some network shares cannot sync a directory, and one that the user may not read is not new.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput
                        | ErrorKind::Unsupported
                        | ErrorKind::PermissionDenied
                        | ErrorKind::ReadOnlyFilesystem
                ) => {}
            outcome => outcome?,
        }
    }
    Ok(())
}
