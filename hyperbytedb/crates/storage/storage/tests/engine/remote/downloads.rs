//! The disk space of what is read from the bucket.

use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use storage::{Engine, EngineConfig, ReadView, TimeSpan};
use tempfile::TempDir;
use test_support::random::SeededRng;

use super::{DAY, FakeBucket, open_with_config, open_with_evicted_files};
use crate::common::{Value, batch, list_files_recursively, table, write};

const MIB: u64 = 1 << 20;
const ROWS_PER_DAY: i64 = 40;

/// An engine with an evicted file of between one and two MiB for each day.
struct Fixture {
    engine: Engine,
    bucket: Arc<FakeBucket>,
    directory: TempDir,
}

impl Fixture {
    fn new(days: i64, download_bytes_max: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut rng = SeededRng::new(1);
        let fields: Vec<_> = (0..ROWS_PER_DAY)
            .map(|_| [("s", Value::Text(rng.text(50_000)))])
            .collect();
        let (engine, bucket) = open_with_evicted_files(directory.path(), |engine| {
            for day in 0..days {
                let points: Vec<_> = (day * DAY..)
                    .zip(&fields)
                    .map(|(time, fields)| ("a", time, &fields[..]))
                    .collect();
                write(engine, batch("m", &points));
                engine.flush().unwrap();
            }
        });
        drop(engine);

        let config = EngineConfig {
            download_bytes_max,
            summary_percent_max: 0,
            ..EngineConfig::in_directory(&directory.path().join("node"))
        };
        let fixture = Self {
            engine: open_with_config(config, Some(bucket.clone())).unwrap(),
            bucket,
            directory,
        };
        // The first eviction may have run out of time for its summaries.
        assert_eq!(fixture.evict(0), 0);
        fixture
    }

    fn view(&self) -> ReadView {
        let view = self.engine.read_view(&table("m"), TimeSpan::ALL);
        view.unwrap().unwrap()
    }

    /// The whole and the partial data files.
    fn local_files(&self) -> Vec<PathBuf> {
        list_files_recursively(&self.directory.path().join("node/data"))
            .into_iter()
            .filter(|path| {
                path.extension()
                    .is_some_and(|it| it == "parquet" || it == "part")
            })
            .collect()
    }

    fn local_bytes(&self) -> u64 {
        let files = self.local_files().into_iter();
        files
            .map(|path| path.metadata().unwrap().blocks() * 512)
            .sum()
    }

    fn take_bytes_read(&self) -> u64 {
        self.bucket.bytes_read.swap(0, Ordering::Relaxed)
    }

    fn evict(&self, max_bytes: u64) -> u64 {
        self.engine
            .evict_local_files(max_bytes, &|_| true, &|_| true)
            .unwrap()
    }
}

fn day_span(day: i64) -> TimeSpan {
    TimeSpan::new(day * DAY, (day + 1) * DAY - 1)
}

fn read_day(view: &ReadView, day: i64) {
    let rows = view.merge_slice(day_span(day), &[0]).unwrap();
    assert_eq!(rows.len() as i64, ROWS_PER_DAY);
}

fn read_footer(view: &ReadView, day: i64) {
    let series = view
        .within(day_span(day))
        .series_with_points(&view.series());
    assert_eq!(series.unwrap().len(), 1);
}

#[test]
fn wide_read_stays_within_the_limit_and_downloads_nothing_again_that_fits() {
    let limit = 9 * MIB;
    let fixture = Fixture::new(10, limit);
    let view = fixture.view();
    for day in 0..10 {
        read_day(&view, day);
        assert!(fixture.local_bytes() <= limit + MIB / 8, "day {day}");
    }
    assert!(fixture.take_bytes_read() > limit + MIB);

    fixture.evict(limit);
    (7..10).for_each(|day| read_day(&view, day));
    assert_eq!(fixture.take_bytes_read(), 0);

    assert_eq!(fixture.evict(0), 0);
    assert_eq!(fixture.local_bytes(), 0);
    read_day(&view, 9);
}

#[test]
fn partial_files_are_counted_and_the_least_recently_used_goes_first() {
    let fixture = Fixture::new(3, u64::MAX);
    let view = fixture.view();
    for day in [2, 0, 1] {
        read_footer(&view, day);
    }
    let bytes = fixture.evict(u64::MAX);
    assert_eq!(bytes, fixture.take_bytes_read());
    assert_eq!(fixture.local_files().len(), 3);

    fixture.evict(bytes - 1);

    let names = format!("{:?}", fixture.local_files());
    assert_eq!(names.matches(".part").count(), 2, "{names}");
    assert!(!names.contains("1970-01-03"), "{names}");
}

#[test]
fn backup_keeps_no_download_and_prevents_no_eviction() {
    let fixture = Fixture::new(2, u64::MAX);
    read_day(&fixture.view(), 0);
    fixture.evict(u64::MAX);
    assert_eq!(fixture.local_files().len(), 1);

    let backup = fixture.engine.backup(None).unwrap();
    assert_eq!(fixture.evict(0), 0);

    for file in backup.manifest.files() {
        let mut copy = Vec::new();
        let mut opened = backup.fetch_file(&file.path).unwrap().unwrap();
        opened.read_to_end(&mut copy).unwrap();
        let object = fixture.bucket.directory.join(file.path.replace('/', "+"));
        assert!(copy == std::fs::read(object).unwrap(), "{}", file.path);
        assert_eq!(fixture.local_files(), [] as [PathBuf; 0]);
    }
}
