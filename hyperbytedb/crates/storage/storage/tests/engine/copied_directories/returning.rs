//! Directories that come back after the node has run without them, and what a rebuild then trusts.

use std::fs;
use std::sync::Arc;

use storage::backup::{CatalogState, LiftedDuration, recover};
use storage::{
    Engine, EngineConfig, Environment, PolicyChange, ReplicationConfig, SeriesPredicate,
    StorageError, TimeSpan, WalId,
};
use tempfile::TempDir;

use super::{
    DAY, archive, assert_values, config, files_of, flush_value, new_node, start, write_value,
};
use crate::change_helpers::ApplyChanges;
use crate::common::{batch, delete, float, table, visible_values, write};
use crate::crash::FailAfterEffects;
use crate::trees::copy_tree;

pub(super) fn replace_directory(name: &str, source: &TempDir, target: &TempDir) {
    fs::remove_dir_all(target.path().join(name)).unwrap();
    copy_tree(&source.path().join(name), &target.path().join(name));
}

fn in_cluster(directory: &TempDir) -> EngineConfig {
    EngineConfig {
        replication: Some(ReplicationConfig::default()),
        ..config(directory)
    }
}

fn set_duration(engine: &Engine, duration_ns: i64) {
    let change = PolicyChange {
        duration_ns: Some(duration_ns),
        ..PolicyChange::default()
    };
    engine.alter_policy("db", "autogen", &change).unwrap();
}

fn duration(engine: &Engine) -> i64 {
    engine.with_schema(|schema| schema.databases["db"].policies[0].duration_ns)
}

fn lifted_week() -> LiftedDuration {
    LiftedDuration {
        database: "db".into(),
        policy: "autogen".into(),
        duration_ns: 7 * DAY,
    }
}

/// The WAL has a point of `m` and one of `unflushed`, at positions that the catalog has flushed of another WAL. Also
/// returns the id of the WAL.
fn node_with_returned_wal() -> (TempDir, WalId) {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    write_value(&engine, "m", 2, 2);
    write_value(&engine, "unflushed", 1, 7);
    let wal_id = engine.identity().wal_id;
    drop(engine);
    let disk = archive(&directory);

    fs::remove_dir_all(directory.path().join("wal")).unwrap();
    let engine = start(&directory);
    for value in 3..=5 {
        flush_value(&engine, "m", value, value);
    }
    drop(engine);
    replace_directory("wal", &disk, &directory);
    (directory, wal_id)
}

#[test]
fn wal_that_returns_is_refused_by_a_single_node_and_taken_in_by_a_rebuild() {
    let (directory, _) = node_with_returned_wal();
    for _ in 0..2 {
        let error = Engine::open(config(&directory)).err().unwrap();
        assert!(matches!(error, StorageError::ForeignWal { .. }), "{error}");
    }

    let report = recover(&config(&directory)).unwrap();
    assert_eq!(report.old_catalog, CatalogState::Intact);
    assert_eq!(report.holes, []);
    let engine = start(&directory);
    assert_values(&engine, "m", &[1, 2, 3, 4, 5]);
    assert_values(&engine, "unflushed", &[7]);
}

#[test]
fn rebuilt_catalog_without_databases_is_not_taken_for_lost() {
    let (directory, engine) = new_node();
    write_value(&engine, "m", 1, 1);
    drop(engine);
    let disk = archive(&directory);

    fs::remove_dir_all(directory.path().join("wal")).unwrap();
    start(&directory).drop_database("db").unwrap();
    replace_directory("wal", &disk, &directory);

    recover(&config(&directory)).unwrap();
    let engine = Engine::open(config(&directory)).unwrap();
    assert!(engine.with_schema(|schema| schema.databases.is_empty()));
}

#[test]
fn wal_that_returns_to_a_cluster_node_is_copied_for_a_merge() {
    let (directory, wal_id) = node_with_returned_wal();
    Engine::open(in_cluster(&directory))
        .unwrap()
        .flush()
        .unwrap();

    let second = tempfile::tempdir().unwrap();
    let copy = directory.path().join(format!("wal/foreign-{wal_id}"));
    copy_tree(&copy, &second.path().join("wal"));
    recover(&config(&second)).unwrap();
    assert_values(&start(&second), "m", &[1, 2]);
}

#[test]
fn crash_between_the_two_ids_does_not_stop_the_next_start() {
    for lost in ["wal", "meta"] {
        for effects in 0..4 {
            let (directory, engine) = new_node();
            flush_value(&engine, "m", 1, 1);
            drop(engine);
            fs::remove_dir_all(directory.path().join(lost)).unwrap();
            if lost == "meta" {
                recover(&config(&directory)).unwrap();
            }

            let environment = Environment {
                faults: Arc::new(FailAfterEffects(effects.into())),
                ..Environment::default()
            };
            drop(Engine::open_with(config(&directory), environment));
            assert_values(&start(&directory), "m", &[1]);
        }
    }
}

#[test]
fn new_installation_takes_in_what_has_survived_and_keeps_its_users_and_bucket_ids() {
    for (survivor, values) in [("data", &[1][..]), ("wal", &[1, 2])] {
        let (old, engine) = new_node();
        flush_value(&engine, "m", 1, 1);
        write_value(&engine, "m", 2, 2);
        drop(engine);

        let (directory, engine) = new_node();
        engine.create_user("u", "hash".into(), true).unwrap();
        set_duration(&engine, 7 * DAY);
        let bucket_id = |engine: &Engine| {
            engine.with_schema(|schema| schema.databases["db"].bucket(None).unwrap().id())
        };
        let id = bucket_id(&engine);
        drop(engine);
        replace_directory(survivor, &old, &directory);

        let report = recover(&config(&directory)).unwrap();
        assert_eq!(report.lifted_durations, [lifted_week()]);
        let engine = start(&directory);
        engine.expire().unwrap();
        assert_values(&engine, "m", values);
        assert_eq!(engine.with_schema(|schema| schema.users.len()), 1);
        assert_eq!(bucket_id(&engine), id);
    }
}

#[test]
fn kept_orphans_are_taken_in_unless_the_node_has_peers_or_their_column_has_another_type() {
    let (old, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    flush_value(&engine, "retyped", 1, 1);
    drop(engine);
    let (directory, _) = new_node();
    replace_directory("data", &old, &directory);

    let engine = start(&directory);
    write_value(&engine, "m", 2, 2);
    engine.drop_measurement("db", "m").unwrap();
    write(&engine, batch("retyped", &[("a", 2, &[("v", float(2.0))])]));
    engine.flush().unwrap();
    drop(engine);

    let error = recover(&in_cluster(&directory)).unwrap_err();
    assert!(
        matches!(error, StorageError::OrphansNeedMerge { files: 2, .. }),
        "{error}"
    );
    let report = recover(&config(&directory)).unwrap();
    assert_eq!(report.taken_in, [table("m")]);
    assert_eq!(report.left_out.len(), 1);
    let engine = start(&directory);
    assert_eq!(engine.orphan_warning(), None);
    // Hiding the dropped point in the WAL would also hide the older one.
    assert_values(&engine, "m", &[1, 2]);
    assert_eq!(visible_values(&engine, "retyped").len(), 1);
}

#[test]
fn files_whose_columns_have_other_names_are_set_aside_with_or_without_a_catalog() {
    let flush_float = |engine: &Engine, day: i64| {
        write(
            engine,
            batch("m", &[("a", day * DAY, &[("v", float(1.5))])]),
        );
        engine.flush().unwrap();
    };
    let (old, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    flush_float(&engine, 100);
    write(
        &engine,
        batch("m", &[("a", 200 * DAY, &[("w", float(2.5))])]),
    );
    engine.flush().unwrap();
    drop(engine);

    for has_catalog in [true, false] {
        let (directory, engine) = new_node();
        flush_float(&engine, 300);
        engine.flush_before_stop().unwrap();
        drop(engine);
        copy_tree(&old.path().join("data"), &directory.path().join("data"));
        if !has_catalog {
            fs::remove_dir_all(directory.path().join("meta")).unwrap();
        }

        assert_eq!(recover(&config(&directory)).unwrap().left_out.len(), 2);
        let days: Vec<i64> = visible_values(&start(&directory), "m")
            .into_keys()
            .map(|(_, time, _)| time / DAY)
            .collect();
        assert_eq!(days, [200, 300]);
    }
}

#[test]
fn pending_delete_of_a_new_installation_spares_the_history_that_it_could_not_see() {
    let (old, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    drop(engine);
    let (directory, engine) = new_node();
    write_value(&engine, "m", 2, 2);
    flush_value(&engine, "m", 3, 3);
    delete(&engine, "m", &SeriesPredicate::All, TimeSpan::new(0, 2)).unwrap();
    drop(engine);
    copy_tree(&old.path().join("data"), &directory.path().join("data"));

    recover(&config(&directory)).unwrap();
    // The price is that the deleted point returns.
    assert_values(&start(&directory), "m", &[1, 2, 3]);
}

#[test]
fn garbage_is_no_orphan_after_a_rebuild() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    flush_value(&engine, "m", 2, 2);
    flush_value(&engine, "missing", 1, 1);
    let reader = engine.read_view(&table("m"), TimeSpan::ALL);
    engine.compact(None).unwrap();
    drop(engine);
    drop(reader);
    fs::remove_file(&files_of(&directory, "missing")[0]).unwrap();

    assert_eq!(recover(&config(&directory)).unwrap().taken_in, []);
    assert_eq!(start(&directory).orphan_warning(), None);
    assert_eq!(files_of(&directory, "m").len(), 1);
}

#[test]
fn rebuild_beside_a_later_empty_wal_reports_the_hole_and_trusts_no_duration() {
    let (directory, engine) = new_node();
    set_duration(&engine, 7 * DAY);
    let now = engine.now_ns();
    flush_value(&engine, "m", now, 1);
    drop(engine);
    let copy = archive(&directory);
    flush_value(&start(&directory), "m", now + 1, 2);
    // This truncates the WAL.
    drop(start(&directory));
    replace_directory("wal", &directory, &copy);

    let report = recover(&config(&copy)).unwrap();
    assert_eq!(report.holes, [std::ops::RangeInclusive::new(2, 2)]);
    assert!(report.is_doubtful);
    assert_eq!(report.lifted_durations, [lifted_week()]);
    assert_eq!(duration(&start(&copy)), 0);
}

#[test]
fn rebuild_of_a_mixture_takes_the_duration_of_the_newest_catalog() {
    let (directory, engine) = new_node();
    set_duration(&engine, 7 * DAY);
    let now = engine.now_ns();
    drop(engine);
    drop(start(&directory));
    let earlier = archive(&directory);

    set_duration(&start(&directory), 90 * DAY);
    // After so many starts, RocksDB has compacted the catalog.
    for value in 1..=5 {
        flush_value(&start(&directory), "m", now - 30 * DAY + value, value);
    }
    copy_tree(earlier.path(), directory.path());

    assert!(!recover(&config(&directory)).unwrap().is_doubtful);
    let engine = start(&directory);
    assert_eq!(duration(&engine), 90 * DAY);
    assert_values(&engine, "m", &[1, 2, 3, 4, 5]);
}

#[test]
fn mixture_with_an_archive_from_before_a_rebuild_confirms_no_duration() {
    let (directory, engine) = new_node();
    set_duration(&engine, 7 * DAY);
    flush_value(&engine, "m", engine.now_ns(), 1);
    drop(engine);
    for _ in 0..5 {
        drop(start(&directory));
    }
    let earlier = archive(&directory);

    fs::remove_dir_all(directory.path().join("meta")).unwrap();
    recover(&config(&directory)).unwrap();
    drop(start(&directory));
    copy_tree(earlier.path(), directory.path());

    assert!(recover(&config(&directory)).unwrap().is_doubtful);
    assert_eq!(duration(&start(&directory)), 0);
}
