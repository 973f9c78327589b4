//! Tests the duration of drops.

use std::time::{Duration, Instant};

use points::Batch;

use crate::changes::Changes;
use crate::common::{batch, files_below, float, open, table, until, write};

const DAY: i64 = 86_400_000_000_000;

/// The drop waits neither for the removal of files nor for their readers.
#[test]
#[ignore = "benchmark: creates 10,000 files"]
fn ten_thousand_files_are_dropped_at_once_and_a_reader_ends_rightly() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.compaction.enabled = false);
    for day in 0..100 {
        let point = |number: i64| {
            let fields = [("v", float(day as f64))];
            batch(&format!("m{number}"), &[("a", day * DAY + number, &fields)]).tables
        };
        let tables = (0..100).flat_map(point).collect();
        write(&engine, Batch { tables });
        engine.flush().unwrap();
    }
    let data = directory.path().join("data");
    let files = files_below(&data).len();
    assert!(files >= 10_000, "{files} files");
    let view = engine
        .read_view(&table("m7"), (i64::MIN, i64::MAX))
        .unwrap()
        .unwrap();
    let began = Instant::now();
    engine.drop_database("db").unwrap();
    let took = began.elapsed();
    eprintln!("{files} files dropped in {took:?}");
    assert!(took < Duration::from_millis(100), "{took:?}");
    let rows: usize = view
        .files
        .iter()
        .map(|file| view.read_file(file, &[0]).unwrap().len())
        .sum();
    assert_eq!(rows, 100);
    drop(view);
    until("the files are gone", || files_below(&data).is_empty());
}
