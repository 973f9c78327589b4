//! Saves the progress of an import next to its file.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use flate2::Crc;
use plumbing::files::{AfterPowerCut, replace_file};
use serde::{Deserialize, Serialize};

const FINGERPRINT_BYTES: u64 = 64 << 10;

/// A position in a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePosition {
    /// The number of bytes before it, after decompression.
    pub offset: u64,
    /// The number of lines before it.
    #[serde(default)]
    pub line: u64,
}

/// A position in a file, with the database and retention policy that the following lines are written to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    #[serde(flatten)]
    pub position: FilePosition,
    pub database: Option<String>,
    pub policy: Option<String>,
    /// The database in the file that `--db` replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "source")]
    pub source_database: Option<String>,
    /// True if `--db` supplied the database for points before the first `# CONTEXT-DATABASE`. It is then only a
    /// default, and later points go to the database that the file names.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub used_default: bool,
    /// The retention policy in the file that `--rp` replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_policy: Option<String>,
    /// True if a line was rejected or a statement failed, so that a resumed import must not report success.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// The time of lines without a timestamp, so that a resumed import does not store some of them a second time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_time_ns: Option<i64>,
}

/// Identifies a file, to detect that it was replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FileFingerprint {
    bytes: u64,
    /// The CRC-32 of its first bytes.
    #[serde(rename = "beginning")]
    prefix_crc: u32,
}

impl FileFingerprint {
    fn from_file(file: &Path) -> io::Result<Self> {
        let mut prefix = Vec::new();
        let handle = File::open(file)?;
        let bytes = handle.metadata()?.len();
        handle.take(FINGERPRINT_BYTES).read_to_end(&mut prefix)?;
        let mut crc = Crc::new();
        crc.update(&prefix);
        Ok(Self {
            bytes,
            prefix_crc: crc.sum(),
        })
    }
}

/// The contents of the progress file.
#[derive(Serialize, Deserialize)]
struct SavedProgress {
    #[serde(rename = "file")]
    fingerprint: FileFingerprint,
    /// The value of `--db`, which affects the database that the checkpoint records.
    #[serde(default)]
    database_option: Option<String>,
    /// The CRC-32 of the other options that affect the points.
    #[serde(default)]
    #[serde(rename = "options")]
    options_crc: Option<u32>,
    #[serde(rename = "mark")]
    checkpoint: Checkpoint,
}

/// Writes the progress file.
pub struct ProgressFile {
    path: PathBuf,
    fingerprint: FileFingerprint,
    database_option: Option<String>,
    options_crc: u32,
    /// True once any batch has had a failure. This is tracked here because batches finish in any order, so a later
    /// batch's checkpoint may not reflect a rejection in an earlier batch.
    pub is_incomplete: bool,
}

impl ProgressFile {
    /// Opens or creates the progress file. Returns the position at which an earlier import of the file was interrupted.
    /// An import from standard input cannot be resumed.
    ///
    /// # Errors
    /// When the progress file cannot be read, or belongs to another file, another `--db` or other `options`.
    pub fn open(
        file: &Path,
        database: Option<&str>,
        options: &str,
    ) -> io::Result<(Option<Self>, Checkpoint)> {
        if file.to_str() == Some("-") {
            return Ok((None, Checkpoint::default()));
        }

        let mut path = file.to_path_buf();
        path.as_mut_os_string().push(".progress");
        let fingerprint = FileFingerprint::from_file(file)?;
        let saved: Option<SavedProgress> = match fs::read(&path) {
            // A power loss may have truncated the progress file. The import then starts over, which is harmless because
            // writes are idempotent.
            Ok(text) => serde_json::from_slice(&text).ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };

        if saved
            .as_ref()
            .is_some_and(|saved| saved.fingerprint != fingerprint)
        {
            return Err(io::Error::other(format!(
                "{} belongs to a different version of the file: remove it to start over",
                path.display()
            )));
        }

        let database_option = database.map(str::to_string);
        if let Some(saved) = saved
            .as_ref()
            .filter(|saved| saved.database_option != database_option)
        {
            let saved_database = saved.database_option.as_ref();
            return Err(io::Error::other(format!(
                "{} belongs to an import {}: resume with the same option, or remove it to start over",
                path.display(),
                saved_database.map_or("without --db".to_string(), |name| format!(
                    "with --db {name:?}"
                ))
            )));
        }

        let mut crc = Crc::new();
        crc.update(options.as_bytes());
        let options_crc = crc.sum();
        if saved
            .as_ref()
            .and_then(|saved| saved.options_crc)
            .is_some_and(|saved_crc| saved_crc != options_crc)
        {
            return Err(io::Error::other(format!(
                "{} belongs to an import with other options: resume with the same ones, or remove it to start over",
                path.display()
            )));
        }

        let checkpoint = saved.map(|saved| saved.checkpoint).unwrap_or_default();
        let progress = Self {
            path,
            fingerprint,
            database_option,
            options_crc,
            is_incomplete: checkpoint.is_incomplete,
        };
        Ok((Some(progress), checkpoint))
    }

    /// Records that everything before a checkpoint is written.
    ///
    /// # Errors
    /// When the progress file cannot be written.
    pub fn save(&mut self, checkpoint: Checkpoint) -> io::Result<()> {
        let saved = SavedProgress {
            fingerprint: self.fingerprint.clone(),
            database_option: self.database_option.clone(),
            options_crc: Some(self.options_crc),
            checkpoint: Checkpoint {
                is_incomplete: self.is_incomplete,
                ..checkpoint
            },
        };
        let json = serde_json::to_vec(&saved)?;
        // A sync would delay every batch, and a damaged file only makes the import start over.
        replace_file(&self.path, AfterPowerCut::Anything, |file| {
            file.write_all(&json)
        })
    }

    /// Removes the progress file after a complete import.
    ///
    /// # Errors
    /// When it cannot be removed.
    pub fn remove(self) -> io::Result<()> {
        match fs::remove_file(self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(offset: u64) -> Checkpoint {
        Checkpoint {
            position: FilePosition { offset, line: 1 },
            ..Checkpoint::default()
        }
    }

    #[test]
    fn resume_with_another_database_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("lines");
        fs::write(&file, "m v=1 1\n").unwrap();
        let options = [None, Some("a"), Some("b")];
        for first in options {
            let mut progress = ProgressFile::open(&file, first, "").unwrap().0.unwrap();
            progress.save(checkpoint(4)).unwrap();
            for second in options {
                assert_eq!(
                    ProgressFile::open(&file, second, "").is_ok(),
                    first == second
                );
            }
            progress.remove().unwrap();
        }
    }

    #[test]
    fn resume_rejects_changed_input_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("lines");
        fs::write(&file, "m v=1 1\n").unwrap();
        let (progress, start) = ProgressFile::open(&file, None, "").unwrap();
        assert_eq!(start, Checkpoint::default());
        let mut progress = progress.unwrap();
        progress.save(checkpoint(20)).unwrap();
        assert_eq!(
            ProgressFile::open(&file, None, "").unwrap().1,
            checkpoint(20)
        );
        // The changed file must be rejected, or else the import would skip its beginning.
        fs::write(&file, "m v=2 1\n").unwrap();
        let error = ProgressFile::open(&file, None, "")
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("lines.progress"), "{error}");
        fs::write(&file, "m v=1 1\n").unwrap();
        progress.remove().unwrap();
        assert_eq!(
            ProgressFile::open(&file, None, "").unwrap().1,
            Checkpoint::default()
        );
    }
}
