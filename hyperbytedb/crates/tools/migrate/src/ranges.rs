//! Divides a retention policy into time ranges, each of which is replaced and verified as a unit.
//!
//! If all shards of a policy are known, its ranges cover all time, including the gaps between shards. If InfluxDB drops
//! a shard that an earlier run copied, an adjacent range then covers its time, and replacing that range removes the
//! copied points.

use storage::TimeSpan;

use super::source::SourceShard;

#[derive(Debug, Clone)]
pub struct ShardRange {
    /// Nanoseconds since 1970, both ends included.
    pub time: TimeSpan,
    /// The shards in this range. There is usually one, but shards can overlap after a change of the shard duration.
    pub shards: Vec<SourceShard>,
}

/// Groups shards into ranges, clipped to the `selected` time range and sorted by time.
pub fn split_into_ranges(
    mut shards: Vec<SourceShard>,
    is_complete: bool,
    selected: TimeSpan,
) -> Vec<ShardRange> {
    shards.sort_by_key(|shard| (shard.start, shard.id));
    let mut ranges: Vec<ShardRange> = Vec::new();
    for shard in shards {
        let time = TimeSpan::new(shard.start, shard.end.saturating_sub(1));
        match ranges.last_mut() {
            Some(previous) if time.first <= previous.time.last => {
                previous.time.last = previous.time.last.max(time.last);
                previous.shards.push(shard);
            }
            _ => ranges.push(ShardRange {
                time,
                shards: vec![shard],
            }),
        }
    }

    // A complete source has no points outside its shards, so the ranges are widened to cover all of time.
    if is_complete {
        let mut start = i64::MIN;
        for range in &mut ranges {
            range.time.first = std::mem::replace(&mut start, range.time.last.saturating_add(1));
        }
        match ranges.last_mut() {
            Some(range) => range.time.last = i64::MAX,
            None => ranges.push(ShardRange {
                time: TimeSpan::ALL,
                shards: Vec::new(),
            }),
        }
    }

    ranges.retain_mut(|range| {
        range.time = range.time.intersect(selected);
        range
            .shards
            .retain(|shard| shard.start <= selected.last && shard.end > selected.first);
        !range.time.is_empty()
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range_times(
        shards: &[(i64, i64)],
        is_complete: bool,
        selected: (i64, i64),
    ) -> Vec<(i64, i64)> {
        let shards = shards.iter().map(|&(start, end)| SourceShard {
            index: 0,
            database: String::new(),
            policy: String::new(),
            id: 0,
            start,
            end,
            bytes: 0,
        });
        let ranges = split_into_ranges(shards.collect(), is_complete, selected.into());
        ranges.iter().map(|range| range.time.into()).collect()
    }

    #[test]
    fn ranges_cover_gaps_only_if_all_shards_are_known() {
        let shards = [(50, 60), (10, 20), (15, 30)];
        assert_eq!(range_times(&shards, true, (0, 100)), [(0, 29), (30, 100)]);
        assert_eq!(range_times(&shards, false, (0, 100)), [(10, 29), (50, 59)]);
        assert_eq!(range_times(&shards, true, (40, 55)), [(40, 55)]);
        assert_eq!(range_times(&[], true, (0, 100)), [(0, 100)]);
        assert_eq!(range_times(&[], false, (0, 100)), []);
    }
}
