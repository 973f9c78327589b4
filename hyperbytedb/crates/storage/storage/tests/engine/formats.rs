//! Opens directories that earlier versions wrote, and checks their contents.

use std::fs;
use std::path::{Path, PathBuf};

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, delete, float, table, visible_values, visible_values_in, write};
use crate::trees::copy_tree;
use storage::backup::restore;
use storage::{
    Engine, EngineConfig, FormatVersions, MeasurementRename, NameChange, PolicyChange,
    SchemaChange, SeriesPredicate, StorageError, TableName, TimeSpan, set_password_offline,
};

fn fixture(format: &str) -> PathBuf {
    let fixtures = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    fixtures.join(format)
}

/// Copies a fixture, so that the original stays unchanged.
pub fn copy_fixture(format: &str) -> tempfile::TempDir {
    let source = fixture(format);
    assert!(source.is_dir(), "there is no fixture {format}");
    let directory = tempfile::tempdir().unwrap();
    copy_tree(&source, directory.path());
    directory
}

fn open(directory: &Path) -> Engine {
    Engine::open(EngineConfig::in_directory(directory)).unwrap()
}

fn stored_format(directory: &Path) -> Option<Vec<u8>> {
    let catalog = rocksdb::DB::open_default(directory.join("meta")).unwrap();
    catalog.get(b"v").unwrap()
}

const BASE_TIME: i64 = 1_600_000_000_000_000_000;
const SECOND: i64 = 1_000_000_000;

/// The fixture was written by a build from before WAL segments and delete scopes. Its files contain 20 points each for
/// hosts a and b, and the first ten points of a are deleted. One measurement was dropped. Two more points, and a delete
/// of the last points of b, exist only in the WAL.
fn check_format_1(engine: &Engine) {
    let points = visible_values(engine, "m");
    let value_count = |field: &str| points.keys().filter(|(_, _, name)| name == field).count();
    assert_eq!(value_count("v:float"), 29);
    assert_eq!(
        (value_count("n:integer"), value_count("s:string")),
        (10, 18)
    );
    let key = |host: &str, seconds: i64| {
        (
            host.to_string(),
            BASE_TIME + seconds * SECOND,
            "v:float".to_string(),
        )
    };
    assert_eq!(points.get(&key("a", 10)), None);
    assert_eq!(points.get(&key("a", 11)), Some(&float(11.0)));
    assert_eq!(points.get(&key("a", 100)), Some(&float(100.0)));
    assert_eq!(points.get(&key("b", 18)), Some(&float(18.0)));
    assert_eq!(points.get(&key("b", 19)), None);
    assert_eq!(visible_values(engine, "late").len(), 1);
    assert_eq!(visible_values(engine, "many").len(), 20);
    assert!(visible_values(engine, "gone").is_empty());
    let second_table = TableName {
        policy: "two".into(),
        ..table("m")
    };
    assert_eq!(
        visible_values_in(engine, &second_table, TimeSpan::ALL).len(),
        1
    );
    engine.with_schema(|schema| {
        assert_eq!(schema.databases["db"].continuous_queries.len(), 1);
        assert_eq!(schema.users[0].name, "reader");
    });
}

#[test]
fn format_1_directory_is_readable_and_writable() {
    let directory = copy_fixture("format-1");
    let engine = open(directory.path());
    check_format_1(&engine);
    engine.flush().unwrap();
    check_format_1(&engine);
    drop(engine);
    let engine = open(directory.path());
    check_format_1(&engine);
    write(&engine, batch("gone", &[("c", 1, &[("v", Value::Int(1))])]));
    assert_eq!(visible_values(&engine, "gone").len(), 1);
    delete(&engine, "m", &SeriesPredicate::All, TimeSpan::ALL).unwrap();
    assert!(visible_values(&engine, "m").is_empty());
}

/// The fixture holds forty days of data for two hosts, in files that each span eight days or more. Ten days of one host
/// were deleted and purged from the files. Another delete has not been applied to the files yet, and one point is only
/// in the WAL.
fn check_format_2(engine: &Engine) {
    let points = visible_values(engine, "m");
    let value_count = |host: &str, field: &str| {
        let keys = points.keys();
        keys.filter(|key| key.0 == host && key.2 == field).count()
    };
    let counts = [("a", "v:float"), ("b", "v:float"), ("b", "s:string")];
    assert_eq!(
        counts.map(|(host, field)| value_count(host, field)),
        [30, 39, 39]
    );
    assert_eq!(visible_values(engine, "late").len(), 2);
    engine.with_schema(|schema| {
        assert_eq!(schema.databases["db"].policies.len(), 2);
        assert_eq!(schema.users[0].name, "reader");
        assert_eq!(schema.tombstones("db").len(), 1);
    });
}

#[test]
fn format_2_directory_is_readable_and_writable() {
    let directory = copy_fixture("format-2");
    let engine = open(directory.path());
    check_format_2(&engine);
    drop(engine);
    let engine = open(directory.path());
    check_format_2(&engine);
    engine.compact(None).unwrap();
    engine.flush().unwrap();
    assert_eq!(visible_values(&engine, "m").len(), 108);
    delete(&engine, "m", &SeriesPredicate::All, TimeSpan::ALL).unwrap();
    assert!(visible_values(&engine, "m").is_empty());
}

#[test]
fn newer_catalog_format_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    {
        let meta = directory.path().join("meta");
        let catalog = rocksdb::DB::open_default(meta).unwrap();
        catalog.put(b"v", b"11").unwrap();
    }
    let result = Engine::open(EngineConfig::in_directory(directory.path()));
    let error = result.err().unwrap();
    assert!(matches!(
        error,
        StorageError::NewerFormat { format: 11, .. }
    ));
    assert!(error.to_string().contains("newer version"));
}

/// The fixture was left by killing the last build that had no renames. A file holds two integers and a dropped field.
/// A third integer is only in the WAL.
#[test]
fn format_3_keeps_its_dropped_field_hidden_through_a_rename() {
    let directory = copy_fixture("format-3");
    let values = |measurement| {
        Vec::from_iter(visible_values(&open(directory.path()), measurement).into_values())
    };
    assert_eq!(values("m"), [1, 3, 2].map(Value::Int));
    let name = NameChange {
        from: "m".into(),
        to: "n".into(),
        ..NameChange::default()
    };
    let rename = MeasurementRename {
        database: "db".into(),
        name,
        renames_seen: 0,
    };
    open(directory.path())
        .apply_change(&SchemaChange::RenameMeasurement(rename))
        .unwrap();
    assert_eq!(values("n"), [1, 3, 2].map(Value::Int));
}

/// The fixture was left by killing the last build that stored renames in the database record. It has this history:
/// - The database `first` was renamed to `db`.
/// - The measurement `a` was renamed to `b` and then to `c`, and the old name `b` was freed.
/// - The field of `c` was altered to float. Its value 3 is only in the WAL.
/// - The measurement `x` was renamed to `y`.
fn check_format_4(engine: &Engine) {
    let values = |measurement| Vec::from_iter(visible_values(engine, measurement).into_values());
    assert_eq!(values("c"), [1.0, 2.0, 3.0].map(float));
    assert_eq!(values("y"), [float(9.0)]);
    engine.with_schema(|schema| {
        let names = &schema.write_target("first", 1).unwrap().measurement_names;
        let forwarded = ["a", "b", "x"].map(|old| names.forwarded(old, 1));
        assert_eq!((names.len(), forwarded), (3, [Some("c"), None, Some("y")]));
    });
}

fn check_upgrade_from_format_4(directory: &Path) {
    check_format_4(&open(directory));

    // Creating a policy rewrites the database record in the new format, which no longer contains the renames.
    open(directory)
        .create_policy("db", "two", &PolicyChange::default())
        .unwrap();
    check_format_4(&open(directory));
}

#[test]
fn names_types_and_forwarding_survive_the_upgrade_from_format_4() {
    check_upgrade_from_format_4(copy_fixture("format-4").path());
}

#[test]
fn renames_of_format_4_survive_a_password_reset_before_the_upgrade() {
    let directory = copy_fixture("format-4");
    // The fixture has no user, and a start would upgrade it.
    let catalog = rocksdb::DB::open_default(directory.path().join("meta")).unwrap();
    let user = r#"{"name":"amy","hash":"old","admin":true,"privileges":{},"created":0}"#;
    catalog.put(b"u\0\0\0\x03amy", user).unwrap();
    drop(catalog);

    let config = EngineConfig::in_directory(directory.path());
    set_password_offline(&config, "amy", "new").unwrap();

    check_upgrade_from_format_4(directory.path());
    open(directory.path()).with_schema(|schema| assert_eq!(schema.users[0].hash, "new"));
}

/// The fixture was left by killing the last build that raised the format only on a feature's first use. It got the
/// values 1 to 4 at those times. A correction has changed the first to 10, and the tombstone of another hides the second.
/// The value 5 is only in the WAL.
#[test]
fn format_10_keeps_its_corrections() {
    let directory = copy_fixture("format-10");
    let values = || Vec::from_iter(visible_values(&open(directory.path()), "m").into_values());
    assert_eq!(values(), [10.0, 3.0, 4.0, 5.0].map(float));

    open(directory.path()).compact(None).unwrap();
    assert_eq!(values(), [10.0, 3.0, 4.0, 5.0].map(float));
}

#[test]
fn every_fixture_has_the_newest_format_after_a_start_and_the_same_contents_after_a_second() {
    let latest = FormatVersions::LATEST;
    let contents = |directory: &Path| {
        let engine = open(directory);
        let (databases, tables) =
            engine.with_schema(|schema| (schema.databases.clone(), schema.tables(None)));
        let values: Vec<_> = tables
            .iter()
            .map(|table| visible_values_in(&engine, &table.name(), TimeSpan::ALL))
            .collect();
        assert!(values.iter().any(|values| !values.is_empty()));
        let manifest_format = engine.backup_without_flush(None).unwrap().manifest.format;
        assert_eq!(manifest_format, latest.backup_manifest);
        (databases, values)
    };

    for format in 1..=latest.catalog {
        let directory = copy_fixture(&format!("format-{format}"));
        let recorded = (format > 1).then(|| format.to_string().into_bytes());
        assert_eq!(stored_format(directory.path()), recorded);

        let first = contents(directory.path());
        let expected = latest.catalog.to_string().into_bytes();
        assert_eq!(stored_format(directory.path()), Some(expected), "{format}");
        assert_eq!(contents(directory.path()), first, "{format}");
    }
}

#[test]
fn new_and_restored_catalogs_have_the_newest_format() {
    let [new, restored] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let manifest = open(new.path()).backup(None).unwrap().manifest.clone();
    let config = EngineConfig::in_directory(restored.path());
    fs::create_dir_all(&config.data_dir).unwrap();
    restore(&config, &manifest).unwrap();

    let expected = Some(FormatVersions::LATEST.catalog.to_string().into_bytes());
    assert_eq!(stored_format(new.path()), expected);
    assert_eq!(stored_format(restored.path()), expected);
}

#[test]
fn upgrade_beside_the_wal_of_another_node_leaves_that_wal_as_it_was() {
    let [old, other] = ["format-9", "format-10"].map(copy_fixture);
    let mixed = EngineConfig {
        wal_dir: other.path().join("wal"),
        ..EngineConfig::in_directory(old.path())
    };
    let wal_records = || {
        let options = rocksdb::Options::default();
        let wal =
            rocksdb::DB::open_for_read_only(&options, other.path().join("wal"), false).unwrap();
        let records = wal.iterator(rocksdb::IteratorMode::Start);
        records.collect::<Result<Vec<_>, _>>().unwrap()
    };
    let before = wal_records();

    let error = Engine::open(mixed).err().unwrap();

    assert!(matches!(error, StorageError::ForeignWal { .. }), "{error}");
    assert_eq!(wal_records(), before);
}
