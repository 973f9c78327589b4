//! The memory that a migration takes. There is a worker for each processor, so each must be small.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use process_tests::{InfluxDb, wait};

use super::{START_NS, TargetNode, path_str};

/// Enough to fill all the bodies that a worker has at once.
const SERIES: i64 = 80_000;
const SERIES_PER_WRITE: usize = 10_000;

/// The memory of a process without its mapped files, in MiB. `None` once it has ended.
fn anonymous_mb(process_id: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process_id}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("RssAnon:"))?;
    let kilobytes: u64 = line.split_whitespace().nth(1)?.parse().ok()?;
    Some(kilobytes >> 10)
}

#[test]
fn worker_that_copies_many_short_series_takes_at_most_64_mb_measured() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE d");
    let lines: Vec<String> = (0..SERIES)
        .map(|n| {
            let tags = format!("host=h{},method=GET,path=/p{},status=200", n % 7, n % 200);
            format!("requests,client=c{},{tags} ms=1.5 {START_NS}\n", n / 200)
        })
        .collect();
    for chunk in lines.chunks(SERIES_PER_WRITE) {
        influxdb.client().write("d", &chunk.concat());
    }

    let target = TargetNode::start();
    let backup = target.sandbox.path().join("backup");
    influxdb.back_up(&backup, Some("d"));

    let mut run = target
        .command("run", path_str(&backup))
        .arg("--workers=1")
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut peak_mb = 0;
    wait::until_within("the run ends", Duration::from_secs(600), || {
        let Some(current_mb) = anonymous_mb(run.id()) else {
            return Some(());
        };
        peak_mb = peak_mb.max(current_mb);
        None
    });

    assert!(run.wait().unwrap().success());
    assert!((1..=64).contains(&peak_mb), "{peak_mb} MiB");
    let counts = target
        .node
        .client()
        .rows("d", "SELECT count(ms) FROM requests");
    assert_eq!(counts[0][1], SERIES);
}
