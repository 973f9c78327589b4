//! Emulates InfluxDB's shards. This engine has none: they are derived from the shard durations of policies and the
//! times of the stored points.

use std::collections::BTreeSet;

use change_log::Actor;
use points::calendar::rfc3339;
use query::error::QueryError;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell, text_cell};
use replication::SchemaChanger;
use storage::{
    Engine, MeasurementScope, ResourceId, SchemaChange, SeriesPredicate, TimeSpan, shard_group,
};
use twox_hash::XxHash3_64;

use super::delete::check_node_is_complete;

/// Clients that read JSON numbers as floats would round a larger id.
const MAX_ID: u64 = (1 << 53) - 1;

/// A shard group with its only shard.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Shard {
    id: u64,
    bucket: ResourceId,
    database: String,
    policy: String,
    /// Nanoseconds, inclusive.
    start: i64,
    /// Nanoseconds, exclusive.
    end: i64,
    /// When the policy removes the shard, or the shard's end if the policy keeps points forever.
    expiry: i64,
}

/// An id follows from the points that it stands for, so all nodes agree on it, also after a restart or a rename. The
/// formula must not change, since nodes of two versions may share a proxy.
fn shard_id(bucket: ResourceId, start: i64, end: i64) -> u64 {
    let parts = [
        bucket.0.to_le_bytes(),
        start.to_le_bytes(),
        end.to_le_bytes(),
    ];
    XxHash3_64::oneshot(parts.as_flattened()) & MAX_ID
}

/// The starts of the shards that overlap a time range.
fn shard_starts(time: TimeSpan, duration_ns: i64) -> impl Iterator<Item = i64> {
    let first = shard_group(time.first, duration_ns);
    let groups = std::iter::successors(Some(first), move |group| {
        (group.last < time.last).then(|| shard_group(group.last + 1, duration_ns))
    });
    groups.map(|group| group.first)
}

/// All shards that hold points, oldest first.
fn list(engine: &Engine) -> Vec<Shard> {
    let mut policies = Vec::new();
    engine.with_schema(|schema| {
        for database in schema.databases.values() {
            let tables = schema.tables(Some(&database.name));
            for bucket in database.buckets() {
                let policy = bucket.policy.clone();
                policies.push((bucket.id(), database.name.clone(), policy, tables.clone()));
            }
        }
    });

    let mut shards = Vec::new();
    for (bucket, database, policy, tables) in policies {
        let mut starts = BTreeSet::new();
        for table in tables.iter().filter(|t| t.policy() == policy.name) {
            starts.extend(table.shard_groups(policy.shard_duration_ns));
            // An operator accepts the loss of a file by dropping its shards.
            for time in engine.lost_times(table) {
                starts.extend(shard_starts(time, policy.shard_duration_ns));
            }
        }
        for start in starts {
            let end = start.saturating_add(policy.shard_duration_ns);
            shards.push(Shard {
                id: shard_id(bucket, start, end),
                bucket,
                database: database.clone(),
                policy: policy.name.clone(),
                start,
                end,
                expiry: end.saturating_add(policy.duration_ns),
            });
        }
    }

    shards.sort_by_key(|shard| shard.start);
    shards
}

/// The shard with this id. It is an error if there are several.
fn find(id: u64, shards: &[Shard]) -> Result<Option<&Shard>, QueryError> {
    let mut matching = shards.iter().filter(|shard| shard.id == id);
    let first = matching.next();
    if matching.next().is_some() {
        return Err(QueryError::Invalid(format!(
            "several shards have the id {id}: use DELETE with the policy and the times that SHOW SHARDS lists"
        )));
    }
    Ok(first)
}

/// Deletes all points of a shard. A shard that does not exist is ignored.
///
/// # Errors
/// When the id fits several shards, this node may lack the shard, or the delete cannot be recorded.
pub fn drop_shard(
    id: u64,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    // This comes before the list, since the missing points may arrive meanwhile.
    let completeness = check_node_is_complete(engine);
    let shards = list(engine);
    let Some(shard) = find(id, &shards)? else {
        return completeness.map_err(|cause| {
            QueryError::Unavailable(format!(
                "only a complete node can tell whether shard {id} exists: use one ({cause})"
            ))
        });
    };

    // A delete goes by names, which the cluster may have given to another bucket while this node lagged.
    changes.catch_up_for_change()?;
    let names = engine.with_schema(|schema| {
        let bucket = schema.bucket_by_id(shard.bucket)?;
        Some((
            schema.pin(&bucket.database.name),
            bucket.policy.name.clone(),
        ))
    });
    let Some((pin, policy)) = names else {
        return Ok(());
    };

    let delete = SchemaChange::Delete {
        database: pin.name.clone(),
        policy: Some(policy),
        measurements: MeasurementScope::All,
        series: SeriesPredicate::All,
        min_time: shard.start,
        max_time: shard.end.saturating_sub(1),
    };
    Ok(changes.pinned(&[pin]).apply(&delete, actor)?)
}

/// `SHOW SHARDS`: one table for each database.
pub fn show(engine: &Engine) -> Vec<SeriesChunk> {
    const COLUMNS: [&str; 8] = [
        "id",
        "database",
        "retention_policy",
        "shard_group",
        "start_time",
        "end_time",
        "expiry_time",
        "owners",
    ];
    let shards = list(engine);
    let databases: Vec<String> =
        engine.with_schema(|schema| schema.databases.keys().cloned().collect());
    let tables = databases.iter().map(|database| {
        let mut rows = TableBuilder::new(database, &COLUMNS);
        for shard in shards.iter().filter(|shard| shard.database == *database) {
            let expiry = if shard.expiry > shard.end {
                rfc3339(shard.expiry)
            } else {
                String::new()
            };
            rows.push(vec![
                count_cell(shard.id),
                text_cell(database),
                text_cell(&shard.policy),
                count_cell(shard.id),
                text_cell(rfc3339(shard.start)),
                text_cell(rfc3339(shard.end)),
                text_cell(expiry),
                text_cell(""),
            ]);
        }
        rows.finish()
    });
    tables.collect()
}

/// `SHOW SHARD GROUPS`.
pub fn show_groups(engine: &Engine) -> Vec<SeriesChunk> {
    const COLUMNS: [&str; 6] = [
        "id",
        "database",
        "retention_policy",
        "start_time",
        "end_time",
        "expiry_time",
    ];
    let mut rows = TableBuilder::new("shard groups", &COLUMNS);
    for shard in list(engine) {
        rows.push(vec![
            count_cell(shard.id),
            text_cell(&shard.database),
            text_cell(&shard.policy),
            text_cell(rfc3339(shard.start)),
            text_cell(rfc3339(shard.end)),
            text_cell(rfc3339(shard.expiry)),
        ]);
    }
    vec![rows.finish()]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number comes from the reference implementation of XXH3.
    #[test]
    fn id_of_a_shard_is_the_same_in_every_version() {
        assert_eq!(shard_id(ResourceId(1), -2, 3), 8_655_533_109_573_788);
    }

    #[test]
    fn id_that_fits_two_shards_is_refused() {
        let shards = [(7, 0), (8, 1), (7, 2)].map(|(id, start)| Shard {
            id,
            bucket: ResourceId(1),
            database: "d".to_string(),
            policy: "autogen".to_string(),
            start,
            end: start + 1,
            expiry: start + 1,
        });

        assert!(find(7, &shards).is_err());
        assert_eq!(find(8, &shards).unwrap(), Some(&shards[1]));
        assert_eq!(find(9, &shards).unwrap(), None);
    }
}
