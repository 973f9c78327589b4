//! Tests that drops are fast.

use std::time::{Duration, Instant};

use points::Batch;
use storage::TimeSpan;
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{batch, float, list_files_recursively, open, table, write};

const DAY: i64 = 86_400_000_000_000;

/// The drop waits neither for the removal of files nor for their readers.
#[test]
#[ignore = "benchmark: creates 10,000 files"]
fn dropping_10000_files_is_fast_and_does_not_disturb_a_reader() {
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
    let files = list_files_recursively(&data).len();
    assert!(files >= 10_000, "{files} files");
    let view = engine
        .read_view(&table("m7"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    let start = Instant::now();
    engine.drop_database("db").unwrap();
    let elapsed = start.elapsed();
    eprintln!("{files} files dropped in {elapsed:?}");
    assert!(elapsed < Duration::from_millis(100), "{elapsed:?}");
    let rows: usize = view
        .files
        .iter()
        .map(|file| view.read_file(file, &[0]).unwrap().len())
        .sum();
    assert_eq!(rows, 100);
    drop(view);
    wait::until_true("the files are gone", || {
        list_files_recursively(&data).is_empty()
    });
}
