//! Changes to files that must be whole and in order after a power cut, and that can be repeated.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::Path;

use plumbing::files::{AfterPowerCut, replace_file};

use super::error::{MachineError, io_error};

/// Who may read a file of root's.
#[derive(Clone, Copy)]
pub(super) enum Readers {
    All,
    Group(u32),
}

pub(super) fn write(
    path: impl AsRef<Path>,
    content: &[u8],
    readers: Readers,
) -> Result<(), MachineError> {
    let path = path.as_ref();
    let (group, mode) = match readers {
        Readers::All => (None, 0o644),
        Readers::Group(group) => (Some(group), 0o640),
    };

    replace_file(path, AfterPowerCut::New, |file| {
        fchown(&*file, None, group)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(content)
    })
    .map_err(io_error(path))
}

pub(super) fn rename(from: &Path, to: &Path) -> Result<(), MachineError> {
    fs::rename(from, to)
        .and_then(|()| sync_parent(to))
        .and_then(|()| sync_parent(from))
        .map_err(io_error(to))
}

/// Removes a file or a whole directory, if it exists.
pub(super) fn remove(path: impl AsRef<Path>) -> Result<(), MachineError> {
    let path = path.as_ref();
    let removed = match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path),
        _ => fs::remove_file(path),
    };

    removed
        .and_then(|()| sync_parent(path))
        .map_err(io_error(path))
}

/// Creates a directory with a mode, unless it exists.
pub(super) fn create_directory(path: &Path, mode: u32) -> Result<(), MachineError> {
    if path.is_dir() {
        return Ok(());
    }

    fs::create_dir(path)
        .and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)))
        .and_then(|()| sync_parent(path))
        .map_err(io_error(path))
}

pub(super) fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().unwrap_or(path))?.sync_all()
}
