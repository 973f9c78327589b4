//! Which files a flush writes, and whether the disks can take them.

mod split;

use std::sync::atomic::Ordering;

use points::TimeSpan;
use points::calendar::DAY_NS;

pub(crate) use self::split::SplitRules;
use crate::disk::{DiskFull, INODES_FOR_START, INODES_FOR_WRITES};
use crate::state::EngineState;
use crate::table::Table;

/// Partitions within this distance of the current time are still expected to receive points. Future ones are included
/// because client clocks may run fast.
const ACTIVE_WINDOW_NS: i64 = DAY_NS;

/// The flush of a table seldom takes more inodes. If it does and fails for that, they are counted.
const AMPLE_INODES_PER_TABLE: u64 = 16;

/// The least free space that counts as enough, for nodes that set no limit of their own.
const MIN_FREE_BYTES: u64 = 64 << 20;

pub(crate) fn split_rules_for(state: &EngineState, table: &Table) -> SplitRules {
    let max_partition_ns = state.config.layout.partition_ns;
    let policy = state.policy_for(&table.stored_name);
    let now = state.clock.now_ns();
    let existing_files = table
        .read()
        .files
        .iter()
        .flat_map(|file| file.time_ranges())
        .collect();
    SplitRules {
        existing_files,
        partition_ns: policy.as_ref().map_or(max_partition_ns, |policy| {
            policy.partition_ns(max_partition_ns)
        }),
        max_span_ns: policy.map_or(0, |policy| policy.max_file_span_ns()),
        active_range: TimeSpan::new(
            now.saturating_sub(ACTIVE_WINDOW_NS),
            now.saturating_add(ACTIVE_WINDOW_NS),
        ),
    }
}

/// The disk that has too little space or too few inodes for more points, if any. The caller must hold neither the
/// schema's lock nor a table's.
pub(crate) fn full_disk(state: &EngineState) -> Option<DiskFull> {
    let full = state.disks.full_disk(|| check_inodes(state));
    state
        .compaction
        .set_inode_shortage(matches!(full, Some(DiskFull::Inodes { .. })));
    full
}

/// Returns true while writes are rejected because the disk of the data files lacks inodes. See [`full_disk`] for locks.
pub(crate) fn lacks_inodes(state: &EngineState) -> bool {
    matches!(full_disk(state), Some(DiskFull::Inodes { directory, .. }) if directory == state.config.data_dir)
}

/// Returns true well before the node would refuse writes.
pub(crate) fn is_short_of_space(state: &EngineState) -> bool {
    let margin = state.config.disk_free_bytes_min.max(MIN_FREE_BYTES);
    !state.disks.has_space_for(&state.config.data_dir, margin)
}

/// Returns true if a disk is too short of space or inodes to keep expired points. See [`full_disk`] for locks.
pub(crate) fn lacks_room_for_holds(state: &EngineState) -> bool {
    is_short_of_space(state) || state.disks.is_low_on_space() || lacks_inodes(state)
}

/// Returns true if the disks have room for a flush, which needs fewer inodes than further writes do.
pub(crate) fn has_room_for_flush(state: &EngineState) -> bool {
    match full_disk(state) {
        None => true,
        Some(DiskFull::Space { .. }) => false,
        Some(DiskFull::Inodes { free, needed, .. }) => {
            free + INODES_FOR_WRITES >= needed + INODES_FOR_START
        }
    }
}

fn check_inodes(state: &EngineState) -> Result<(), DiskFull> {
    let config = &state.config;
    let check_flush = |inodes: u64| {
        state
            .disks
            .check_inodes(&config.data_dir, INODES_FOR_WRITES + inodes)
    };

    // Counting the files looks at every row in memory, so it is left out while there are plenty of inodes.
    let tables = state.tables();
    let has_plenty = check_flush(AMPLE_INODES_PER_TABLE * tables.len() as u64).is_ok();
    if !has_plenty || state.flush.has_failed.load(Ordering::Relaxed) {
        check_flush(
            tables
                .iter()
                .map(|table| inodes_for_flush(state, table))
                .sum(),
        )?;
    }

    state
        .disks
        .check_inodes(&config.wal_dir, INODES_FOR_WRITES)?;
    state
        .disks
        .check_inodes(&config.meta_dir, INODES_FOR_WRITES)
}

/// The files of a table's next flush, each with a directory, and the table's own directory.
fn inodes_for_flush(state: &EngineState, table: &Table) -> u64 {
    let inner = table.read();
    let runs: Vec<_> = inner.unflushed_runs().map(|run| run.rows.clone()).collect();
    drop(inner);
    if runs.is_empty() {
        return 0;
    }

    let times = runs.iter().flat_map(|rows| &rows.times).copied();
    let files = split_rules_for(state, table).group_partitions(times);
    2 * files.len() as u64 + 1
}
