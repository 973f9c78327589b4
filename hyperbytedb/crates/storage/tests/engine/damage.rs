//! Unreadable files prevent neither a start nor operations on other files.

use std::fs;
use std::path::PathBuf;

use storage::{Engine, SeriesPredicate};

use crate::common::{
    batch, delete, files_below, float, of_host, open, seen, seen_between, table, until, write,
};

const DAY: i64 = 86_400_000_000_000;
const ALWAYS: (i64, i64) = (i64::MIN, i64::MAX);

/// The file of a given day.
fn file_of(engine: &Engine, directory: &std::path::Path, day: i64) -> PathBuf {
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables[0].files();
    let file = files.iter().find(|file| file.min_time / DAY == day);
    directory.join("data").join(&file.unwrap().path)
}

#[test]
fn a_damaged_file_stops_no_start_and_can_be_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let fields = [("v", float(1.0))];
    let points = [("a", 1, &fields[..]), ("b", DAY, &fields[..])];
    write(&engine, batch("m", &points));
    engine.flush().unwrap();
    fs::write(file_of(&engine, directory.path(), 0), "damaged").unwrap();
    // It is unknown whether host a has other points.
    delete(&engine, "m", &of_host("a"), (i64::MIN, 1)).unwrap_err();
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(seen_between(&engine, "m", DAY, i64::MAX).len(), 1);
    let _held_up = delete(&engine, "m", &SeriesPredicate::All, (0, DAY - 1));
    let data = directory.path().join("data");
    until("the damaged file is gone", || files_below(&data).len() == 1);
    let series = || engine.with_schema(|schema| schema.series_count("db"));
    until("the series that it held is gone", || series() == 1);
    assert_eq!(seen(&engine, "m").len(), 1);
}

#[test]
fn a_file_that_was_put_back_is_read() {
    let directory = tempfile::tempdir().unwrap();
    // With a cache, its numbers would be returned without reading the file.
    let engine = open(directory.path(), |config| config.page_bytes_max = 0);
    let fields: Vec<_> = (0..5_000_u64)
        .map(|at| [("v", float(at.wrapping_mul(0x9E37_79B9_7F4A_7C15) as f64))])
        .collect();
    let points = fields.iter().zip(0..);
    let points: Vec<_> = points.map(|(own, at)| ("a", at, &own[..])).collect();
    write(&engine, batch("m", &points));
    engine.flush().unwrap();
    let read = || {
        let view = engine.read_view(&table("m"), ALWAYS).unwrap().unwrap();
        view.read_file(&view.files[0], &[0]).map(|rows| rows.len())
    };
    assert_eq!(read().unwrap(), 5_000);
    let file = file_of(&engine, directory.path(), 0);
    let whole = fs::read(&file).unwrap();
    let mut damaged = whole.clone();
    damaged[4..whole.len() / 2].fill(0xFF);
    fs::write(&file, damaged).unwrap();
    assert_eq!(engine.damaged_files(), None, "not detected before a read");
    read().unwrap_err();
    let (files, first) = engine.damaged_files().unwrap();
    assert!(
        files == 1 && first.contains(file.to_str().unwrap()),
        "{first}"
    );
    // As copying programs do it: the copy is written under another name, then renamed.
    let copy = directory.path().join("copy");
    fs::write(&copy, whole).unwrap();
    fs::rename(copy, file).unwrap();
    assert_eq!(engine.damaged_files(), None);
    assert_eq!(read().unwrap(), 5_000);
}

#[test]
fn a_start_tells_of_files_that_are_gone_or_cut_off() {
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
    let [gone, cut] = [0, 1].map(|day| file_of(&engine, directory.path(), day));
    drop(engine);
    fs::remove_file(gone).unwrap();
    fs::File::options()
        .write(true)
        .open(cut)
        .unwrap()
        .set_len(10)
        .unwrap();
    let engine = open(directory.path(), |_| {});
    assert_eq!(engine.damaged_files().map(|(files, _)| files), Some(2));
    assert_eq!(seen_between(&engine, "m", 2 * DAY, i64::MAX).len(), 1);
}
