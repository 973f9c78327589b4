//! Unreadable files prevent neither a start nor operations on other files.

use std::fs;
use std::path::PathBuf;

use storage::{Engine, SeriesPredicate, TimeSpan};

use crate::common::{
    batch, delete, float, host_predicate, list_files_recursively, open, table, visible_values,
    visible_values_between, wait_until, write,
};

const DAY: i64 = 86_400_000_000_000;

/// The file of a given day.
fn file_for_day(engine: &Engine, directory: &std::path::Path, day: i64) -> PathBuf {
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables[0].files();
    let file = files.iter().find(|file| file.min_time / DAY == day);
    directory.join("data").join(&file.unwrap().path)
}

#[test]
fn corrupt_file_does_not_prevent_startup_and_can_be_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let fields = [("v", float(1.0))];
    let points = [("a", 1, &fields[..]), ("b", DAY, &fields[..])];
    write(&engine, batch("m", &points));
    engine.flush().unwrap();
    fs::write(file_for_day(&engine, directory.path(), 0), "damaged").unwrap();
    // The delete reports an error: its index cleanup cannot read the file to see whether host a has other points.
    delete(
        &engine,
        "m",
        &host_predicate("a"),
        TimeSpan::new(i64::MIN, 1),
    )
    .unwrap_err();
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(visible_values_between(&engine, "m", DAY, i64::MAX).len(), 1);
    let _result = delete(
        &engine,
        "m",
        &SeriesPredicate::All,
        TimeSpan::new(0, DAY - 1),
    );
    let data = directory.path().join("data");
    wait_until("the corrupt file is gone", || {
        list_files_recursively(&data).len() == 1
    });
    let series_count = || engine.with_schema(|schema| schema.series_count("db"));
    wait_until("the series that it held is gone", || series_count() == 1);
    assert_eq!(visible_values(&engine, "m").len(), 1);
}

#[test]
fn restored_file_is_readable_again() {
    let directory = tempfile::tempdir().unwrap();
    // With a page cache, the values would be returned without reading the file.
    let engine = open(directory.path(), |config| config.page_cache_bytes = 0);
    let fields: Vec<_> = (0..5_000_u64)
        .map(|index| [("v", float(index.wrapping_mul(0x9E37_79B9_7F4A_7C15) as f64))])
        .collect();
    let points = fields.iter().zip(0..);
    let points: Vec<_> = points
        .map(|(values, index)| ("a", index, &values[..]))
        .collect();
    write(&engine, batch("m", &points));
    engine.flush().unwrap();
    let read = || {
        let view = engine
            .read_view(&table("m"), TimeSpan::ALL)
            .unwrap()
            .unwrap();
        view.read_file(&view.files[0], &[0]).map(|rows| rows.len())
    };
    assert_eq!(read().unwrap(), 5_000);
    let file = file_for_day(&engine, directory.path(), 0);
    let intact = fs::read(&file).unwrap();
    let mut corrupt = intact.clone();
    corrupt[4..intact.len() / 2].fill(0xFF);
    fs::write(&file, corrupt).unwrap();
    assert_eq!(engine.corrupt_files(), None, "not detected before a read");
    read().unwrap_err();
    let (file_count, first_error) = engine.corrupt_files().unwrap();
    assert!(
        file_count == 1 && first_error.contains(file.to_str().unwrap()),
        "{first_error}"
    );
    // Restores the file as copy tools do: writes it under another name, then renames it.
    let copy = directory.path().join("copy");
    fs::write(&copy, intact).unwrap();
    fs::rename(copy, file).unwrap();
    assert_eq!(engine.corrupt_files(), None);
    assert_eq!(read().unwrap(), 5_000);
}

#[test]
fn missing_and_truncated_files_are_reported_at_startup() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let fields = [("v", float(1.0))];
    write(
        &engine,
        batch(
            "m",
            &[
                ("a", 1, &fields),
                ("a", DAY, &fields),
                ("a", 2 * DAY, &fields),
            ],
        ),
    );
    engine.flush().unwrap();
    let [missing, truncated] = [0, 1].map(|day| file_for_day(&engine, directory.path(), day));
    drop(engine);
    fs::remove_file(missing).unwrap();
    fs::File::options()
        .write(true)
        .open(truncated)
        .unwrap()
        .set_len(10)
        .unwrap();
    let engine = open(directory.path(), |_| {});
    assert_eq!(engine.corrupt_files().map(|(files, _)| files), Some(2));
    assert_eq!(
        visible_values_between(&engine, "m", 2 * DAY, i64::MAX).len(),
        1
    );
}
