//! More text than is merged at once. A lowered bound stands for the 2 GiB that fit into one column.

use std::fs::File;
use std::path::Path;

use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use points::{Strings, Values};
use storage::{Engine, StorageError, TimeSpan, WriteOrigin};
use test_support::random::{SeededRng, seeds};

use crate::common::{Value, VisibleValues, batch, open, table, visible_values, write, write_from};

const DAY: i64 = 86_400_000_000_000;
const MAX_TEXT_BYTES: usize = 8_000;

/// Overwrites some points, too.
fn write_texts(engine: &Engine, rng: &mut SeededRng, days: usize, model: &mut VisibleValues) {
    for number in 0..250 {
        let host = ["a", "a", "a", "b", "c"][rng.below(5)];
        let time = rng.below(days) as i64 * DAY - 1 - rng.below(400) as i64;
        let field = if rng.below(12) == 0 { "rare" } else { "text" };
        let text = Value::Text(format!("{number:0300}"));

        write(
            engine,
            batch("m", &[(host, time, &[(field, text.clone())])]),
        );
        model.insert((host.into(), time, format!("{field}:string")), text);
    }
}

/// A column of a row group is one array while it is written.
fn assert_row_groups_are_bounded(engine: &Engine, directory: &Path) {
    let view = engine
        .read_view(&table("m"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    for file in &view.files {
        let file = File::open(directory.join("data").join(&file.path)).unwrap();
        let reader = ParquetRecordBatchReaderBuilder::try_new(file).unwrap();
        let largest = reader
            .metadata()
            .row_groups()
            .iter()
            .flat_map(|group| group.columns())
            .filter_map(|column| column.unencoded_byte_array_data_bytes())
            .max()
            .unwrap();
        assert!(largest as usize <= 2 * MAX_TEXT_BYTES, "{largest} bytes");
    }
}

#[test]
fn texts_beyond_the_bound_are_merged_flushed_and_compacted_in_pieces() {
    for seed in seeds(3) {
        eprintln!("TEST_SEED={seed}");
        let mut rng = SeededRng::new(seed);
        let days = [1, 2, 40][seed as usize % 3];
        let directory = tempfile::tempdir().unwrap();
        let start = || {
            open(directory.path(), |config| {
                config.flush_rows = 200;
                config.merge_text_bytes_max = MAX_TEXT_BYTES;
            })
        };

        let mut model = VisibleValues::new();
        for _ in 0..2 {
            write_texts(&start(), &mut rng, days, &mut model);
            // A replay has finished its merges when it returns.
            let engine = start();
            let view = engine
                .read_view(&table("m"), TimeSpan::ALL)
                .unwrap()
                .unwrap();
            assert!(view.runs.iter().all(|run| run.bytes <= 2 * MAX_TEXT_BYTES));

            engine.flush().unwrap();
            assert_eq!(visible_values(&engine, "m"), model);
            assert_row_groups_are_bounded(&engine, directory.path());
        }

        let engine = start();
        engine.compact(None).unwrap();
        assert_eq!(visible_values(&engine, "m"), model);
        assert_row_groups_are_bounded(&engine, directory.path());
    }
}

#[test]
fn write_of_a_text_that_is_not_utf_8_fails() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let mut points = batch("m", &[("a", 1, &[("text", Value::Text("x".into()))])]);
    points.tables[0].fields[0].values = Values::String(Strings {
        offsets: vec![0, 1],
        data: vec![0xFF],
    });

    let error = write_from(&engine, points, WriteOrigin::Local).unwrap_err();
    assert!(
        matches!(error, StorageError::UnbuildableColumn(_)),
        "{error}"
    );
    assert_eq!(engine.positions().visible, 0);
}
