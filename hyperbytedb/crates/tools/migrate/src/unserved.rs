//! Names what a takeover leaves behind because InfluxDB does not serve it either.

use client::output::{format_count, format_time};
use influxdb_files::{SetAsideFile, Shard};

/// A policy with hourly shards may have hundreds without files.
const MAX_LISTED_RANGES: usize = 10;

pub fn notes(shards: &[Shard]) -> Vec<String> {
    shards
        .chunk_by(|a, b| (&a.database, &a.policy) == (&b.database, &b.policy))
        .filter(|policy| system_databases::is_copied_by_default(&policy[0].database))
        .flat_map(|policy| {
            let files = policy.iter().flat_map(|shard| &shard.set_aside_files);
            describe_empty_shards(policy)
                .into_iter()
                .chain(files.map(describe_file))
        })
        .collect()
}

/// It names the times, because a shard whose files are lost looks the same.
fn describe_empty_shards(policy: &[Shard]) -> Option<String> {
    let empty: Vec<&Shard> = policy
        .iter()
        .filter(|shard| shard.is_assumed_empty())
        .collect();
    let first = empty.first()?;

    let mut ranges: Vec<String> = empty
        .chunk_by(|earlier, later| earlier.end == later.start)
        .map(|range| {
            let end = range[range.len() - 1].end;
            format!(
                "from {} to {}",
                format_time(range[0].start),
                format_time(end)
            )
        })
        .collect();
    if ranges.len() > MAX_LISTED_RANGES {
        let unlisted = ranges.split_off(MAX_LISTED_RANGES).len();
        ranges.push(format!(
            "and in {}",
            format_count(unlisted as u64, "later range")
        ));
    }

    Some(format!(
        "{:?}.{:?} has no points {}, because InfluxDB has no files for {} there. That is usual after a pause of the \
         writers; otherwise those files were lost before",
        first.database,
        first.policy,
        ranges.join(", "),
        format_count(empty.len() as u64, "shard")
    ))
}

fn describe_file(file: &SetAsideFile) -> String {
    let condition = if file.is_intact {
        format!(
            "It is intact, but may have points that were deleted since. To add them, rename it to {}, and follow \
             docs/reference/drop-in.md#a-second-switch",
            file.path.with_extension("").display()
        )
    } else {
        "It is corrupt, or cannot be read".to_string()
    };

    format!(
        "InfluxDB has set {} aside and does not serve its points, so they stay behind. {condition}",
        file.path.display()
    )
}
