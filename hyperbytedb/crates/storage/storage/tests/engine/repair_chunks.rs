//! Rows of any shape reach another node unchanged, in chunks of bounded size.

use std::collections::HashSet;

use bytes::Bytes;
use storage::{Engine, ReplicationConfig, TimeSpan};
use test_support::random::{SeededRng, seed};

use crate::anti_entropy::{digest_cells, open_node};
use crate::common::{
    Value, batch, block_on, delete, host_predicate, open, table, visible_values, write,
};

/// The limit for a small table, of which eight are fetched at once.
const CHUNK_BYTES: usize = 32 << 10;

/// Fills a node with `load`, and copies its rows to another. Returns the size and the number of rows of each chunk.
fn copy_rows(load: impl FnOnce(&Engine)) -> Vec<(usize, usize)> {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let source = open(directories[0].path(), |config| {
        config.replication = Some(ReplicationConfig::default());
        config.layout.keep_versions = true;
        config.flush_rows = 10_000;
        config.repair_chunk_bytes = 8 * CHUNK_BYTES;
    });
    load(&source);
    source.flush().unwrap();

    let copy = open_node(directories[1].path(), 2);
    let mut chunks = Vec::new();
    let mut store = |entry: Bytes| {
        let bytes = entry.len();
        let rows = block_on(copy.write_repair_rows(vec![entry])).unwrap();
        chunks.push((bytes, rows));
        true
    };
    source
        .visit_rows(&table("m"), (0, 0), &HashSet::new(), &mut store)
        .unwrap();
    copy.flush().unwrap();

    assert_eq!(visible_values(&copy, "m"), visible_values(&source, "m"));
    assert_eq!(digest_cells(&copy, 1), digest_cells(&source, 1));
    chunks
}

fn write_value(
    engine: &Engine,
    host: &str,
    times: impl Iterator<Item = i64>,
    field: (&str, Value),
) {
    let fields = [field];
    let points: Vec<_> = times.map(|time| (host, time, &fields[..])).collect();
    write(engine, batch("m", &points));
}

fn text(length: usize) -> Value {
    Value::Text("x".repeat(length))
}

#[test]
fn bursts_of_long_texts_and_long_keys_stay_within_the_limit() {
    let mut rng = SeededRng::new(seed());
    let chunks = copy_rows(|engine| {
        write_value(engine, "a", 0..1_000, ("body", text(2)));
        for number in 0..60 {
            let host = ["a", "b", "deleted"][rng.below(3)];
            let time = rng.below(50) as i64;
            let field = ["body", "title"][rng.below(2)];
            write_value(
                engine,
                host,
                time..time + 3,
                (field, text(rng.below(9_000))),
            );
            write_value(
                engine,
                &format!("{number:x<3000}"),
                0..1,
                ("v", Value::Int(number)),
            );
            if rng.below(20) == 0 {
                engine.flush().unwrap();
            }
        }

        engine.flush().unwrap();
        delete(engine, "m", &host_predicate("deleted"), TimeSpan::ALL).unwrap();
    });

    // An entry also has a header and names.
    let max_bytes = CHUNK_BYTES + 256;
    assert!(
        chunks.iter().all(|(bytes, _)| *bytes <= max_bytes),
        "{chunks:?}"
    );
}

#[test]
fn sparse_rows_count_with_the_size_of_their_dense_columns() {
    const FIELDS: usize = 50;
    let chunks = copy_rows(|engine| {
        for field in 0..FIELDS as i64 {
            let times = (field..1_000).step_by(FIELDS);
            write_value(
                engine,
                "a",
                times,
                (&format!("f{field}"), Value::Int(field)),
            );
        }
    });

    let max_rows = CHUNK_BYTES / (FIELDS * size_of::<i64>());
    assert!(
        chunks.iter().all(|(_, rows)| *rows <= max_rows),
        "{chunks:?}"
    );
    assert!(chunks.len() <= 3 * 1_000 / max_rows, "{chunks:?}");
}

#[test]
fn row_beyond_the_limit_is_sent_alone() {
    let chunks =
        copy_rows(|engine| write_value(engine, "a", 0..3, ("body", text(2 * CHUNK_BYTES))));
    assert_eq!(chunks.len(), 3);
}

#[test]
fn table_with_many_values_has_the_whole_limit_to_itself() {
    let names: Vec<String> = (0..40).map(|field| format!("f{field}")).collect();
    let fields: Vec<_> = names
        .iter()
        .map(|name| (name.as_str(), Value::Int(1)))
        .collect();
    let points: Vec<_> = (0..1_000).map(|time| ("a", time, &fields[..])).collect();

    let chunks = copy_rows(|engine| {
        write(engine, batch("m", &points));
    });

    assert_eq!(chunks.len(), 2, "{chunks:?}");
}
