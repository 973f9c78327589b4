//! Backfills of continuous queries: what the engine keeps of them, and where they find points.

use std::path::Path;

use storage::{
    Backfill, BackfillProgress, BackfillRange, BackfillState, BackfillStep, Change,
    ContinuousQuery, Engine, StorageError, Version,
};

use crate::changes::Changes;
use crate::common::{batch, float, open, table, write};

fn engine(directory: &Path) -> Engine {
    open(directory, |_| {})
}

fn create(engine: &Engine) {
    let query = ContinuousQuery {
        name: "c".into(),
        text: "text".into(),
        owner: None,
        created: Version::ZERO,
    };
    engine.create_continuous_query("db", &query).unwrap();
}

fn change(engine: &Engine, step: BackfillStep) -> Result<(), StorageError> {
    engine.change(&Change::Backfill {
        database: "db".into(),
        query: "c".into(),
        step,
    })
}

fn start(to_ns: i64, only_first: bool) -> BackfillStep {
    let range = BackfillRange {
        from_ns: Some(10),
        to_ns,
    };
    BackfillStep::Start { range, only_first }
}

fn progress(of: &Backfill, state: BackfillState, done_ns: i64) -> BackfillStep {
    BackfillStep::Progress {
        of: of.created,
        progress: BackfillProgress {
            state,
            times: Some((10, 50)),
            done_ns,
            points: 7,
            ..BackfillProgress::default()
        },
    }
}

fn held(engine: &Engine) -> Option<Backfill> {
    engine.with_schema(|schema| schema.database("db").unwrap().backfills.first().cloned())
}

#[test]
fn progress_outlives_a_restart_and_goes_with_the_query() {
    let directory = tempfile::tempdir().unwrap();
    let before = {
        let engine = engine(directory.path());
        create(&engine);
        change(&engine, start(50, false)).unwrap();
        let begun = held(&engine).unwrap();
        assert_eq!(begun.progress, BackfillProgress::default());
        change(&engine, progress(&begun, BackfillState::Running, 20)).unwrap();
        held(&engine).unwrap()
    };
    assert_eq!((before.range.to_ns, before.progress.done_ns), (50, 20));
    let engine = engine(directory.path());
    assert_eq!(held(&engine), Some(before));
    engine.drop_continuous_query("db", "c").unwrap();
    create(&engine);
    assert_eq!(held(&engine), None);
}

#[test]
fn one_backfill_of_a_query_runs_at_a_time() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(directory.path());
    assert!(matches!(
        change(&engine, start(50, true)),
        Err(StorageError::ContinuousQueryNotFound(_))
    ));
    create(&engine);
    let not_running = change(&engine, BackfillStep::Cancel);
    assert!(matches!(
        not_running,
        Err(StorageError::BackfillNotFound(_))
    ));
    change(&engine, start(50, true)).unwrap();
    let first = held(&engine).unwrap();
    assert!(matches!(
        change(&engine, start(60, false)),
        Err(StorageError::BackfillRuns(_))
    ));
    // Creating the same query again does not compute its past again.
    change(&engine, start(60, true)).unwrap();
    assert_eq!(held(&engine), Some(first.clone()));

    change(&engine, BackfillStep::Cancel).unwrap();
    change(&engine, progress(&first, BackfillState::Running, 30)).unwrap();
    let cancelled = held(&engine).unwrap().progress;
    assert_eq!(cancelled.state, BackfillState::Cancelled);
    assert_eq!(cancelled.done_ns, 0);

    change(&engine, start(60, false)).unwrap();
    let second = held(&engine).unwrap();
    // The node that computed the first one has not noticed yet.
    change(&engine, progress(&first, BackfillState::Finished, 50)).unwrap();
    assert_eq!(held(&engine), Some(second));
}

#[test]
fn gaps_between_points_are_found_in_memory_and_in_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(directory.path());
    let day = 86_400_000_000_000;
    let at = |time| batch("m", &[("a", time, &[("v", float(1.0))])]);
    write(&engine, at(5 * day));
    write(&engine, at(9 * day));
    for _ in 0..2 {
        let found = engine.with_schema(|schema| schema.table(&table("m")).unwrap().clone());
        assert_eq!(found.next_time(0), Some(5 * day));
        assert_eq!(found.next_time(5 * day + 1), Some(9 * day));
        assert_eq!(found.next_time(9 * day + 1), None);
        engine.flush().unwrap();
    }
}

#[test]
fn the_latest_state_survives_restarts_whichever_record_has_it() {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = engine(directory.path());
    create(&engine);
    for round in 0..12 {
        let step = match round % 4 {
            0 => start(50 + round, false),
            3 => BackfillStep::Cancel,
            _ => progress(&held(&engine).unwrap(), BackfillState::Running, round - 20),
        };
        change(&engine, step).unwrap();
        let expected = held(&engine);
        if round % 3 == 0 {
            // A rename writes the record of the database and removes those of its backfills.
            for (from, to) in [("db", "other"), ("other", "db")] {
                let (from, to) = (from.to_string(), to.to_string());
                let rename = storage::NameChange {
                    from,
                    to,
                    ..Default::default()
                };
                engine.change(&Change::RenameDatabase(rename)).unwrap();
            }
        }
        drop(engine);
        engine = self::engine(directory.path());
        assert_eq!(held(&engine), expected, "round {round}");
    }
}

#[test]
fn a_snapshot_replaces_the_record_of_a_backfill() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(directory.path());
    create(&engine);
    change(&engine, start(50, false)).unwrap();
    let mut snapshot = engine.schema_snapshot();
    snapshot.databases[0].backfills[0].progress.state = BackfillState::Finished;
    engine.install_schema(&snapshot).unwrap();
    drop(engine);
    let backfill = held(&self::engine(directory.path())).unwrap();
    assert_eq!(backfill.progress.state, BackfillState::Finished);
}
