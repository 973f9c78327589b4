//! Measurements whose lines each carry one of many fields.

use points::{DecodeOptions, decode};
use storage::{Engine, TimeSpan};
use test_support::random::{SeededRng, seed};

use crate::common::{Value, VisibleValues, collect_values, float, open, table, write};

const FIELD_COUNT: usize = 300;

/// Lines in which some points repeat, and the values that they leave.
fn sparse_lines(rng: &mut SeededRng, count: usize, expected: &mut VisibleValues) -> String {
    let mut lines = String::new();
    for _ in 0..count {
        let host = ["a", "b"][rng.below(2)];
        let time = rng.below(3_000) as i64;
        let field = rng.below(FIELD_COUNT);
        let number = rng.below(1_000) as i64;
        let (text, kind, value) = match field % 3 {
            0 => (format!("{number}i"), "integer", Value::Int(number)),
            1 => (format!("{number}.5"), "float", float(number as f64 + 0.5)),
            _ => (
                format!("\"t{number}\""),
                "string",
                Value::Text(format!("t{number}")),
            ),
        };

        lines += &format!("m,host={host} f{field}={text} {time}\n");
        expected.insert((host.into(), time, format!("f{field}:{kind}")), value);
    }
    lines
}

fn merged_values(engine: &Engine) -> VisibleValues {
    let view = engine
        .read_view(&table("m"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    let columns: Vec<u32> = (0..view.columns.len() as u32).collect();
    let rows = view.merge_slice(TimeSpan::ALL, &columns).unwrap();

    let mut values = VisibleValues::new();
    collect_values(&view, &rows, |_| true, &mut values);
    values
}

#[test]
fn write_of_sparse_rows_is_one_run_that_takes_the_memory_of_its_values() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let lines = sparse_lines(
        &mut SeededRng::new(seed()),
        5_000,
        &mut VisibleValues::new(),
    );

    write(
        &engine,
        decode(lines.as_bytes(), &DecodeOptions::default()).batch,
    );

    let view = engine
        .read_view(&table("m"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    assert_eq!(view.runs.len(), 1);
    // An entry for each row in each column would take fifty times the size of the lines.
    let bytes = view.runs[0].bytes;
    assert!(bytes < 3 * lines.len(), "{bytes} bytes for {}", lines.len());
}

#[test]
fn sparse_rows_keep_their_latest_values_through_flushes_compaction_and_restart() {
    for keep_versions in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let reopen = || {
            open(directory.path(), |config| {
                config.layout.keep_versions = keep_versions;
                config.flush_rows = 500;
            })
        };
        let mut rng = SeededRng::new(seed());
        let mut expected = VisibleValues::new();

        let engine = reopen();
        for round in 0..12 {
            let lines = sparse_lines(&mut rng, 300, &mut expected);
            write(
                &engine,
                decode(lines.as_bytes(), &DecodeOptions::default()).batch,
            );
            if [0, 2].contains(&round) {
                engine.flush().unwrap();
            }
        }
        assert_eq!(merged_values(&engine), expected);
        drop(engine);

        let engine = reopen();
        engine.flush().unwrap();
        engine.compact(None).unwrap();
        assert_eq!(merged_values(&engine), expected);
    }
}
