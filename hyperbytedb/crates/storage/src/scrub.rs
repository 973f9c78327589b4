//! The scrubber reads every file against its checksums once a week, so that a corrupt byte is found while another copy
//! exists, and not years later by a query.

use std::sync::Arc;
use std::time::Duration;

use points::calendar::WEEK_NS;

use crate::files::FileHandle;
use crate::quarantine;
use crate::state::EngineState;
use crate::table::Table;

/// The interval between searches for files that are due.
const LOOK: Duration = Duration::from_secs(600);
/// Bytes read per second, since others need the disk, too.
const PACE: u64 = 32 << 20;
/// Spreads the scrub times of consecutive file ids over the week (Knuth's multiplicative hash).
const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;

/// Reads files when they are due, until told to stop.
pub(crate) fn scrub_loop(state: &EngineState) {
    let mut last = state.clock.now_ns();
    while !state.scrub.is_stopped() {
        state.scrub.wait(state.scrub.calls(), LOOK);
        let now = state.clock.now_ns();
        scrub(state, (last, now));
        last = now;
    }
}

/// Reads the files that were due within a range of time (nanoseconds, the start excluded); returns how many are
/// corrupt.
fn scrub(state: &EngineState, time: (i64, i64)) -> u64 {
    let mut damaged = 0;
    for table in state.tables() {
        let files = table.read().files.clone();
        for file in files.iter().filter(|file| has_turn(file.id, time)) {
            if state.scrub.is_stopped() {
                return damaged;
            }
            if state.data.is_away(file) {
                continue;
            }
            damaged += u64::from(!is_well(state, &table, file));
            let rest = Duration::from_secs_f64(file.bytes as f64 / PACE as f64);
            state.scrub.wait(state.scrub.calls(), rest);
        }
    }
    damaged
}

fn is_well(state: &EngineState, table: &Arc<Table>, file: &Arc<FileHandle>) -> bool {
    let read = state.data.verify(file);
    crate::metrics::file_scrubbed(file.bytes);
    let Err(error) = read else {
        return true;
    };
    if state.replication.feed.is_some()
        && let Err(error) = quarantine::put_aside_named(state, table, &error)
    {
        tracing::error!(file = file.path, %error, "cannot quarantine file");
    }
    false
}

/// Returns true if a file's weekly scrub time lies within a range of time.
fn has_turn(id: u64, (after, until): (i64, i64)) -> bool {
    let turn = (id.wrapping_mul(SPREAD) % WEEK_NS.unsigned_abs()).cast_signed();
    let weeks = |time: i64| (time - turn).div_euclid(WEEK_NS);
    weeks(until) > weeks(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{EngineConfig, FeedConfig};
    use crate::engine::{Engine, WriteRequest};
    use crate::wal::Origin;
    use points::line_protocol::{DecodeOptions, decode};

    /// An engine with a file in which one bit is flipped.
    fn damaged(directory: &tempfile::TempDir, feed: Option<FeedConfig>) -> Engine {
        let config = EngineConfig {
            feed,
            ..EngineConfig::in_directory(directory.path())
        };
        let engine = Engine::open(config).unwrap();
        engine
            .change(&crate::catalog::change::Change::CreateDatabase {
                name: "d".into(),
                policy: None,
            })
            .unwrap();
        let write = engine.write(WriteRequest {
            database: "d".into(),
            policy: None,
            batch: decode(b"m v=1 1\nm v=2 2", &DecodeOptions::default()).batch,
            origin: Origin::Local,
            returns_stored: false,
            options: Default::default(),
        });
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build().unwrap();
        runtime.block_on(write).unwrap();
        engine.flush().unwrap();
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 0);
        let table = engine.state.tables().remove(0);
        let path = engine.state.data.local_path(&table.files()[0]);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[10] ^= 1;
        std::fs::write(path, bytes).unwrap();
        engine
    }

    #[test]
    fn a_flipped_bit_is_found_and_a_cluster_fetches_what_was_there() {
        let directory = tempfile::tempdir().unwrap();
        let engine = damaged(&directory, None);
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 1);
        // It is the only file.
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 1);
        let directory = tempfile::tempdir().unwrap();
        let engine = damaged(&directory, Some(FeedConfig::default()));
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 1);
        assert!(engine.is_syncing());
        assert_eq!(scrub(&engine.state, (0, WEEK_NS)), 0);
    }

    #[test]
    fn each_file_has_one_turn_a_week_and_turns_are_spread() {
        let step = WEEK_NS / 100;
        for id in 1..1000 {
            let start = 1_700_000_000_000_000_000 + id * 977;
            let looks = (0..100).map(|at| (start + at * step, start + (at + 1) * step));
            let turns = looks.filter(|time| has_turn(id.cast_unsigned(), *time));
            assert_eq!(turns.count(), 1, "{id}");
        }
        let in_an_hundredth = |from: i64| {
            let time = (from, from + step);
            (0..10_000).filter(|id| has_turn(*id, time)).count()
        };
        assert!((50..200).contains(&in_an_hundredth(0)));
        // A clock that was set back causes no second read of a file.
        assert!(!has_turn(1, (WEEK_NS, 0)));
    }
}
