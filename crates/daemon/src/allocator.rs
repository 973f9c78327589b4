//! Makes mimalloc return free memory to the system after a second.

use std::ffi::c_long;
use std::time::Duration;

use mimalloc::sys::{mi_option_arena_purge_min_size, mi_option_arena_purge_mult};

/// The time for which mimalloc by default keeps free pages for reuse. Looking for them more often gains little.
pub const PURGE_DELAY: Duration = Duration::from_secs(1);
/// The size of mimalloc's smallest page.
const MIN_PURGE_KIB: c_long = 64;

/// Replaces the defaults of mimalloc that make a server keep free memory. Does not allocate.
pub fn configure() {
    // By default, only whole huge pages are returned, so a single live block keeps 2 MiB resident for good.
    mimalloc::option_set(mi_option_arena_purge_min_size, MIN_PURGE_KIB);
    // By default, free pages stay for four times the delay.
    mimalloc::option_set(mi_option_arena_purge_mult, 1);
}

/// Returns the free pages of an arena if the oldest has waited for the delay. mimalloc has no thread of its own, and by
/// itself looks for such pages only after very many allocations.
pub fn purge_expired_pages() {
    mimalloc::collect(false);
}

/// Returns the free memory that mimalloc keeps for this thread, and free pages without waiting for the delay.
pub fn release_thread_memory() {
    mimalloc::collect(true);
}

/// Calls [`purge_expired_pages`] for as long as the runtime runs.
pub async fn purge_periodically() {
    loop {
        tokio::time::sleep(PURGE_DELAY).await;
        purge_expired_pages();
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use procfs::process::Process;

    use super::*;

    #[global_allocator]
    static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

    const BLOCKS: usize = 256;
    /// Half of a huge page.
    const BLOCK_BYTES: usize = 1 << 20;
    /// Half of what is freed, since the kernel may fill some huge pages up again meanwhile.
    const MIN_RETURNED_KIB: u64 = 64 << 10;
    const TIMEOUT: Duration = Duration::from_secs(30);

    fn anonymous_kib() -> u64 {
        let status = Process::myself().unwrap().status().unwrap();
        status.rssanon.unwrap()
    }

    #[tokio::test]
    async fn free_blocks_between_live_ones_are_returned_without_further_work_measured() {
        configure();
        let mut blocks = black_box(vec![vec![1_u8; BLOCK_BYTES]; BLOCKS]);
        let max_kib = anonymous_kib() - MIN_RETURNED_KIB;
        blocks
            .iter_mut()
            .step_by(2)
            .for_each(|block| *block = Vec::new());

        tokio::spawn(purge_periodically());

        let mut polls = tokio::time::interval(PURGE_DELAY / 2);
        let returned = tokio::time::timeout(TIMEOUT, async {
            while anonymous_kib() > max_kib {
                polls.tick().await;
            }
        });
        assert!(returned.await.is_ok(), "{} KiB stay", anonymous_kib());
        black_box(blocks);
    }
}
