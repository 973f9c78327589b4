//! Where the sources of a query have points, and its target accepts them.

use influxql::ast::{Measurement, MeasurementName};
use query::expression::compile_regex;
use storage::{Policy, Schema};

use crate::continuous::definition::Definition;

/// The earliest time from `time` on at which a source of the query may have a point.
#[must_use]
pub fn next_time(definition: &Definition, schema: &Schema, time: i64) -> Option<i64> {
    let sources = definition.sources().into_iter();
    let times = sources.filter_map(|source| next_time_of(source, schema, time));
    times.min()
}

fn next_time_of(source: &Measurement, schema: &Schema, time: i64) -> Option<i64> {
    let (database, policy) = place(source, schema)?;
    match &source.name {
        MeasurementName::Name(name) => {
            let table = schema.table_of((database, &policy.name), name)?;
            table.next_time(time)
        }
        MeasurementName::Regex(pattern) => {
            let pattern = compile_regex(pattern).ok()?;
            let tables = schema.tables(Some(database));
            let tables = tables.iter().filter(|table| {
                table.policy() == policy.name && pattern.is_match(&table.name().measurement)
            });
            tables.filter_map(|table| table.next_time(time)).min()
        }
        MeasurementName::BackReference => None,
    }
}

/// The earliest time of points that the target of the query accepts at `now`.
#[must_use]
pub fn writable_since(definition: &Definition, schema: &Schema, now: i64) -> i64 {
    let target = definition.target();
    let policy = target.and_then(|target| place(target, schema));
    policy.map_or(i64::MIN, |(_, policy)| {
        policy.cutoff(now).max(policy.write_window(now).0)
    })
}

/// The database and the policy of a measurement. Stored queries name both.
fn place<'a>(measurement: &'a Measurement, schema: &'a Schema) -> Option<(&'a str, &'a Policy)> {
    let database = measurement.database.as_deref()?;
    let policy = measurement.retention_policy.as_deref();
    let policy = schema.databases.get(database)?.policy(policy).ok()?;
    Some((database, policy))
}
