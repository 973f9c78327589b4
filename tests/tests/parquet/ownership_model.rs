//! Random histories of a node with an S3 mirror, both exports and backups, in which it is killed, reset, cloned,
//! restored and recovered, and in which its bucket is rewound. After each step:
//!
//! 1. Points that have left a copy were deleted, or an operator has taken the copy over.
//! 2. The last writer of a copy is never refused, unless it has gone back in time.
//! 3. Every backup verifies.
//! 4. A mirror that does not refuse the node gets all its files, even if it has had them before.
//! 5. A node that was reset fails the queries that need an evicted file whose object has been deleted since.
//!
//! `OWNERSHIP_SEEDS=20` sets the number of histories (`make bucket`), `TEST_SEED=7` repeats one.

mod copies;
mod history;

use process_tests::random::{SeededRng, seeds_from_env};

use self::copies::CopyKind;
use self::history::{History, Step};

const STEPS: usize = 32;

/// The node owns the mirror, which then goes back to before its last point.
const REWIND: [Step; 4] = [
    Step::TakeOver(CopyKind::Mirror),
    Step::BucketSnapshot,
    Step::Write,
    Step::Rewind,
];

fn random_step(rng: &mut SeededRng) -> Step {
    let export = [CopyKind::Parquet, CopyKind::Iceberg][rng.below(2)];
    match rng.below(34) {
        0..=6 => Step::Write,
        7 => Step::Delete,
        8 => Step::Compact,
        9..=14 => Step::Export(export),
        15 => Step::Backup,
        16..=19 => Step::TakeOver(CopyKind::ALL[rng.below(3)]),
        20..=21 => Step::Kill,
        22 => Step::PowerLoss,
        23..=24 => Step::Snapshot,
        25..=26 => Step::Reset,
        27 => Step::Clone,
        28 => Step::Restore,
        29..=30 => Step::BucketSnapshot,
        31..=32 => Step::Rewind,
        _ => Step::Recover,
    }
}

/// The node owns a copy, and then goes back to before the copy's last point. `before_reset` comes in between.
fn reset_behind(copy: CopyKind, before_reset: &[Step]) -> Vec<Step> {
    let first = [
        Step::TakeOver(copy),
        Step::Snapshot,
        Step::Write,
        Step::Export(copy),
    ];
    [&first, before_reset, &[Step::Reset, Step::Export(copy)]].concat()
}

#[test]
fn copies_lose_only_what_was_deleted_or_taken_over() {
    for seed in seeds_from_env("OWNERSHIP_SEEDS", 2) {
        eprintln!("TEST_SEED={seed}");
        let mut rng = SeededRng::new(seed);
        let reset = reset_behind(CopyKind::ALL[seed as usize % 3], &[]);
        let ending = [&REWIND[..], &reset].concat();
        let steps = (ending.len()..STEPS).map(|_| random_step(&mut rng));
        let steps: Vec<Step> = steps.chain(ending.iter().copied()).collect();

        let counts =
            History::run(&steps).unwrap_or_else(|error| panic!("TEST_SEED={seed}: {error}"));
        assert!(counts.refusals > 0, "TEST_SEED={seed} had no refusal");
    }
}

#[test]
fn node_that_is_reset_with_evicted_files_loses_those_that_were_compacted_since() {
    let steps = [
        Step::Recover,
        Step::Snapshot,
        Step::Reset,
        Step::TakeOver(CopyKind::Mirror),
        Step::Write,
        Step::Compact,
        Step::Export(CopyKind::Parquet),
        Step::Reset,
        Step::Export(CopyKind::Iceberg),
    ];

    let counts = History::run(&steps).unwrap();

    assert_eq!(counts.losses, 1);
}

#[test]
fn model_detects_a_reset_behind_a_copy_without_marks() {
    for copy in CopyKind::ALL {
        let error =
            History::run(&reset_behind(copy, &[Step::StripMarks(copy)])).expect_err("a loss");
        assert!(error.contains(&format!("{copy:?} has lost")), "{error}");
    }
}

#[test]
fn model_detects_marks_that_do_not_survive_a_kill() {
    for copy in CopyKind::ALL {
        let steps = [
            Step::Export(copy),
            Step::AlterMarks(copy),
            Step::Export(copy),
        ];
        let error = History::run(&steps).expect_err("a refusal");
        assert!(
            error.contains(&format!("{copy:?} refuses its last writer")),
            "{error}"
        );
    }
}
