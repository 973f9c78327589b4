//! Backups made with `-since`, with random writes, deletes and compactions between them.

use std::path::Path;

use chrono::{DateTime, SecondsFormat, Utc};
use influxdb_files::{CorruptionKind, Error};
use rand::RngExt;
use test_support::wait;

use crate::server::{InfluxServer, files_below};
use crate::{
    MONDAY, WEEK, assert_same_points, open_path, query_all_points, read_dataset, seeded_rng,
};

const SHARDS: i64 = 6;

#[test]
fn full_and_incremental_backups_together_contain_the_same_data_as_the_server() {
    let server = InfluxServer::start();
    server.query("CREATE DATABASE plant");
    let data = server.directory().join("data/plant/autogen");
    let mut rng = seeded_rng();
    let mut since = "1970-01-01T00:00:00Z".to_string();
    for round in 0..5 {
        for start in (0..SHARDS).map(|shard| MONDAY + shard * WEEK) {
            if round == 0 || rng.random_bool(0.7) {
                let first = rng.random_range(0..150);
                let point = |row| format!("m,h={} v={round}.{row} {}\n", row % 3, start + row);
                // Backups cannot record that all points of a file were deleted, so give each file a point that is never
                // deleted.
                let undeleted_point = format!("kept v=1 {}\n", start + round);
                server.write(
                    "plant",
                    "autogen",
                    undeleted_point + &(first..first + 100).map(point).collect::<String>(),
                );
            }
            if round > 0 && rng.random_bool(0.5) {
                let first = start + rng.random_range(0..230);
                server.query(&format!(
                    "DELETE FROM m WHERE time >= {first} AND time < {}",
                    first + 20
                ));
            }
        }
        if round % 2 == 0 {
            let is_pending = |file: &Path| {
                file.extension()
                    .is_some_and(|extension| extension == "tombstone" || extension == "tmp")
            };
            wait::until_true("no file is pending", || {
                !files_below(&data).iter().any(|file| is_pending(file))
            });
        }
        let expected = query_all_points(&server);
        let next_since = last_modified(&data);
        for backup in [
            server.backup("portable", &["-portable", "-since", &since]),
            server.backup("legacy", &["-database", "plant", "-since", &since]),
        ] {
            let dataset = open_path(&backup).expect("a dataset");
            let (content, corruptions) = read_dataset(&dataset).expect("readable shards");
            assert!(dataset.is_complete("plant", "autogen"));
            if corruptions.is_empty() {
                assert_same_points(&content, &expected);
            }
            // If the files are inconclusive, the only permitted difference is that deleted points reappear.
            assert!(
                corruptions
                    .iter()
                    .all(|corruption| corruption.reason == CorruptionKind::MaybeCompacted),
                "{corruptions:?}"
            );
            for (field, values) in &expected {
                assert!(
                    values
                        .iter()
                        .all(|(time, value)| content[field].get(time) == Some(value))
                );
            }
        }
        since = next_since;
    }
}

#[test]
fn partial_backup_is_reported_as_incomplete() {
    let server = InfluxServer::start();
    server.query("CREATE DATABASE plant");
    let point = |week| format!("m v=1 {}\n", MONDAY + week * WEEK + 1);
    server.write("plant", "autogen", (0..3).map(point).collect::<String>());
    let full = open_path(&server.backup("full", &["-portable"])).expect("a dataset");
    assert!(full.is_complete("plant", "autogen") && full.warnings.is_empty());

    let since = last_modified(&server.directory().join("data/plant/autogen"));
    server.write("plant", "autogen", point(1));
    let middle = DateTime::from_timestamp_nanos(MONDAY + WEEK).to_rfc3339();
    for (name, arguments) in [
        ("since", vec!["-since", &since]),
        (
            "start",
            vec!["-start", &middle, "-end", "2100-01-01T00:00:00Z"],
        ),
        (
            "end",
            vec!["-start", "2000-01-01T00:00:00Z", "-end", &middle],
        ),
        (
            "shard",
            vec!["-database", "plant", "-retention", "autogen", "-shard", "2"],
        ),
    ] {
        let backup = server.backup(name, &[&["-portable"], &arguments[..]].concat());
        let dataset = open_path(&backup).expect("a dataset");
        assert!(!dataset.is_complete("plant", "autogen"), "{name}");
        assert!(
            matches!(read_dataset(&dataset), Err(Error::ShardMissing { .. })),
            "{name}"
        );
    }
}

/// Returns the latest modification time of any TSM or tombstone file, formatted for `-since`.
fn last_modified(directory: &Path) -> String {
    let files = files_below(directory);
    let is_backed_up = |file: &&std::path::PathBuf| {
        file.extension()
            .is_some_and(|extension| extension == "tsm" || extension == "tombstone")
    };
    let times = files
        .iter()
        .filter(is_backed_up)
        .filter_map(|file| file.metadata().ok()?.modified().ok());
    DateTime::<Utc>::from(times.max().unwrap_or(std::time::UNIX_EPOCH))
        .to_rfc3339_opts(SecondsFormat::Nanos, true)
}
