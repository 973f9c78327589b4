//! `DELETE` and `DROP SERIES`: turns their sources and conditions into tombstones.
//!
//! Tombstones and Raft entries keep patterns in the syntax of the `regex` crate, and know nothing of `_name`. Both are
//! translated here, so that what is already stored keeps its meaning.

mod keys;
mod name_condition;
mod predicate;
mod request_policy;
mod roll_ups;
mod slips;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::{Permit, ScopedStatement, deletes_from_default_bucket};
use change_log::{describe_refused, log_refusal};
use influxql::ast::{DeleteSeries, Expr, MeasurementName, Source, Statement};
use influxql::split_condition;
use query::context::QueryContext;
use query::error::QueryError;
use regex::Regex;
use replication::{Duty, ReplicationError, check_duty};
use storage::{Engine, MeasurementScope, SchemaChange, SeriesPredicate, Table, TimeSpan};

use self::keys::{check_keys_are_known, depends_on_known_tags, guard_absent_tags, refers_to_field};
use self::name_condition::NameCondition;
use self::predicate::{stored_pattern, to_predicate};
use self::request_policy::NamedPolicies;
pub(super) use self::request_policy::check_measurement_drop;
use super::names::check_not_old_measurement;
use super::schema::{SchemaContext, current_database};

/// InfluxDB's message, which names the first shard that the delete visits.
const FIELDS_UNSUPPORTED: &str = "shard 1: fields not supported in WHERE clause during deletion";

/// The longest time for which a delete waits until the index reflects the earlier ones.
const INDEX_WAIT: Duration = Duration::from_secs(5);

/// What one tombstone removes.
#[derive(Clone)]
struct PlannedDelete {
    database: String,
    /// `None` means all policies.
    policy: Option<String>,
    measurements: MeasurementScope,
    series: SeriesPredicate,
    time: TimeSpan,
}

impl PlannedDelete {
    /// The tables with series that it reaches on this node.
    fn tables(&self, engine: &Engine) -> Result<Vec<Arc<Table>>, QueryError> {
        let scope = (self.policy.clone(), self.measurements.clone());
        let mut tables = tables_in_scopes(&[scope], engine, &self.database)?;
        tables.retain(|table| engine.has_series(table));
        Ok(tables)
    }
}

/// Executes a `DELETE` or a `DROP SERIES`. All its parts are checked before the first is applied.
///
/// # Errors
/// When the statement is invalid, would remove more than it names, or cannot be recorded.
pub(super) fn execute(
    statement: &Statement,
    permit: &Permit,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let engine = schema_context.engine;

    // For a moment, the index still has the series that an earlier delete has emptied. They must neither cause a refusal,
    // nor make a key count as a tag.
    let deadline = Instant::now() + INDEX_WAIT;
    let await_index = || {
        let remaining = deadline.saturating_duration_since(Instant::now());
        engine.await_deletes_in(&context.database, remaining);
    };
    if series_to_delete(statement)?
        .condition
        .as_ref()
        .is_some_and(depends_on_known_tags)
    {
        await_index();
    }

    let prepare = || plan_and_guard(statement, permit, schema_context, context);
    let deletes = prepare()
        .or_else(|_| {
            await_index();
            prepare()
        })
        // The error comes with status 200, which a nightly job takes for success. So the log says it too.
        .inspect_err(|error| {
            let text = describe_refused(statement);
            log_refusal(
                &format!("{text} db={}: {error}", context.database),
                schema_context.actor,
                engine,
            );
        })?;

    for delete in deletes {
        permit.verify(engine)?;
        let change = SchemaChange::Delete {
            database: delete.database,
            policy: delete.policy,
            measurements: delete.measurements,
            series: delete.series,
            min_time: delete.time.first,
            max_time: delete.time.last,
        };
        schema_context
            .changes
            .apply(&change, schema_context.actor)?;
    }
    Ok(())
}

fn plan_and_guard(
    statement: &Statement,
    permit: &Permit,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
) -> Result<Vec<PlannedDelete>, QueryError> {
    let engine = schema_context.engine;
    let unscoped = [(context.database.clone(), statement.clone())];
    let parts = match permit.scope.as_ref().map(|scope| &scope.statement) {
        Some(ScopedStatement::Deletes(parts)) => parts.as_slice(),
        _ => &unscoped,
    };
    // This comes before the tables are read, since the missing points may arrive meanwhile.
    let completeness = check_node_is_complete(engine);

    let mut deletes = Vec::new();
    for (database, part) in parts {
        let part_context = QueryContext {
            database: database.clone(),
            ..context.clone()
        };
        deletes.extend(plan(part, schema_context, &part_context)?);
    }

    guard(statement, deletes, &completeness, engine, context)
}

/// Refuses a statement that would evidently remove more than was meant. Otherwise returns its deletes, narrowed so that they
/// remove no more on other members than on this one. `completeness` is that of the node before they were planned.
fn guard(
    statement: &Statement,
    planned: Vec<PlannedDelete>,
    completeness: &Result<(), ReplicationError>,
    engine: &Engine,
    context: &QueryContext,
) -> Result<Vec<PlannedDelete>, QueryError> {
    let written = series_to_delete(statement)?;
    let scopes = delete_scopes(&written.sources)?;

    let named_policies = engine.with_schema(|schema| NamedPolicies::find(&scopes, context, schema));
    let mut deletes = Vec::new();
    for delete in planned {
        match &named_policies {
            Some(named) => deletes.extend(named.confine(delete, engine)?),
            None => deletes.push(delete),
        }
    }

    if let Some(condition) = &written.condition {
        let now_ns = context.now_ns;
        slips::check_quoted_keys(condition, statement, now_ns)?;
        slips::check_times(condition, &deletes, completeness.is_ok(), now_ns, engine)?;
    }
    guard_absent_tags(statement, &mut deletes, completeness, engine)?;
    roll_ups::check_roll_ups(
        written,
        &scopes,
        &deletes,
        completeness.is_ok(),
        &context.database,
        engine,
    )?;
    Ok(deletes)
}

fn series_to_delete(statement: &Statement) -> Result<&DeleteSeries, QueryError> {
    match statement {
        Statement::Delete(delete) | Statement::DropSeries(delete) => Ok(delete),
        other => Err(QueryError::wrong_executor(other)),
    }
}

/// The deletes of a statement in the database of `context`.
fn plan(
    statement: &Statement,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
) -> Result<Vec<PlannedDelete>, QueryError> {
    let delete = series_to_delete(statement)?;
    let drop_series = matches!(statement, Statement::DropSeries(_));
    let SchemaContext {
        engine, changes, ..
    } = schema_context;
    let database = current_database(changes, context)?;

    // The permit has named the default bucket, unless this node has only just learnt of the database.
    if !drop_series
        && engine.with_schema(|schema| deletes_from_default_bucket(delete, &database, schema))
    {
        return Err(QueryError::Unavailable(format!(
            "bucket {database:?} was not yet known when the statement began: try again"
        )));
    }

    let (condition, time_range) = split_condition(delete.condition.as_ref(), context.now_ns, None)
        .map_err(|error| QueryError::Invalid(error.to_string()))?;
    if drop_series && (time_range.has_min || time_range.has_max) {
        return Err(QueryError::Invalid(
            "DROP SERIES doesn't support time in WHERE clause".to_string(),
        ));
    }

    let scopes = delete_scopes(&delete.sources)?;
    for (_, scope) in &scopes {
        if let MeasurementScope::One(name) = scope {
            changes.resolve(|schema| {
                check_not_old_measurement(&database, name, schema, context.now_ns)
            })?;
        }
    }

    let deletes = match &condition {
        Some(condition) => split_by_condition(condition, scopes, engine, &database)?,
        None => with_series(scopes, &SeriesPredicate::All),
    };
    let planned = deletes
        .into_iter()
        .map(|((policy, measurements), series)| PlannedDelete {
            database: database.clone(),
            policy,
            measurements,
            series,
            time: TimeSpan::new(time_range.min, time_range.max),
        });
    Ok(planned.collect())
}

/// The policy and the measurements that a `FROM` clause selects. A policy of `None` means all policies.
type DeleteScope = (Option<String>, MeasurementScope);

fn delete_scopes(sources: &[Source]) -> Result<Vec<DeleteScope>, QueryError> {
    if sources.is_empty() {
        return Ok(vec![(None, MeasurementScope::All)]);
    }
    let mut scopes = Vec::with_capacity(sources.len());
    for source in sources {
        let Source::Measurement(measurement) = source else {
            return Err(QueryError::Invalid(
                "cannot delete from a subquery".to_string(),
            ));
        };
        let scope = match &measurement.name {
            MeasurementName::Name(name) => MeasurementScope::One(name.clone()),
            // This is how a delete names a whole policy. Only `All` replaces the tombstones of single measurements.
            MeasurementName::Regex(pattern) if pattern == "^" => MeasurementScope::All,
            MeasurementName::Regex(pattern) => MeasurementScope::Match(stored_pattern(pattern)?),
            MeasurementName::BackReference => continue,
        };
        scopes.push((measurement.retention_policy.clone(), scope));
    }
    Ok(scopes)
}

fn with_series(
    scopes: Vec<DeleteScope>,
    series: &SeriesPredicate,
) -> Vec<(DeleteScope, SeriesPredicate)> {
    let scopes = scopes.into_iter();
    scopes.map(|scope| (scope, series.clone())).collect()
}

/// The deletes that together remove what a condition selects. An invalid condition is an error only if there may be
/// series, because InfluxDB evaluates it only when it visits them.
fn split_by_condition(
    condition: &Expr,
    scopes: Vec<DeleteScope>,
    engine: &Engine,
    database: &str,
) -> Result<Vec<(DeleteScope, SeriesPredicate)>, QueryError> {
    // This comes before the tables are read, since the missing points may arrive meanwhile.
    check_keys_are_known(condition, &scopes, engine, database)?;
    let is_complete = check_node_is_complete(engine).is_ok();

    let predicate = to_predicate(condition);
    let name_condition = match &predicate {
        Ok(predicate) => NameCondition::new(predicate)?,
        Err(_) => None,
    };

    let is_excluded = |table: &Table| {
        let measurement = &table.name().measurement;
        (name_condition.as_ref()).is_some_and(|condition| condition.bind(measurement).is_none())
    };
    let mut tables = tables_in_scopes(&scopes, engine, database)?;
    tables.retain(|table| engine.has_series(table) && !is_excluded(table));
    if tables.iter().any(|table| refers_to_field(condition, table)) {
        return Err(QueryError::Invalid(FIELDS_UNSUPPORTED.to_string()));
    }

    let predicate = match predicate {
        Ok(predicate) => predicate,
        Err(_) if is_complete && tables.is_empty() => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let Some(name_condition) = name_condition else {
        return Ok(with_series(scopes, &predicate));
    };

    let mut deletes = Vec::new();
    for scope in &scopes {
        let tables = tables_in_scopes(std::slice::from_ref(scope), engine, database)?;
        let names = tables.iter().map(|table| table.name().measurement.clone());
        for (measurements, series) in name_condition.split(names.collect::<BTreeSet<_>>()) {
            deletes.push(((scope.0.clone(), measurements), series));
        }
    }
    Ok(deletes)
}

/// Checks that this node is a member without a gap, so that the absence of points means something.
pub(super) fn check_node_is_complete(engine: &Engine) -> Result<(), ReplicationError> {
    check_duty(engine, Duty::ReadPoints)?;
    Ok(engine.check_no_gap()?)
}

/// The existing tables that match `scopes`.
fn tables_in_scopes(
    scopes: &[DeleteScope],
    engine: &Engine,
    database: &str,
) -> Result<Vec<Arc<Table>>, QueryError> {
    let mut matching = Vec::new();
    for (policy, scope) in scopes {
        let pattern = match scope {
            MeasurementScope::Match(pattern) => {
                Some(Regex::new(pattern).map_err(|error| QueryError::Invalid(error.to_string()))?)
            }
            _ => None,
        };
        let mut tables = engine.with_schema(|schema| schema.tables(Some(database)));
        tables.retain(|table| {
            let name = &table.name().measurement;
            policy
                .as_ref()
                .is_none_or(|policy_name| *policy_name == table.policy())
                && match scope {
                    MeasurementScope::All => true,
                    MeasurementScope::One(measurement)
                    | MeasurementScope::Fields(measurement, _) => measurement == name,
                    MeasurementScope::Match(_) => {
                        pattern.as_ref().is_some_and(|regex| regex.is_match(name))
                    }
                }
        });
        matching.extend(tables);
    }
    Ok(matching)
}
