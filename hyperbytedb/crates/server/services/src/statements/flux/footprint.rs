//! The tables and times that a run of a task has read and written. A script does not state them, since it computes its
//! ranges, and takes the measurements that it writes from its rows.

use std::collections::HashMap;

use flux::{MEASUREMENT, Points, Predicate, Read};
use storage::{PastDelete, PolicyName, Schema, TableName, TimeSpan};

#[derive(Debug, Default)]
pub struct Footprint {
    reads: Vec<BucketRead>,
    /// The first and the last timestamp in each table.
    pub writes: HashMap<TableName, TimeSpan>,
    /// The points that were stored.
    pub points_written: u64,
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

    #[must_use]
    pub fn has_reads(&self) -> bool {
        !self.reads.is_empty()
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

    /// Returns true if a range begins so early that some of its points may have expired.
    #[must_use]
    pub fn reads_expired_points(&self, schema: &Schema, now_ns: i64) -> bool {
        self.reads.iter().any(|read| {
            let database = schema.databases.get(&read.database);
            let policy = database.and_then(|database| database.policy(Some(&read.policy)).ok());
            policy.is_none_or(|policy| {
                let expired_before_ns = policy.expired_before_ns.unwrap_or(i64::MIN);
                read.times.first < policy.cutoff(now_ns).max(expired_before_ns)
            })
        })
    }
}
