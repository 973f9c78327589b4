//! Gives what a repair by root has created to the account of the service, which could not open it otherwise.
//!
//! The repair itself stays root, since only root may be able to read a backup. The account controls the directories
//! meanwhile, so nothing below them is reached by a path: each entry is opened in its directory without following a
//! link, and is examined and changed through that descriptor. A file with several names is not changed, since its other
//! name may be anywhere. Nor is anything that the repair has left as it was, such as `lost+found`.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Path, PathBuf};
use std::{fmt, io};

use plumbing::shell::shell_quote;
use rustix::fs::{AtFlags, Dir, Gid, Mode, OFlags, Uid, chownat, openat};
use rustix::io::Errno;
use rustix::process::geteuid;

const ROOT: u32 = 0;

/// The directories of a repair, as they were before it.
#[derive(Default)]
pub struct DirectoryOwners {
    owned: Vec<OwnedDirectory>,
    /// Root's directories among the service's, such as a new disk's mount point. Each has the service's account.
    roots: Vec<(PathBuf, Owner)>,
}

/// The directories that were root's before the repair, unlike the others. The message has a `chown` for each.
#[derive(Debug)]
pub struct RootsDirectoryError(Vec<(PathBuf, Owner)>);

/// The directories that root's files remain in. The message has a `chown` for each.
#[derive(Debug)]
pub struct HandBackError(Vec<(PathBuf, Owner, io::Error)>);

#[derive(Debug, Clone, Copy)]
struct Owner {
    user: u32,
    group: u32,
}

struct OwnedDirectory {
    location: DirectoryLocation,
    owner: Owner,
    /// The entries that others than the owner had before the repair.
    foreign: HashSet<EntryState>,
}

/// Where a directory is, or will be created.
struct DirectoryLocation {
    /// The directory, or else its nearest ancestor that exists.
    base: File,
    base_owner: Owner,
    /// The entry of `base` that leads to the directory, if that does not exist yet.
    missing_entry: Option<OsString>,
    /// The path of that entry, or else of `base`.
    path: PathBuf,
}

/// A new file may get the inode of a removed one, so the time of the last change counts too.
#[derive(PartialEq, Eq, Hash)]
struct EntryState {
    device: u64,
    inode: u64,
    changed: (i64, i64),
}

type Visitor<'a> = &'a mut dyn FnMut(&File, &Metadata) -> io::Result<()>;

impl DirectoryOwners {
    /// Call it before the repair. A directory that is missing counts as owned like the others, or else like its nearest
    /// ancestor. Nothing is recorded unless this process is root.
    #[must_use]
    pub fn record(directories: &[&Path]) -> Self {
        if !geteuid().is_root() {
            return Self::default();
        }

        // The repair itself reports a directory that cannot be opened.
        let locations: Vec<DirectoryLocation> = directories
            .iter()
            .filter_map(|directory| DirectoryLocation::find(directory).ok())
            .collect();
        let service = locations
            .iter()
            .find(|location| location.missing_entry.is_none() && location.base_owner.user != ROOT)
            .map(|location| location.base_owner);

        let mut owners = Self::default();
        for location in locations {
            let owner = match service {
                Some(service) if location.missing_entry.is_some() => service,
                _ => location.base_owner,
            };
            if owner.user != ROOT {
                owners.owned.push(OwnedDirectory::record(location, owner));
            } else if let Some(service) = service {
                owners.roots.push((location.path, service));
            }
        }
        owners
    }

    /// Call it only after a repair that has succeeded: a refused directory may be another program's.
    ///
    /// # Errors
    /// When only some of the directories are root's. They stay so, since the repair has not created them.
    pub fn check_none_is_roots(&self) -> Result<(), RootsDirectoryError> {
        if self.roots.is_empty() {
            Ok(())
        } else {
            Err(RootsDirectoryError(self.roots.clone()))
        }
    }

    /// Call it after the repair, even if that has failed.
    ///
    /// # Errors
    /// When an entry cannot be given to its directory's owner. All others are.
    pub fn hand_back(self) -> Result<(), HandBackError> {
        let mut failures = Vec::new();
        for directory in self.owned {
            if let Err(error) = directory.hand_back() {
                failures.push((directory.location.path, directory.owner, error));
            }
        }

        // Missing directories may have the same missing parent.
        failures.dedup_by(|first, second| first.0 == second.0);
        if failures.is_empty() {
            Ok(())
        } else {
            Err(HandBackError(failures))
        }
    }
}

/// Gives all that root owns inside a directory to an account, with the same care as after a repair.
///
/// # Errors
/// When an entry cannot be given to the account. All others are.
pub fn hand_over(directory: &Path, user: u32, group: u32) -> io::Result<()> {
    let directory = OwnedDirectory {
        location: DirectoryLocation::find(directory)?,
        owner: Owner { user, group },
        foreign: HashSet::new(),
    };
    directory.hand_back()
}

impl OwnedDirectory {
    fn record(location: DirectoryLocation, owner: Owner) -> Self {
        let mut foreign = HashSet::new();
        // A damaged disk must not prevent its repair. An error that lasts is reported afterwards.
        let _ignored = location.walk(&mut |_, metadata| {
            if metadata.uid() != owner.user {
                foreign.insert(EntryState::new(metadata));
            }
            Ok(())
        });

        Self {
            location,
            owner,
            foreign,
        }
    }

    fn hand_back(&self) -> io::Result<()> {
        let user = Some(Uid::from_raw(self.owner.user));
        let group = Some(Gid::from_raw(self.owner.group));

        self.location.walk(&mut |entry, metadata| {
            if metadata.uid() == self.owner.user
                || self.foreign.contains(&EntryState::new(metadata))
            {
                return Ok(());
            }
            if !metadata.is_dir() && metadata.nlink() > 1 {
                return Err(io::Error::other(
                    "it has hard links, whose other names would get the new owner too",
                ));
            }

            if metadata.uid() == ROOT {
                chownat(entry, "", user, group, AtFlags::EMPTY_PATH)?;
            }
            Ok(())
        })
    }
}

impl DirectoryLocation {
    /// Follows the links in the configured path itself, as the service does.
    fn find(directory: &Path) -> io::Result<Self> {
        let directory = path::absolute(directory)?;
        let mut missing: Option<&Path> = None;
        for ancestor in directory.ancestors() {
            let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
            let base = match rustix::fs::open(ancestor, flags, Mode::empty()) {
                Err(Errno::NOENT) => {
                    missing = Some(ancestor);
                    continue;
                }
                base => File::from(base?),
            };

            let metadata = base.metadata()?;
            return Ok(Self {
                base,
                base_owner: Owner {
                    user: metadata.uid(),
                    group: metadata.gid(),
                },
                missing_entry: missing.and_then(Path::file_name).map(OsStr::to_os_string),
                path: missing.unwrap_or(ancestor).to_path_buf(),
            });
        }
        Err(io::ErrorKind::NotFound.into())
    }

    /// Visits all that a repair may create.
    fn walk(&self, visit: Visitor<'_>) -> io::Result<()> {
        match &self.missing_entry {
            Some(name) => walk_entry(&self.base, name, visit),
            None => walk_contents(&self.base, visit),
        }
    }
}

/// Goes on after an error, and returns the first.
fn walk_contents(directory: &File, visit: Visitor<'_>) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut result = Ok(());
    for entry in Dir::new(openat(directory, ".", flags, Mode::empty())?)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." {
            result = result.and(walk_entry(directory, name, visit));
        }
    }
    result
}

/// A directory comes after its contents, so that its new owner cannot change them meanwhile.
fn walk_entry(directory: &File, name: &OsStr, visit: Visitor<'_>) -> io::Result<()> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let entry = match openat(directory, name, flags, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(()),
        entry => File::from(entry?),
    };

    let metadata = entry.metadata()?;
    let contents = if metadata.is_dir() {
        walk_contents(&entry, visit)
    } else {
        Ok(())
    };
    contents.and(visit(&entry, &metadata))
}

impl EntryState {
    fn new(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}

impl Owner {
    fn chown_command(self, directory: &Path) -> String {
        // With the slash, the command enters a directory that is configured by a link.
        let directory = shell_quote(&directory.join("").to_string_lossy());
        format!("`chown -hR {}:{} {directory}`", self.user, self.group)
    }
}

impl fmt::Display for HandBackError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("unless the service runs as root, it cannot open all new files yet")?;
        for (path, owner, error) in &self.0 {
            write!(
                formatter,
                "\ncannot give {} to user {}: {error}. Before the start, run {}",
                path.display(),
                owner.user,
                owner.chown_command(path)
            )?;
        }
        Ok(())
    }
}

impl std::error::Error for HandBackError {}

impl fmt::Display for RootsDirectoryError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(
            "the repair is complete, but the node's directories have different owners",
        )?;
        for (path, owner) in &self.0 {
            write!(
                formatter,
                "\n{} belongs to root. Unless the service runs as root, run {} before the start",
                path.display(),
                owner.chown_command(path)
            )?;
        }
        Ok(())
    }
}

impl std::error::Error for RootsDirectoryError {}
