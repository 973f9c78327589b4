//! Decides between the files of InfluxDB 2.x and those of a 1.x beside them.
//!
//! An upgrade leaves the files of 1.x behind. But an owner who has tried 2.x and gone back has abandoned those of 2.x. The
//! times of files change with every `cp -r`, so only the points can tell.

use std::cmp::Reverse;
use std::path::PathBuf;

use chrono::Utc;
use client::output::format_time;
use influxdb_conf::InfluxDbDirectories;
use influxdb_files::{InfluxSource, Shard};

#[derive(Debug, thiserror::Error)]
#[error(
    "{} has the files of an InfluxDB 1.x with later points, up to {}, so those of 2.x may have been abandoned",
    directory.display(),
    format_time(*last_ns)
)]
pub struct LaterPoints {
    directory: PathBuf,
    last_ns: i64,
}

/// Returns a note on the files of 1.x if they may stay behind.
pub fn check(v1: &InfluxDbDirectories, v2: &InfluxSource) -> Result<String, LaterPoints> {
    let v1_last_ns = find_last_time(&InfluxSource::Directories(v1.clone()));
    if let Some(last_ns) = v1_last_ns.filter(|last_ns| Some(*last_ns) > find_last_time(v2)) {
        let directory = v1.data.clone();
        return Err(LaterPoints { directory, last_ns });
    }

    Ok(format!(
        "the files of an InfluxDB 1.x in {} stay behind, because no point that can be read there is later than those of 2.x",
        v1.data.display()
    ))
}

/// The time of the last point that can be read. Forecasts do not count, since they say nothing about when a server ran.
fn find_last_time(source: &InfluxSource) -> Option<i64> {
    let now_ns = Utc::now().timestamp_nanos_opt()?;
    let dataset = influxdb_files::open(source).ok()?;
    let mut shards: Vec<&Shard> = migrate::users_shards(&dataset)
        .filter(|shard| shard.start <= now_ns)
        .collect();
    shards.sort_by_key(|shard| Reverse(shard.end));

    let mut last_ns = None;
    for shard in shards {
        if Some(shard.end) <= last_ns {
            break;
        }

        let times = shard
            .read()
            .into_iter()
            .flatten()
            .filter_map(Result::ok)
            .flat_map(|rows| rows.times);
        last_ns = last_ns.max(times.filter(|time| *time <= now_ns).max());
    }
    last_ns
}
