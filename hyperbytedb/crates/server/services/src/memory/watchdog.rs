//! Stops queries before the kernel stops the node.
//!
//! `query.memory_max_mb` applies to each query, and does not bound their sum: a query that waits for a slow client
//! keeps its memory, but makes way for another one. The watchdog therefore measures the process. Queries are what it
//! stops, because they are the only large consumer that can be abandoned without losing anything.
//!
//! It escalates in three steps. With low memory, waiting queries no longer make way for others. Above that, the oldest
//! query is stopped at each check, unless it is the only one. If memory still grows, all are stopped.

use std::time::Duration;

use daemon::worker::Worker;

use crate::monitor::statistics::anonymous_bytes;
use crate::statements::QueryService;

/// The least memory that is kept free for the program's code, a burst of writes and the time that a query needs to stop.
const MIN_RESERVE_BYTES: u64 = 96 << 20;
/// About the rate at which a process can take new memory from the system.
const GROWTH_BYTES_PER_MS: u64 = 1 << 20;
/// Long enough for a stopped query to free its memory, so that the next one is not stopped needlessly.
const MIN_INTERVAL_MS: u64 = 20;
const MAX_INTERVAL_MS: u64 = 1000;
/// Younger queries hold little memory. Sparing them keeps dashboards working on a node whose series fill the memory.
const MIN_QUERY_AGE: Duration = Duration::from_millis(100);

/// Stops the oldest query while the process is close to the memory of its machine.
pub struct MemoryWatchdog {
    queries: QueryService,
    low_bytes: u64,
    stop_oldest_bytes: u64,
    stop_all_bytes: u64,
    used_bytes: u64,
}

impl MemoryWatchdog {
    #[must_use]
    pub fn new(queries: QueryService, machine_bytes: u64) -> Self {
        let reserve = (machine_bytes / 8).max(MIN_RESERVE_BYTES.min(machine_bytes / 8 * 3));
        Self {
            queries,
            low_bytes: machine_bytes - reserve - reserve / 2,
            stop_oldest_bytes: machine_bytes - reserve,
            stop_all_bytes: machine_bytes - reserve + reserve / 4,
            used_bytes: 0,
        }
    }
}

impl Worker for MemoryWatchdog {
    const NAME: &'static str = "memory watchdog";

    async fn run_once(&mut self) {
        // The kernel can reclaim the rest of the resident memory, which is backed by files.
        self.used_bytes = anonymous_bytes();
        self.queries
            .set_memory_low(self.used_bytes > self.low_bytes);
        let stops_all = self.used_bytes > self.stop_all_bytes;
        let stops_oldest =
            self.used_bytes > self.stop_oldest_bytes && self.queries.request_count() > 1;
        while (stops_all || stops_oldest)
            && let Some(id) = self.queries.stop_oldest_read(MIN_QUERY_AGE)
        {
            let used_mb = self.used_bytes >> 20;
            tracing::warn!(id, used_mb, "stopped a query: the node is low on memory");
            if !stops_all {
                break;
            }
        }
    }

    async fn wait_until_due(&mut self) {
        let headroom = self.low_bytes.saturating_sub(self.used_bytes);
        let interval_ms = (headroom / GROWTH_BYTES_PER_MS).clamp(MIN_INTERVAL_MS, MAX_INTERVAL_MS);
        tokio::time::sleep(Duration::from_millis(interval_ms)).await;
    }
}
