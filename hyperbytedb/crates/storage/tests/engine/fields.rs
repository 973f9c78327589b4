//! Dropped fields: all values disappear at once, the type is free, and nothing that arrives late brings them back.

use std::path::Path;

use points::FieldType;
use storage::{Engine, FeedConfig, FileLayout, Origin, Version};

use crate::changes::{Changes, Ordered};
use crate::common::{Value, batch, float, open, seen, table, write, write_from};

const HOUR: i64 = 3_600_000_000_000;

/// A node of a cluster, whose files keep the versions of values.
fn open_node(directory: &Path) -> Engine {
    open(directory, |config| {
        config.feed = Some(FeedConfig::default());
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
        table.with_series(|all| {
            let ids = all.ids();
            ids.map(|id| all.tags(id).0[0].1.clone())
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
fn filled(engine: &Engine) {
    let both = [("f", float(1.0)), ("g", Value::Int(2))];
    let only = [("f", float(3.0))];
    for hour in 0..40 {
        let points = [
            ("a", hour * HOUR, &both[..]),
            ("b", hour * HOUR + 1, &only[..]),
        ];
        write(engine, batch("m", &points));
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Place {
    Memory,
    Files,
    Both,
}

#[test]
fn a_dropped_field_is_gone_at_once_and_its_type_is_free() {
    for place in [Place::Memory, Place::Files, Place::Both] {
        let directory = tempfile::tempdir().unwrap();
        let mut engine = open(directory.path(), |_| {});
        filled(&engine);
        if place != Place::Memory {
            engine.flush().unwrap();
        }
        if place == Place::Both {
            write(&engine, batch("m", &[("a", 7, &[("f", float(5.0))])]));
        }
        engine.drop_fields("db", "m", &["f"]).unwrap();
        for step in ["at once", "flushed", "merged", "forgotten", "restarted"] {
            match step {
                "merged" => engine.compact(None).unwrap(),
                "flushed" | "forgotten" => engine.flush().unwrap(),
                "restarted" => {
                    drop(engine);
                    engine = open(directory.path(), |_| {});
                }
                _ => {}
            }
            let found = seen(&engine, "m");
            assert_eq!(found.len(), 40, "{place:?}, {step}");
            assert!(found.keys().all(|(_, _, field)| field == "g:integer"));
            let listed = [("g".to_string(), FieldType::Integer)];
            assert_eq!(fields(&engine), listed, "{place:?}, {step}");
            assert_eq!(hosts(&engine), ["a"], "{place:?}, {step}");
        }
        assert_eq!(columns_in_files(&engine), ["g"]);
        assert_eq!(engine.status().contents.unwrap().tombstones, 0);
        let text = [("f", Value::Text("x".into()))];
        assert_eq!(write(&engine, batch("m", &[("a", 0, &text)])).rows, 1);
        let read_as = ("f".to_string(), FieldType::String);
        assert_eq!(fields(&engine)[0], read_as);
    }
}

#[test]
fn a_dropped_field_can_come_back_with_another_type_before_any_file_is_written() {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = open(directory.path(), |_| {});
    filled(&engine);
    engine.flush().unwrap();
    for value in [Value::Text("x".into()), Value::Int(4), float(6.0)] {
        engine.drop_fields("db", "m", &["f"]).unwrap();
        let written = write(&engine, batch("m", &[("c", HOUR, &[("f", value.clone())])]));
        assert_eq!((written.rows, written.dropped.all()), (1, 0), "{value:?}");
        // The same shard group has one type again.
        let other = match value {
            Value::Text(_) => float(1.0),
            _ => Value::Text("y".into()),
        };
        let refused = write(&engine, batch("m", &[("c", 2 * HOUR, &[("f", other)])]));
        assert!(refused.dropped.reason.contains("field type conflict"));
        for step in ["at once", "flushed", "merged", "restarted"] {
            match step {
                "flushed" => engine.flush().unwrap(),
                "merged" => engine.compact(None).unwrap(),
                "restarted" => {
                    drop(engine);
                    engine = open(directory.path(), |_| {});
                }
                _ => {}
            }
            let found = seen(&engine, "m");
            let of_f = found
                .iter()
                .filter(|((_, _, field), _)| field.starts_with('f'));
            let of_f: Vec<&Value> = of_f.map(|(_, value)| value).collect();
            assert_eq!(of_f, [&value], "{step}");
            assert_eq!(fields(&engine).len(), 2, "{step}");
            assert_eq!(hosts(&engine), ["a", "c"], "{value:?}, {step}");
        }
    }
}

#[test]
fn other_measurements_and_fields_stay() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    filled(&engine);
    write(&engine, batch("n", &[("a", 0, &[("f", float(1.0))])]));
    engine.drop_fields("db", "m", &["f", "unknown"]).unwrap();
    engine.drop_fields("db", "unknown", &["f"]).unwrap();
    assert_eq!(seen(&engine, "n").len(), 1);
    assert_eq!(seen(&engine, "m").len(), 40);
    // Without any field, the measurement is gone.
    engine.drop_fields("db", "m", &["g"]).unwrap();
    assert_eq!(seen(&engine, "m").len(), 0);
    assert!(hosts(&engine).is_empty() && fields(&engine).is_empty());
}

fn version(step: u64) -> Version {
    Version((1_700_000_100_000 + step) << 22)
}

fn foreign(engine: &Engine, host: &str, time: i64, fields: &[(&str, Value)], step: u64) {
    let origin = Origin::Replicated {
        node: 2,
        version: version(step),
    };
    write_from(engine, batch("m", &[(host, time, fields)]), origin).unwrap();
}

#[test]
fn late_writes_of_other_nodes_do_not_bring_a_dropped_field_back() {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = open_node(directory.path());
    let drop_field = |engine: &Engine| {
        let ordered = Ordered(engine, version(10));
        ordered.drop_fields("db", "m", &["f"]).unwrap();
    };
    let both = [("f", float(1.0)), ("g", Value::Int(2))];
    foreign(&engine, "a", 1, &both, 1);
    drop_field(&engine);
    foreign(&engine, "a", 2, &both, 2);
    foreign(&engine, "late", 2, &both[..1], 3);
    for step in ["at once", "flushed", "merged", "restarted"] {
        match step {
            "flushed" => engine.flush().unwrap(),
            "merged" => engine.compact(None).unwrap(),
            "restarted" => {
                drop(engine);
                engine = open_node(directory.path());
            }
            _ => {}
        }
        assert_eq!(seen(&engine, "m").len(), 2, "{step}");
        assert_eq!(fields(&engine).len(), 1, "{step}");
        assert_eq!(hosts(&engine), ["a"], "{step}");
    }
    foreign(&engine, "a", 3, &[("f", Value::Text("new".into()))], 11);
    assert_eq!(fields(&engine)[0], ("f".to_string(), FieldType::String));
}

/// An unreachable node has written to the field after the others dropped it, or only to another field.
#[test]
fn values_that_are_later_than_the_drop_stay_when_it_arrives() {
    for writes_again in [false, true] {
        for flushed in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let mut engine = open_node(directory.path());
            foreign(&engine, "a", 1, &[("f", float(1.0))], 1);
            foreign(&engine, "a", 1, &[("g", float(2.0))], 20);
            if writes_again {
                foreign(&engine, "a", 5, &[("f", float(3.0))], 21);
            }
            if flushed {
                engine.flush().unwrap();
            }
            let ordered = Ordered(&engine, version(10));
            ordered.drop_fields("db", "m", &["f"]).unwrap();
            let expected = 1 + usize::from(writes_again);
            for step in ["at once", "restarted", "merged"] {
                match step {
                    "restarted" => {
                        drop(engine);
                        engine = open_node(directory.path());
                    }
                    "merged" => {
                        engine.flush().unwrap();
                        engine.compact(None).unwrap();
                    }
                    _ => {}
                }
                let case = format!("{step}, flushed: {flushed}, again: {writes_again}");
                assert_eq!(seen(&engine, "m").len(), expected, "{case}");
                assert_eq!(fields(&engine).len(), expected, "{case}");
            }
        }
    }
}
