//! Uses transparent huge pages only while the node has heavy work.
//!
//! mimalloc asks for huge pages, which save 511 of 512 page faults in fresh memory. But a huge page takes 2 MiB as soon
//! as one byte of it is used, and the kernel's `khugepaged` fills partly used ranges up again after mimalloc has
//! returned their free parts. mimalloc never learns of that memory, so it cannot return it. An idle node would grow.
//!
//! The process therefore starts with huge pages paused. Large writes and long queries resume them before they allocate,
//! and `MemoryPurger` pauses them when the node is idle. Pausing leaves existing huge pages as
//! they are. Child processes inherit the state at their start.

use std::fs;
use std::path::Path;

use nix::sys::prctl::{get_thp_disable, set_thp_disable};
use parking_lot::Mutex;
use storage::BALLAST_FILE;

/// A start that reads more than this from the WAL and the catalog counts as heavy work.
const HEAVY_START_BYTES: u64 = 4 << 20;

/// Whether this module has turned huge pages off. If the user has turned them off, they are never turned on.
static IS_PAUSED: Mutex<bool> = Mutex::new(false);

/// Turns huge pages off until [`resume_huge_pages`] is called. Does not allocate.
pub fn pause_huge_pages() {
    let mut is_paused = IS_PAUSED.lock();
    // If the system refuses, the node only uses more memory.
    if !*is_paused && get_thp_disable() == Ok(false) {
        *is_paused = set_thp_disable(true).is_ok();
    }
}

/// Undoes [`pause_huge_pages`]. Call it before work that fills megabytes of memory.
pub fn resume_huge_pages() {
    let mut is_paused = IS_PAUSED.lock();
    if *is_paused {
        *is_paused = set_thp_disable(false).is_err();
    }
}

/// Resumes huge pages if the start has much to load from these directories.
pub fn resume_huge_pages_for_recovery(directories: &[&Path]) {
    // Opening the engine reports what cannot be read.
    let entries = directories.iter().flat_map(fs::read_dir).flatten();
    let loaded = entries
        .flatten()
        .filter(|entry| entry.file_name() != BALLAST_FILE);
    let files = loaded.flat_map(|entry| entry.metadata());
    if files.map(|file| file.len()).sum::<u64>() > HEAVY_START_BYTES {
        resume_huge_pages();
    }
}
