//! Divides the time of a retention policy into the ranges that are replaced and verified together.
//!
//! If all shards of a policy are known, its ranges cover all time, including the gaps between shards. Points copied
//! from a shard that InfluxDB has since dropped are then removed when the adjacent range is replaced.

use super::source::SourceShard;

#[derive(Debug, Clone)]
pub struct ShardRange {
    /// Nanoseconds since 1970, both ends included.
    pub time: (i64, i64),
    /// Usually one. Shards overlap after a change of the shard duration.
    pub shards: Vec<SourceShard>,
}

/// Groups shards into ranges, clipped to the `selected` time range and sorted by time.
pub fn split_into_ranges(
    mut shards: Vec<SourceShard>,
    is_complete: bool,
    selected: (i64, i64),
) -> Vec<ShardRange> {
    shards.sort_by_key(|shard| (shard.start, shard.id));
    let mut ranges: Vec<ShardRange> = Vec::new();
    for shard in shards {
        let time = (shard.start, shard.end.saturating_sub(1));
        match ranges.last_mut() {
            Some(last) if time.0 <= last.time.1 => {
                last.time.1 = last.time.1.max(time.1);
                last.shards.push(shard);
            }
            _ => ranges.push(ShardRange {
                time,
                shards: vec![shard],
            }),
        }
    }
    if is_complete {
        let mut start = i64::MIN;
        for range in &mut ranges {
            range.time.0 = std::mem::replace(&mut start, range.time.1.saturating_add(1));
        }
        match ranges.last_mut() {
            Some(last) => last.time.1 = i64::MAX,
            None => ranges.push(ShardRange {
                time: (i64::MIN, i64::MAX),
                shards: Vec::new(),
            }),
        }
    }
    ranges.retain_mut(|range| {
        range.time = (range.time.0.max(selected.0), range.time.1.min(selected.1));
        range
            .shards
            .retain(|shard| shard.start <= selected.1 && shard.end > selected.0);
        range.time.0 <= range.time.1
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(shards: &[(i64, i64)], is_complete: bool, selected: (i64, i64)) -> Vec<(i64, i64)> {
        let shards = shards.iter().map(|&(start, end)| SourceShard {
            index: 0,
            database: String::new(),
            policy: String::new(),
            id: 0,
            start,
            end,
            bytes: 0,
        });
        let ranges = split_into_ranges(shards.collect(), is_complete, selected);
        ranges.iter().map(|range| range.time).collect()
    }

    #[test]
    fn ranges_cover_gaps_only_if_all_shards_are_known() {
        let shards = [(50, 60), (10, 20), (15, 30)];
        assert_eq!(times(&shards, true, (0, 100)), [(0, 29), (30, 100)]);
        assert_eq!(times(&shards, false, (0, 100)), [(10, 29), (50, 59)]);
        assert_eq!(times(&shards, true, (40, 55)), [(40, 55)]);
        assert_eq!(times(&[], true, (0, 100)), [(0, 100)]);
        assert_eq!(times(&[], false, (0, 100)), []);
    }
}
