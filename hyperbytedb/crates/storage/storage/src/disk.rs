//! Checks whether the disks have space and inodes for more points.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use crate::clock::MonotonicClock;

/// The time for which a measurement of free space is reused.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The inodes that a flush leaves free, for a start and for the compactions that free more.
pub(crate) const INODES_FOR_START: u64 = 128;
/// Writes need this many free inodes besides those of the pending flush.
pub(crate) const INODES_FOR_WRITES: u64 = 2 * INODES_FOR_START;

/// A disk with less free space, or fewer free inodes, than required.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DiskFull {
    #[error(
        "the disk of {} has {} MiB free, less than {} (storage.disk_min_free_mb): writes are rejected until space is freed",
        .directory.display(), .free_bytes >> 20, .min_free_bytes >> 20
    )]
    Space {
        directory: PathBuf,
        free_bytes: u64,
        min_free_bytes: u64,
    },
    #[error(
        "the disk of {} has {free} free inodes, fewer than the {needed} that a flush and a start need: writes are rejected \
         until files are combined or removed",
        .directory.display()
    )]
    Inodes {
        directory: PathBuf,
        free: u64,
        needed: u64,
    },
}

/// The files and directories that the disk of a directory can still take. `None` if it has no known limit.
fn free_inodes(directory: &Path) -> Option<u64> {
    // Btrfs has no limit, and reports a total of zero.
    let stats = rustix::fs::statvfs(directory)
        .ok()
        .filter(|stats| stats.f_files > 0)?;

    // A file system that counts only its used inodes reports no free one, so that is put to the test.
    let create_file = || {
        rustix::fs::open(
            directory,
            OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC,
            Mode::RUSR,
        )
    };
    let is_credible = stats.f_favail > 0 || create_file().err() == Some(Errno::NOSPC);
    is_credible.then_some(stats.f_favail)
}

/// The space that is left on the disk of a directory.
pub(crate) fn free_bytes(directory: &Path) -> std::io::Result<u64> {
    let stats = rustix::fs::statvfs(directory)?;
    Ok(stats.f_bavail.saturating_mul(stats.f_frsize))
}

/// Measures the free disk space of the given directories, at most once per interval.
pub(crate) struct DiskMonitor {
    directories: Vec<PathBuf>,
    min_free_bytes: u64,
    monotonic: Arc<dyn MonotonicClock>,
    last_check: Mutex<DiskCheck>,
}

#[derive(Debug, Default)]
struct DiskCheck {
    time: Option<Instant>,
    full: Option<DiskFull>,
}

impl DiskMonitor {
    pub fn new(
        directories: Vec<PathBuf>,
        min_free_bytes: u64,
        monotonic: Arc<dyn MonotonicClock>,
    ) -> Self {
        Self {
            directories,
            min_free_bytes,
            monotonic,
            last_check: Mutex::new(DiskCheck::default()),
        }
    }

    /// The disk that has too little free space or too few inodes, if any. `check_inodes` finds the latter. It is called
    /// without a lock, and only for a new measurement.
    pub fn full_disk(
        &self,
        check_inodes: impl FnOnce() -> Result<(), DiskFull>,
    ) -> Option<DiskFull> {
        if self.min_free_bytes == 0 {
            return None;
        }

        let now = self.monotonic.now();
        let is_recent = |time| now.saturating_duration_since(time) < CHECK_INTERVAL;
        let mut last_check = self.last_check.lock();
        if last_check.time.is_some_and(is_recent) {
            return last_check.full.clone();
        }

        // Others go on with the last result meanwhile, if there is one.
        last_check.time = last_check.time.and(Some(now));
        drop(last_check);

        let full = self.check_now().or_else(|| check_inodes().err());
        let mut last_check = self.last_check.lock();
        match (&last_check.full, &full) {
            (None, Some(full)) => tracing::error!("{full}"),
            (Some(_), None) => tracing::info!("enough free disk space again: accepting writes"),
            _ => {}
        }
        *last_check = DiskCheck {
            time: Some(self.monotonic.now()),
            full: full.clone(),
        };
        full
    }

    /// Returns true if a disk has less than twice the required free space.
    pub fn is_low_on_space(&self) -> bool {
        self.min_free_bytes > 0
            && self
                .first_disk_below(self.min_free_bytes.saturating_mul(2))
                .is_some()
    }

    /// Returns true if the directory's disk would still have the required free space after writing `bytes` bytes. Also
    /// returns true if the free space is unknown.
    pub fn has_space_for(&self, directory: &Path, bytes: u64) -> bool {
        let needed = bytes.saturating_add(self.min_free_bytes);
        free_bytes(directory).map_or(true, |free| free >= needed)
    }

    /// # Errors
    /// When the directory's disk has fewer free inodes than `needed`, unless the checks of free space are turned off.
    pub fn check_inodes(&self, directory: &Path, needed: u64) -> Result<(), DiskFull> {
        match free_inodes(directory) {
            Some(free) if free < needed && self.min_free_bytes > 0 => Err(DiskFull::Inodes {
                directory: directory.to_path_buf(),
                free,
                needed,
            }),
            _ => Ok(()),
        }
    }

    /// The disk that has too little free space right now, if any.
    pub fn check_now(&self) -> Option<DiskFull> {
        self.first_disk_below(self.min_free_bytes)
    }

    fn first_disk_below(&self, min_free_bytes: u64) -> Option<DiskFull> {
        for directory in &self.directories {
            let free_bytes = match free_bytes(directory) {
                Ok(free_bytes) => free_bytes,
                Err(error) => {
                    // If the directory cannot be used, the write itself will fail.
                    tracing::warn!(%error, directory = %directory.display(), "cannot determine free disk space");
                    continue;
                }
            };
            if free_bytes < min_free_bytes {
                return Some(DiskFull::Space {
                    directory: directory.clone(),
                    free_bytes,
                    min_free_bytes,
                });
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::SystemClock;

    /// A clock that the test moves.
    struct ManualClock(Mutex<Instant>);

    impl MonotonicClock for ManualClock {
        fn now(&self) -> Instant {
            *self.0.lock()
        }
    }

    #[test]
    fn free_space_is_cached_for_check_interval() {
        let directory = tempfile::tempdir().unwrap();
        let removed = directory.path().join("gone");
        std::fs::create_dir(&removed).unwrap();
        let clock = Arc::new(ManualClock(Mutex::new(Instant::now())));
        let disks = DiskMonitor::new(vec![removed.clone()], u64::MAX, clock.clone());
        assert!(disks.full_disk(|| Ok(())).is_some());
        // The free space of a removed directory is unknown, so a new measurement finds no full disk.
        std::fs::remove_dir(&removed).unwrap();
        *clock.0.lock() += CHECK_INTERVAL - Duration::from_millis(1);
        assert!(disks.full_disk(|| Ok(())).is_some());
        *clock.0.lock() += Duration::from_millis(1);
        assert_eq!(disks.full_disk(|| Ok(())), None);
    }

    #[test]
    fn space_is_checked_on_target_disk() {
        let directory = tempfile::tempdir().unwrap();
        // `/proc` has no free space at all.
        let other = PathBuf::from("/proc");
        let directories = vec![other.clone(), directory.path().into()];
        let disks = DiskMonitor::new(directories, 1, Arc::new(SystemClock));
        assert!(disks.has_space_for(directory.path(), 1));
        assert!(!disks.has_space_for(&other, 1));
    }

    #[test]
    fn disk_without_a_total_of_inodes_never_lacks_them() {
        let disks = DiskMonitor::new(Vec::new(), 1, Arc::new(SystemClock));
        assert_eq!(disks.check_inodes(Path::new("/proc"), u64::MAX), Ok(()));
    }

    #[test]
    fn full_disk_is_reported_with_its_directory() {
        let directory = tempfile::tempdir().unwrap();
        let clock = Arc::new(SystemClock);
        let check_with_limit = |limit| {
            DiskMonitor::new(vec![directory.path().into()], limit, clock.clone())
                .full_disk(|| Ok(()))
        };
        assert_eq!(check_with_limit(0), None);
        assert_eq!(check_with_limit(1), None);
        let full = check_with_limit(u64::MAX).unwrap();
        assert!(
            full.to_string()
                .contains(directory.path().to_str().unwrap())
        );
    }
}
