//! The temporary file `NAME.part`, which becomes `NAME` when an export is whole.
//!
//! Its name is fixed, so that the next export removes what a killed one has left. A lock tells that from the file of a
//! running export, and only the holder of the lock removes or renames the file.

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, ErrorKind, Seek};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, fgetxattr};
use tempfile::NamedTempFile;

/// These lead to files that some process holds open. It would not see a file that replaces them.
const DESCRIPTOR_PATHS: [&str; 4] = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"];
/// The mode of any new file, before the umask narrows it.
const NEW_FILE_MODE: u32 = 0o666;
/// The mode until the file gets that of the old one.
const PRIVATE_MODE: u32 = 0o600;

/// A temporary file beside its destination. Dropping it leaves the destination as it was.
pub(super) struct Replacement {
    /// Without symbolic links, so that those stay.
    path: PathBuf,
    old: Option<File>,
    new: NamedTempFile,
}

impl Replacement {
    /// Returns `None` if the path is no regular file, or its directory takes no other.
    pub fn begin(path: &Path) -> io::Result<Option<Self>> {
        if DESCRIPTOR_PATHS.iter().any(|start| path.starts_with(start)) {
            return Ok(None);
        }

        let old = match fs::metadata(path) {
            // This fails for a write-protected file, which a rename would replace all the same.
            Ok(metadata) if metadata.is_file() => Some(File::options().write(true).open(path)?),
            Ok(_) => return Ok(None),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };

        let path = follow_links(path)?;
        let mode = if old.is_some() {
            PRIVATE_MODE
        } else {
            NEW_FILE_MODE
        };
        Ok(create_part(&path, mode)?.map(|new| Self { path, old, new }))
    }

    pub fn file(&self) -> &File {
        self.new.as_file()
    }

    pub fn commit(self) -> io::Result<()> {
        let Self { path, old, new } = self;
        new.as_file().sync_all()?;

        let Some(old) = old else {
            new.persist(path)?;
            return Ok(());
        };
        if !make_alike(&old, new.as_file())? {
            return overwrite(old, new);
        }

        match new.persist(path) {
            Ok(_) => Ok(()),
            // A file that is mounted into a container cannot be renamed over.
            Err(refusal) => overwrite(old, refusal.file),
        }
    }
}

/// Unlike [`Path::canonicalize`], this accepts a target that does not exist yet. The links must not form a loop.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(path)?;
    while let Ok(target) = path.read_link() {
        path.pop();
        path.push(target);
    }
    Ok(path)
}

/// Creates and locks the temporary file for `path`. Returns `None` if the directory does not take it.
fn create_part(path: &Path, mode: u32) -> io::Result<Option<NamedTempFile>> {
    let part_path = path.with_added_extension("part");
    let Some((directory, name)) = part_path.parent().zip(part_path.file_name()) else {
        return Ok(None);
    };

    let with_name = |error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", part_path.display()))
    };
    if part_path.symlink_metadata().is_ok() {
        remove_leftover(&part_path).map_err(with_name)?;
    }

    let created = tempfile::Builder::new()
        .prefix(name)
        .rand_bytes(0)
        .permissions(Permissions::from_mode(mode))
        .disable_cleanup(true)
        .tempfile_in(directory);
    let mut part = match created {
        Ok(part) => part,
        Err(error) => {
            return match error.kind() {
                ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::InvalidFilename => Ok(None),
                ErrorKind::AlreadyExists => Err(with_name(busy_error())),
                _ => Err(error),
            };
        }
    };

    lock(part.as_file(), &part_path).map_err(with_name)?;
    part.disable_cleanup(false);
    Ok(Some(part))
}

/// The file is not used again, because it may have another owner, or be a link that somebody has planted.
fn remove_leftover(path: &Path) -> io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    lock(&file, path)?;
    fs::remove_file(path)
}

/// Fails if another export holds the file, or has taken it away from `path` since it was opened.
fn lock(file: &File, path: &Path) -> io::Result<()> {
    // A file system without locks must not prevent every export.
    if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(busy_error());
    }

    let inode = file.metadata()?.ino();
    if path
        .symlink_metadata()
        .is_ok_and(|metadata| metadata.ino() == inode)
    {
        Ok(())
    } else {
        Err(busy_error())
    }
}

fn busy_error() -> io::Error {
    io::Error::other("another export is writing this file; wait for it, or choose another name")
}

/// Gives `new` the owner and the mode of `old`. Returns false if a rename would lose them, a hard link or an ACL.
fn make_alike(old: &File, new: &File) -> io::Result<bool> {
    let metadata = old.metadata()?;
    let has_acl = fgetxattr(old, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
    if metadata.nlink() > 1 || has_acl {
        return Ok(false);
    }

    let result = fchown(new, Some(metadata.uid()), Some(metadata.gid()))
        .and_then(|()| new.set_permissions(metadata.permissions()));
    Ok(result.is_ok())
}

/// Copies the finished export into the old file. If that fails, the temporary file is the only whole one, and stays.
fn overwrite(mut old: File, mut new: NamedTempFile) -> io::Result<()> {
    new.rewind()?;
    old.set_len(0)?;

    if let Err(error) = io::copy(new.as_file_mut(), &mut old).and_then(|_| old.sync_all()) {
        let (_, path) = new.keep()?;
        let message = format!(
            "{error}; the whole export is in {}; move it, or the next export to this file removes it",
            path.display()
        );
        return Err(io::Error::new(error.kind(), message));
    }
    Ok(())
}
