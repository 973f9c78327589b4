//! Compaction changes no visible point and leaves few files, and old files remain while they have readers.

use std::time::Duration;

use crate::common::{
    CURRENT_SLOT_START, Value, batch, delete, float, host_predicate, list_files_recursively, open,
    table, visible_values, write,
};
use storage::{CompactionConfig, Engine, EngineConfig, TimeSpan};
use test_support::wait;

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;

fn manual_flushes(config: &mut EngineConfig) {
    config.flush_age = Duration::from_secs(3600);
}

fn file_count(engine: &Engine) -> usize {
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    tables.iter().map(|table| table.files().len()).sum()
}

/// Writes small batches over three days out of order, with a flush after each.
fn write_days(engine: &Engine, flushes: i64) {
    for round in 0..flushes {
        let hour = round * 7 % flushes;
        let fields = [("v", float(hour as f64)), ("n", Value::Int(round))];
        let hosts = ["a", "b", "c"];
        let host = hosts[(hour % 3) as usize];
        let times = [hour * HOUR % (3 * DAY), (hour * HOUR + DAY + 1) % (3 * DAY)];
        let points = times.map(|time| (host, CURRENT_SLOT_START + time, &fields[..]));
        write(engine, batch("m", &points));
        engine.flush().unwrap();
    }
}

#[test]
fn compaction_leaves_one_file_per_day_with_same_points() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), manual_flushes);
    write_days(&engine, 60);
    write(&engine, batch("n", &[("a", 1, &[("v", float(1.0))])]));
    engine.flush().unwrap();
    let before = visible_values(&engine, "m");
    assert!(file_count(&engine) > 60);
    engine.compact(Some("another")).unwrap();
    assert!(file_count(&engine) > 60);
    engine.compact(Some("db")).unwrap();
    assert_eq!(file_count(&engine), 3 + 1);
    assert_eq!(visible_values(&engine, "m"), before);
    drop(engine);
    let engine = open(directory.path(), manual_flushes);
    assert_eq!(file_count(&engine), 3 + 1);
    assert_eq!(visible_values(&engine, "m"), before);
}

#[test]
fn reader_retains_its_files_during_compaction() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), manual_flushes);
    write_days(&engine, 12);
    let count = file_count(&engine);
    let view = engine
        .read_view(&table("m"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    let row_count = || {
        view.rows(&[0, 1])
            .map(|rows| rows.unwrap().len())
            .sum::<usize>()
    };
    let before = row_count();
    engine.compact(None).unwrap();
    assert_eq!(file_count(&engine), 2);
    let data = directory.path().join("data");
    assert_eq!(list_files_recursively(&data).len(), count + 2);
    assert_eq!(row_count(), before);
    drop(view);
    wait::until_true("the old files are gone", || {
        list_files_recursively(&data).len() == 2
    });
}

#[test]
fn compaction_removes_deleted_points() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), manual_flushes);
    write_days(&engine, 12);
    delete(&engine, "m", &host_predicate("b"), TimeSpan::ALL).unwrap();
    let before = visible_values(&engine, "m");
    engine.compact(None).unwrap();
    assert_eq!(visible_values(&engine, "m"), before);
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables[0].files();
    let rows: u64 = files.iter().map(|file| file.rows).sum();
    assert_eq!(rows, 16, "rows of hosts a and c");
    assert!(files.iter().all(|file| file.series == 2));
}

#[test]
fn compaction_runs_automatically_during_writes() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        manual_flushes(config);
        config.compaction = CompactionConfig {
            enabled: true,
            idle_time: Duration::from_secs(3600),
            ..CompactionConfig::default()
        };
    });
    write_days(&engine, 40);
    let before = visible_values(&engine, "m");
    // Compaction merges sixteen files of similar size into one, and then four such results into one, so only a few
    // files remain for each day.
    wait::until_true("files are compacted", || file_count(&engine) <= 3 * 8);
    assert_eq!(visible_values(&engine, "m"), before);
    assert!(engine.panicked_workers().is_empty());
}

#[test]
fn compaction_skips_unaffected_files_and_drops_tombstone() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), manual_flushes);
    let fields = [("v", float(1.0))];
    for (day, hosts) in [(0, &["a", "b"][..]), (1, &["a"][..]), (2, &["a", "b"][..])] {
        let time = CURRENT_SLOT_START + day * DAY;
        for &host in hosts {
            write(&engine, batch("m", &[(host, time, &fields[..])]));
        }
        engine.flush().unwrap();
    }
    let files = || {
        let tables = engine.with_schema(|schema| schema.tables(Some("db")));
        let mut files: Vec<(i64, u64, u64)> = tables[0]
            .files()
            .iter()
            .map(|file| (file.min_time / DAY, file.id, file.series))
            .collect();
        files.sort_unstable();
        files
    };
    let before = files();
    delete(&engine, "m", &host_predicate("b"), TimeSpan::ALL).unwrap();
    let tombstone_count = || {
        engine
            .status()
            .content_stats
            .map(|contents| contents.tombstones)
    };
    engine.flush().unwrap();
    assert_eq!(tombstone_count(), Some(1));
    let window_count = || {
        let view = engine.read_view(&table("m"), TimeSpan::ALL).unwrap();
        view.unwrap().windows.len()
    };
    assert_eq!(window_count(), 3);
    engine.compact(None).unwrap();
    let after = files();
    assert_eq!(
        after.iter().map(|file| file.2).collect::<Vec<_>>(),
        [1, 1, 1]
    );
    assert_eq!(after[1], before[1], "this file had no points of host b");
    assert!(after[0].1 > before[2].1 && after[2].1 > before[2].1);
    assert_eq!(window_count(), 0);
    engine.flush().unwrap();
    assert_eq!(tombstone_count(), Some(0));
    // Later deletes get higher sequence numbers, even after a restart.
    drop(engine);
    let engine = open(directory.path(), manual_flushes);
    let first_point = TimeSpan::new(CURRENT_SLOT_START, CURRENT_SLOT_START);
    delete(&engine, "m", &host_predicate("a"), first_point).unwrap();
    assert_eq!(visible_values(&engine, "m").len(), 2);
}

/// Pseudo-random numbers, which do not compress.
fn noise(seed: i64) -> f64 {
    let mixed = (seed as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    f64::from_bits((mixed ^ mixed >> 29) >> 2)
}

/// If a compacted file would be too large, it is split into several files that each cover part of the day.
#[test]
fn oversized_day_is_split_into_several_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        manual_flushes(config);
        config.compaction.target_bytes = 16_000;
    });
    for round in 0..20 {
        let fields: Vec<_> = (0..300)
            .map(|index| [("v", float(noise(round * 300 + index)))])
            .collect();
        let time = |index: i64| (index * 20 + round) * (DAY / 6_000);
        let points = fields.iter().zip(0..);
        let points: Vec<_> = points
            .map(|(values, index)| ("a", time(index), &values[..]))
            .collect();
        write(&engine, batch("m", &points));
        engine.flush().unwrap();
    }
    let before = visible_values(&engine, "m");
    assert_eq!(before.len(), 6_000);
    engine.compact(None).unwrap();
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables[0].files();
    let times = files.iter().map(|file| (file.min_time, file.max_time));
    let mut times: Vec<(i64, i64)> = times.collect();
    times.sort_unstable();
    assert!((2..=8).contains(&times.len()), "{} files", times.len());
    assert!(
        times.windows(2).all(|pair| pair[0].1 < pair[1].0),
        "{times:?}"
    );
    assert!(files.iter().all(|file| file.bytes < 40_000));
    assert_eq!(visible_values(&engine, "m"), before);
}

/// A file that spans years creates no shard groups for the gaps between its points, so a field may be written with
/// another type in a gap.
#[test]
fn wide_file_creates_no_empty_shard_groups() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), manual_flushes);
    // Write two points years apart, plus a third, so that the flush puts those two into the same file.
    let days: [i64; 3] = [400, 3_300, 4_100];
    let fields = [("v", float(1.0))];
    let points: Vec<_> = days
        .iter()
        .map(|day| ("a", day * DAY, &fields[..]))
        .collect();
    write(&engine, batch("m", &points));
    engine.flush().unwrap();
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let table = &tables[0];
    let files = table.files();
    let mut times = files.iter().map(|file| (file.min_time, file.max_time));
    assert!(times.any(|range| range == (400 * DAY, 3_300 * DAY)));
    assert_eq!(table.shard_groups(7 * DAY).len(), days.len());
    assert!(
        table
            .fields_in(TimeSpan::new(2_000 * DAY, 2_001 * DAY))
            .is_empty()
    );
    let integer_fields = [("v", Value::Int(1))];
    let report = write(&engine, batch("m", &[("a", 2_000 * DAY, &integer_fields)]));
    assert_eq!(report.rows, 1, "{report:?}");
}

/// One value per day for forty years, written out of order, does not create a file per day that must be compacted.
#[test]
fn forty_years_of_daily_values_need_few_files() {
    const DAYS: i64 = 15_000;
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), manual_flushes);
    // The data ends on the current day of the test's clock.
    let last = 1_700_000_000_000_000_000 / DAY;
    let write_every = |interval: i64, first: i64| {
        let fields = [("v", float(1.5))];
        let days = (0..DAYS / interval)
            .map(|index| (index * 7_919 % (DAYS / interval)) * interval + first);
        let points: Vec<_> = days
            .map(|day| ("a", (last - day) * DAY, &fields[..]))
            .collect();
        write(&engine, batch("m", &points));
        engine.flush().unwrap();
    };
    write_every(1, 0);
    assert!(file_count(&engine) <= 8, "{} files", file_count(&engine));
    // Later points across the whole time range are compacted with the first ones.
    write_every(100, 3);
    write_every(100, 50);
    let before = visible_values(&engine, "m");
    assert_eq!(before.len() as i64, DAYS);
    engine.compact(None).unwrap();
    assert!(file_count(&engine) <= 8, "{} files", file_count(&engine));
    assert_eq!(visible_values(&engine, "m"), before);
}
