//! Unreadable files prevent neither a start nor operations on other files.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use storage::{Engine, SeriesPredicate, StorageError, TimeSpan};
use test_support::random::{SeededRng, seed_or};
use test_support::wait;

use crate::common::{
    batch, delete, float, host_predicate, list_files_recursively, open, table, visible_values,
    visible_values_between, write,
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
    // The delete succeeds, although its index cleanup cannot read the file to see whether host a has other points.
    delete(
        &engine,
        "m",
        &host_predicate("a"),
        TimeSpan::new(i64::MIN, 1),
    )
    .unwrap();
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(visible_values_between(&engine, "m", DAY, i64::MAX).len(), 1);
    delete(
        &engine,
        "m",
        &SeriesPredicate::All,
        TimeSpan::new(0, DAY - 1),
    )
    .unwrap();
    let data = directory.path().join("data");
    wait::until_true("the corrupt file is gone", || {
        list_files_recursively(&data).len() == 1
    });
    let series_count = || engine.with_schema(|schema| schema.series_count("db"));
    wait::until_true("the series that it held is gone", || series_count() == 1);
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
    for time in [1, DAY, 2 * DAY] {
        write(&engine, batch("m", &[("a", time, &fields)]));
        engine.flush().unwrap();
    }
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

/// Writes one file with `count` random values in each of three series.
fn write_random_file(engine: &Engine, rng: &mut SeededRng, count: i64) {
    let values = (0..3 * count).map(|_| [("v", float(rng.next_u64() as f64))]);
    let values: Vec<_> = values.collect();
    let points = values.iter().zip(0..);
    let points: Vec<_> = points
        .map(|(values, index)| (["a", "b", "c"][index as usize % 3], index, &values[..]))
        .collect();
    write(engine, batch("m", &points));
    engine.flush().unwrap();
}

/// The series, times and values of the only file.
fn read_file(engine: &Engine) -> Result<String, StorageError> {
    let view = engine.read_view(&table("m"), TimeSpan::ALL)?.unwrap();
    let rows = view.read_file(&view.files[0], &[0])?;
    let series: Vec<_> = rows.by_series().collect();
    let values = rows.columns[0].values.to_array().to_data();
    let checksum = crc32c::crc32c(&values.buffers()[0]);
    let times = rows
        .times
        .iter()
        .fold(0_i64, |hash, time| hash.wrapping_mul(31) ^ time);
    Ok(format!("{series:?} {times} {checksum}"))
}

fn flip_bit(path: &std::path::Path, bit: u64) {
    let file = fs::File::options()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, bit / 8).unwrap();
    file.write_all_at(&[byte[0] ^ (1 << (bit % 8))], bit / 8)
        .unwrap();
}

#[test]
fn flipped_bits_give_the_written_values_or_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let open = || open(directory.path(), |config| config.page_cache_bytes = 0);
    let mut rng = SeededRng::new(seed_or(1));
    let mut engine = open();
    write_random_file(&engine, &mut rng, 2_000);
    let expected = read_file(&engine).unwrap();
    let path = file_for_day(&engine, directory.path(), 0);
    let bits = 8 * fs::metadata(&path).unwrap().len();
    let mut errors = 0;
    for trial in 0..1_000 {
        // The footer is at the end, where uniform positions would seldom hit it.
        let range = [bits, bits, 8 * 2_000][trial % 3];
        let bit = bits - 1 - rng.below_u64(range);
        flip_bit(&path, bit);
        // After a start, no part of the file has been verified yet.
        if trial % 50 == 0 {
            drop(engine);
            engine = open();
        }
        match read_file(&engine) {
            Ok(actual) => assert_eq!(actual, expected, "bit {bit}"),
            Err(error) => {
                assert!(
                    matches!(error, StorageError::CorruptFile { .. }),
                    "bit {bit}: {error}"
                );
                errors += 1;
            }
        }
        flip_bit(&path, bit);
    }
    assert!(errors > 500, "{errors}");
    assert_eq!(read_file(&engine).unwrap(), expected);
}

#[test]
fn corruption_survives_restarts_and_clears_only_when_the_file_is_intact() {
    let find_by_query = |engine: &Engine| read_file(engine).map(drop);
    let find_by_backup = |engine: &Engine| {
        let backup = engine.backup(None)?;
        backup
            .fetch_file(&backup.manifest.tables[0].files[0].path)
            .map(drop)
    };
    for find in [find_by_query, find_by_backup] {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(directory.path(), |_| {});
        write_random_file(&engine, &mut SeededRng::new(1), 100);
        let path = file_for_day(&engine, directory.path(), 0);
        flip_bit(&path, 5_000);
        find(&engine).unwrap_err();
        drop(engine);
        let engine = open(directory.path(), |_| {});
        let (count, error) = engine.corrupt_files().unwrap();
        assert!(
            count == 1 && error.contains(path.to_str().unwrap()),
            "{error}"
        );
        // A copy that is corrupt too changes nothing.
        let copy = directory.path().join("copy");
        fs::copy(&path, &copy).unwrap();
        fs::rename(&copy, &path).unwrap();
        assert!(engine.corrupt_files().is_some());
        assert_eq!(
            engine.evict_local_files(0, &|_| true, &|_| true).unwrap(),
            fs::metadata(&path).unwrap().len()
        );
        // A repair in place keeps the inode, and some tools keep the modification time.
        let modified = fs::metadata(&path).unwrap().modified().unwrap();
        flip_bit(&path, 5_000);
        wait::until_true("the file counts as intact", || {
            fs::File::open(&path)
                .unwrap()
                .set_modified(modified)
                .unwrap();
            engine.corrupt_files().is_none()
        });
        find(&engine).unwrap();
        drop(engine);
        assert_eq!(open(directory.path(), |_| {}).corrupt_files(), None);
    }
}
