//! The worker that writes summaries.
//!
//! A new file waits until compaction has had its chance to replace it, so that a row is not summarized once for each
//! file that it passes through. A file that is only in the bucket waits until a query needs its summary, because
//! summarizing it means downloading it.

use std::sync::Arc;
use std::time::Duration;

use crate::disk::INODES_FOR_WRITES;
use crate::error::{Result, StorageError};
use crate::files::{FileHandle, SummaryStatus};
use crate::state::EngineState;
use crate::summary::ListedFile;
use crate::table::Table;
use crate::worker::run_isolated;

/// The shortest and the longest interval between searches for files that are due.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// The wait after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(600);

/// Writes summaries until the engine stops.
pub(crate) fn summary_loop(state: &EngineState) {
    let signal = &state.summaries.signal;
    let interval = settling_time(state).clamp(POLL_INTERVALS.0, POLL_INTERVALS.1);
    let mut swept_at = None;
    while !signal.is_stopped() {
        let job = state.worker_gate.begin_job();
        let generation = signal.begin_poll();
        if swept_at.is_none_or(|time| state.elapsed_since(time) >= interval) {
            swept_at = Some(state.monotonic.now());
            if let Err(error) = sweep(state) {
                tracing::warn!(%error, "cannot remove stray summaries");
            }
        }
        let _logged = summarize_files(state, &state.tables(), is_due);
        drop(job);

        signal.wait(generation, interval);
    }
}

/// Writes the missing summaries of the local files of some tables, without the usual delay.
///
/// # Errors
/// Returns the first failure, after trying all files.
pub(crate) fn summarize_now(state: &EngineState, tables: &[Arc<Table>]) -> Result<()> {
    sweep(state)?;
    summarize_files(state, tables, |state, _, file| {
        !state.data_files.is_evicted(file)
    })
}

fn sweep(state: &EngineState) -> Result<()> {
    let is_eligible = |file: &FileHandle| state.summaries.is_eligible(file);
    state.summaries.sweep(|| {
        let tables = state.tables();
        tables
            .iter()
            .flat_map(|table| list_files(table, is_eligible))
            .collect()
    })
}

/// The time after the arrival of a file's last row until it is summarized.
fn settling_time(state: &EngineState) -> Duration {
    let compaction = &state.config.compaction;
    let search_delay = compaction.interval.min(compaction.idle_time);
    compaction.idle_time.saturating_add(search_delay)
}

/// Returns true if a file's settling time has passed, and the points of its partitions that arrived meanwhile are
/// flushed. Later points do not count, or the large files of a busy day would have no summary until its end.
fn has_settled(state: &EngineState, table: &Table, file: &FileHandle) -> bool {
    let partition_ns = state.partition_ns(&table.stored_name);
    let first_unflushed_ms = table.read().first_unflushed_ms(file, partition_ns);
    let flushed_until_ms = state
        .clock
        .now_ms()
        .min(first_unflushed_ms.unwrap_or(u64::MAX));

    let age = Duration::from_millis(flushed_until_ms.saturating_sub(file.arrived_ms()));
    age >= settling_time(state)
}

fn is_due(state: &EngineState, table: &Table, file: &FileHandle) -> bool {
    match state.summaries.status(file) {
        SummaryStatus::Wanted => true,
        SummaryStatus::Missing => {
            !state.data_files.is_evicted(file) && has_settled(state, table, file)
        }
        SummaryStatus::Failed { at } => state.elapsed_since(at) >= RETRY_DELAY,
        SummaryStatus::Unknown | SummaryStatus::NotWorthwhile | SummaryStatus::Ready { .. } => {
            false
        }
    }
}

fn list_files(table: &Table, filter: impl Fn(&FileHandle) -> bool) -> Vec<ListedFile> {
    let inner = table.read();
    let accepted = inner.files.iter().filter(|file| filter(file));
    accepted
        .map(|file| ListedFile {
            id: file.id,
            status: file.summary(),
            handle: Arc::downgrade(file),
        })
        .collect()
}

/// Summarizes the selected files of some tables, the newest first.
fn summarize_files(
    state: &EngineState,
    tables: &[Arc<Table>],
    is_selected: fn(&EngineState, &Table, &FileHandle) -> bool,
) -> Result<()> {
    let is_pending =
        |file: &FileHandle| state.summaries.is_eligible(file) && file.summary().is_pending();
    let mut files = Vec::new();
    for table in tables {
        let listed = list_files(table, is_pending);
        files.extend(listed.into_iter().map(|file| (table, file)));
    }
    files.sort_unstable_by_key(|(_, file)| std::cmp::Reverse(file.id));

    let mut failures = Vec::new();
    for (table, listed) in files {
        if let Some(file) = listed.handle.upgrade()
            && is_selected(state, table, &file)
        {
            failures.extend(summarize(state, &file).err());
        }
    }
    report_failures(state, failures)
}

/// Logs the failures of one pass over the files as one warning, since they usually share a cause such as a full disk.
///
/// # Errors
/// Returns the first of them.
pub(crate) fn report_failures(state: &EngineState, failures: Vec<StorageError>) -> Result<()> {
    let files = failures.len();
    let Some(error) = failures.into_iter().next() else {
        return Ok(());
    };
    if !state.summaries.signal.is_stopped() {
        tracing::warn!(%error, files, "cannot summarize files; queries read their rows, will retry");
    }
    Err(error)
}

/// Writes a file's summary if it lacks one.
///
/// # Errors
/// When it cannot be written. That costs only time, so it is retried later. Pass it to [`report_failures`].
pub(crate) fn summarize(state: &EngineState, file: &FileHandle) -> Result<()> {
    if state.summaries.signal.is_stopped() {
        return Err(StorageError::Stopped("the summary was cancelled".into()));
    }
    if !state.summaries.status(file).is_pending() {
        return Ok(());
    }
    match write_in_thread(state, file) {
        Err(_) if file.is_obsolete() => Ok(()),
        Err(error) if !state.summaries.signal.is_stopped() => {
            let at = state.monotonic.now();
            file.set_summary(SummaryStatus::Failed { at });
            Err(error)
        }
        result => result,
    }
}

fn write_in_thread(state: &EngineState, file: &FileHandle) -> Result<()> {
    let failure = |message: String| Err(StorageError::Stopped(message));
    state
        .disks
        .check_inodes(&state.config.data_dir, INODES_FOR_WRITES)?;
    let bytes = state.summaries.max_bytes(file).min(file.bytes);
    if !state.disks.has_space_for(&state.config.data_dir, bytes) {
        return failure(format!(
            "not enough disk space for the summary of {}",
            file.path
        ));
    }
    match run_isolated("summarize", true, || state.summaries.write(file)) {
        Ok(Ok(result)) => result,
        Ok(Err(_panic)) => failure("summarizing a file panicked; see the server log".into()),
        Err(error) => failure(format!("cannot start a thread for a summary: {error}")),
    }
}
