//! The tables and times that a run of a task has read and written. A script does not state them, since it computes its
//! ranges, and takes the measurements that it writes from its rows.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use flux::{MEASUREMENT, Points, Predicate, Read};
use storage::{Engine, PastDelete, Policy, PolicyName, Schema, TableName, TimeSpan};

use super::point_keys::PointKeys;

#[derive(Debug, Default)]
pub struct Footprint {
    reads: Vec<BucketRead>,
    /// The first and the last timestamp in each table.
    pub writes: HashMap<TableName, TimeSpan>,
    /// The points that were stored.
    pub points_written: u64,
    /// The keys of the tags of all points.
    pub tag_keys: BTreeSet<Arc<str>>,
    /// The points that a trial would have stored. Empty for other runs.
    pub points: PointKeys,
}

#[derive(Debug)]
struct BucketRead {
    database: String,
    policy: String,
    /// Tests only `_measurement`.
    measurements: Predicate,
    times: TimeSpan,
}

impl BucketRead {
    fn policy<'a>(&self, schema: &'a Schema) -> Option<&'a Policy> {
        schema
            .databases
            .get(&self.database)?
            .policy(Some(&self.policy))
            .ok()
    }

    /// The earliest time from the start of the range on at which there may be a point, also beyond its end.
    fn next_point_ns(&self, engine: &Engine) -> Option<i64> {
        let tables = engine.with_schema(|schema| schema.tables(Some(&self.database)));
        tables
            .iter()
            .filter(|table| {
                table.policy() == self.policy && self.selects(&table.name().measurement)
            })
            .filter_map(|table| table.next_time(self.times.first))
            .min()
    }

    fn selects(&self, measurement: &str) -> bool {
        self.measurements.with_tags(|_| Some(measurement)) != Predicate::Constant(false)
    }
}

/// Leaves out all tests but those of the measurement. A predicate has no negation, so the result selects no less.
fn measurement_tests(predicate: &Predicate) -> Predicate {
    match predicate {
        Predicate::And(operands) => Predicate::all(operands.iter().map(measurement_tests)),
        Predicate::Or(operands) => Predicate::any(operands.iter().map(measurement_tests)),
        Predicate::Tag { key, .. } if &**key == MEASUREMENT => predicate.clone(),
        Predicate::Constant(value) => Predicate::Constant(*value),
        _ => Predicate::Constant(true),
    }
}

impl Footprint {
    pub(super) fn add_read(&mut self, name: PolicyName<'_>, read: &Read) {
        let measurements = measurement_tests(&read.predicate);
        let times = TimeSpan::new(read.start_ns, read.stop_ns.saturating_sub(1));
        let same = self.reads.iter_mut().find(|other| {
            other.database == name.database
                && other.policy == name.policy
                && other.measurements == measurements
        });
        match same {
            Some(same) => same.times = same.times.hull(times),
            None => self.reads.push(BucketRead {
                database: name.database.to_string(),
                policy: name.policy.to_string(),
                measurements,
                times,
            }),
        }
    }

    pub(super) fn add_write(&mut self, name: PolicyName<'_>, written: &[Points]) {
        for points in written {
            let times = points.times.values().iter();
            let Some(times) = times
                .map(|time| TimeSpan::new(*time, *time))
                .reduce(TimeSpan::hull)
            else {
                continue;
            };
            self.tag_keys
                .extend(points.tags.iter().map(|(key, _)| key.clone()));
            let table = TableName {
                database: name.database.to_string(),
                policy: name.policy.to_string(),
                measurement: points.measurement.to_string(),
            };
            let all_times = self.writes.entry(table).or_insert(times);
            *all_times = all_times.hull(times);
        }
    }

    /// The ranges in which the run has asked for points of a table, whether or not there were any.
    pub fn read_times<'a>(&'a self, table: &'a TableName) -> impl Iterator<Item = TimeSpan> + 'a {
        let reads = self.reads.iter().filter(move |read| {
            read.database == table.database
                && read.policy == table.policy
                && read.selects(&table.measurement)
        });
        reads.map(|read| read.times)
    }

    /// The earliest time for which the run has asked for points; `None` if it has read nothing.
    #[must_use]
    pub fn read_from_ns(&self) -> Option<i64> {
        self.reads.iter().map(|read| read.times.first).min()
    }

    /// Returns false if the run's ranges certainly have no points.
    #[must_use]
    pub fn has_points(&self, engine: &Engine) -> bool {
        self.reads.iter().any(|read| {
            read.next_point_ns(engine)
                .is_some_and(|time| time <= read.times.last)
        })
    }

    /// The earliest time at which this run or a later one may find a point.
    #[must_use]
    pub fn next_point_ns(&self, engine: &Engine) -> Option<i64> {
        self.reads
            .iter()
            .filter_map(|read| read.next_point_ns(engine))
            .min()
    }

    /// The shortest duration of the policies that the run reads; `i64::MAX` if no points expire.
    #[must_use]
    pub fn shortest_duration_ns(&self, schema: &Schema) -> i64 {
        self.reads
            .iter()
            .filter_map(|read| Some(read.policy(schema)?.duration_ns))
            .filter(|duration_ns| *duration_ns > 0)
            .fold(i64::MAX, i64::min)
    }

    /// Returns true if a second run would read what the first one has written.
    #[must_use]
    pub fn reads_its_results(&self) -> bool {
        (self.writes.keys()).any(|table| self.read_times(table).next().is_some())
    }

    /// Returns true if a delete may have taken points from what this run reads, or from what a later one does.
    #[must_use]
    pub fn is_at_or_before(&self, delete: &PastDelete) -> bool {
        self.reads.iter().any(|read| {
            delete.concerns(&read.database, &read.policy, None)
                && (delete.measurement.as_ref()).is_none_or(|name| read.selects(name))
                && read.times.first <= delete.times.last
        })
    }

    /// How much later the ranges would have to begin for none of their points to have expired. `readable_ns` gives the
    /// earliest time that the run can read in a policy.
    #[must_use]
    pub fn expired_length_ns(&self, schema: &Schema, readable_ns: impl Fn(&Policy) -> i64) -> i64 {
        let length_ns = |read: &BucketRead| {
            let intact_ns = read.policy(schema).map_or(i64::MAX, |policy| {
                readable_ns(policy).max(policy.expired_before_ns.unwrap_or(i64::MIN))
            });
            intact_ns.saturating_sub(read.times.first)
        };
        self.reads.iter().map(length_ns).fold(0, i64::max)
    }
}
