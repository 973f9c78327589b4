//! Breaks each compaction invariant on purpose, and checks that some history detects it.

use std::ops::Range;

use storage::faults::Invariant;
use test_support::random::SeededRng;

use super::{DAY, Flushes, HistoryStep, ModelChange, ModelRng, ModelRun, NOON, run_history};

/// The search goes on if a change has altered the history of `known_seed`.
fn assert_violation_detected(invariant: Invariant, known_seed: u64) {
    let mut seeds = [known_seed].into_iter().chain(1..=200);
    let failure = seeds.find_map(|seed| run_history(seed, 120, Some(invariant)).err());
    let failure =
        failure.unwrap_or_else(|| panic!("no history detects a violation of {invariant:?}"));
    eprintln!("{invariant:?}: {failure}");
}

/// A file of one day overwrites a point between two backlogs of many days. Random histories hardly ever do that.
fn overwrite_between_two_files(violated_invariant: Option<Invariant>) -> Result<(), String> {
    let directory = tempfile::tempdir().unwrap();
    let mut rng = ModelRng(SeededRng::new(1));
    let mut run = ModelRun::new(directory.path(), Flushes::OnRequest, 1, violated_invariant);
    run.start()?;

    let time = NOON - 400 * DAY;
    let backlog = |days: Range<i64>| days.map(|day| time + day * DAY).collect();
    let flushes = [backlog(-100..100), vec![time], backlog(-300..-150)];
    for (value, times) in (0..).zip(flushes) {
        let write = ModelChange::Write {
            policy: 0,
            measurement: 0,
            points: times
                .into_iter()
                .map(|time| (0, false, time, 0, value))
                .collect(),
        };
        run.run_step(HistoryStep::Change(write), &mut rng)?;
        run.run_step(HistoryStep::Flush, &mut rng)?;
    }

    run.run_step(HistoryStep::AdvanceClocks(2), &mut rng)?;
    run.run_step(HistoryStep::AutoCompact, &mut rng)?;
    run.check()
}

#[test]
fn model_detects_compaction_of_non_adjacent_files() {
    assert_eq!(overwrite_between_two_files(None), Ok(()));
    assert!(overwrite_between_two_files(Some(Invariant::NoInterleavedFile)).is_err());
}

#[test]
fn model_detects_a_compaction_that_ignores_a_later_delete() {
    assert_violation_detected(Invariant::PurgeOnlyEarlierDeletes, 4);
}

#[test]
fn model_detects_a_tombstone_that_is_dropped_before_wal_truncation() {
    assert_violation_detected(Invariant::TombstonesOutliveWal, 17);
}

#[test]
fn model_detects_removal_of_files_that_are_being_read() {
    assert_violation_detected(Invariant::ReadersKeepFiles, 5);
}

#[test]
fn model_detects_non_atomic_file_replacement() {
    assert_violation_detected(Invariant::OneTransaction, 6);
}
