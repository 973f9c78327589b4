//! Keeps the process within the memory of its machine, and small when it is idle.

mod allocator;
mod purger;
mod watchdog;

pub use allocator::{LOW_MEMORY_THREAD_KEEP_ALIVE, restart_with_low_memory_allocator};
pub use purger::{MemoryPurger, release_thread_memory_if_requested};
pub use watchdog::MemoryWatchdog;
