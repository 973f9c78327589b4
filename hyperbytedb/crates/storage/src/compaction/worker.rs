//! The workers that compact files in the background. Each compaction runs in a thread of its own, at most one per
//! table.

use std::sync::Arc;

use crate::compaction::Limits;
use crate::compaction::clean::{self, Cleaning};
use crate::compaction::merge::{self, Stopped};
use crate::compaction::picker::{self, FileInfo, Job};
use crate::error::{Result, StorageError};
use crate::faults::Rule;
use crate::metrics::Merged;
use crate::state::EngineState;
use crate::table::Table;
use crate::worker::apart;

/// The number of excess files in a table from which on its compactions get a full share of the processors.
const DEBT_URGENT: u64 = 64;
/// The approximate memory that a series of an open file takes, in bytes: the list of series is read in steps.
const SERIES_BYTES: usize = 32;
/// The number of compactions of one table before the next table has its turn.
const TURN: usize = 32;

/// Compacts files until told to stop.
pub(crate) fn compaction_loop(state: &EngineState) {
    let signal = &state.compaction.signal;
    while !signal.is_stopped() {
        let calls = signal.calls();
        if !merge_some(state) {
            signal.wait(calls, state.config.compaction.interval);
        }
    }
}

/// Compacts files of each table that has a compaction due; returns true if there was one.
pub(crate) fn merge_some(state: &EngineState) -> bool {
    let (mut merged, mut debt) = (false, 0);
    let tables = state.tables();
    for table in &tables {
        if state.compaction.signal.is_stopped() || state.compaction.is_halted() {
            return false;
        }
        debt += debt_of(state, table);
        let now = state.monotonic.now();
        if state.compaction.is_put_off(&table.stored, now) {
            continue;
        }
        let merges_max = state.config.compaction.threads_max;
        let Some(_claim) = state.compaction.claim(&table.stored, merges_max) else {
            continue;
        };
        for _ in 0..TURN {
            match merge_once(state, table, false) {
                Ok(true) => merged = true,
                Ok(false) => break,
                Err(stopped) => {
                    merged |= take_note(state, table, &stopped);
                    break;
                }
            }
        }
    }
    state.work.owes(debt);
    merged
}

/// Handles a compaction that stopped early. Returns true if another one of the table may be tried at once.
fn take_note(state: &EngineState, table: &Table, stopped: &Stopped) -> bool {
    let (compaction, now) = (&state.compaction, state.monotonic.now());
    let name = table.name();
    let measurement = name.measurement.as_str();
    match stopped {
        Stopped::Ended => false,
        Stopped::Changed => true,
        Stopped::Damaged { files, error } => {
            for file in files {
                tracing::error!(%error, file, measurement,
                    "cannot compact file; compactions skip it for an hour");
                compaction.note_damaged(file, now);
            }
            true
        }
        Stopped::Failed(error) => {
            tracing::error!(%error, measurement,
                "compaction failed; the files are unchanged, will retry");
            compaction.put_off(&table.stored, now);
            false
        }
        Stopped::Unknown(error) => {
            tracing::error!(%error, measurement,
                "outcome of a compaction is unknown; no compactions until the next restart");
            // The catalog may contain the new files, which memory does not know: compacting the same inputs again would
            // leave both results.
            compaction.halt();
            false
        }
    }
}

/// Compacts everything within the slots of the selected tables. Unreadable files stay as they are, and the others are
/// compacted.
///
/// # Errors
/// When a file is corrupt, or a file or the catalog cannot be written.
pub(crate) fn settle_all(state: &EngineState, wanted: impl Fn(&Table) -> bool) -> Result<()> {
    let tables = state.tables();
    let mut outcome = Ok(());
    for table in tables.iter().filter(|table| wanted(table)) {
        let merges_max = state.config.compaction.threads_max;
        let _claim = state.compaction.claim_soon(&table.stored, merges_max);
        loop {
            if state.compaction.is_halted() {
                let message =
                    "compaction is disabled until restart: the catalog could not be written";
                return Err(StorageError::Stopped(message.into()));
            }
            let stopped = match merge_once(state, table, true) {
                Ok(true) => continue,
                Ok(false) => break,
                Err(stopped) => stopped,
            };
            let goes_on = take_note(state, table, &stopped);
            match stopped {
                Stopped::Changed => {}
                Stopped::Damaged { error, .. } => outcome = outcome.and(Err(error)),
                Stopped::Failed(error) | Stopped::Unknown(error) => return Err(error),
                Stopped::Ended => {
                    return Err(StorageError::Stopped("compaction was cancelled".into()));
                }
            }
            if !goes_on {
                break;
            }
        }
    }
    outcome
}

/// Runs the next compaction of a claimed table; returns false if none is due.
fn merge_once(
    state: &EngineState,
    table: &Arc<Table>,
    settle: bool,
) -> std::result::Result<bool, Stopped> {
    let job = match next_job(state, table, settle) {
        Some(job) => job,
        None => match clean::next(state, table, settle)? {
            None => return Ok(false),
            Some(Cleaning::Clean(file, seq)) => {
                return clean::note(state, table, &file, seq).map(|()| true);
            }
            Some(Cleaning::Rewrite(job)) => job,
        },
    };
    check_room(state, table, &job)?;
    let started = state.monotonic.now();
    let result = run_apart(state, table, &job);
    match &result {
        Ok(merged) => {
            state.compaction.succeeded(&table.stored);
            state
                .work
                .merged(job.kind.name(), state.since(started), merged);
        }
        Err(Stopped::Ended | Stopped::Changed) => {}
        Err(_) => state.work.merge_failed(),
    }
    result.map(|_| true)
}

/// Runs a compaction in a thread of its own, so that a panic affects nothing else. The thread gets a smaller share of
/// the processors unless very many files are waiting.
fn run_apart(
    state: &EngineState,
    table: &Arc<Table>,
    job: &Job,
) -> std::result::Result<Merged, Stopped> {
    let is_urgent = debt_of(state, table) > DEBT_URGENT;
    let span = tracing::debug_span!(
        "compaction",
        kind = job.kind.name(),
        files = job.inputs.len() as i64
    );
    let run = || {
        let _span = span.enter();
        merge::run(state, table, job, is_urgent)
    };
    match apart("merge", !is_urgent, run) {
        Ok(Ok(result)) => result,
        Ok(Err(_panic)) => {
            let message = "compaction panicked; see the server log".to_string();
            Err(Stopped::Damaged {
                files: paths_of(table, &job.inputs),
                error: StorageError::Stopped(message),
            })
        }
        Err(error) => {
            Err(StorageError::Stopped(format!("cannot start a compaction thread: {error}")).into())
        }
    }
}

/// Fails when the disk has no room for the new files.
fn check_room(state: &EngineState, table: &Table, job: &Job) -> std::result::Result<(), Stopped> {
    let inner = table.read();
    let inputs = inner.files.iter();
    let inputs = inputs.filter(|file| job.inputs.contains(&file.id));
    let bytes = inputs.map(|file| file.bytes).sum();
    match state.disks.have_room(&state.config.data_dir, bytes) {
        true => Ok(()),
        false => {
            let message = format!(
                "not enough disk space: compaction needs {} MiB",
                bytes >> 20
            );
            Err(StorageError::Stopped(message).into())
        }
    }
}

fn paths_of(table: &Table, ids: &[u64]) -> Vec<String> {
    let inner = table.read();
    let files = inner.files.iter();
    let files = files.filter(|file| ids.contains(&file.id));
    files.map(|file| file.path.clone()).collect()
}

fn next_job(state: &EngineState, table: &Table, settle: bool) -> Option<Job> {
    let files = files_of(state, table);
    if table.is_dropped() {
        return None;
    }
    let limits = limits_of(state, table, settle)?;
    let now_ms = state.clock.now_ms();
    let keep_versions =
        state.config.layout.keep_versions || Rule::NoneBetween.is_broken_by(&*state.faults);
    picker::plan(&files, now_ms, keep_versions, &limits)
}

fn limits_of(state: &EngineState, table: &Table, settle: bool) -> Option<Limits> {
    let config = &state.config.compaction;
    let policy = state.policy_of(&table.stored)?;
    Some(Limits {
        files_min: config.files_min,
        target_bytes: config.target_bytes,
        rest_ms: match settle {
            true => 0,
            false => u64::try_from(config.rest.as_millis()).unwrap_or(u64::MAX),
        },
        series_max: (config.memory_of_one() / 4 / SERIES_BYTES) as u64,
        partition_ns: policy.partition_ns(state.config.layout.partition_ns),
        span_max_ns: policy.file_span_max_ns(),
        settle,
    })
}

fn debt_of(state: &EngineState, table: &Table) -> u64 {
    let limits = limits_of(state, table, false);
    limits.map_or(0, |limits| picker::debt(&files_of(state, table), &limits))
}

fn files_of(state: &EngineState, table: &Table) -> Vec<FileInfo> {
    let damaged = state.compaction.damaged(state.monotonic.now());
    let inner = table.read();
    let files = inner.files.iter();
    files
        .map(|file| FileInfo::of(file, damaged.contains(&file.path)))
        .collect()
}
