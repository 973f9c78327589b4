//! Keeps the process within the memory of its machine.

mod allocator;
mod watchdog;

pub use allocator::{MemoryPurger, restart_with_low_memory_allocator};
pub use watchdog::MemoryWatchdog;
