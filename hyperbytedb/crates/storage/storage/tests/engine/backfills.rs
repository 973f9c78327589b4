//! Backfills of continuous queries: their stored state, and the search for the next point.

use std::path::Path;

use storage::{
    Backfill, BackfillProgress, BackfillRange, BackfillState, BackfillStep, ContinuousQuery,
    Engine, SchemaChange, StorageError, Version,
};

use crate::change_helpers::ApplyChanges;
use crate::common::{batch, float, open, table, write};

fn open_engine(directory: &Path) -> Engine {
    open(directory, |_| {})
}

fn create_query(engine: &Engine) {
    let query = ContinuousQuery {
        name: "c".into(),
        text: "text".into(),
        owner: None,
        created: Version::ZERO,
    };
    engine.create_continuous_query("db", &query).unwrap();
}

fn apply_step(engine: &Engine, step: BackfillStep) -> Result<(), StorageError> {
    engine.apply_change(&SchemaChange::Backfill {
        database: "db".into(),
        query: "c".into(),
        step,
    })
}

fn start_step(to_ns: i64, if_never_run: bool) -> BackfillStep {
    let range = BackfillRange {
        from_ns: Some(10),
        to_ns,
    };
    BackfillStep::Start {
        range,
        if_never_run,
    }
}

fn progress_step(backfill: &Backfill, state: BackfillState, done_ns: i64) -> BackfillStep {
    BackfillStep::Progress {
        created: backfill.created,
        progress: BackfillProgress {
            state,
            times: Some((10, 50)),
            done_ns,
            points: 7,
            ..BackfillProgress::default()
        },
    }
}

fn current_backfill(engine: &Engine) -> Option<Backfill> {
    engine.with_schema(|schema| schema.database("db").unwrap().backfills.first().cloned())
}

#[test]
fn progress_survives_restart_and_is_dropped_with_query() {
    let directory = tempfile::tempdir().unwrap();
    let before = {
        let engine = open_engine(directory.path());
        create_query(&engine);
        apply_step(&engine, start_step(50, false)).unwrap();
        let started = current_backfill(&engine).unwrap();
        assert_eq!(started.progress, BackfillProgress::default());
        apply_step(&engine, progress_step(&started, BackfillState::Running, 20)).unwrap();
        current_backfill(&engine).unwrap()
    };
    assert_eq!((before.range.to_ns, before.progress.done_ns), (50, 20));
    let engine = open_engine(directory.path());
    assert_eq!(current_backfill(&engine), Some(before));
    engine.drop_continuous_query("db", "c").unwrap();
    create_query(&engine);
    assert_eq!(current_backfill(&engine), None);
}

#[test]
fn query_runs_one_backfill_at_a_time() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_engine(directory.path());
    assert!(matches!(
        apply_step(&engine, start_step(50, true)),
        Err(StorageError::ContinuousQueryNotFound(_))
    ));
    create_query(&engine);
    let not_running = apply_step(&engine, BackfillStep::Cancel);
    assert!(matches!(
        not_running,
        Err(StorageError::BackfillNotFound(_))
    ));
    apply_step(&engine, start_step(50, true)).unwrap();
    let first = current_backfill(&engine).unwrap();
    assert!(matches!(
        apply_step(&engine, start_step(60, false)),
        Err(StorageError::BackfillRunning(_))
    ));
    // Creating the same query again does not repeat its backfill.
    apply_step(&engine, start_step(60, true)).unwrap();
    assert_eq!(current_backfill(&engine), Some(first.clone()));

    apply_step(&engine, BackfillStep::Cancel).unwrap();
    apply_step(&engine, progress_step(&first, BackfillState::Running, 30)).unwrap();
    let cancelled = current_backfill(&engine).unwrap().progress;
    assert_eq!(cancelled.state, BackfillState::Cancelled);
    assert_eq!(cancelled.done_ns, 0);

    apply_step(&engine, start_step(60, false)).unwrap();
    let second = current_backfill(&engine).unwrap();
    // The node that ran the first backfill has not seen its cancellation yet.
    apply_step(&engine, progress_step(&first, BackfillState::Finished, 50)).unwrap();
    assert_eq!(current_backfill(&engine), Some(second));
}

#[test]
fn next_point_is_found_across_gaps_in_memory_and_in_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_engine(directory.path());
    let day = 86_400_000_000_000;
    let point_at = |time| batch("m", &[("a", time, &[("v", float(1.0))])]);
    write(&engine, point_at(5 * day));
    write(&engine, point_at(9 * day));
    for _ in 0..2 {
        let stored_table = engine.with_schema(|schema| schema.table(&table("m")).unwrap().clone());
        assert_eq!(stored_table.next_time(0), Some(5 * day));
        assert_eq!(stored_table.next_time(5 * day + 1), Some(9 * day));
        assert_eq!(stored_table.next_time(9 * day + 1), None);
        engine.flush().unwrap();
    }
}

#[test]
fn latest_backfill_state_survives_restarts_and_renames() {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = open_engine(directory.path());
    create_query(&engine);
    for round in 0..12 {
        let step = match round % 4 {
            0 => start_step(50 + round, false),
            3 => BackfillStep::Cancel,
            _ => progress_step(
                &current_backfill(&engine).unwrap(),
                BackfillState::Running,
                round - 20,
            ),
        };
        apply_step(&engine, step).unwrap();
        let expected = current_backfill(&engine);
        if round % 3 == 0 {
            // A rename rewrites the database record and removes the separate records of its backfills.
            for (from, to) in [("db", "other"), ("other", "db")] {
                let (from, to) = (from.to_string(), to.to_string());
                let rename = storage::NameChange {
                    from,
                    to,
                    ..Default::default()
                };
                engine
                    .apply_change(&SchemaChange::RenameDatabase(rename))
                    .unwrap();
            }
        }
        drop(engine);
        engine = self::open_engine(directory.path());
        assert_eq!(current_backfill(&engine), expected, "round {round}");
    }
}

#[test]
fn snapshot_replaces_backfill_record() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_engine(directory.path());
    create_query(&engine);
    apply_step(&engine, start_step(50, false)).unwrap();
    let mut snapshot = engine.schema_snapshot();
    snapshot.databases[0].backfills[0].progress.state = BackfillState::Finished;
    engine.install_schema(&snapshot).unwrap();
    drop(engine);
    let backfill = current_backfill(&self::open_engine(directory.path())).unwrap();
    assert_eq!(backfill.progress.state, BackfillState::Finished);
}
