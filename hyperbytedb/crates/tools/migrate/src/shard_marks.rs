//! The marks by which a node remembers InfluxDB's shards. It adds those of each sync to the migration, and removes none.
//!
//! | Mark | Meaning |
//! |---|---|
//! | `shard:DATABASE/ID/START` | The source had this shard. The node tells servers apart by these. |
//! | `extent:DATABASE/ID/START/END/POLICY` | When that shard expires. Absent in older records. |
//! | `duration:DATABASE/ID/START/NANOSECONDS` | A duration that its policy has had meanwhile. Absent in older records. |
//! | `released:DATABASE/ID/START` | The shard is gone, and its copy needs no protection any more. |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use influxdb_files::Schema;
use migration_protocol::{DatabaseStatus, shard_id};

use super::source::SourceShard;

const SHARD: &str = "shard";
const EXTENT: &str = "extent";
const DURATION: &str = "duration";
const RELEASED: &str = "released";

/// The number of the server's newest shards that each sync records.
const NEWEST_SHARDS: usize = 32;

/// A shard that an earlier step has seen.
#[derive(Debug, PartialEq, Eq)]
pub struct RecordedShard {
    pub id: u64,
    /// Its end, or its start if that alone is known. In nanoseconds since 1970.
    pub earliest_end_ns: i64,
    /// The durations that InfluxDB has given its policy while it had the shard. 0 means forever.
    pub durations_ns: Vec<i64>,
    policy: Option<String>,
    /// `DATABASE/ID/START`.
    key: String,
}

impl RecordedShard {
    /// The policies of a copy that may have its points.
    pub fn possible_policies<'a>(&self, copy: &'a DatabaseStatus) -> Vec<&'a str> {
        copy.policies
            .keys()
            .filter(|name| self.policy.as_ref().is_none_or(|policy| policy == *name))
            .map(String::as_str)
            .collect()
    }

    pub fn release_mark(&self) -> String {
        format!("{RELEASED}:{}", self.key)
    }
}

/// The marks that a sync records: those of the server's newest shards, and of up to three shards of each policy.
///
/// One policy with hourly shards can have all the newest shards, and would leave the other databases unguarded. A
/// policy's shard with the highest id is its newest. But after a backfill, that shard may be about to expire, and so
/// would prove nothing. The shard that ends last is the last to expire. But both may be one shard with mistaken times,
/// which its owner drops, and the policy's oldest shard then shows that the database is still the same.
///
/// It also has each shard whose id is `recorded`, because the node notices another server by an id that means something else.
pub fn for_server(
    schema: &Schema,
    shards: &[SourceShard],
    recorded: &BTreeSet<String>,
) -> BTreeSet<String> {
    let mut newest_first: Vec<&SourceShard> = shards.iter().collect();
    newest_first.sort_by_key(|shard| Reverse(shard.id));

    let mut policies: BTreeMap<(&str, &str), Vec<&SourceShard>> = BTreeMap::new();
    for &shard in &newest_first {
        policies
            .entry((&shard.database, &shard.policy))
            .or_default()
            .push(shard);
    }
    let of_policies = policies.values().flat_map(|shards| {
        let ends_last = shards.iter().max_by_key(|shard| (shard.end, shard.id));
        [shards.first(), ends_last, shards.last()]
            .into_iter()
            .flatten()
    });

    let recorded_ids: BTreeSet<u64> = recorded.iter().filter_map(|mark| shard_id(mark)).collect();
    let with_recorded_id = newest_first
        .iter()
        .filter(|shard| recorded_ids.contains(&shard.id));

    newest_first
        .iter()
        .take(NEWEST_SHARDS)
        .chain(of_policies)
        .chain(with_recorded_id)
        .flat_map(|shard| {
            for_shard(shard)
                .into_iter()
                .chain(duration_mark(schema, shard))
        })
        .collect()
}

fn duration_mark(schema: &Schema, shard: &SourceShard) -> Option<String> {
    let mut databases = schema.databases.iter();
    let database = databases.find(|database| database.name == shard.database)?;
    let mut policies = database.policies.iter();
    let policy = policies.find(|policy| policy.name == shard.policy)?;
    Some(format!("{DURATION}:{}/{}", key(shard), policy.duration))
}

fn key(shard: &SourceShard) -> String {
    format!("{}/{}/{}", shard.database, shard.id, shard.start)
}

pub fn for_shard(shard: &SourceShard) -> [String; 2] {
    let key = key(shard);
    [
        format!("{SHARD}:{key}"),
        format!("{EXTENT}:{key}/{}/{}", shard.end, shard.policy),
    ]
}

/// Returns true if an earlier step has seen a shard with the same database, id and start.
pub fn is_recorded(marks: &BTreeSet<String>, shard: &SourceShard) -> bool {
    let [shard_mark, _] = for_shard(shard);
    marks.contains(&shard_mark)
}

/// The shards of a database in `marks` that are not released.
pub fn recorded_shards(marks: &BTreeSet<String>, database: &str) -> Vec<RecordedShard> {
    let parse = |mark: &String| {
        let key = mark.strip_prefix(SHARD)?.strip_prefix(':')?;
        let numbers = key.strip_prefix(database)?.strip_prefix('/')?;
        let (id, start) = numbers.split_once('/')?;
        let id = id.parse().ok()?;
        let start_ns = start.parse().ok()?;

        let extent = find_extent(marks, key);
        Some(RecordedShard {
            id,
            earliest_end_ns: extent.map_or(start_ns, |(end_ns, _)| end_ns),
            durations_ns: find_durations(marks, key),
            policy: extent.map(|(_, policy)| policy.to_string()),
            key: key.to_string(),
        })
    };

    marks
        .iter()
        .filter_map(parse)
        .filter(|shard| !marks.contains(&shard.release_mark()))
        .collect()
}

/// The end and the policy of a shard.
fn find_extent<'a>(marks: &'a BTreeSet<String>, key: &str) -> Option<(i64, &'a str)> {
    let prefix = format!("{EXTENT}:{key}/");
    let mark = marks.range(prefix.clone()..).next()?;
    let (end, policy) = mark.strip_prefix(&prefix)?.split_once('/')?;
    Some((end.parse().ok()?, policy))
}

fn find_durations(marks: &BTreeSet<String>, key: &str) -> Vec<i64> {
    let prefix = format!("{DURATION}:{key}/");
    marks
        .range(prefix.clone()..)
        .map_while(|mark| mark.strip_prefix(&prefix))
        .filter_map(|duration| duration.parse().ok())
        .collect()
}

/// Keeps the shards of a database from being recorded. An extent or a duration alone has no effect.
pub fn withhold(marks: &mut BTreeSet<String>, database: &str) {
    for shard in recorded_shards(marks, database) {
        marks.remove(&format!("{SHARD}:{}", shard.key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_records_the_newest_shards_and_each_policys_newest_last_ending_and_oldest_one() {
        let shard = |database: &str, policy: &str, id, end| SourceShard {
            index: 0,
            database: database.to_string(),
            policy: policy.to_string(),
            id,
            start: end - 1,
            end,
            bytes: 0,
        };
        let mut shards = vec![
            shard("d", "year", 1, 30),
            shard("d", "year", 2, 90),
            shard("d", "year", 3, 20),
            shard("d", "year", 4, 10),
            shard("d", "forever", 5, 5),
        ];
        shards.extend((10..50).map(|id| shard("busy", "hours", id, id as i64)));

        let marks = for_server(&Schema::default(), &shards, &BTreeSet::new());
        let ids = |database| -> Vec<u64> {
            recorded_shards(&marks, database)
                .iter()
                .map(|shard| shard.id)
                .collect()
        };

        assert_eq!(ids("d"), [1, 2, 4, 5]);
        assert_eq!(ids("busy"), Vec::from_iter([10].into_iter().chain(18..50)));
    }

    #[test]
    fn shards_are_found_by_their_whole_database_name_with_or_without_an_extent() {
        let marks = "cluster:1 shard:a/1/-5 extent:a/1/-5/7/x/y shard:a/2/10 shard:a/3/20 released:a/3/20 \
                     shard:a/4/5/30 shard:ab/6/40";
        let mut marks: BTreeSet<String> = marks.split(' ').map(str::to_string).collect();
        let describe = |marks: &BTreeSet<String>, database| -> Vec<_> {
            recorded_shards(marks, database)
                .into_iter()
                .map(|shard| (shard.id, shard.earliest_end_ns, shard.policy))
                .collect()
        };

        assert_eq!(
            describe(&marks, "a"),
            [(1, 7, Some("x/y".to_string())), (2, 10, None)]
        );

        withhold(&mut marks, "a");
        assert_eq!(describe(&marks, "a"), []);
        assert_eq!(describe(&marks, "a/4"), [(5, 30, None)]);
    }
}
