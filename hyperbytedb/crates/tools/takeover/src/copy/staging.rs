//! The directory in which a copy grows until it is complete.
//!
//! One process at a time may use it. A container that restarts in a loop would otherwise meet the `migrate-volume` that its
//! own message has asked for.

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use config::volume::{Account, is_vacant};
use daemon::directory_owners::hand_over;
use migrate::RunOutput;
use serde::Serialize;
use serde::de::DeserializeOwned;
use walkdir::WalkDir;

use super::{CopyError, io_error};
use crate::temporary_node::pause;

const LOCK_FILE: &str = "lock";
/// The subdirectory with the files that only the copy needs.
const SCRATCH_DIRECTORY: &str = "scratch";
/// The node's three directories are private by themselves.
const READABLE_DIRECTORY_MODE: u32 = 0o755;
const READABLE_FILE_MODE: u32 = 0o644;

pub fn staging_directory(target: &Path) -> PathBuf {
    target.with_added_extension("incomplete")
}

/// The staging directory, locked by this process.
pub struct Staging {
    path: PathBuf,
    target: PathBuf,
    _lock: File,
}

impl Staging {
    /// Creates the directory unless an earlier attempt has left it, and waits for any process that is using it.
    ///
    /// # Errors
    /// [`CopyError::TargetExists`] if that process has completed the copy.
    pub fn lock(
        target: &Path,
        output: &RunOutput,
        is_cancelled: &AtomicBool,
    ) -> Result<Self, CopyError> {
        let check_target = || {
            if is_vacant(target) {
                Ok(())
            } else {
                Err(CopyError::TargetExists(target.into()))
            }
        };

        check_target()?;
        let staging = Self::lock_beside(target, output, is_cancelled)?;
        check_target()?;
        Ok(staging)
    }

    /// Like [`Staging::lock`], for a target that the caller will move away.
    pub fn lock_beside(
        target: &Path,
        output: &RunOutput,
        is_cancelled: &AtomicBool,
    ) -> Result<Self, CopyError> {
        let path = staging_directory(target);
        // Root would write to, and give away, whatever the owner of the volume has linked here.
        if path.is_symlink() {
            return Err(CopyError::LinkedStaging(path));
        }

        fs::create_dir_all(&path).map_err(io_error(&path))?;
        let lock_path = path.join(LOCK_FILE);
        let lock = File::create(&lock_path).map_err(io_error(&lock_path))?;
        let try_lock = || match lock.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(io_error(&lock_path)(error)),
        };
        if !try_lock()? {
            output.print(&format!(
                "waiting for another process that is copying into {}\n",
                path.display()
            ));
            while !try_lock()? {
                pause(is_cancelled)?;
            }
        }

        Ok(Self {
            path,
            target: target.into(),
            _lock: lock,
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn create_scratch(&self) -> Result<PathBuf, CopyError> {
        let scratch = self.path.join(SCRATCH_DIRECTORY);
        fs::create_dir_all(&scratch).map_err(io_error(&scratch))?;
        Ok(scratch)
    }

    /// Reads what [`Staging::write_scratch`] has stored. A file that a kill has torn counts as absent.
    pub fn read_scratch<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let bytes = fs::read(self.path.join(SCRATCH_DIRECTORY).join(name)).ok()?;
        serde_json::from_slice(&bytes).ok()
    }

    /// Stores a value for later attempts.
    pub fn write_scratch(&self, name: &str, value: &impl Serialize) -> Result<(), CopyError> {
        self.create_scratch()?;
        self.write_json(&format!("{SCRATCH_DIRECTORY}/{name}"), value)
    }

    pub fn write_json(&self, name: &str, value: &impl Serialize) -> Result<(), CopyError> {
        let text = serde_json::to_string_pretty(value)
            .map_err(|error| io_error(&self.path.join(name))(error.into()))?;
        self.write(name, &text)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<(), CopyError> {
        let path = self.path.join(name);
        File::create(&path)
            .and_then(|mut file| {
                file.write_all(text.as_bytes())
                    .and_then(|()| file.sync_all())
            })
            .map_err(io_error(&path))
    }

    /// Writes a file that the owner of the volume can read, whoever the node's user is.
    pub fn write_readable(&self, name: &str, text: &str) -> Result<(), CopyError> {
        self.write(name, text)?;

        // A network share may have fixed modes.
        let _ignored = fs::set_permissions(
            self.path.join(name),
            Permissions::from_mode(READABLE_FILE_MODE),
        );
        let _ignored =
            fs::set_permissions(&self.path, Permissions::from_mode(READABLE_DIRECTORY_MODE));
        Ok(())
    }

    /// The size in bytes of what earlier attempts have left.
    pub fn size(&self) -> u64 {
        WalkDir::new(&self.path)
            .into_iter()
            .flatten()
            .flat_map(|entry| entry.metadata())
            .filter(|metadata| !metadata.is_dir())
            .map(|metadata| metadata.len())
            .sum()
    }

    /// Removes what earlier attempts have left.
    pub fn clear(&self) -> Result<(), CopyError> {
        // The catalog must not outlast a part of its files, and the scratch directory says that all this is outdated.
        let discarded = self.create_scratch()?.join("discarded");
        remove_directory(&discarded)?;
        fs::create_dir(&discarded).map_err(io_error(&discarded))?;
        for name in ["meta", "wal", "files"] {
            let path = self.path.join(name);
            if path.try_exists().map_err(io_error(&path))? {
                fs::rename(&path, discarded.join(name)).map_err(io_error(&path))?;
            }
        }
        remove_directory(&discarded)
    }

    /// Gives the directory, and all that root has put into it, to an account.
    pub fn hand_over(&self, account: Account) -> Result<(), CopyError> {
        hand_over(&self.path, account.user, account.group)
            .and_then(|()| lchown(&self.path, Some(account.user), Some(account.group)))
            .map_err(io_error(&self.path))
    }

    /// Gives the directory its final name.
    pub fn publish(self) -> Result<(), CopyError> {
        let parent = self.target.parent().unwrap_or(&self.target);
        sync(&self.path)
            .and_then(|()| fs::rename(&self.path, &self.target))
            .and_then(|()| sync(parent))
            .map_err(io_error(&self.target))?;

        // These would only take a little space.
        let _ignored = fs::remove_dir_all(self.target.join(SCRATCH_DIRECTORY));
        let _ignored = fs::remove_file(self.target.join(LOCK_FILE));
        Ok(())
    }
}

fn remove_directory(path: &Path) -> Result<(), CopyError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error(path)(error)),
        _ => Ok(()),
    }
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
