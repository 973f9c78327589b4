//! `DELETE` and `DROP SERIES`: turns their sources and conditions into tombstones.
//!
//! Tombstones and Raft entries keep patterns in the syntax of the `regex` crate, and know nothing of `_name`. Both are
//! translated here, so that what is already stored keeps its meaning.

mod name_condition;
mod predicate;

use std::collections::BTreeSet;
use std::sync::Arc;

use auth::deletes_from_default_bucket;
use influxql::ast::{BinaryOp, DataType, DeleteSeries, Expr, MeasurementName, Source};
use influxql::split_condition;
use query::context::QueryContext;
use query::error::QueryError;
use query::system_names::MEASUREMENT_KEY;
use regex::Regex;
use replication::{Duty, ReplicationError, check_duty};
use storage::{Engine, MeasurementScope, SchemaChange, SeriesPredicate, Table};

use self::name_condition::NameCondition;
use self::predicate::{stored_pattern, to_predicate};
use super::names::check_not_old_measurement;
use super::schema::{SchemaContext, current_database};

/// InfluxDB's message, which names the first shard that the delete visits.
const FIELDS_UNSUPPORTED: &str = "shard 1: fields not supported in WHERE clause during deletion";

/// Executes a `DELETE`, or a `DROP SERIES` if `drop_series` is set.
///
/// # Errors
/// When the statement is invalid or cannot be recorded.
pub(super) fn delete_series(
    delete: &DeleteSeries,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
    drop_series: bool,
) -> Result<(), QueryError> {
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
    for ((policy, measurements), series) in deletes {
        changes.apply(&SchemaChange::Delete {
            database: database.clone(),
            policy,
            measurements,
            series,
            min_time: time_range.min,
            max_time: time_range.max,
        })?;
    }
    Ok(())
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

/// Refuses a condition whose meaning depends on points that this node lacks. It would take an unknown field for an absent
/// tag, so that `status != 'ok'` would select every series on all nodes. `_name` would miss the unknown measurements.
fn check_keys_are_known(
    condition: &Expr,
    scopes: &[DeleteScope],
    engine: &Engine,
    database: &str,
) -> Result<(), QueryError> {
    let keys = keys_that_depend_on_points(condition);
    let Some(first) = keys.first() else {
        return Ok(());
    };

    // Unlike the cluster's method, this ignores `cluster.read_while_syncing`.
    check_duty(engine, Duty::ReadPoints).map_err(|cause| unknown_key_error(first, &cause))?;
    let Err(gap) = engine.check_no_gap() else {
        return Ok(());
    };

    let may_match_absent_tag = may_match_absent_tag(condition);
    for (policy, measurements) in scopes {
        // The tag of one measurement may be a field of another that lies in the gap.
        if may_match_absent_tag && !matches!(measurements, MeasurementScope::One(_)) {
            return Err(unknown_key_error(first, &gap));
        }

        // It may also be a field in another policy. That is harmless if the condition matches no absent tag.
        let policy = policy.clone().filter(|_| may_match_absent_tag);
        let tables = tables_in_scopes(&[(policy, measurements.clone())], engine, database)?;
        let is_tag = |key: &str| {
            key != MEASUREMENT_KEY && tables.iter().any(|table| table.tag_value_count(key) > 0)
        };
        if let Some(key) = keys.iter().find(|key| !is_tag(key)) {
            return Err(unknown_key_error(key, &gap));
        }
    }
    Ok(())
}

fn may_match_absent_tag(condition: &Expr) -> bool {
    condition.any(|part| match part {
        Expr::Binary { op, .. } => !matches!(op, BinaryOp::And | BinaryOp::Or | BinaryOp::Eq),
        Expr::String(value) => value.is_empty(),
        _ => false,
    })
}

/// The keys without a cast, and `_name`.
fn keys_that_depend_on_points(condition: &Expr) -> BTreeSet<&str> {
    let mut keys = BTreeSet::new();
    condition.walk(&mut |part| {
        if let Expr::VarRef { name, cast } = part
            && (cast.is_none() || name == MEASUREMENT_KEY)
        {
            keys.insert(name.as_str());
        }
    });
    keys
}

fn unknown_key_error(key: &str, cause: &dyn std::error::Error) -> QueryError {
    let (question, remedy) = match key {
        MEASUREMENT_KEY => ("which measurements exist".to_string(), "name them in FROM"),
        _ => (format!("whether {key:?} is a tag"), "add ::tag if it is"),
    };
    QueryError::Unavailable(format!(
        "only a complete node can tell {question}: use one, or {remedy} ({cause})"
    ))
}

fn refers_to_field(condition: &Expr, table: &Table) -> bool {
    let fields = table.fields();
    condition.any(|part| match part {
        Expr::VarRef { name, cast: None } => {
            name != MEASUREMENT_KEY && fields.iter().any(|(field, _)| field == name)
        }
        Expr::VarRef { cast, .. } => *cast != Some(DataType::Tag),
        _ => false,
    })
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
