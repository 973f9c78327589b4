//! Decides whether a data file is damaged, and whether the node has its points elsewhere.
//!
//! A start, a rebuild of the catalog and `repair` each advise one of the others, so they must all come to the same
//! verdicts.

pub(crate) mod coverage;
pub(crate) mod removals;

use std::fs;
use std::path::Path;

use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError};
use crate::files::{LocalStore, first_corrupt_offset, mismatch_message};
use crate::inspect::read_all;
use crate::parquet::access::DataFiles;
use crate::parquet::corrupt_files::MISSING;
use crate::quarantine::is_lost;

/// What is wrong with a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Damage {
    pub reason: String,
    /// False if the file passes its checksums, which a rebuild may have computed from damaged bytes. Every copy with
    /// those checksums is then damaged too.
    pub is_replaceable: bool,
}

/// Reads a whole local file. It is also decoded if it has no checksums, or if it `is_suspect` although it passes them.
/// `data` must not be the engine's own, whose caches would hide the disk.
///
/// # Errors
/// When the file cannot be read for another reason than a bad sector, such as a lack of permission.
pub(crate) fn find_damage(
    data: &DataFiles,
    file: &FileEntry,
    is_suspect: bool,
) -> Result<Option<Damage>> {
    let reason = compare_with_entry(data.store(), file).or_else(|error| {
        find_bad_sector(&data.local_path(file))
            .map(Some)
            .ok_or(error)
    })?;
    if let Some(reason) = reason {
        return Ok(Some(Damage {
            reason,
            is_replaceable: true,
        }));
    }

    let has_checksums = !file.crc32c.is_empty();
    if has_checksums && !is_suspect {
        return Ok(None);
    }
    match decode(data, file) {
        Ok(()) => Ok(None),
        Err(StorageError::CorruptFile { message, .. }) => Ok(Some(Damage {
            reason: message,
            is_replaceable: !has_checksums,
        })),
        Err(error) => Err(error),
    }
}

/// Describes a file that fails with an I/O error; `None` for any other.
///
/// A network share may give the same error for a moment, so this is no reason to discard the copy in a backup.
#[must_use]
pub fn find_bad_sector(path: &Path) -> Option<String> {
    // A disk that was pulled out fails with the same error as a bad sector, but for its directories too.
    let is_listable = |directory: &Path| {
        fs::read_dir(directory).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok()))
    };
    let has_bad_sector = is_lost(path) && path.parent().is_some_and(is_listable);
    has_bad_sector.then(|| "the disk cannot read it (Input/output error)".to_string())
}

/// Says whether a file is missing, or differs from the length and the checksums of its entry; `None` if it is intact.
///
/// # Errors
/// When the file cannot be read, which says nothing about its contents.
pub(crate) fn compare_with_entry(store: &LocalStore, file: &FileEntry) -> Result<Option<String>> {
    let reader = match store.open_file(&file.path) {
        _ if store.lacks(&file.path) => return Ok(Some(MISSING.to_string())),
        reader => reader?,
    };

    let read_error = |error| StorageError::io("cannot read file", store.path(&file.path), error);
    let length = reader.length().map_err(read_error)?;
    if length != file.bytes {
        return Ok(Some(format!(
            "it has {length} bytes instead of {}",
            file.bytes
        )));
    }
    if file.crc32c.is_empty() {
        return Ok(None);
    }

    let offset = first_corrupt_offset(reader.as_ref(), &file.crc32c).map_err(read_error)?;
    Ok(offset.map(mismatch_message))
}

fn decode(data: &DataFiles, file: &FileEntry) -> Result<()> {
    let footer = data.footer_uncached(file)?;
    let mut series = data.series_reader(file, &footer)?;
    while series.current().is_some() {
        series
            .advance()
            .ok_or_else(|| data.corrupt_series_error(file))?;
    }

    read_all(&data.local_path(file), data.store().open_file(&file.path)?)
}
