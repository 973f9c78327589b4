//! Starts without the WAL that the node had last.

use std::fs;

use storage::backup::recover;
use storage::{Engine, EngineConfig, ReplicationConfig};
use tempfile::TempDir;

use super::returning::replace_directory;
use super::{archive, assert_values, config, flush_value, new_node, start, write_value};

fn remove_wal(directory: &TempDir) {
    fs::remove_dir_all(directory.path().join("wal")).unwrap();
}

#[test]
fn missing_wal_with_unflushed_points_is_reported_until_the_owner_removes_a_file() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    write_value(&engine, "m", 2, 2);
    drop(engine);
    remove_wal(&directory);

    let file = start(&directory).missing_wal_file().unwrap();
    assert_eq!(start(&directory).missing_wal_file(), Some(file.clone()));

    fs::remove_file(file).unwrap();
    let engine = start(&directory);
    assert_eq!(engine.missing_wal_file(), None);
    assert_values(&engine, "m", &[1]);
}

#[test]
fn missing_wal_is_reported_if_its_points_were_unflushed_at_a_rebuild_of_the_catalog() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    write_value(&engine, "m", 2, 2);
    drop(engine);
    fs::remove_dir_all(directory.path().join("meta")).unwrap();
    recover(&config(&directory)).unwrap();
    write_value(&start(&directory), "m", 3, 3);
    remove_wal(&directory);

    assert!(start(&directory).missing_wal_file().is_some());
}

#[test]
fn missing_wal_is_not_reported_if_a_killed_node_had_flushed_everything() {
    let (directory, engine) = new_node();
    flush_value(&engine, "m", 1, 1);
    drop(engine);
    remove_wal(&directory);

    assert_eq!(start(&directory).missing_wal_file(), None);
}

#[test]
fn copy_of_the_wal_beneath_its_mount_point_is_reported_until_the_real_one_returns() {
    let (directory, engine) = new_node();
    write_value(&engine, "m", 1, 1);
    engine.flush_before_stop().unwrap();
    drop(engine);
    let beneath = archive(&directory);
    write_value(&start(&directory), "m", 2, 2);
    let disk = archive(&directory);

    replace_directory("wal", &beneath, &directory);
    let engine = start(&directory);
    assert!(engine.missing_wal_file().is_some());
    flush_value(&engine, "m", 3, 3);
    drop(engine);

    replace_directory("wal", &disk, &directory);
    assert!(Engine::open(config(&directory)).is_err());
    recover(&config(&directory)).unwrap();
    let engine = start(&directory);
    assert_eq!(engine.missing_wal_file(), None);
    assert_values(&engine, "m", &[1, 2, 3]);
}

#[test]
fn member_without_its_wal_fetches_points_only_if_it_had_unflushed_ones() {
    for is_flushed in [false, true] {
        let (directory, engine) = new_node();
        write_value(&engine, "m", 1, 1);
        if is_flushed {
            engine.flush().unwrap();
        }
        drop(engine);
        remove_wal(&directory);

        let member = Engine::open(EngineConfig {
            replication: Some(ReplicationConfig::default()),
            ..config(&directory)
        })
        .unwrap();

        assert_eq!(member.is_syncing(), !is_flushed);
        assert_eq!(member.missing_wal_file(), None);
    }
}
