//! Keeps the process within the memory of its machine.

mod allocator;
mod watchdog;

pub use allocator::{
    LOW_MEMORY_THREAD_KEEP_ALIVE, MemoryPurger, restart_with_low_memory_allocator,
};
pub use watchdog::MemoryWatchdog;
