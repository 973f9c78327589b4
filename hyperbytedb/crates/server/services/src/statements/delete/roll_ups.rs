//! Keeps a delete of old raw points from removing their roll-up.
//!
//! A `SELECT` that names no policy shows only the default one, but a `DELETE` reaches all. Whoever removes old points from
//! a measurement that a job rolls up into another policy would thus lose the results too, which nothing can compute again.

use std::collections::{BTreeMap, BTreeSet};

use flux::BucketRef;
use influxql::ast::{DeleteSeries, Measurement, MeasurementName, Source, Statement};
use influxql::{TIME_MAX, YEAR_1971_NS, parse_statement};
use query::error::QueryError;
use storage::{Bucket, Engine, Schema};
use task_script::ScriptBuckets;

use super::{DeleteScope, PlannedDelete, tables_in_scopes};
use crate::statements::continuous_queries::sources;
use crate::statements::flux::find_bucket;

/// The real names of a database and one of its policies.
type Policy = (String, String);

/// The policies that a continuous query or a task reads, and those that it writes.
struct JobPolicies {
    sources: Vec<Policy>,
    targets: Vec<Policy>,
}

/// Refuses a `DELETE` of old points whose sources without a policy reach both the source and the target of a job. `scopes`
/// are those of the statement, `deletes` are what it would do, and `database` is the name in the request. `is_complete` is
/// false if this node may lack measurements that another member has.
pub(super) fn check_roll_ups(
    statement: &DeleteSeries,
    scopes: &[DeleteScope],
    deletes: &[PlannedDelete],
    is_complete: bool,
    database: &str,
    engine: &Engine,
) -> Result<(), QueryError> {
    // A lower bound in 1970 is a way to say "all".
    let is_of_old_points = |delete: &PlannedDelete| {
        delete.time.first < YEAR_1971_NS && (YEAR_1971_NS..TIME_MAX).contains(&delete.time.last)
    };
    if !deletes.iter().any(is_of_old_points) || scopes.iter().all(|(policy, _)| policy.is_some()) {
        return Ok(());
    }

    let mut reached = engine.with_schema(|schema| policy_names(database, schema));
    if is_complete {
        let with_series = unnamed_policies(scopes, deletes, &reached, engine)?;
        reached.retain(|policy, _| with_series.contains(policy));
    } else {
        reached.retain(|policy, _| deletes.iter().any(|delete| reaches(delete, policy)));
    }
    if reached.len() < 2 {
        return Ok(());
    }

    let jobs = jobs(engine);
    let links = links(&jobs);
    let Some(roll_up) = links
        .iter()
        .find_map(|(source, target)| reached.get(*source).and(reached.get(*target)))
    else {
        return Ok(());
    };

    // A roll-up can be the source of another one, and is no raw data for that. A policy that no job reads may be an archive.
    let raw: BTreeSet<&String> = reached
        .iter()
        .filter(|(policy, _)| links.iter().any(|(source, _)| source == policy))
        .filter(|(policy, _)| links.iter().all(|(_, target)| target != policy))
        .map(|(_, name)| name)
        .collect();
    let for_some = if raw.is_empty() {
        "name the policies that you mean".to_string()
    } else {
        format!(
            "run `{}` for the raw points alone",
            in_policies(statement, &raw)
        )
    };
    Err(QueryError::Invalid(format!(
        "nothing was deleted: this would also remove the roll-up in the retention policy {roll_up:?}; {for_some}, or run `{}` for all",
        in_policies(statement, &reached.values().collect()),
    )))
}

fn real_names(bucket: &Bucket<'_>) -> Policy {
    (bucket.database.name.clone(), bucket.policy.name.clone())
}

/// The policies that a request for `database` can name, also through mappings, each with such a name.
fn policy_names(database: &str, schema: &Schema) -> BTreeMap<Policy, String> {
    let policies = schema
        .databases
        .get(database)
        .into_iter()
        .flat_map(|record| &record.policies);
    let mapped = schema
        .mappings_for_database(database)
        .map(|(mapping, _)| &mapping.policy);

    policies
        .map(|policy| &policy.name)
        .chain(mapped)
        .filter_map(|name| {
            Some((
                real_names(&schema.resolve_names(database, Some(name))?),
                name.clone(),
            ))
        })
        .collect()
}

fn reaches(delete: &PlannedDelete, (database, policy): &Policy) -> bool {
    delete.database == *database && delete.policy.as_ref().is_none_or(|only| only == policy)
}

/// The policies in which the deletes reach a measurement that no source names together with its policy.
fn unnamed_policies(
    scopes: &[DeleteScope],
    deletes: &[PlannedDelete],
    names: &BTreeMap<Policy, String>,
    engine: &Engine,
) -> Result<BTreeSet<Policy>, QueryError> {
    let mut named = BTreeSet::new();
    for ((database, policy), name) in names {
        let real_scopes: Vec<DeleteScope> = scopes
            .iter()
            .filter(|(named_policy, _)| named_policy.as_ref() == Some(name))
            .map(|(_, measurements)| (Some(policy.clone()), measurements.clone()))
            .collect();
        named.extend(
            tables_in_scopes(&real_scopes, engine, database)?
                .iter()
                .map(|table| table.name()),
        );
    }

    let mut policies = BTreeSet::new();
    for delete in deletes {
        for table in delete.tables(engine)? {
            let name = table.name();
            if !named.contains(&name) {
                policies.insert((delete.database.clone(), name.policy.clone()));
            }
        }
    }
    Ok(policies)
}

/// Each policy that a job reads, with each other policy that the same job writes.
fn links(jobs: &[JobPolicies]) -> BTreeSet<(&Policy, &Policy)> {
    jobs.iter()
        .flat_map(|job| {
            job.sources
                .iter()
                .flat_map(|source| job.targets.iter().map(move |target| (source, target)))
        })
        .filter(|(source, target)| source != target)
        .collect()
}

/// All jobs of the node, since one may belong to another database than it reads. A job whose text is invalid cannot run.
fn jobs(engine: &Engine) -> Vec<JobPolicies> {
    let (queries, scripts): (Vec<String>, Vec<String>) = engine.with_schema(|schema| {
        let databases = schema.databases.values();
        let queries = databases.flat_map(|database| &database.continuous_queries);
        let tasks = schema.organization.tasks.values();
        (
            queries.map(|query| query.text.clone()).collect(),
            tasks.map(|task| task.definition.flux.clone()).collect(),
        )
    });

    let of_queries = queries.iter().filter_map(|text| query_policies(text));
    let of_tasks = scripts.iter().filter_map(|script| {
        let buckets = ScriptBuckets::find(script, engine.now_ns()).ok()?;
        Some(engine.with_schema(|schema| JobPolicies {
            sources: bucket_policies(&buckets.sources, schema),
            targets: bucket_policies(&buckets.targets, schema),
        }))
    });
    of_queries.chain(of_tasks).collect()
}

/// The stored text of a continuous query names every database and policy.
fn query_policies(text: &str) -> Option<JobPolicies> {
    let Ok(Statement::CreateContinuousQuery(create)) = parse_statement(text) else {
        return None;
    };

    let policy = |measurement: Measurement| measurement.database.zip(measurement.retention_policy);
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

fn bucket_policies(buckets: &[BucketRef], schema: &Schema) -> Vec<Policy> {
    buckets
        .iter()
        .filter_map(|name| find_bucket(name, schema))
        .map(|bucket| real_names(&bucket))
        .collect()
}

/// The statement in which each source without a policy stands once for each of these.
fn in_policies(statement: &DeleteSeries, policies: &BTreeSet<&String>) -> Statement {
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
            policies.iter().copied().map(in_policy).collect()
        }
        named => vec![named],
    });
    Statement::Delete(DeleteSeries {
        sources: sources.collect(),
        condition: statement.condition.clone(),
    })
}
