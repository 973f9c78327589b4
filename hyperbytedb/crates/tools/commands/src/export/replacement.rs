//! The temporary file `NAME.part`, which becomes `NAME` when an export is whole.
//!
//! Its name is fixed, so that the next export removes what a killed one has left. A lock tells that from the file of a
//! running export, and only the holder of the lock removes or renames the file. If another account has that name, the
//! file is called `NAME.part-USER_ID`, which is no other export's usual name.
//!
//! The destination is never held open. Linux's SMB client refuses to rename onto an open file, and deletes that file all
//! the same.

use std::fs::{self, File, Metadata, Permissions, TryLockError};
use std::io::{self, ErrorKind, Seek};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use plumbing::files::may_exist;
use rustix::fs::{Mode, OFlags, fgetxattr};
use rustix::process::geteuid;
use tempfile::{NamedTempFile, PersistError, TempPath};

use crate::node_directories::with_path;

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
    old: Option<OldFile>,
    new: NamedTempFile,
}

/// What the new file must keep of the one that it replaces.
struct OldFile {
    metadata: Metadata,
    has_acl: bool,
}

impl Replacement {
    /// Returns `None` if the path is no regular file, or its directory takes no other.
    pub fn begin(path: &Path) -> io::Result<Option<Self>> {
        if DESCRIPTOR_PATHS.iter().any(|start| path.starts_with(start)) {
            return Ok(None);
        }

        let old = match fs::metadata(path) {
            Ok(metadata) if metadata.is_file() => Some(OldFile::examine(path)?),
            Ok(_) => return Ok(None),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };

        let path = follow_links(path)?;
        let part = create_part(&path, initial_mode(old.as_ref()))?;
        Ok(part.map(|new| Self { path, old, new }))
    }

    pub fn file(&self) -> &File {
        self.new.as_file()
    }

    pub fn commit(self) -> io::Result<()> {
        let Self { path, old, new } = self;
        new.as_file().sync_all()?;

        let may_rename = old
            .as_ref()
            .is_none_or(|old| !old.has_links_or_acl() && old.make_alike(new.as_file()).is_ok());
        if !may_rename {
            return overwrite(&path, old.as_ref(), new);
        }

        let Err(PersistError { file: new, .. }) = new.persist(&path) else {
            return Ok(());
        };
        // Over a network, a rename can take effect although it reports a failure.
        if !may_exist(new.path()) && is_file_at(new.as_file(), &path)? {
            return Ok(());
        }

        // A file that is mounted into a container cannot be renamed over, and some directories cannot rename at all.
        overwrite(&path, old.as_ref(), new)
    }
}

impl OldFile {
    fn examine(path: &Path) -> io::Result<Self> {
        // This fails for a write-protected file, which a rename would replace all the same.
        let file = File::options().write(true).open(path)?;
        Ok(Self {
            metadata: file.metadata()?,
            has_acl: fgetxattr(&file, "system.posix_acl_access", &mut [0_u8; 0]).is_ok(),
        })
    }

    /// A rename would lose both.
    fn has_links_or_acl(&self) -> bool {
        self.metadata.nlink() > 1 || self.has_acl
    }

    /// Gives `new` the owner and the mode of this file.
    fn make_alike(&self, new: &File) -> io::Result<()> {
        fchown(new, Some(self.metadata.uid()), Some(self.metadata.gid()))?;
        new.set_permissions(self.metadata.permissions())
    }
}

fn initial_mode(old: Option<&OldFile>) -> u32 {
    if old.is_some() {
        PRIVATE_MODE
    } else {
        NEW_FILE_MODE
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
    let user = geteuid().as_raw();
    let usual_path = path.with_added_extension("part");
    let personal_path = path.with_added_extension(format!("part-{user}"));

    // The export of another account may still run, and this one may be unable to see its lock.
    let other_owner = usual_path
        .symlink_metadata()
        .ok()
        .map(|metadata| metadata.uid())
        .filter(|owner| *owner != user);
    if let Some(other_owner) = other_owner {
        let Some(part) = create_part_at(&personal_path, mode)? else {
            return Ok(None);
        };
        // A share may show one owner for all files, and then the leftover may well be this account's.
        if part.as_file().metadata()?.uid() != other_owner {
            return Ok(Some(part));
        }
    } else {
        remove_leftover(&personal_path)?;
    }

    create_part_at(&usual_path, mode)
}

/// Returns `None` if the directory does not take a file of this name.
fn create_part_at(part_path: &Path, mode: u32) -> io::Result<Option<NamedTempFile>> {
    let Some((directory, name)) = part_path.parent().zip(part_path.file_name()) else {
        return Ok(None);
    };

    if !remove_leftover(part_path)? {
        return reuse_leftover(part_path).map_err(|error| with_path(part_path, &error));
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
                ErrorKind::AlreadyExists => Err(with_path(part_path, &busy_error())),
                _ => Err(error),
            };
        }
    };

    lock(part.as_file(), part_path).map_err(|error| with_path(part_path, &error))?;
    part.disable_cleanup(false);
    Ok(Some(part))
}

/// Returns false if the name stays taken, as in a directory whose files cannot be removed.
fn remove_leftover(path: &Path) -> io::Result<bool> {
    if path.symlink_metadata().is_err() {
        return Ok(true);
    }

    let removal = open_existing(path, OFlags::WRONLY).and_then(|file| {
        lock(&file, path)?;
        fs::remove_file(path)
    });
    match removal {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(false),
        Err(error) => Err(with_path(path, &error)),
    }
}

/// Empties and locks a leftover that cannot be removed, so that a failed export still leaves the earlier one intact.
/// Returns `None` for a file that somebody else may have planted.
fn reuse_leftover(path: &Path) -> io::Result<Option<NamedTempFile>> {
    let metadata = path.symlink_metadata()?;
    if !metadata.is_file() || metadata.uid() != geteuid().as_raw() || metadata.nlink() > 1 {
        return Ok(None);
    }

    let file = open_existing(path, OFlags::RDWR)?;
    if file.metadata()?.ino() != metadata.ino() {
        return Err(busy_error());
    }
    lock(&file, path)?;
    file.set_len(0)?;
    let path = TempPath::try_from_path(path)?;
    Ok(Some(NamedTempFile::from_parts(file, path)))
}

/// It follows no link, and waits for no reader of a pipe, since others may control the directory.
fn open_existing(path: &Path, access: OFlags) -> io::Result<File> {
    let flags = access | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(File::from(rustix::fs::open(path, flags, Mode::empty())?))
}

/// Fails if another export holds the file, or has taken it away from `path` since it was opened.
fn lock(file: &File, path: &Path) -> io::Result<()> {
    // A file system without locks must not prevent every export.
    if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(busy_error());
    }

    if is_file_at(file, path)? {
        Ok(())
    } else {
        Err(busy_error())
    }
}

fn is_file_at(file: &File, path: &Path) -> io::Result<bool> {
    let opened = file.metadata()?;
    Ok(path
        .symlink_metadata()
        .is_ok_and(|named| (named.dev(), named.ino()) == (opened.dev(), opened.ino())))
}

fn busy_error() -> io::Error {
    io::Error::other("another export is writing this file; wait for it, or choose another name")
}

/// Copies the finished export to its destination. If that fails, the temporary file is the only whole one, and stays.
fn overwrite(path: &Path, old: Option<&OldFile>, mut new: NamedTempFile) -> io::Result<()> {
    if let Err(error) = copy_to(path, old, new.as_file_mut()) {
        let (_, part_path) = new.keep()?;
        let message = format!(
            "{}: {error}; the whole export is in {}; move it, or the next export to this file removes it",
            path.display(),
            part_path.display()
        );
        return Err(io::Error::new(error.kind(), message));
    }

    // A directory that cannot rename may not remove files either, and would then keep every export twice.
    let (part, part_path) = new.into_parts();
    if part_path
        .close()
        .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    {
        let _ignored = part.set_len(0);
    }
    Ok(())
}

fn copy_to(path: &Path, old: Option<&OldFile>, export: &mut File) -> io::Result<()> {
    let mut destination = match open_existing(path, OFlags::WRONLY) {
        Err(error) if error.kind() == ErrorKind::NotFound => create_destination(path, old)?,
        opened => opened?,
    };

    export.rewind()?;
    destination.set_len(0)?;
    io::copy(export, &mut destination)?;
    destination.sync_all()
}

fn create_destination(path: &Path, old: Option<&OldFile>) -> io::Result<File> {
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(initial_mode(old))
        .open(path)?;

    // The export matters more than its owner or its mode, which a share may not let anybody choose.
    if let Some(old) = old
        && old.make_alike(&file).is_err()
    {
        let _ignored = file.set_permissions(old.metadata.permissions());
    }
    Ok(file)
}
