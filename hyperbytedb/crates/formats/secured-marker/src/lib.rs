//! The empty file by which a node remembers that it has required credentials. Such a node is *secured*.
//!
//! It lies both in the data directory and in the catalog's directory, and either one counts. It is no record of the
//! catalog, because it must outlast the loss of the catalog and the restore of an older backup, and because a start must
//! know of it before it opens anything. Nothing removes it.

use std::fs::File;
use std::io;
use std::path::Path;

/// No directory of a database has this name, because its `+` would be encoded.
pub const FILE_NAME: &str = "requires+credentials";

/// Returns true if a directory has the marker.
///
/// # Errors
/// When the directory cannot be read.
pub fn exists(directory: &Path) -> io::Result<bool> {
    directory.join(FILE_NAME).try_exists()
}

/// Creates the marker in a directory, durably. It writes nothing if the marker exists.
///
/// # Errors
/// When the directory cannot be written.
pub fn create(directory: &Path) -> io::Result<()> {
    if exists(directory)? {
        return Ok(());
    }

    File::create(directory.join(FILE_NAME))?;
    File::open(directory)?.sync_all()
}
