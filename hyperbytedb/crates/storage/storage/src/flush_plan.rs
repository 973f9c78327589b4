//! Which files a flush writes, and whether the disks can take them.

mod split;

use points::TimeSpan;

pub(crate) use self::split::SplitRules;
use crate::disk::{DiskFull, INODES_FOR_WRITES};
use crate::state::EngineState;
use crate::table::Table;

/// Partitions within this distance of the current time are still expected to receive points. Future ones are included
/// because client clocks may run fast.
const ACTIVE_WINDOW_NS: i64 = 24 * 3_600_000_000_000;

/// The flush of a table hardly ever takes more inodes.
const AMPLE_INODES_PER_TABLE: u64 = 64;

pub(crate) fn split_rules_for(state: &EngineState, table: &Table) -> SplitRules {
    let max_partition_ns = state.config.layout.partition_ns;
    let policy = state.policy_for(&table.stored_name);
    let now = state.clock.now_ns();
    let existing_files = table
        .read()
        .files
        .iter()
        .map(|file| file.time_span())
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
    state.disks.full_disk(|| check_inodes(state))
}

/// Returns true while writes are rejected for lack of inodes. See [`full_disk`] for locks.
pub(crate) fn lacks_inodes(state: &EngineState) -> bool {
    matches!(full_disk(state), Some(DiskFull::Inodes { .. }))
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
    if check_flush(AMPLE_INODES_PER_TABLE * tables.len() as u64).is_err() {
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
    let runs: Vec<_> = inner
        .memtable
        .runs()
        .iter()
        .chain(&inner.frozen)
        .map(|run| run.rows.clone())
        .collect();
    drop(inner);
    if runs.is_empty() {
        return 0;
    }

    let times = runs.iter().flat_map(|rows| &rows.times).copied();
    let files = split_rules_for(state, table).group_partitions(times);
    2 * files.len() as u64 + 1
}
