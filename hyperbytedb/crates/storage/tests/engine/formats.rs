//! Opens directories that earlier versions wrote, and checks their contents.

use std::fs;
use std::path::{Path, PathBuf};

use crate::changes::Changes;
use crate::common::{Value, batch, delete, float, of_host, seen, seen_of, table, write};
use storage::{
    Change, Engine, EngineConfig, MeasurementRename, NameChange, PolicyChange, SeriesPredicate,
    StorageError, TableName,
};

fn fixture(format: &str) -> PathBuf {
    let fixtures = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    fixtures.join(format)
}

/// A copy of a fixture, which must not be changed itself.
pub fn copy_of(format: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    copy(&fixture(format), directory.path());
    directory
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &target),
            false => drop(fs::copy(entry.path(), target).unwrap()),
        }
    }
}

fn open(directory: &Path) -> Engine {
    Engine::open(EngineConfig::in_directory(directory)).unwrap()
}

const AT: i64 = 1_600_000_000_000_000_000;
const SECOND: i64 = 1_000_000_000;

/// The fixture was written by builds before the WAL had segments and deletes had scopes. Files contain 20 points of
/// hosts a and b, of which the first ten of a are deleted. A measurement was dropped. Only the WAL contains two more
/// points, and a delete of the last points of b.
fn check_format_1(engine: &Engine) {
    let points = seen(engine, "m");
    let values = |field: &str| points.keys().filter(|(_, _, own)| own == field).count();
    assert_eq!(values("v:float"), 29);
    assert_eq!((values("n:integer"), values("s:string")), (10, 18));
    let key = |host: &str, at: i64| (host.to_string(), AT + at * SECOND, "v:float".to_string());
    assert_eq!(points.get(&key("a", 10)), None);
    assert_eq!(points.get(&key("a", 11)), Some(&float(11.0)));
    assert_eq!(points.get(&key("a", 100)), Some(&float(100.0)));
    assert_eq!(points.get(&key("b", 18)), Some(&float(18.0)));
    assert_eq!(points.get(&key("b", 19)), None);
    assert_eq!(seen(engine, "late").len(), 1);
    assert_eq!(seen(engine, "many").len(), 20);
    assert!(seen(engine, "gone").is_empty());
    let two = TableName {
        policy: "two".into(),
        ..table("m")
    };
    assert_eq!(seen_of(engine, &two, (i64::MIN, i64::MAX)).len(), 1);
    engine.with_schema(|schema| {
        assert_eq!(schema.databases["db"].continuous_queries.len(), 1);
        assert_eq!(schema.users[0].name, "reader");
    });
}

#[test]
fn a_directory_of_format_1_is_opened_used_and_opened_again() {
    let directory = copy_of("format-1");
    let engine = open(directory.path());
    check_format_1(&engine);
    engine.flush().unwrap();
    check_format_1(&engine);
    drop(engine);
    let engine = open(directory.path());
    check_format_1(&engine);
    write(&engine, batch("gone", &[("c", 1, &[("v", Value::Int(1))])]));
    assert_eq!(seen(&engine, "gone").len(), 1);
    delete(&engine, "m", &SeriesPredicate::All, (i64::MIN, i64::MAX)).unwrap();
    assert!(seen(&engine, "m").is_empty());
}

const DAY: i64 = 86_400 * SECOND;

/// Creates the fixture of format 2, once. Files of eight days and more contain forty days of two hosts; ten days of one
/// host were deleted and removed from them. Another delete is not applied to the files yet, and one point is only in
/// the WAL.
#[test]
#[ignore = "writes into the source tree"]
fn the_fixture_of_format_2_is_written() {
    let place = fixture("format-2");
    assert!(
        !place.exists(),
        "the fixture exists, and later versions write other formats"
    );
    let engine = crate::common::open(&place, |_| {});
    let policy = PolicyChange {
        duration_ns: Some(9_999 * DAY),
        ..PolicyChange::default()
    };
    engine.create_policy("db", "two", &policy).unwrap();
    engine.create_user("reader", "hash".into(), false).unwrap();
    let fields = [("v", float(1.5)), ("s", Value::Text("text".into()))];
    let points = (0..40).flat_map(|day| {
        let time = AT - day * DAY;
        [("a", time, &fields[..1]), ("b", time, &fields[..])]
    });
    write(&engine, batch("m", &points.collect::<Vec<_>>()));
    engine.flush().unwrap();
    delete(&engine, "m", &of_host("a"), (AT - 9 * DAY, AT)).unwrap();
    engine.compact(None).unwrap();
    engine.flush().unwrap();
    delete(&engine, "m", &of_host("b"), (AT, AT)).unwrap();
    write(&engine, batch("late", &[("a", 1, &fields)]));
    drop(engine);
    // Files that RocksDB creates anew.
    for database in ["meta", "wal"] {
        for entry in fs::read_dir(place.join(database)).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().to_string_lossy().into_owned();
            if ["LOCK", "LOG", "OPTIONS"]
                .iter()
                .any(|own| name.starts_with(own))
            {
                fs::remove_file(entry.path()).unwrap();
            }
        }
    }
}

fn check_format_2(engine: &Engine) {
    let points = seen(engine, "m");
    let values = |host: &str, field: &str| {
        let keys = points.keys();
        keys.filter(|key| key.0 == host && key.2 == field).count()
    };
    let counts = [("a", "v:float"), ("b", "v:float"), ("b", "s:string")];
    assert_eq!(
        counts.map(|(host, field)| values(host, field)),
        [30, 39, 39]
    );
    assert_eq!(seen(engine, "late").len(), 2);
    engine.with_schema(|schema| {
        assert_eq!(schema.databases["db"].policies.len(), 2);
        assert_eq!(schema.users[0].name, "reader");
        assert_eq!(schema.tombstones("db").len(), 1);
    });
}

#[test]
fn a_directory_of_format_2_is_opened_used_and_opened_again() {
    let directory = copy_of("format-2");
    let engine = open(directory.path());
    check_format_2(&engine);
    drop(engine);
    let engine = open(directory.path());
    check_format_2(&engine);
    engine.compact(None).unwrap();
    engine.flush().unwrap();
    assert_eq!(seen(&engine, "m").len(), 108);
    delete(&engine, "m", &SeriesPredicate::All, (i64::MIN, i64::MAX)).unwrap();
    assert!(seen(&engine, "m").is_empty());
}

#[test]
fn a_catalog_of_a_later_format_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    {
        let meta = directory.path().join("meta");
        let catalog = rocksdb::DB::open_default(meta).unwrap();
        catalog.put(b"v", b"7").unwrap();
    }
    let refused = Engine::open(EngineConfig::in_directory(directory.path()));
    let error = refused.err().unwrap();
    assert!(matches!(error, StorageError::LaterFormat { format: 7, .. }));
    assert!(error.to_string().contains("newer version"));
}

/// The last version before renames wrote the fixture, and was killed: two integers in a file beside a dropped field, and
/// a third one only in the WAL.
#[test]
fn a_directory_of_format_3_gets_format_5_with_its_first_rename() {
    let directory = copy_of("format-3");
    let format = || {
        let catalog = rocksdb::DB::open_default(directory.path().join("meta"));
        catalog.unwrap().get(b"v").unwrap().unwrap()
    };
    let values =
        |measurement| Vec::from_iter(seen(&open(directory.path()), measurement).into_values());
    assert_eq!(values("m"), [1, 3, 2].map(Value::Int));
    assert_eq!(format(), b"3");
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
        .change(&Change::RenameMeasurement(rename))
        .unwrap();
    assert_eq!(values("n"), [1, 3, 2].map(Value::Int));
    assert_eq!(format(), b"5");
}

/// The last version that kept renames in the record of their database wrote the fixture, and was killed. The database
/// `first` became `db`. Its measurement `a` became `b` and then `c`, whose field was altered to float; the old name `b`
/// was freed. `x` became `y`. The value 3 of `c` is only in the WAL.
#[test]
fn directory_of_format_4_keeps_names_types_and_forwarding_after_its_migration() {
    let directory = copy_of("format-4");
    let check = |engine: &Engine| {
        let values = |measurement| Vec::from_iter(seen(engine, measurement).into_values());
        assert_eq!(values("c"), [1.0, 2.0, 3.0].map(float));
        assert_eq!(values("y"), [float(9.0)]);
        engine.with_schema(|schema| {
            let names = &schema.write_target("first", 1).unwrap().measurement_names;
            let forwarded = ["a", "b", "x"].map(|old| names.forwarded(old, 1));
            assert_eq!((names.len(), forwarded), (3, [Some("c"), None, Some("y")]));
        });
    };
    check(&open(directory.path()));
    let engine = open(directory.path());
    // Writes the record of the database again, without its renames.
    engine
        .create_policy("db", "two", &PolicyChange::default())
        .unwrap();
    drop(engine);
    check(&open(directory.path()));
    let catalog = rocksdb::DB::open_default(directory.path().join("meta")).unwrap();
    assert_eq!(catalog.get(b"v").unwrap().unwrap(), b"5");
}
