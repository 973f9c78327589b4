//! The ballast: a file without content that reserves disk space for a bad day.
//!
//! Opening the WAL and the catalog takes some space, and so does a statement that frees space. If a disk is completely
//! full, the engine removes the ballast and uses its room. It does so only when it needs that room, since whatever has
//! filled the disk may take it, too.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};

use crate::config::EngineConfig;
use crate::disk::free_bytes;
use crate::worker::{WorkerGate, WorkerSignal};

/// The name of the ballast, in the directory of the catalog, and in that of the WAL if it is on another disk.
pub const BALLAST_FILE: &str = "BALLAST";

/// How often the engine looks for room for a missing ballast.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The ballast files of an engine.
pub(crate) struct Ballast {
    meta_dir: PathBuf,
    wal_dir: PathBuf,
    bytes: u64,
    min_free_bytes: u64,
    pub signal: WorkerSignal,
}

impl Ballast {
    pub fn new(config: &EngineConfig) -> Self {
        Self {
            meta_dir: config.meta_dir.clone(),
            wal_dir: config.wal_dir.clone(),
            bytes: config.ballast_bytes,
            min_free_bytes: config.disk_free_bytes_min,
            signal: WorkerSignal::default(),
        }
    }

    /// Removes the ballast of each disk that has less free space than the ballast would give it.
    pub fn release_on_full_disks(&self) {
        for directory in [&self.meta_dir, &self.wal_dir] {
            let is_full = free_bytes(directory).is_ok_and(|free| free < self.bytes);
            let path = directory.join(BALLAST_FILE);
            if is_full && fs::remove_file(&path).is_ok() {
                tracing::warn!(
                    path = %path.display(),
                    "the disk is full, so the node uses the space that this file has reserved: free more space"
                );
            }
        }
    }

    /// Creates the ballast files once there is room for them, and returns when they exist or the engine stops.
    pub fn create_when_possible(&self, gate: &WorkerGate) {
        let device = |directory: &Path| fs::metadata(directory).map(|it| it.dev()).ok();
        let mut missing = vec![&self.meta_dir];
        if device(&self.wal_dir) != device(&self.meta_dir) {
            missing.push(&self.wal_dir);
        }

        loop {
            let job = gate.begin_job();
            let generation = self.signal.begin_poll();
            missing.retain(|directory| !self.create(directory));
            drop(job);

            if missing.is_empty() || self.signal.is_stopped() {
                return;
            }
            self.signal.wait(generation, POLL_INTERVAL);
        }
    }

    /// Returns true if the directory has its ballast afterwards.
    fn create(&self, directory: &Path) -> bool {
        let path = directory.join(BALLAST_FILE);
        if fs::metadata(&path).is_ok_and(|file| file.len() == self.bytes) {
            return true;
        }
        if !free_bytes(directory).is_ok_and(|free| self.has_room(free)) {
            return false;
        }

        let result = allocate(&path, self.bytes);
        if let Err(error) = &result {
            tracing::debug!(%error, path = %path.display(), "cannot create the ballast");
            let _may_not_exist = fs::remove_file(&path);
        }
        result.is_ok()
    }

    /// The ballast must not bring a disk close to the limit for writes, or close to being released again.
    fn has_room(&self, free_bytes: u64) -> bool {
        let must_stay_free = self.min_free_bytes.max(self.bytes).saturating_mul(2);
        free_bytes.saturating_sub(self.bytes) >= must_stay_free
    }
}

fn allocate(path: &Path, bytes: u64) -> io::Result<()> {
    let mut file = File::create(path)?;
    match fallocate(&file, FallocateFlags::empty(), 0, bytes) {
        Err(rustix::io::Errno::OPNOTSUPP) => {
            io::copy(&mut io::repeat(0).take(bytes), &mut file).map(drop)
        }
        result => Ok(result?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballast_is_created_only_if_twice_the_limit_stays_free() {
        let mut config = EngineConfig::in_directory(Path::new("."));
        config.ballast_bytes = 16;
        config.disk_free_bytes_min = 256;
        assert!(Ballast::new(&config).has_room(528));
        assert!(!Ballast::new(&config).has_room(527));

        config.disk_free_bytes_min = 0;
        assert!(Ballast::new(&config).has_room(48));
        assert!(!Ballast::new(&config).has_room(47));
    }
}
