//! Backups, and engines restored from them or from data files alone.

use std::fs;
use std::path::Path;

use storage::backup::{Manifest, recover, restore, verify_copy};
use storage::{
    Engine, EngineConfig, PolicyChange, StorageError, TableName, TimeSpan, WriteOrigin,
    WriteRequest,
};

use crate::change_helpers::ApplyChanges;
use crate::common::{
    Value, batch, block_on, delete, float, host_predicate, open, table, visible_values,
    visible_values_in, write,
};

fn populated_engine(directory: &Path) -> Engine {
    let engine = open(directory, |_| {});
    let points: Vec<(String, i64)> = (0..200).map(|row| (format!("h{}", row % 7), row)).collect();
    for (host, time) in &points {
        let fields = [
            ("v", float(*time as f64)),
            ("s", Value::Text(format!("x{time}"))),
        ];
        write(&engine, batch("m", &[(host, *time, &fields)]));
        if time % 90 == 0 {
            engine.flush().unwrap();
        }
    }
    write(&engine, batch("a/b", &[("", 1, &[("v", Value::Int(7))])]));
    delete(&engine, "m", &host_predicate("h3"), TimeSpan::new(0, 100)).unwrap();
    engine.create_user("u", "hash".into(), true).unwrap();
    let policy = PolicyChange {
        duration_ns: Some(86_400_000_000_000 * 9999),
        ..PolicyChange::default()
    };
    engine.create_policy("db", "long", &policy).unwrap();
    engine
}

/// Copies the files of a backup into the data directory of a new engine.
fn copy_backup_files(backup: &storage::backup::Backup, directory: &Path) {
    for file in backup.manifest.files() {
        let target = directory.join("data").join(&file.path);
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        let mut source = backup.fetch_file(&file.path).unwrap().unwrap();
        std::io::copy(&mut source, &mut fs::File::create(target).unwrap()).unwrap();
        assert_eq!(verify_copy(&directory.join("data"), file).unwrap(), None);
    }
}

#[test]
fn restored_engine_has_data_as_of_backup() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let engine = populated_engine(directories[0].path());
    let backup = engine.backup(None).unwrap();
    let expected = (visible_values(&engine, "m"), visible_values(&engine, "a/b"));
    write(&engine, batch("m", &[("late", 1, &[("v", float(1.0))])]));
    // The files of the backup survive a compaction.
    engine.compact(None).unwrap();
    let restore_dir = directories[1].path();
    copy_backup_files(&backup, restore_dir);
    let text = serde_json::to_string(&backup.manifest).unwrap();
    let manifest: Manifest = serde_json::from_str(&text).unwrap();
    assert_eq!(manifest, backup.manifest);
    let config = EngineConfig::in_directory(restore_dir);
    restore(&config, &manifest).unwrap();
    assert!(matches!(
        restore(&config, &manifest),
        Err(StorageError::DirectoryNotEmpty { .. })
    ));
    let restored = Engine::open(config).unwrap();
    assert_eq!(
        (
            visible_values(&restored, "m"),
            visible_values(&restored, "a/b")
        ),
        expected
    );
    restored.with_schema(|schema| {
        assert!(schema.user("u").unwrap().admin);
        assert_eq!(schema.database("db").unwrap().policies.len(), 2);
    });
    assert_ne!(restored.identity(), engine.identity());
    // The restored engine works normally: it discards tombstones and compacts files.
    write(&restored, batch("m", &[("h3", 50, &[("v", float(9.0))])]));
    restored.flush().unwrap();
    restored.compact(None).unwrap();
    assert_eq!(visible_values(&restored, "m").len(), expected.0.len() + 1);
    drop(backup);
    assert!(engine.backup(Some("none")).is_err());
}

#[test]
fn catalog_is_recovered_from_data_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = populated_engine(directory.path());
    engine.flush().unwrap();
    engine.compact(None).unwrap();
    let expected = (visible_values(&engine, "m"), visible_values(&engine, "a/b"));
    drop(engine);
    for lost_dir in ["meta", "wal"] {
        fs::remove_dir_all(directory.path().join(lost_dir)).unwrap();
    }
    let day = directory.path().join("data/db/autogen/m/1970-01-01");
    fs::write(day.join("000000000001.parquet"), "x").unwrap();
    let config = EngineConfig::in_directory(directory.path());
    let recovered = recover(&config).unwrap();
    assert_eq!(recovered.unreadable.len(), 1, "{recovered:?}");
    let reason = &recovered.unreadable[0].1;
    assert!(!reason.contains("repair"), "{reason}");
    let engine = Engine::open(config).unwrap();
    assert_eq!(
        (visible_values(&engine, "m"), visible_values(&engine, "a/b")),
        expected
    );
    // New files do not reuse existing names.
    for time in 1_000..1_010 {
        write(&engine, batch("m", &[("h1", time, &[("v", float(9.0))])]));
        engine.flush().unwrap();
    }
    let points = visible_values(&engine, "m");
    assert_eq!(points.len(), expected.0.len() + 10);
    assert!(
        expected
            .0
            .iter()
            .all(|(key, value)| points.get(key) == Some(value))
    );
}

#[test]
fn database_that_exists_only_in_the_wal_survives_catalog_loss() {
    let directory = tempfile::tempdir().unwrap();
    let engine = populated_engine(directory.path());
    engine.flush().unwrap();
    engine.create_database("young", None).unwrap();
    let write = engine.write(WriteRequest {
        database: "young".into(),
        policy: None,
        batch: batch("m", &[("a", 1, &[("v", float(1.0))])]),
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    });
    block_on(write).unwrap();
    drop(engine);
    fs::remove_dir_all(directory.path().join("meta")).unwrap();
    let config = EngineConfig::in_directory(directory.path());
    recover(&config).unwrap();
    let engine = Engine::open(config).unwrap();
    let new_table = TableName {
        database: "young".into(),
        ..table("m")
    };
    assert_eq!(
        visible_values_in(&engine, &new_table, TimeSpan::ALL).len(),
        1
    );
}

#[test]
fn manifest_rejects_paths_outside_its_directory() {
    let directory = tempfile::tempdir().unwrap();
    let mut manifest = populated_engine(directory.path())
        .backup(None)
        .unwrap()
        .manifest;
    manifest.validate().unwrap();
    for path in ["/etc/x", "../x", "a/../../x", "./x"] {
        manifest.tables[0].files[0].path = path.into();
        assert!(manifest.validate().is_err(), "{path}");
    }
}

#[test]
fn manifest_with_any_flipped_bit_is_refused_and_earlier_releases_read_an_intact_one() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let fields = [("v", float(1.0))];
    write(&engine, batch("m", &[("a", 1, &fields)]));
    let manifest = engine.backup(None).unwrap().manifest;
    let mut bytes = manifest.encode().unwrap();
    assert_eq!(Manifest::decode(&bytes).unwrap(), manifest);
    // Earlier releases read and write plain JSON.
    assert_eq!(
        serde_json::from_slice::<Manifest>(&bytes).unwrap(),
        manifest
    );
    let earlier = serde_json::to_vec(&manifest).unwrap();
    assert_eq!(Manifest::decode(&earlier).unwrap(), manifest);
    for bit in 0..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(Manifest::decode(&bytes).is_err(), "bit {bit}");
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
}
