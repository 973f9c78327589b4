//! The scrubber verifies the checksums of every file once a week, so that a corrupt byte is found while another copy
//! exists, and not years later by a query.

mod evicted_files;
mod returned_files;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use points::calendar::WEEK_NS;

pub(crate) use self::evicted_files::{check_evicted_files, find_lost_objects};
use self::returned_files::ReturnedFiles;
pub(crate) use self::returned_files::index_skipped_file;
use crate::error::Result;
use crate::files::FileHandle;
use crate::quarantine;
use crate::state::EngineState;
use crate::table::Table;

/// The interval between searches for files that are due.
const POLL_INTERVAL: Duration = Duration::from_secs(600);
/// The interval at which a node in a cluster or with S3 attends to corrupt and lost files.
const REPAIR_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks that the objects of all evicted files exist.
const LISTING_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// Limits the read rate, to leave disk bandwidth for other work.
const BYTES_PER_SECOND: u64 = 32 << 20;
/// Spreads the scrub times of consecutive file ids over the week (Knuth's multiplicative hash).
const HASH_MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;

/// Verifies files when they are due, until stopped.
pub(crate) fn scrub_loop(state: &EngineState) {
    let mut last_poll = state.clock.now_ns();
    let mut polled_at = Instant::now();
    let mut listed_at = Instant::now();
    let mut returned_files = ReturnedFiles::default();
    let has_repairs = state.replication.source.is_some() || state.data_files.remote().is_some();
    let interval = if has_repairs {
        REPAIR_INTERVAL
    } else {
        POLL_INTERVAL
    };
    let mut generation = state.scrub.begin_poll();
    while !state.scrub.is_stopped() {
        state.scrub.wait(generation, interval);
        let _job = state.worker_gate.begin_job();
        generation = state.scrub.begin_poll();

        let attended = review_damage(state).and(returned_files.restore(state));
        if let Err(error) = attended {
            // `/health` keeps reporting the file.
            tracing::debug!(%error, "cannot update the record of lost files; will retry");
        }
        if polled_at.elapsed() >= POLL_INTERVAL {
            let now = state.clock.now_ns();
            polled_at = Instant::now();
            scrub(state, (last_poll, now));
            // The object of an evicted file may have been put back.
            for path in state.data_files.corrupt_paths() {
                state.data_files.suspect(&path, true);
            }
            if listed_at.elapsed() >= LISTING_INTERVAL && check_evicted_files(state).is_ok() {
                listed_at = Instant::now();
            }
            last_poll = now;
        }
    }
}

/// Brings the records of corrupt and lost files up to date. A cluster node quarantines the corrupt ones.
///
/// # Errors
/// When the catalog cannot be written, or the data directory is empty.
pub(crate) fn review_damage(state: &EngineState) -> Result<()> {
    evicted_files::check_suspects(state);
    recheck_corrupt_files(state, u64::MAX);
    if state.scrub.is_stopped() {
        // The recheck was cut short.
        return Ok(());
    }
    quarantine::quarantine_corrupt_files(state)?;
    quarantine::forget_obsolete_losses(state)
}

/// Forgets the corrupt files that are intact again or have left the catalog. Reads at most `max_bytes`, and returns
/// false if that was not enough.
pub(crate) fn recheck_corrupt_files(state: &EngineState, mut max_bytes: u64) -> bool {
    let data = &state.data_files;
    let mut unseen: HashSet<String> = data.corrupt_paths().into_iter().collect();
    if unseen.is_empty() {
        return true;
    }
    let mut files = Vec::new();
    for table in state.tables() {
        let inner = table.read();
        files.extend(
            inner
                .files
                .iter()
                .filter(|file| unseen.remove(&file.path))
                .cloned(),
        );
    }
    unseen.iter().for_each(|path| data.forget_corruption(path));
    let mut is_done = true;
    for file in files.iter().filter(|file| data.needs_recheck(file)) {
        match max_bytes.checked_sub(file.bytes) {
            Some(rest) if !state.scrub.is_stopped() => {
                max_bytes = rest;
                data.recheck(file);
            }
            _ => is_done = false,
        }
    }
    is_done
}

/// Verifies the files that became due within a time range, and returns how many are corrupt. The range is in
/// nanoseconds and excludes its start.
fn scrub(state: &EngineState, time_range: (i64, i64)) -> u64 {
    let mut corrupt_count = 0;
    for table in state.tables() {
        let files = table.read().files.clone();
        for file in files.iter().filter(|file| is_due(file.id, time_range)) {
            if state.scrub.is_stopped() {
                return corrupt_count;
            }
            if state.data_files.is_evicted(file) {
                continue;
            }
            corrupt_count += u64::from(!scrub_file(state, &table, file));
            let delay = Duration::from_secs_f64(file.bytes as f64 / BYTES_PER_SECOND as f64);
            state.scrub.wait(state.scrub.generation(), delay);
        }
    }
    corrupt_count
}

fn scrub_file(state: &EngineState, table: &Arc<Table>, file: &Arc<FileHandle>) -> bool {
    let result = state.data_files.verify(file);
    crate::metrics::record_scrubbed_file(file.bytes);
    let Err(error) = result else {
        return true;
    };
    if state.replication.source.is_some()
        && let Err(error) = quarantine::quarantine_failed_file(state, table, &error)
    {
        tracing::error!(file = file.path, %error, "cannot quarantine file");
    }
    false
}

/// Returns true if a file's weekly scrub time falls within a time range.
fn is_due(id: u64, (after, until): (i64, i64)) -> bool {
    let offset = (id.wrapping_mul(HASH_MULTIPLIER) % WEEK_NS.unsigned_abs()).cast_signed();
    let weeks = |time: i64| (time - offset).div_euclid(WEEK_NS);
    weeks(until) > weeks(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{EngineConfig, ReplicationConfig};
    use crate::engine::{Engine, WriteRequest};
    use crate::wal::WriteOrigin;
    use points::line_protocol::{DecodeOptions, decode};

    /// An engine with a file in which one bit is flipped.
    fn engine_with_corrupt_file(
        directory: &tempfile::TempDir,
        replication: Option<ReplicationConfig>,
    ) -> Engine {
        let config = EngineConfig {
            replication,
            ..EngineConfig::in_directory(directory.path())
        };
        let engine = Engine::open(config).unwrap();
        engine
            .apply_change(&crate::catalog::change::SchemaChange::CreateDatabase {
                name: "d".into(),
                policy: None,
            })
            .unwrap();
        let write = engine.write(WriteRequest {
            database: "d".into(),
            policy: None,
            batch: decode(b"m v=1 1\nm v=2 2", &DecodeOptions::default()).batch,
            origin: WriteOrigin::Local,
            return_stored: false,
            options: Default::default(),
        });
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build().unwrap();
        runtime.block_on(write).unwrap();
        engine.flush().unwrap();
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 0);
        let table = engine.state.tables().remove(0);
        let path = engine.state.data_files.local_path(&table.files()[0]);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[10] ^= 1;
        std::fs::write(path, bytes).unwrap();
        engine
    }

    #[test]
    fn flipped_bit_is_detected_and_its_file_is_quarantined_only_in_a_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine_with_corrupt_file(&directory, None);
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 1);
        // A single node has no other copy, so the file is not quarantined.
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 1);
        let directory = tempfile::tempdir().unwrap();
        let engine = engine_with_corrupt_file(&directory, Some(ReplicationConfig::default()));
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 1);
        assert!(engine.is_syncing());
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 0);
    }

    #[test]
    fn files_are_due_once_a_week_and_spread_evenly() {
        let step = WEEK_NS / 100;
        for id in 1..1000 {
            let start = 1_700_000_000_000_000_000 + id * 977;
            let polls = (0..100).map(|i| (start + i * step, start + (i + 1) * step));
            let due_polls = polls.filter(|time| is_due(id.cast_unsigned(), *time));
            assert_eq!(due_polls.count(), 1, "{id}");
        }
        let due_in_step = |from: i64| {
            let time = (from, from + step);
            (0..10_000).filter(|id| is_due(*id, time)).count()
        };
        assert!((50..200).contains(&due_in_step(0)));
        // A clock that was set back causes no second read of a file.
        assert!(!is_due(1, (WEEK_NS, 0)));
    }
}
