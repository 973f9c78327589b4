//! Checks whether the disks have space for more points.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::clock::MonotonicClock;

/// The time for which a measurement of free space is reused.
const LOOK: Duration = Duration::from_millis(500);

/// A disk with less free space than required.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the disk of {} has {} MiB free, less than {} (storage.disk_min_free_mb): writes are rejected until space is freed",
    .directory.display(), .free_bytes >> 20, .free_bytes_min >> 20
)]
pub struct DiskFull {
    pub directory: PathBuf,
    pub free_bytes: u64,
    pub free_bytes_min: u64,
}

/// Measures the free space of some directories, at most once per interval.
pub(crate) struct Disks {
    directories: Vec<PathBuf>,
    free_bytes_min: u64,
    monotonic: Arc<dyn MonotonicClock>,
    looked: Mutex<Looked>,
}

#[derive(Debug, Default)]
struct Looked {
    at: Option<Instant>,
    full: Option<DiskFull>,
}

impl Disks {
    pub fn new(
        directories: Vec<PathBuf>,
        free_bytes_min: u64,
        monotonic: Arc<dyn MonotonicClock>,
    ) -> Self {
        Self {
            directories,
            free_bytes_min,
            monotonic,
            looked: Mutex::new(Looked::default()),
        }
    }

    /// The disk that has too little free space, if any.
    pub fn full(&self) -> Option<DiskFull> {
        if self.free_bytes_min == 0 {
            return None;
        }
        let mut looked = self.looked.lock();
        let now = self.monotonic.now();
        let is_recent = |at| now.saturating_duration_since(at) < LOOK;
        if looked.at.is_some_and(is_recent) {
            return looked.full.clone();
        }
        let full = self.check_now();
        match (&looked.full, &full) {
            (None, Some(full)) => tracing::error!("{full}"),
            (Some(_), None) => tracing::info!("enough free disk space again: accepting writes"),
            _ => {}
        }
        *looked = Looked {
            at: Some(now),
            full: full.clone(),
        };
        full
    }

    /// Returns true if a disk has less than twice the required free space.
    pub fn is_short(&self) -> bool {
        self.free_bytes_min > 0 && self.below(self.free_bytes_min.saturating_mul(2)).is_some()
    }

    /// Returns true if `bytes` more in a directory leave the required free space on its disk, or if the free space is
    /// unknown.
    pub fn have_room(&self, directory: &Path, bytes: u64) -> bool {
        rustix::fs::statvfs(directory).map_or(true, |found| {
            let free = found.f_bavail.saturating_mul(found.f_frsize);
            free >= bytes.saturating_add(self.free_bytes_min)
        })
    }

    /// Like [`Self::full`], but ignores the cached measurement.
    pub fn check_now(&self) -> Option<DiskFull> {
        self.below(self.free_bytes_min)
    }

    fn below(&self, free_bytes_min: u64) -> Option<DiskFull> {
        for directory in &self.directories {
            let free_bytes = match rustix::fs::statvfs(directory) {
                Ok(found) => found.f_bavail.saturating_mul(found.f_frsize),
                Err(error) => {
                    // If the directory cannot be used, the write itself will fail.
                    tracing::warn!(%error, directory = %directory.display(), "cannot determine free disk space");
                    continue;
                }
            };
            if free_bytes < free_bytes_min {
                return Some(DiskFull {
                    directory: directory.clone(),
                    free_bytes,
                    free_bytes_min,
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
    struct Hand(Mutex<Instant>);

    impl MonotonicClock for Hand {
        fn now(&self) -> Instant {
            *self.0.lock()
        }
    }

    #[test]
    fn a_look_at_the_disks_counts_for_a_while() {
        let directory = tempfile::tempdir().unwrap();
        let gone = directory.path().join("gone");
        std::fs::create_dir(&gone).unwrap();
        let hand = Arc::new(Hand(Mutex::new(Instant::now())));
        let disks = Disks::new(vec![gone.clone()], u64::MAX, hand.clone());
        assert!(disks.full().is_some());
        // The free space of a removed directory is unknown, so a new measurement finds no full disk.
        std::fs::remove_dir(&gone).unwrap();
        *hand.0.lock() += LOOK - Duration::from_millis(1);
        assert!(disks.full().is_some());
        *hand.0.lock() += Duration::from_millis(1);
        assert_eq!(disks.full(), None);
    }

    #[test]
    fn room_is_asked_of_the_disk_that_is_written_to() {
        let directory = tempfile::tempdir().unwrap();
        // `/proc` has no free space at all.
        let other = PathBuf::from("/proc");
        let directories = vec![other.clone(), directory.path().into()];
        let disks = Disks::new(directories, 1, Arc::new(SystemClock));
        assert!(disks.have_room(directory.path(), 1));
        assert!(!disks.have_room(&other, 1));
    }

    #[test]
    fn a_disk_is_full_below_the_limit_and_the_directory_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let clock = Arc::new(SystemClock);
        let of = |limit| Disks::new(vec![directory.path().into()], limit, clock.clone()).full();
        assert_eq!(of(0), None);
        assert_eq!(of(1), None);
        let full = of(u64::MAX).unwrap();
        assert_eq!(full.directory, directory.path());
        assert!(
            full.to_string()
                .contains(directory.path().to_str().unwrap())
        );
    }
}
