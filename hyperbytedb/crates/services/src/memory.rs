//! Returns free memory to the system while the server is idle.

use std::hint::black_box;
use std::time::Duration;

use daemon::worker::Worker;

/// Large enough that mimalloc gives the allocation a page of its own.
const PAGE_BYTES: usize = 1 << 20;

/// Triggers mimalloc to return free memory.
///
/// mimalloc purges memory that has been free for a while only when one of its pages becomes free. On an idle server
/// this never happens, and the memory of the last flush or query would stay allocated.
pub struct MemoryPurger;

impl Worker for MemoryPurger {
    const NAME: &'static str = "memory";

    async fn run_once(&mut self) {
        // The buffer is never touched, so it uses no physical memory.
        drop(black_box(Vec::<u8>::with_capacity(PAGE_BYTES)));
    }

    async fn wait_until_due(&mut self) {
        // The time for which mimalloc keeps free memory for reuse.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
