//! Tests of the hooks with which other tests wait for the workers, and hold them.

use std::fs;
use std::time::Duration;

use points::calendar::DAY_NS;
use storage::{Engine, SeriesPredicate, TimeSpan};
use test_support::wait;

use crate::common::{
    CURRENT_SLOT_START, batch, delete, float, list_files_recursively, open, table, visible_values,
    write,
};

fn flush_point(engine: &Engine, time: i64) {
    write(engine, batch("m", &[("a", time, &[("v", float(1.0))])]));
    engine.flush().unwrap();
}

#[test]
fn idle_engine_has_passed_a_delete_through_all_its_workers() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});

    // The worker of deletes wakes that of retention, which hands the file to the purger.
    for round in 0..10 {
        flush_point(&engine, CURRENT_SLOT_START + round);
        delete(&engine, "m", &SeriesPredicate::All, TimeSpan::ALL).unwrap();

        engine.wait_until_idle();

        let files = list_files_recursively(&directory.path().join("data"));
        assert!(files.is_empty(), "round {round}: {files:?}");
    }
}

#[test]
fn paused_workers_leave_replaced_files_until_they_go_on() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let file_count = || list_files_recursively(&directory.path().join("data")).len();

    let paused = engine.pause_workers();
    flush_point(&engine, CURRENT_SLOT_START);
    flush_point(&engine, CURRENT_SLOT_START + 1);
    engine.compact(None).unwrap();
    let has_changed = || (file_count() != 3).then_some(());
    assert_eq!(wait::within(Duration::from_millis(200), has_changed), None);

    drop(paused);
    engine.wait_until_idle();
    assert_eq!(file_count(), 1);
    assert_eq!(visible_values(&engine, "m").len(), 2);
}

#[test]
fn no_wait_includes_a_file_that_a_reader_holds() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let file_count = || list_files_recursively(&directory.path().join("data")).len();
    flush_point(&engine, CURRENT_SLOT_START);
    let reader = engine.read_view(&table("m"), TimeSpan::ALL).unwrap();
    flush_point(&engine, CURRENT_SLOT_START + 1);
    engine.compact(None).unwrap();

    engine.wait_until_idle();
    engine.purge_barrier().wait();
    assert_eq!(file_count(), 2);

    drop(reader);
    engine.purge_barrier().wait();
    assert_eq!(file_count(), 1);
}

#[test]
fn flush_that_waits_for_its_next_attempt_is_not_due() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.flush_age = Duration::ZERO);
    engine.wait_until_idle();
    // A file is in the place of the database's directory.
    fs::write(directory.path().join("data/db"), "").unwrap();
    write(&engine, batch("m", &[("a", DAY_NS, &[("v", float(1.0))])]));

    engine.wait_until_idle();

    assert!(engine.flush_error().is_some());
    assert_eq!(visible_values(&engine, "m").len(), 1);
}
