//! The settings of the allocators on small machines.

use std::env;
use std::io;
use std::os::unix::process::CommandExt;
use std::time::Duration;

use daemon::program::command_for_restart;

use crate::huge_pages::resume_huge_pages;

/// For how many milliseconds mimalloc keeps free memory for reuse.
const PURGE_DELAY_VARIABLE: &str = "MIMALLOC_PURGE_DELAY";

/// Together these more than halve the memory of a small, busy node, at the cost of more page faults.
const LOW_MEMORY_VARIABLES: [(&str, &str); 3] = [
    (PURGE_DELAY_VARIABLE, "0"),
    // A transparent huge page takes 2 MiB as soon as one byte of it is used.
    ("MIMALLOC_ALLOW_THP", "0"),
    // RocksDB uses glibc's allocator, which otherwise keeps freed write buffers in the heap of each thread.
    ("MALLOC_MMAP_THRESHOLD_", "131072"),
];

/// How long an idle thread of the blocking pool lives on a small machine. mimalloc cannot release what a thread has
/// allocated and another has freed until the first thread allocates again or ends, which ties up several MiB per thread.
pub const LOW_MEMORY_THREAD_KEEP_ALIVE: Duration = Duration::from_millis(10);

/// Replaces the process with the same program, run with allocators that keep no memory in reserve. The process id and
/// the arguments stay the same. Call this before any thread starts or any file is opened.
///
/// The allocators read their settings from the environment before `main`, and glibc's has no safe interface to change
/// them later. Returns `Ok` without doing anything if the purge delay is already set, by the user or by an
/// earlier call.
///
/// # Errors
/// When the program cannot be executed. The process can then continue as it is.
pub fn restart_with_low_memory_allocator() -> io::Result<()> {
    if env::var_os(PURGE_DELAY_VARIABLE).is_some() {
        return Ok(());
    }
    let variables = LOW_MEMORY_VARIABLES.into_iter();
    let unset = variables.filter(|(name, _)| env::var_os(name).is_none());
    // The new program would mistake the inherited pause for the user's choice.
    resume_huge_pages();
    Err(command_for_restart().envs(unset).exec())
}
