//! A data file of a single node is short or corrupt, and the WAL or the files that it has replaced may have its points.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use points::Batch;
use storage::backup::recover;
use storage::{Engine, EngineConfig, SeriesPredicate, StorageError, TimeSpan};
use tempfile::TempDir;
use test_support::random::SeededRng;
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, delete, list_files_recursively, table, visible_values, write};

/// A node with the database `db`, which compacts only on request.
pub struct Home {
    directory: TempDir,
}

impl Home {
    pub fn new() -> (Self, Engine) {
        let home = Self {
            directory: tempfile::tempdir().unwrap(),
        };
        let engine = home.start();
        engine.create_database("db", None).unwrap();
        (home, engine)
    }

    pub fn config(&self) -> EngineConfig {
        let mut config = EngineConfig::in_directory(self.directory.path());
        config.compaction.enabled = false;
        config
    }

    pub fn start(&self) -> Engine {
        Engine::open(self.config()).unwrap()
    }

    /// Like [`Home::start`], but without the entries of the WAL, as after a clean stop.
    pub fn start_with_empty_wal(&self) -> Engine {
        fs::remove_dir_all(self.config().wal_dir).unwrap();
        self.start()
    }

    pub fn files(&self, measurement: &str) -> Vec<PathBuf> {
        let directory = self.config().data_dir.join("db/autogen").join(measurement);
        list_files_recursively(&directory).into_iter().collect()
    }

    /// Leaves one file of `m`.
    pub fn compact(&self, engine: &Engine) -> PathBuf {
        engine.compact(None).unwrap();
        wait::until_true("the replaced files are gone", || self.files("m").len() == 1);
        self.files("m").remove(0)
    }

    #[track_caller]
    fn assert_rebuild_is_refused(&self, engine: Engine) {
        assert_eq!(engine.recovery_advice(), None);
        let (_, error) = engine.corrupt_files().unwrap();
        assert!(error.contains("`hyperbytedb repair`"), "{error}");
        drop(engine);

        let files = self.files("m");
        let error = recover(&self.config()).unwrap_err();
        assert!(
            matches!(error, StorageError::CorruptFilesNeedRepair { files: 1 }),
            "{error}"
        );
        assert_eq!(self.files("m"), files);
    }

    /// Returns the number of values of `m` afterwards.
    #[track_caller]
    fn follow_advice_to_rebuild(&self, engine: Engine, damaged: &Path) -> usize {
        let advice = engine.recovery_advice().unwrap();
        assert!(advice.contains("recover --from files"), "{advice}");
        drop(engine);

        let content = fs::read(damaged).unwrap();
        recover(&self.config()).unwrap();
        let renamed = damaged.with_extension("parquet.unreadable");
        assert_eq!(fs::read(renamed).unwrap(), content);

        let engine = self.start();
        assert_eq!(engine.corrupt_files(), None);
        visible_values(&engine, "m").len()
    }
}

pub fn flush_field(engine: &Engine, measurement: &str, field: &str, times: Range<i64>) {
    let fields = [(field, Value::Int(1))];
    let points: Vec<_> = times.map(|time| ("a", time, &fields[..])).collect();
    write(engine, batch(measurement, &points));
    engine.flush().unwrap();
}

pub fn flush(engine: &Engine, times: Range<i64>) {
    flush_field(engine, "m", "v", times);
}

/// Writes one file for each of the measurements `other0`, `other1` and so on.
pub fn flush_other_files(engine: &Engine, count: usize) {
    let points = [("a", 0, &[("v", Value::Int(1))][..])];
    let tables = (0..count)
        .flat_map(|index| batch(&format!("other{index}"), &points).tables)
        .collect();
    write(engine, Batch { tables });
    engine.flush().unwrap();
}

/// Changes a byte, and keeps the length.
pub fn corrupt(path: &Path) {
    let mut content = fs::read(path).unwrap();
    content[20] ^= 1;
    fs::write(path, content).unwrap();
}

/// Makes the node record that the only file of `m` is corrupt.
fn find_corruption(engine: &Engine) {
    let backup = engine.backup(None).unwrap();
    backup
        .verify(&backup.manifest.tables[0].files[0])
        .unwrap_err();
}

#[test]
fn emptied_file_gets_its_points_back_from_the_wal_after_further_starts_and_flushes() {
    let (home, engine) = Home::new();
    flush(&engine, 0..10);
    drop(engine);
    let path = home.files("m").remove(0);
    fs::write(&path, "").unwrap();

    flush(&home.start(), 10..12);

    assert_eq!(home.follow_advice_to_rebuild(home.start(), &path), 12);
}

#[test]
fn wal_covers_a_file_of_which_rows_were_deleted_before_and_after_its_flush_and_revives_neither() {
    let (home, engine) = Home::new();
    let remove = |time| {
        delete(
            &engine,
            "m",
            &SeriesPredicate::All,
            TimeSpan::new(time, time),
        )
        .unwrap()
    };
    flush(&engine, 0..10);
    remove(3);
    let path = home.compact(&engine);
    remove(5);
    drop(engine);
    fs::write(&path, "").unwrap();

    assert_eq!(home.follow_advice_to_rebuild(home.start(), &path), 8);
}

#[test]
fn emptied_file_of_current_readings_gets_them_back_although_their_fields_differ() {
    let (home, engine) = Home::new();
    // Both readings lie in one day, and so in one file.
    let now_ns = engine.now_ns();
    let time = now_ns - now_ns % 2;
    let value = |field| [(field, Value::Int(1))];
    write(
        &engine,
        batch(
            "m",
            &[
                ("a", time, &value("state")),
                ("a", time + 1, &value("value")),
            ],
        ),
    );
    engine.flush().unwrap();
    drop(engine);
    let path = home.files("m").remove(0);
    fs::write(&path, "").unwrap();

    assert_eq!(home.follow_advice_to_rebuild(home.start(), &path), 2);
}

#[test]
fn file_that_is_recorded_as_corrupt_gets_its_points_back_from_the_wal() {
    let (home, engine) = Home::new();
    flush(&engine, 0..10);
    let path = home.files("m").remove(0);
    corrupt(&path);
    find_corruption(&engine);
    drop(engine);

    assert_eq!(home.follow_advice_to_rebuild(home.start(), &path), 10);
}

#[test]
fn corrupt_file_keeps_the_wal_even_if_the_node_has_enough_files_to_defer_its_sweep() {
    let (home, engine) = Home::new();
    flush_other_files(&engine, 500);
    flush(&engine, 0..10);
    corrupt(&home.files("m")[0]);
    find_corruption(&engine);
    drop(engine);

    assert!(home.start().recovery_advice().is_some());
}

#[test]
fn recorded_file_that_was_put_back_is_no_reason_for_a_rebuild() {
    let (home, engine) = Home::new();
    flush(&engine, 0..10);
    let path = home.files("m").remove(0);
    corrupt(&path);
    find_corruption(&engine);
    drop(engine);
    // The same change undoes the first one.
    corrupt(&path);

    let error = recover(&home.config()).unwrap_err();
    assert!(
        matches!(error, StorageError::IntactCatalog { .. }),
        "{error}"
    );
    assert_eq!(home.files("m"), [path]);
}

#[test]
fn wal_that_has_only_some_rows_or_fields_of_a_compacted_file_does_not_cover_it() {
    let later_writes: [fn(&Engine); 6] = [
        |engine| flush(engine, 10..12),
        // As many rows as the file has, but not distinct ones.
        |engine| {
            for _ in 0..10 {
                flush(engine, 0..1);
                flush(engine, 9..10);
            }
        },
        |engine| flush_field(engine, "m", "other", 0..10),
        // All rows and all fields, but not the old values of the first field.
        |engine| {
            flush_field(engine, "m", "other", 0..10);
            flush(engine, 10..11);
        },
        |engine| {
            flush_field(engine, "other", "v", 0..10);
            flush(engine, 9..10);
        },
        // Enough rows of the file's times, but the file does not have them.
        |engine| {
            flush(engine, 20..100);
            flush(engine, 100..101);
            delete(engine, "m", &SeriesPredicate::All, TimeSpan::new(20, 99)).unwrap();
        },
    ];

    for write_later in later_writes {
        let (home, engine) = Home::new();
        flush(&engine, 0..10);
        drop(engine);
        let engine = home.start_with_empty_wal();
        write_later(&engine);
        let path = home.compact(&engine);
        drop(engine);
        fs::write(path, "").unwrap();

        home.assert_rebuild_is_refused(home.start());
    }
}

#[test]
fn wal_that_has_rewritten_a_field_in_only_some_rows_does_not_cover_the_file() {
    const YEAR_2200_NS: i64 = 7_258_118_400_000_000_000;

    // Repeated writes give the field as many values as the file has rows. A forecast's times look recent.
    for (first_time, repeats) in [(0, 2), (YEAR_2200_NS, 1)] {
        let all_times = first_time..first_time + 10;
        let (home, engine) = Home::new();
        flush(&engine, all_times.clone());
        flush_field(&engine, "m", "other", all_times.clone());
        drop(engine);

        let engine = home.start_with_empty_wal();
        flush(&engine, all_times);
        for _ in 0..repeats {
            flush_field(&engine, "m", "other", first_time..first_time + 5);
        }
        let path = home.compact(&engine);
        drop(engine);
        fs::write(path, "").unwrap();

        home.assert_rebuild_is_refused(home.start());
    }
}

#[test]
fn writes_that_are_newer_than_a_file_do_not_cover_it() {
    let (home, engine) = Home::new();
    flush(&engine, 0..10);
    drop(engine);
    fs::write(&home.files("m")[0], "").unwrap();
    flush(&home.start_with_empty_wal(), 0..10);

    home.assert_rebuild_is_refused(home.start());
}

#[test]
fn entries_that_were_kept_for_an_earlier_damage_do_not_cover_a_later_file_of_the_same_times() {
    let (home, engine) = Home::new();
    flush(&engine, 0..10);
    drop(engine);
    let first_path = home.files("m").remove(0);
    let content = fs::read(&first_path).unwrap();
    fs::write(&first_path, "").unwrap();

    // A large segment is truncated at once, but the entries from before the start stay.
    let engine = home.start();
    fs::write(first_path, content).unwrap();
    assert_eq!(engine.verify_files(0).unwrap().damaged_files, 0);
    flush(&engine, 0..10);
    let mut rng = SeededRng::new(1);
    let texts: Vec<_> = (0..40)
        .map(|_| [("v", Value::Text(rng.text(60_000)))])
        .collect();
    let points: Vec<_> = (0..)
        .zip(&texts)
        .map(|(time, text)| ("a", time, &text[..]))
        .collect();
    write(&engine, batch("other", &points));
    engine.flush().unwrap();
    drop(engine);
    fs::write(&home.files("m")[1], "").unwrap();

    home.assert_rebuild_is_refused(home.start());
}

/// Empties a compacted file while its two inputs are still on the disk, and returns all three paths.
fn empty_compacted_file(home: &Home, engine: Engine) -> Vec<PathBuf> {
    flush(&engine, 0..10);
    flush(&engine, 10..12);
    let reader = engine.read_view(&table("m"), TimeSpan::ALL);
    engine.compact(None).unwrap();
    drop(engine);
    drop(reader);

    let files = home.files("m");
    fs::write(&files[2], "").unwrap();
    files
}

#[test]
fn emptied_compacted_file_gets_its_points_back_from_the_files_that_it_replaced() {
    let (home, engine) = Home::new();
    let files = empty_compacted_file(&home, engine);

    let engine = home.start_with_empty_wal();

    assert_eq!(home.follow_advice_to_rebuild(engine, &files[2]), 12);
}

#[test]
fn replaced_file_is_kept_but_no_rebuild_is_advised_if_another_one_is_gone() {
    let (home, engine) = Home::new();
    let files = empty_compacted_file(&home, engine);
    fs::remove_file(&files[1]).unwrap();

    let engine = home.start_with_empty_wal();

    assert_eq!(engine.recovery_advice(), None);
    assert!(files[0].with_extension("parquet.kept").exists());
}
