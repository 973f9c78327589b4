//! Emulates InfluxDB's shards. This engine has none: they are derived from the shard durations of policies and the
//! times of the stored points.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use points::calendar::rfc3339;
use query::error::QueryError;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell, text_cell};
use replication::SchemaChanger;
use storage::{Engine, MeasurementScope, SchemaChange, SeriesPredicate, TimeSpan, shard_group};

/// A shard group with its only shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    pub id: u64,
    pub database: String,
    pub policy: String,
    /// Nanoseconds, inclusive.
    pub start: i64,
    /// Nanoseconds, exclusive.
    pub end: i64,
    /// When the policy removes the shard, or the shard's end if the policy keeps points forever.
    pub expiry: i64,
}

/// Assigns ids to shards. An id is stable for the lifetime of the process.
#[derive(Debug, Default)]
pub struct ShardIds(Mutex<BTreeMap<(String, String, i64), u64>>);

/// The starts of the shards that overlap a time range.
fn shard_starts(time: TimeSpan, duration_ns: i64) -> impl Iterator<Item = i64> {
    let first = shard_group(time.first, duration_ns);
    let groups = std::iter::successors(Some(first), move |group| {
        (group.last < time.last).then(|| shard_group(group.last + 1, duration_ns))
    });
    groups.map(|group| group.first)
}

impl ShardIds {
    /// All shards that hold points, sorted by id.
    pub fn list(&self, engine: &Engine) -> Vec<Shard> {
        let mut shards = Vec::new();
        let policies: Vec<_> = engine.with_schema(|schema| {
            let databases = schema.databases.values();
            let policies = databases.flat_map(|database| {
                let tables = schema.tables(Some(&database.name));
                let policies = database.policies.iter();
                policies.map(move |policy| (database.name.clone(), policy.clone(), tables.clone()))
            });
            policies.collect()
        });
        for (database, policy, tables) in policies {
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
                    id: self.id(&database, &policy.name, start),
                    database: database.clone(),
                    policy: policy.name.clone(),
                    start,
                    end,
                    expiry: end.saturating_add(policy.duration_ns),
                });
            }
        }
        shards.sort_by_key(|shard| shard.id);
        shards
    }

    fn id(&self, database: &str, policy: &str, start: i64) -> u64 {
        let mut ids = self.0.lock();
        let next = ids.len() as u64 + 1;
        let key = (database.to_string(), policy.to_string(), start);
        *ids.entry(key).or_insert(next)
    }

    /// The id of the first shard of a database's policy, for error messages.
    pub fn first_id(&self, engine: &Engine, database: &str, policy: &str) -> u64 {
        let shards = self.list(engine);
        let mut policy_shards = shards
            .iter()
            .filter(|shard| shard.database == database && shard.policy == policy);
        policy_shards.next().map_or(1, |shard| shard.id)
    }

    /// Deletes all points of a shard. A shard that does not exist is ignored.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn drop_shard(
        &self,
        id: u64,
        engine: &Engine,
        changes: &SchemaChanger,
    ) -> Result<(), QueryError> {
        let shards = self.list(engine);
        let Some(shard) = shards.into_iter().find(|shard| shard.id == id) else {
            return Ok(());
        };
        Ok(changes.apply(&SchemaChange::Delete {
            database: shard.database,
            policy: Some(shard.policy),
            measurements: MeasurementScope::All,
            series: SeriesPredicate::All,
            min_time: shard.start,
            max_time: shard.end.saturating_sub(1),
        })?)
    }

    /// `SHOW SHARDS`: one table for each database.
    pub fn show(&self, engine: &Engine) -> Vec<SeriesChunk> {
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
        let shards = self.list(engine);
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
    pub fn show_groups(&self, engine: &Engine) -> Vec<SeriesChunk> {
        const COLUMNS: [&str; 6] = [
            "id",
            "database",
            "retention_policy",
            "start_time",
            "end_time",
            "expiry_time",
        ];
        let mut rows = TableBuilder::new("shard groups", &COLUMNS);
        for shard in self.list(engine) {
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_ids_are_stable() {
        let ids = ShardIds::default();
        let first = ids.id("db", "p", 0);
        let second = ids.id("db", "p", 7);
        assert_ne!(first, second);
        assert_eq!(ids.id("db", "p", 0), first);
        assert_eq!(rfc3339(0), "1970-01-01T00:00:00Z");
    }
}
