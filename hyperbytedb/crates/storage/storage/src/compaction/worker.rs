//! The workers that compact files in the background. Each compaction runs in a thread of its own, at most one per
//! table.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::compaction::CompactionLimits;
use crate::compaction::picker::{self, CompactionJob, FileInfo};
use crate::compaction::purge_deleted::{self, PurgeAction};
use crate::compaction::rewrite::{self, CompactionError};
use crate::disk::INODES_FOR_WRITES;
use crate::error::{Result, StorageError};
use crate::faults::Invariant;
use crate::files::FileHandle;
use crate::flush_plan::lacks_inodes;
use crate::metrics::CompactionStats;
use crate::state::EngineState;
use crate::table::Table;
use crate::worker::run_isolated;

/// Above this number of excess files, a table's compactions run at normal CPU priority.
const URGENT_EXCESS_FILES: u64 = 64;
/// The approximate memory per series of an open file, in bytes. The series list is read incrementally.
const SERIES_BYTES: usize = 32;
/// The number of compactions of one table before the next table has its turn.
const MAX_JOBS_PER_TURN: usize = 32;
/// How often the tables are checked while a small file waits for its purge.
const PURGE_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Compacts files until the engine stops.
pub(crate) fn compaction_loop(state: &EngineState) {
    let signal = &state.compaction.signal;
    while !signal.is_stopped() {
        let generation = compact_until_none_is_due(state);
        signal.wait(generation, idle_time(state));
    }
}

/// Returns the signal's generation from before the search that has found nothing.
fn compact_until_none_is_due(state: &EngineState) -> u64 {
    let _job = state.worker_gate.begin_job();
    loop {
        let generation = state.compaction.signal.begin_poll();
        if !run_due_compactions(state) {
            return generation;
        }
    }
}

/// How long a worker that has found nothing to do may sleep.
fn idle_time(state: &EngineState) -> Duration {
    // This comes first, so that a delete which the search below misses wakes the worker.
    let polls = &state.compaction.polls_for_purges;
    polls.store(false, Ordering::SeqCst);

    let interval = state.config.compaction.interval;
    let tables = state.tables();
    if !tables
        .iter()
        .any(|table| table.read().has_deletes_in_small_file())
    {
        return interval;
    }
    polls.store(true, Ordering::SeqCst);
    interval.min(PURGE_POLL_INTERVAL)
}

/// Compacts files of each table that has a compaction due; returns true if there was one.
pub(crate) fn run_due_compactions(state: &EngineState) -> bool {
    let mut compacted = false;
    let mut excess_files = 0;
    let tables = state.tables();
    for table in &tables {
        if state.compaction.signal.is_stopped() || state.catalog.check_writable().is_err() {
            return false;
        }
        excess_files += count_excess_files(state, table);
        let now = state.monotonic.now();
        if state.compaction.is_backing_off(&table.stored_name, now) {
            continue;
        }
        let max_concurrent = state.config.compaction.threads_max;
        let Some(_claim) = state
            .compaction
            .try_claim(&table.stored_name, max_concurrent)
        else {
            continue;
        };
        for _ in 0..MAX_JOBS_PER_TURN {
            match compact_once(state, table, false) {
                Ok(true) => compacted = true,
                Ok(false) => break,
                Err(error) => {
                    compacted |= handle_error(state, table, &error);
                    break;
                }
            }
        }
    }

    state.background_counters.set_compaction_debt(excess_files);
    if compacted {
        // Only once for all jobs, because the worker of summaries looks at every table.
        state.summaries.signal.notify();
    }
    compacted
}

/// Handles a compaction that stopped early. Returns true if the table's next compaction may be tried immediately.
fn handle_error(state: &EngineState, table: &Table, failure: &CompactionError) -> bool {
    let compaction = &state.compaction;
    let now = state.monotonic.now();
    let name = table.name();
    let measurement = name.measurement.as_str();
    match failure {
        CompactionError::Cancelled => false,
        CompactionError::InputsChanged => true,
        CompactionError::CorruptInput { files, error } => {
            state.background_counters.record_compaction_failure();
            for file in files {
                tracing::error!(%error, file, measurement,
                    "cannot compact file; compactions skip it for a while");
                compaction.record_unreadable_file(file, error, now);
            }
            true
        }
        CompactionError::Failed(error) => {
            tracing::error!(%error, measurement,
                "compaction failed; no point is lost, will retry");
            state.background_counters.record_compaction_failure();
            compaction.back_off(&table.stored_name, now);
            false
        }
    }
}

/// Fully compacts each slot of the selected tables, and combines the small ones. Unreadable files are skipped.
///
/// # Errors
/// When a file is corrupt, or a file or the catalog cannot be written.
pub(crate) fn compact_fully(
    state: &EngineState,
    is_selected: impl Fn(&Table) -> bool,
) -> Result<()> {
    state.compaction.forget_read_errors();

    let tables = state.tables();
    let mut outcome = Ok(());
    for table in tables.iter().filter(|table| is_selected(table)) {
        let max_concurrent = state.config.compaction.threads_max;
        let _claim = state
            .compaction
            .claim_blocking(&table.stored_name, max_concurrent);
        loop {
            state.catalog.check_writable()?;
            let failure = match compact_once(state, table, true) {
                Ok(true) => continue,
                Ok(false) => break,
                Err(failure) => failure,
            };
            let should_retry = handle_error(state, table, &failure);
            match failure {
                CompactionError::InputsChanged => {}
                CompactionError::CorruptInput { error, .. } => outcome = outcome.and(Err(error)),
                CompactionError::Failed(error) => return Err(error),
                CompactionError::Cancelled => {
                    return Err(StorageError::Stopped("compaction was cancelled".into()));
                }
            }
            if !should_retry {
                break;
            }
        }
    }
    outcome
}

/// Runs the next compaction of a claimed table; returns false if none is due.
fn compact_once(
    state: &EngineState,
    table: &Arc<Table>,
    is_forced: bool,
) -> std::result::Result<bool, CompactionError> {
    let job =
        match next_job(state, table, is_forced).or_else(|| job_that_frees_inodes(state, table)) {
            Some(job) => job,
            None => match purge_deleted::next_action(state, table, is_forced)? {
                None => {
                    state.compaction.record_success(&table.stored_name);
                    return Ok(false);
                }
                Some(PurgeAction::MarkClean(file, seq)) => {
                    return purge_deleted::mark_clean(state, table, &file, seq).map(|()| true);
                }
                Some(PurgeAction::Rewrite(job)) => job,
            },
        };
    check_disk_space(state, table, &job)?;

    let started = state.monotonic.now();
    let stats = run_in_thread(state, table, &job)?;

    state.compaction.record_success(&table.stored_name);
    state.background_counters.record_compaction(
        job.kind.name(),
        state.elapsed_since(started),
        &stats,
    );
    Ok(true)
}

/// Runs a compaction on a dedicated thread, so that a panic affects nothing else. The thread runs at low priority
/// unless very many files are waiting.
fn run_in_thread(
    state: &EngineState,
    table: &Arc<Table>,
    job: &CompactionJob,
) -> std::result::Result<CompactionStats, CompactionError> {
    let is_urgent = count_excess_files(state, table) > URGENT_EXCESS_FILES;
    let span = tracing::debug_span!(
        "compaction",
        kind = job.kind.name(),
        files = job.inputs.len() as i64
    );
    let run = || {
        let _span = span.enter();
        rewrite::run(state, table, job, is_urgent)
    };
    match run_isolated("merge", !is_urgent, run) {
        Ok(Ok(result)) => result,
        Ok(Err(_panic)) => {
            let message = "compaction panicked; see the server log".to_string();
            Err(CompactionError::CorruptInput {
                files: file_paths(table, &job.inputs),
                error: StorageError::Stopped(message),
            })
        }
        Err(error) => {
            Err(StorageError::Stopped(format!("cannot start a compaction thread: {error}")).into())
        }
    }
}

/// Fails when the disk has too little space, or too few inodes, for the new files.
fn check_disk_space(
    state: &EngineState,
    table: &Table,
    job: &CompactionJob,
) -> std::result::Result<(), CompactionError> {
    if job.layout.file_count > job.inputs.len() as u64 {
        state
            .disks
            .check_inodes(&state.config.data_dir, INODES_FOR_WRITES)
            .map_err(StorageError::from)?;
    }

    let inner = table.read();
    let inputs = inner.files.iter();
    let inputs = inputs.filter(|file| job.inputs.contains(&file.id));
    let bytes = inputs.map(|file| file.bytes).sum();
    if state.disks.has_space_for(&state.config.data_dir, bytes) {
        Ok(())
    } else {
        let message = format!(
            "not enough disk space: compaction needs {} MiB",
            bytes >> 20
        );
        Err(StorageError::Stopped(message).into())
    }
}

fn file_paths(table: &Table, ids: &[u64]) -> Vec<String> {
    let inner = table.read();
    let files = inner.files.iter();
    let files = files.filter(|file| ids.contains(&file.id));
    files.map(|file| file.path.clone()).collect()
}

fn next_job(state: &EngineState, table: &Table, is_forced: bool) -> Option<CompactionJob> {
    let limits = limits_for(state, table, is_forced)?;
    let now_ms = state.clock.now_ms();
    let files = file_infos(state, table, &limits, now_ms);
    if table.is_dropped() {
        return None;
    }

    let keep_versions = state.config.layout.keep_versions
        || Invariant::NoInterleavedFile.is_broken_by(&*state.faults);
    picker::plan(&files, now_ms, keep_versions, &limits)
}

/// While writes are rejected for lack of inodes, files do not wait to become idle.
fn job_that_frees_inodes(state: &EngineState, table: &Table) -> Option<CompactionJob> {
    if !lacks_inodes(state) {
        return None;
    }
    next_job(state, table, true).filter(|job| job.layout.file_count < job.inputs.len() as u64)
}

fn limits_for(state: &EngineState, table: &Table, is_forced: bool) -> Option<CompactionLimits> {
    let config = &state.config.compaction;
    let policy = state.policy_for(&table.stored_name)?;
    Some(CompactionLimits {
        min_files: config.files_min,
        lets_tiny_files_wait: config.lets_tiny_files_wait,
        target_bytes: config.target_bytes,
        idle_ms: if is_forced {
            0
        } else {
            u64::try_from(config.idle_time.as_millis()).unwrap_or(u64::MAX)
        },
        max_series: (config.memory_per_compaction() / 4 / SERIES_BYTES) as u64,
        partition_ns: policy.partition_ns(state.config.layout.partition_ns),
        max_span_ns: policy.max_file_span_ns(),
        is_forced,
    })
}

fn count_excess_files(state: &EngineState, table: &Table) -> u64 {
    let now_ms = state.clock.now_ms();
    let limits = limits_for(state, table, false);
    limits.map_or(0, |limits| {
        picker::excess_files(&file_infos(state, table, &limits, now_ms), now_ms, &limits)
    })
}

fn file_infos(
    state: &EngineState,
    table: &Table,
    limits: &CompactionLimits,
    now_ms: u64,
) -> Vec<FileInfo> {
    let corrupt_paths = state.compaction.excluded_files(state.monotonic.now());
    let inner = table.read();
    let describe = |file: &Arc<FileHandle>| {
        let mut info = FileInfo::new(file, corrupt_paths.contains(&file.path));
        // A flush can be hours away. If the slot counted as idle meanwhile, all of it would be rewritten after each one.
        let unflushed = inner.first_unflushed_ms(file, limits.partition_ns);
        if unflushed.is_some() && !limits.is_forced {
            info.arrived_ms = info.arrived_ms.max(now_ms);
        }
        info
    };

    inner.files.iter().map(describe).collect()
}
