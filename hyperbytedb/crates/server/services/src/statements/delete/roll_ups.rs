//! Keeps a delete of old raw points from removing their roll-up.
//!
//! A `SELECT` that names no policy shows only the default one, but a `DELETE` reaches all. Whoever removes old points from
//! a measurement that a job rolls up into another policy would thus lose the results too, which nothing can compute again.

use std::collections::BTreeSet;

use flux::BucketRef;
use influxql::ast::{DeleteSeries, Measurement, MeasurementName, Source, Statement};
use influxql::{TIME_MAX, parse_statement};
use query::error::QueryError;
use storage::{Engine, Schema};
use task_script::ScriptBuckets;

use super::{DeleteScope, PlannedDelete, tables_in_scopes};
use crate::statements::continuous_queries::sources;
use crate::statements::flux::find_bucket;

/// The policies of one database that a continuous query or a task reads, and those that it writes.
struct JobPolicies {
    sources: Vec<String>,
    targets: Vec<String>,
}

/// Refuses a `DELETE` of old points whose sources without a policy reach both the source and the target of a job. `scopes`
/// are those of the statement, and `deletes` are what it would do.
pub(super) fn check_roll_ups(
    statement: &DeleteSeries,
    scopes: &[DeleteScope],
    deletes: &[PlannedDelete],
    database: &str,
    engine: &Engine,
) -> Result<(), QueryError> {
    let is_of_old_points =
        |delete: &PlannedDelete| delete.time.first <= 0 && delete.time.last < TIME_MAX;
    if !deletes.iter().any(is_of_old_points) {
        return Ok(());
    }

    let policies = unnamed_policies(scopes, deletes, database, engine)?;
    if policies.len() < 2 {
        return Ok(());
    }

    for job in jobs(database, engine) {
        for source in job.sources.iter().filter(|name| policies.contains(*name)) {
            let is_roll_up = |name: &&String| *name != source && policies.contains(*name);
            if let Some(target) = job.targets.iter().find(is_roll_up) {
                return Err(QueryError::Invalid(format!(
                    "nothing was deleted: this would also remove the roll-up in the retention policy {target:?}; run \
                     `{}` for the raw points alone, or `{}` for all",
                    in_policies(statement, &BTreeSet::from([source.clone()])),
                    in_policies(statement, &policies),
                )));
            }
        }
    }
    Ok(())
}

/// The policies in which the deletes reach a measurement that no source names together with its policy.
fn unnamed_policies(
    scopes: &[DeleteScope],
    deletes: &[PlannedDelete],
    database: &str,
    engine: &Engine,
) -> Result<BTreeSet<String>, QueryError> {
    let mut named_scopes = scopes.to_vec();
    named_scopes.retain(|(policy, _)| policy.is_some());
    let named: BTreeSet<_> = tables_in_scopes(&named_scopes, engine, database)?
        .iter()
        .map(|table| table.name())
        .collect();

    let mut policies = BTreeSet::new();
    for delete in deletes.iter().filter(|delete| delete.database == database) {
        let names = delete.tables(engine)?.into_iter().map(|table| table.name());
        policies.extend(
            names
                .filter(|name| !named.contains(name))
                .map(|name| name.policy.clone()),
        );
    }
    Ok(policies)
}

/// All jobs of the node, since one may belong to another database than it reads. A job whose text is invalid cannot run.
fn jobs(database: &str, engine: &Engine) -> Vec<JobPolicies> {
    let (queries, scripts): (Vec<String>, Vec<String>) = engine.with_schema(|schema| {
        let databases = schema.databases.values();
        let queries = databases.flat_map(|database| &database.continuous_queries);
        let tasks = schema.organization.tasks.values();
        (
            queries.map(|query| query.text.clone()).collect(),
            tasks.map(|task| task.definition.flux.clone()).collect(),
        )
    });

    let of_queries = queries
        .iter()
        .filter_map(|text| query_policies(text, database));
    let of_tasks = scripts.iter().filter_map(|script| {
        let buckets = ScriptBuckets::find(script, engine.now_ns()).ok()?;
        Some(engine.with_schema(|schema| JobPolicies {
            sources: bucket_policies(&buckets.sources, database, schema),
            targets: bucket_policies(&buckets.targets, database, schema),
        }))
    });
    of_queries.chain(of_tasks).collect()
}

/// The stored text of a continuous query names every database and policy.
fn query_policies(text: &str, database: &str) -> Option<JobPolicies> {
    let Ok(Statement::CreateContinuousQuery(create)) = parse_statement(text) else {
        return None;
    };

    let policy = |measurement: Measurement| {
        let is_in_database = measurement.database.as_deref() == Some(database);
        measurement.retention_policy.filter(|_| is_in_database)
    };
    Some(JobPolicies {
        sources: sources(&create.select)
            .into_iter()
            .filter_map(policy)
            .collect(),
        targets: create
            .select
            .target
            .clone()
            .into_iter()
            .filter_map(policy)
            .collect(),
    })
}

fn bucket_policies(buckets: &[BucketRef], database: &str, schema: &Schema) -> Vec<String> {
    buckets
        .iter()
        .filter_map(|name| find_bucket(name, schema))
        .filter(|bucket| bucket.database.name == database)
        .map(|bucket| bucket.policy.name.clone())
        .collect()
}

/// The statement in which each source without a policy stands once for each of these.
fn in_policies(statement: &DeleteSeries, policies: &BTreeSet<String>) -> Statement {
    let mut sources = statement.sources.clone();
    if sources.is_empty() {
        sources.push(Source::Measurement(Measurement {
            name: MeasurementName::Regex("^".to_string()),
            ..Measurement::default()
        }));
    }

    let sources = sources.into_iter().flat_map(|source| match source {
        Source::Measurement(measurement) if measurement.retention_policy.is_none() => {
            let in_policy = |policy: &String| {
                Source::Measurement(Measurement {
                    retention_policy: Some(policy.clone()),
                    ..measurement.clone()
                })
            };
            policies.iter().map(in_policy).collect()
        }
        named => vec![named],
    });
    Statement::Delete(DeleteSeries {
        sources: sources.collect(),
        condition: statement.condition.clone(),
    })
}
