//! Exports of lines from a table with evicted files, which is read in one slice of time after the other.

use std::fs;

use process_tests::random::SeededRng;
use process_tests::{Node, tools};

use super::{Fixture, is_file_request};

const DAY_NS: u64 = 86_400_000_000_000;
/// Each has a file of its own, and a slice has eight files.
const DAYS: u64 = 20;

/// Two series with a point on each day. The type of `v` changes with each shard group of seven days.
fn daily_points(text_length: usize) -> Vec<String> {
    let mut rng = SeededRng::new(1);
    let mut days = Vec::new();
    for day in 0..DAYS {
        // The fifth day of 1970 was a Monday.
        let time = (day + 4) * DAY_NS;
        let value = ["1i", "1.5", "\"one\""][(day / 7) as usize];
        let text = rng.text(text_length);
        days.push(format!(
            "m,host=a v={value},s=\"{text}\" {time}\nm,host=b v={value} {time}\n"
        ));
    }
    days
}

fn start_with_days(fixture: &Fixture, days: &[String]) -> Node {
    let node = fixture.sandbox.start();
    node.client().run("CREATE DATABASE d");
    for lines in days {
        node.client().write("d", lines);
        node.client().flush();
    }

    fixture
        .bucket
        .wait_until_equal_to(&fixture.sandbox, node.client());
    assert_eq!(fixture.bucket.data_files().len() as u64, DAYS);
    node
}

/// The number of runs of consecutive lines of one series.
fn count_runs(export: &str) -> usize {
    let mut series: Vec<&str> = export
        .lines()
        .filter(|line| line.starts_with("m,"))
        .map(|line| line.split(' ').next().unwrap())
        .collect();
    series.dedup();
    series.len()
}

#[test]
fn export_is_sliced_only_with_evicted_files_and_imports_to_the_same_digests() {
    let mut fixture = Fixture::new();
    let digests = |node: &Node, database: &str| {
        let target = format!("/api/v1/digest?db={database}&by=field");
        node.client().get(&target).text()
    };
    let node = start_with_days(&fixture, &daily_points(10));
    let local_export = node.client().get("/api/v1/export?db=d").text();
    let local_digests = digests(&node, "d");
    assert_eq!(count_runs(&local_export), 2);
    assert_eq!(local_digests.lines().count(), 7, "{local_digests}");
    node.stop();

    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = fixture.sandbox.start();
    fixture.wait_for_eviction();
    let export = node.client().get("/api/v1/export?db=d").text();

    assert_eq!(count_runs(&export), 6, "{export}");
    assert_eq!(export.len(), local_export.len());
    fixture.wait_for_eviction();
    assert_eq!(digests(&node, "d"), local_digests);

    fs::write(fixture.sandbox.path().join("d.lp"), export).unwrap();
    let import = ["import", "d.lp", "--db", "imported", "--url", node.url()];
    tools::run(&mut fixture.sandbox.command(&import));
    assert_eq!(digests(&node, "imported"), local_digests);
}

#[test]
fn export_is_marked_as_broken_off_if_the_bucket_fails_in_a_later_slice() {
    let mut fixture = Fixture::new();
    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    // The first slice is longer than the buffer of an export.
    let node = start_with_days(&fixture, &daily_points(150_000));
    fixture.wait_for_eviction();
    fixture.respond_with(|head| {
        let is_last_day = is_file_request(head, "GET") && head.contains("/1970-01-24/");
        is_last_day.then_some(("403 Forbidden", ""))
    });

    let export = ["export", "--db", "d", "--url", node.url()];
    let output = fixture.sandbox.command(&export).output().unwrap();

    assert!(!output.status.success());
    let export = String::from_utf8(output.stdout).unwrap();
    assert!(count_runs(&export) > 0);
    let last_line = export.lines().last().unwrap();
    assert!(last_line.starts_with("# BROKEN OFF: "), "{last_line}");
    assert!(last_line.contains("HTTP status 403"), "{last_line}");
}
