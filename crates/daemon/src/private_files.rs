//! Restricts the files that a process writes to its own user, because they contain password hashes and points.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use plumbing::files::walk_error;
use rustix::fs::Mode;
use rustix::process::umask;
use walkdir::{DirEntry, WalkDir};

const GROUP_AND_OTHER_BITS: u32 = 0o077;

/// Makes all files and directories that this process creates from now on accessible only to its user.
pub fn set_private_umask() {
    umask(Mode::from_raw_mode(GROUP_AND_OTHER_BITS));
}

/// Removes group and other permissions from a directory and its contents, since earlier releases granted them. Does
/// nothing if the directory itself is already private.
pub fn make_private(directory: &Path) {
    let is_shared =
        |metadata: &fs::Metadata| metadata.permissions().mode() & GROUP_AND_OTHER_BITS != 0;
    if !fs::metadata(directory).is_ok_and(|metadata| is_shared(&metadata)) {
        return;
    }
    if let Err(error) = restrict_permissions(directory) {
        tracing::warn!(
            directory = %directory.display(),
            %error,
            "cannot restrict the permissions of a directory owned by another user; other users may be able to read it"
        );
    }
}

/// Restricts permissions recursively. The directory itself is changed last, so that an interrupted scan is repeated at
/// the next start. Entries that cannot be changed, such as root's `lost+found`, are protected by their directory.
fn restrict_permissions(directory: &Path) -> io::Result<()> {
    for entry in WalkDir::new(directory).min_depth(1) {
        if let Err(error) = entry
            .map_err(walk_error)
            .and_then(|entry| restrict_entry(&entry))
        {
            tracing::debug!(directory = %directory.display(), %error, "cannot restrict the permissions of an entry");
        }
    }
    fs::set_permissions(directory, Permissions::from_mode(0o700))
}

fn restrict_entry(entry: &DirEntry) -> io::Result<()> {
    let mode = match entry.file_type() {
        kind if kind.is_dir() => 0o700,
        kind if kind.is_file() => 0o600,
        _ => return Ok(()),
    };
    fs::set_permissions(entry.path(), Permissions::from_mode(mode))
}
