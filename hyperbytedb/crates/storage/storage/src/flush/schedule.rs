//! Decides when a flush is due: when the points in memory are old, or large.
//!
//! A flush writes a file for every table that has points, however few. With thousands of tiny tables, that wears out a
//! disk. So such a flush waits for several intervals, and the runs of tiny tables are merged before their size counts.
//! Neither happens while waiting has a price of its own; see `may_postpone`.
//!
//! A node that keeps everything on one disk, as in a home, waits much longer for the same number of tiny tables. Its
//! flushes do not bring any point onto a second device.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::config::{EngineConfig, TINY_TABLES_ON_ONE_DISK};
use crate::error::Result;
use crate::flush::flush_all;
use crate::flush::helper_thread::run_on_helper_thread;
use crate::flush::merger::{merge_tiny_runs, run_overhead_bytes};
use crate::flush_plan::{has_room_for_flush, lacks_inodes};
use crate::state::{EngineState, TinyTableCount};

/// A flush is not postponed once the WAL is this many times the size threshold. Points that overwrite others grow the
/// WAL, and so the time of a replay, without growing in memory.
const MAX_WAL_THRESHOLDS: usize = 4;

/// Flushes if that is due.
///
/// # Errors
/// When the flush fails; memory and WAL then stay as they are.
pub(crate) fn flush_if_due(state: &EngineState) -> Result<()> {
    let mut count = state.flush.tiny_table_count.lock();
    if !is_due(state, &mut count) {
        return Ok(());
    }
    run_on_helper_thread("flush", || flush_all(state))
}

/// Returns true if a flush is due, and would not repeat one that has failed.
#[cfg(feature = "test-hooks")]
pub(crate) fn is_first_attempt_due(state: &EngineState) -> bool {
    !state.flush.has_failed.load(Ordering::Relaxed)
        && is_due(state, &mut state.flush.tiny_table_count.lock())
}

fn is_due(state: &EngineState, count: &mut Option<TinyTableCount>) -> bool {
    let oldest = *state.flush.oldest_unflushed.lock();
    let overdue = oldest.filter(|time| state.elapsed_since(*time) >= state.config.flush_age);
    if state.flush.has_failed.load(Ordering::Relaxed) {
        // Each attempt on a full disk takes its last space for a moment, which a statement that frees space may need.
        let may_succeed = state.check_stores().is_ok() && has_room_for_flush(state);
        return may_succeed || overdue.is_some();
    }

    // No more points will come, and only those in files can be combined.
    if oldest.is_some() && lacks_inodes(state) {
        return true;
    }

    overdue.is_some_and(|oldest| !is_postponed(state, oldest, count)) || stays_large(state)
}

/// Returns true if the flush waits longer, although an interval has passed since the oldest point arrived.
fn is_postponed(state: &EngineState, oldest: Instant, count: &mut Option<TinyTableCount>) -> bool {
    if !may_postpone(state) {
        return false;
    }

    // A count looks at every table, so it holds for an interval, or until a flush.
    count.take_if(|count| {
        count.time <= oldest || state.elapsed_since(count.time) >= state.config.flush_age
    });
    let count = count.get_or_insert_with(|| TinyTableCount {
        time: state.monotonic.now(),
        tables: state.count_tiny_tables(),
    });
    state.elapsed_since(oldest)
        < due_age(&state.config, count.tables, state.keeps_all_on_one_disk())
}

/// The age of the oldest point at which a flush of so many tiny tables is due.
fn due_age(config: &EngineConfig, tiny_tables: usize, is_on_one_disk: bool) -> Duration {
    let mut tables_per_interval = config.tiny_tables_per_flush_age.max(1);
    if is_on_one_disk {
        tables_per_interval = tables_per_interval.min(TINY_TABLES_ON_ONE_DISK);
    }

    let intervals = tiny_tables.div_ceil(tables_per_interval);
    let intervals = u32::try_from(intervals).unwrap_or(u32::MAX);
    let age = config.flush_age.saturating_mul(intervals);
    age.min(config.flush_age_max).max(config.flush_age)
}

/// Returns false if something waits for the flush, or the space of the WAL is needed.
fn may_postpone(state: &EngineState) -> bool {
    let max_wal_bytes = state.config.flush_bytes.saturating_mul(MAX_WAL_THRESHOLDS);

    !state.flush.is_awaited.load(Ordering::Relaxed)
        && state.flush.wal_bytes.load(Ordering::Relaxed) < max_wal_bytes
        && !state.disks.is_low_on_space()
}

/// Returns true if the points in memory have reached the size threshold, and merging their runs does not free a third.
/// With a smaller gain, the merges would follow each other ever more quickly.
fn stays_large(state: &EngineState) -> bool {
    let unflushed_bytes = || state.flush.unflushed_bytes.load(Ordering::Relaxed);
    let threshold = state.config.flush_bytes;
    if unflushed_bytes() < threshold {
        return false;
    }
    if run_overhead_bytes(state) <= unflushed_bytes() / 2 || !may_postpone(state) {
        // The usual merges may have lowered the size meanwhile.
        return unflushed_bytes() >= threshold;
    }

    run_on_helper_thread("memtable-merge", || merge_tiny_runs(state));
    unflushed_bytes() > threshold / 3 * 2
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn flush_waits_an_interval_for_each_250_tiny_tables_up_to_the_limit() {
        let mut config = EngineConfig::in_directory(Path::new("node"));
        let minutes = |config: &EngineConfig, tables| due_age(config, tables, false).as_secs() / 60;

        let tables = [0, 250, 251, 3_000, 6_000, usize::MAX];
        let waits = tables.map(|tables| minutes(&config, tables));
        assert_eq!(waits, [10, 10, 20, 120, 240, 240]);

        config.flush_age_max = config.flush_age;
        assert_eq!(minutes(&config, 3_000), 10);
    }

    #[test]
    fn flush_on_one_disk_waits_an_interval_for_each_10_tiny_tables_up_to_the_limit() {
        let mut config = EngineConfig::in_directory(Path::new("node"));
        let minutes = |config: &EngineConfig, tables| due_age(config, tables, true).as_secs() / 60;

        let tables = [0, 10, 11, 120, 240, 3_000];
        let waits = tables.map(|tables| minutes(&config, tables));
        assert_eq!(waits, [10, 10, 20, 120, 240, 240]);

        config.flush_age_max = config.flush_age;
        assert_eq!(minutes(&config, 3_000), 10);
    }
}
