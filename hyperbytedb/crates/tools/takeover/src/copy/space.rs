//! Estimates whether a copy fits on its disk.

use std::path::Path;

use client::output::format_bytes;
use config::Config;

use super::{CopyError, io_error};

#[derive(Debug, thiserror::Error)]
#[error("{} are free on its disk, but the copy needs about {}", format_bytes(*free), format_bytes(*needed))]
pub struct LackOfSpace {
    free: u64,
    needed: u64,
}

impl LackOfSpace {
    /// Returns `None` if the disk of `directory` takes `bytes` more, and then still has what the node keeps free.
    pub fn find(directory: &Path, bytes: u64, config: &Config) -> Result<Option<Self>, CopyError> {
        let disk =
            rustix::fs::statvfs(directory).map_err(|error| io_error(directory)(error.into()))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let needed = bytes.saturating_add(config.storage.disk_min_free_mb << 20);

        Ok((free < needed).then_some(Self { free, needed }))
    }
}
