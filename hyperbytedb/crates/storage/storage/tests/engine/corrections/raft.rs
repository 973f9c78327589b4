//! Removals as entries of the Raft log, and in snapshots of the schema.

use std::path::Path;

use storage::correction::StepEffect;
use storage::{
    ChangeRejection, CorrectionChange, Engine, EngineConfig, RaftEntry, RaftEntryContent,
    ReplicationConfig, SchemaChange,
};

use super::{listed, write_lines};
use crate::steps::{ListedValue, plan, run_step, step_with, target};

fn open_member(directory: &Path) -> Engine {
    let mut config = EngineConfig::in_directory(directory);
    config.replication = Some(ReplicationConfig::default());
    config.layout.keep_versions = true;
    Engine::open(config).unwrap()
}

fn apply_next(engine: &Engine, change: SchemaChange) -> Option<ChangeRejection> {
    let index = engine.last_applied().index + 1;
    let entry = RaftEntry {
        index,
        term: 1,
        leader: 1,
        request_id: index.to_string(),
        version: engine.next_version(),
        content: RaftEntryContent::Change(change),
        pins: Vec::new(),
    };
    engine.apply(&entry).unwrap()
}

fn member_with(directory: &Path, lines: &str) -> Engine {
    let engine = open_member(directory);
    let creation = SchemaChange::CreateDatabase {
        name: "db".into(),
        policy: None,
    };
    apply_next(&engine, creation);
    write_lines(&engine, lines);
    engine
}

/// Plans a removal whose proposal has not committed yet.
fn proposal(engine: &Engine, values: &[ListedValue<'_>]) -> SchemaChange {
    let reservation = engine.reserve_version(&target(engine)).unwrap();
    match plan(&reservation, &step_with(values)).unwrap().effect {
        Some(StepEffect::Remove(change)) => change,
        other => panic!("{other:?}"),
    }
}

#[test]
fn late_removal_of_a_moved_value_is_rejected_after_an_undo_has_removed_its_copy() {
    let directory = tempfile::tempdir().unwrap();
    let engine = member_with(directory.path(), "m,host=old v=1 1\nm,host=new v=1 1");

    let late = proposal(&engine, &[("old", 1, "v", "1", "")]);
    let of_undo = proposal(&engine, &[("new", 1, "v", "1", "")]);

    assert_eq!(apply_next(&engine, of_undo), None);
    assert!(apply_next(&engine, late).is_some());
    assert_eq!(listed(&engine), ["old 1 v:float"]);
}

#[test]
fn late_removal_does_not_hide_a_value_that_an_undo_has_confirmed() {
    let directory = tempfile::tempdir().unwrap();
    let engine = member_with(directory.path(), "m v=85 1");

    let late = proposal(&engine, &[("", 1, "v", "85", "")]);
    run_step(&engine, &step_with(&[("", 1, "v", "", "85")])).unwrap();

    assert_eq!(apply_next(&engine, late), None);
    assert_eq!(listed(&engine), [" 1 v:float"]);
}

#[test]
fn snapshot_brings_all_tombstones_of_a_step_although_their_versions_and_times_are_equal() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let lines = "m,host=a v=1,w=1 1\nm,host=b v=1 1\nm,host=c v=1 1";
    let engine = member_with(directories[0].path(), lines);
    let values = ["a", "b", "c"].map(|host| (host, 1, "v", "1", ""));
    apply_next(&engine, proposal(&engine, &values));

    let other = open_member(directories[1].path());
    assert!(!other.has_correction_tombstones());
    other.install_schema(&engine.schema_snapshot()).unwrap();

    assert_eq!(other.with_schema(|schema| schema.tombstones("db").len()), 3);
    assert!(other.has_correction_tombstones());
}

#[test]
fn announcement_flushes_nothing_and_a_flush_precedes_the_next_change() {
    let directory = tempfile::tempdir().unwrap();
    let engine = member_with(directory.path(), "m v=1 1");

    apply_next(
        &engine,
        SchemaChange::Correction(CorrectionChange::Announce),
    );
    assert!(engine.unflushed_bytes() > 0);

    apply_next(&engine, SchemaChange::Correction(CorrectionChange::Flush));
    assert_eq!(engine.unflushed_bytes(), 0);
}
