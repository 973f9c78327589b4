//! Dropping a field hides all its values at once and frees its type. Late writes do not bring the values back.

use std::path::Path;

use points::FieldType;
use storage::{
    Engine, FileLayout, ReplicationConfig, SeriesPredicate, TimeSpan, Version, WriteOrigin,
};

use crate::change_helpers::{ApplyChanges, AtVersion};
use crate::common::{Value, batch, delete, float, open, table, visible_values, write, write_from};

const HOUR: i64 = 3_600_000_000_000;

/// A node of a cluster, whose files keep the versions of values.
fn open_node(directory: &Path) -> Engine {
    open(directory, |config| {
        config.replication = Some(ReplicationConfig::default());
        config.layout = FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        };
    })
}

fn fields(engine: &Engine) -> Vec<(String, FieldType)> {
    let table = engine.with_schema(|schema| schema.table(&table("m")).cloned());
    table.map_or_else(Vec::new, |table| table.fields())
}

fn hosts(engine: &Engine) -> Vec<String> {
    let table = engine.with_schema(|schema| schema.table(&table("m")).cloned());
    let mut hosts = table.map_or_else(Vec::new, |table| {
        table.with_series(|index| {
            let ids = index.ids();
            ids.map(|id| index.tags(id).0[0].1.clone())
                .collect::<Vec<_>>()
        })
    });
    hosts.sort();
    hosts
}

/// The columns of all files.
fn columns_in_files(engine: &Engine) -> Vec<String> {
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables.iter().flat_map(|table| table.files());
    let columns = files.flat_map(|file| file.columns.clone());
    let mut columns: Vec<String> = columns.map(|column| column.physical).collect();
    columns.sort();
    columns.dedup();
    columns
}

/// Host `a` has both fields, host `b` only the one that is dropped.
fn populate(engine: &Engine) {
    let both_fields = [("f", float(1.0)), ("g", Value::Int(2))];
    let dropped_field = [("f", float(3.0))];
    for hour in 0..40 {
        let points = [
            ("a", hour * HOUR, &both_fields[..]),
            ("b", hour * HOUR + 1, &dropped_field[..]),
        ];
        write(engine, batch("m", &points));
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum DataLocation {
    Memory,
    Files,
    Both,
}

#[test]
fn dropped_field_disappears_at_once_and_frees_its_type() {
    for location in [
        DataLocation::Memory,
        DataLocation::Files,
        DataLocation::Both,
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mut engine = open(directory.path(), |_| {});
        populate(&engine);
        if location != DataLocation::Memory {
            engine.flush().unwrap();
        }
        if location == DataLocation::Both {
            write(&engine, batch("m", &[("a", 7, &[("f", float(5.0))])]));
        }
        engine.drop_fields("db", "m", &["f"]).unwrap();
        for step in ["at once", "flushed", "compacted", "purged", "restarted"] {
            match step {
                "compacted" => engine.compact(None).unwrap(),
                "flushed" | "purged" => engine.flush().unwrap(),
                "restarted" => {
                    drop(engine);
                    engine = open(directory.path(), |_| {});
                }
                _ => {}
            }
            let visible = visible_values(&engine, "m");
            assert_eq!(visible.len(), 40, "{location:?}, {step}");
            assert!(visible.keys().all(|(_, _, field)| field == "g:integer"));
            let listed = [("g".to_string(), FieldType::Integer)];
            assert_eq!(fields(&engine), listed, "{location:?}, {step}");
            assert_eq!(hosts(&engine), ["a"], "{location:?}, {step}");
        }
        assert_eq!(columns_in_files(&engine), ["g"]);
        assert_eq!(engine.status().content_stats.unwrap().tombstones, 0);
        let text = [("f", Value::Text("x".into()))];
        assert_eq!(write(&engine, batch("m", &[("a", 0, &text)])).rows, 1);
        let expected = ("f".to_string(), FieldType::String);
        assert_eq!(fields(&engine)[0], expected);
    }
}

#[test]
fn dropped_field_can_return_with_other_type_before_flush() {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = open(directory.path(), |_| {});
    populate(&engine);
    engine.flush().unwrap();
    for value in [Value::Text("x".into()), Value::Int(4), float(6.0)] {
        engine.drop_fields("db", "m", &["f"]).unwrap();
        let report = write(&engine, batch("m", &[("c", HOUR, &[("f", value.clone())])]));
        assert_eq!((report.rows, report.rejected.total()), (1, 0), "{value:?}");
        // The new write sets the field's type in its shard group, so other types conflict again.
        let conflicting = match value {
            Value::Text(_) => float(1.0),
            _ => Value::Text("y".into()),
        };
        let rejected = write(
            &engine,
            batch("m", &[("c", 2 * HOUR, &[("f", conflicting)])]),
        );
        assert!(rejected.rejected.reason.contains("field type conflict"));
        for step in ["at once", "flushed", "compacted", "restarted"] {
            match step {
                "flushed" => engine.flush().unwrap(),
                "compacted" => engine.compact(None).unwrap(),
                "restarted" => {
                    drop(engine);
                    engine = open(directory.path(), |_| {});
                }
                _ => {}
            }
            let visible = visible_values(&engine, "m");
            let f_values = visible
                .iter()
                .filter(|((_, _, field), _)| field.starts_with('f'));
            let f_values: Vec<&Value> = f_values.map(|(_, value)| value).collect();
            assert_eq!(f_values, [&value], "{step}");
            assert_eq!(fields(&engine).len(), 2, "{step}");
            assert_eq!(hosts(&engine), ["a", "c"], "{value:?}, {step}");
        }
    }
}

#[test]
fn dropping_field_keeps_other_fields_and_measurements() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    populate(&engine);
    write(&engine, batch("n", &[("a", 0, &[("f", float(1.0))])]));
    engine.drop_fields("db", "m", &["f", "unknown"]).unwrap();
    engine.drop_fields("db", "unknown", &["f"]).unwrap();
    assert_eq!(visible_values(&engine, "n").len(), 1);
    assert_eq!(visible_values(&engine, "m").len(), 40);
    // Without any field, the measurement is gone.
    engine.drop_fields("db", "m", &["g"]).unwrap();
    assert_eq!(visible_values(&engine, "m").len(), 0);
    assert!(hosts(&engine).is_empty() && fields(&engine).is_empty());
}

fn version(step: u64) -> Version {
    Version((1_700_000_100_000 + step) << 22)
}

fn write_replicated(engine: &Engine, host: &str, time: i64, fields: &[(&str, Value)], step: u64) {
    let origin = WriteOrigin::Replicated {
        node: 2,
        version: version(step),
    };
    write_from(engine, batch("m", &[(host, time, fields)]), origin).unwrap();
}

#[test]
fn late_replicated_writes_do_not_revive_dropped_field() {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = open_node(directory.path());
    let drop_field = |engine: &Engine| {
        let versioned = AtVersion(engine, version(10));
        versioned.drop_fields("db", "m", &["f"]).unwrap();
    };
    let both_fields = [("f", float(1.0)), ("g", Value::Int(2))];
    write_replicated(&engine, "a", 1, &both_fields, 1);
    drop_field(&engine);
    write_replicated(&engine, "a", 2, &both_fields, 2);
    write_replicated(&engine, "late", 2, &both_fields[..1], 3);
    for step in ["at once", "flushed", "compacted", "restarted"] {
        match step {
            "flushed" => engine.flush().unwrap(),
            "compacted" => engine.compact(None).unwrap(),
            "restarted" => {
                drop(engine);
                engine = open_node(directory.path());
            }
            _ => {}
        }
        assert_eq!(visible_values(&engine, "m").len(), 2, "{step}");
        assert_eq!(fields(&engine).len(), 1, "{step}");
        assert_eq!(hosts(&engine), ["a"], "{step}");
    }
    write_replicated(&engine, "a", 3, &[("f", Value::Text("new".into()))], 11);
    assert_eq!(fields(&engine)[0], ("f".to_string(), FieldType::String));
}

/// A node learns of a field drop late. By then it has accepted a newer write to another field and, in one case, also to
/// the dropped field.
#[test]
fn values_written_after_a_field_was_dropped_are_kept() {
    for writes_again in [false, true] {
        for flushed in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let mut engine = open_node(directory.path());
            write_replicated(&engine, "a", 1, &[("f", float(1.0))], 1);
            write_replicated(&engine, "a", 1, &[("g", float(2.0))], 20);
            if writes_again {
                write_replicated(&engine, "a", 5, &[("f", float(3.0))], 21);
            }
            if flushed {
                engine.flush().unwrap();
            }
            let versioned = AtVersion(&engine, version(10));
            versioned.drop_fields("db", "m", &["f"]).unwrap();
            let expected = 1 + usize::from(writes_again);
            for step in ["at once", "restarted", "compacted"] {
                match step {
                    "restarted" => {
                        drop(engine);
                        engine = open_node(directory.path());
                    }
                    "compacted" => {
                        engine.flush().unwrap();
                        engine.compact(None).unwrap();
                    }
                    _ => {}
                }
                let case = format!("{step}, flushed: {flushed}, again: {writes_again}");
                assert_eq!(visible_values(&engine, "m").len(), expected, "{case}");
                assert_eq!(fields(&engine).len(), expected, "{case}");
            }
        }
    }
}

#[test]
fn cluster_node_takes_both_types_after_an_import_and_any_type_after_a_delete() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path());
    let point = |time, value| batch("m", &[("a", time, &[("f", value)])]);
    let is_stored = |time, value| write(&engine, point(time, value)).rows == 1;
    assert!(is_stored(1, Value::Int(1)));
    write_from(&engine, point(2, float(0.5)), WriteOrigin::Imported).unwrap();

    assert!(is_stored(3, Value::Int(2)));
    assert!(is_stored(4, float(1.5)));
    assert!(!is_stored(5, Value::Text("on".into())));

    delete(&engine, "m", &SeriesPredicate::All, TimeSpan::ALL).unwrap();
    engine.flush().unwrap();
    assert!(is_stored(5, Value::Text("on".into())));
}
