//! `DELETE` and `DROP SERIES`: turns their sources and conditions into tombstones.
//!
//! Tombstones and Raft entries keep patterns in the syntax of the `regex` crate, and know nothing of `_name`. Both are
//! translated here, so that what is already stored keeps its meaning.

mod name_condition;

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{BinaryOp, DataType, DeleteSeries, Expr, MeasurementName, Source};
use influxql::{ensure_stack, split_condition};
use query::context::QueryContext;
use query::error::QueryError;
use query::expression::compile_regex;
use query::system_names::MEASUREMENT_KEY;
use regex::Regex;
use storage::{Engine, MeasurementScope, SchemaChange, SeriesPredicate, Table};

use self::name_condition::NameCondition;
use super::names::check_not_old_measurement;
use super::schema::{SchemaContext, current_database};
use super::shards::ShardIds;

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
        engine,
        changes,
        shards,
        ..
    } = schema_context;
    let database = current_database(changes, context)?;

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
        Some(condition) => split_by_condition(condition, scopes, engine, shards, &database)?,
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
            MeasurementName::Regex(pattern) => MeasurementScope::Match(stored_pattern(pattern)?),
            MeasurementName::BackReference => continue,
        };
        scopes.push((measurement.retention_policy.clone(), scope));
    }
    Ok(scopes)
}

/// Translates a pattern for a tombstone. Compiling it refuses one that is too large before anything is deleted.
fn stored_pattern(pattern: &str) -> Result<String, QueryError> {
    Ok(compile_regex(pattern)?.as_str().to_owned())
}

fn with_series(
    scopes: Vec<DeleteScope>,
    series: &SeriesPredicate,
) -> Vec<(DeleteScope, SeriesPredicate)> {
    let scopes = scopes.into_iter();
    scopes.map(|scope| (scope, series.clone())).collect()
}

/// The deletes that together remove what a condition selects. An invalid condition is an error only if there are
/// series, because InfluxDB evaluates it only when it visits them.
fn split_by_condition(
    condition: &Expr,
    scopes: Vec<DeleteScope>,
    engine: &Engine,
    shards: &ShardIds,
    database: &str,
) -> Result<Vec<(DeleteScope, SeriesPredicate)>, QueryError> {
    let predicate = to_predicate(condition, MAX_CONDITION_DEPTH);
    let name_condition = match &predicate {
        Ok(predicate) => NameCondition::new(predicate)?,
        Err(_) => None,
    };

    let is_excluded = |table: &Table| {
        let measurement = &table.name().measurement;
        (name_condition.as_ref()).is_some_and(|condition| condition.bind(measurement).is_none())
    };
    let mut tables = tables_in_scopes(&scopes, engine, database)?;
    tables.retain(|table| table.series_count() > 0 && !is_excluded(table));
    if let Some(table) = tables
        .iter()
        .find(|table| refers_to_field(condition, table))
    {
        let shard = shards.first_id(engine, &table.name().database, table.policy());
        let message = format!("shard {shard}: {FIELDS_UNSUPPORTED}");
        return Err(QueryError::Invalid(message));
    }

    let predicate = match predicate {
        Ok(predicate) => predicate,
        Err(_) if tables.is_empty() => return Ok(Vec::new()),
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

/// The maximum nesting depth of `AND` and `OR` in a condition.
const MAX_CONDITION_DEPTH: usize = 500;

const FIELDS_UNSUPPORTED: &str = "fields not supported in WHERE clause during deletion";

/// Converts a condition on tags to the storage engine's predicate, in which `_name` still looks like a tag.
fn to_predicate(condition: &Expr, depth_left: usize) -> Result<SeriesPredicate, QueryError> {
    let invalid = || QueryError::Invalid(format!("invalid condition on tags: {condition}"));
    match condition {
        Expr::Paren(inner) => ensure_stack(|| to_predicate(inner, depth_left)),
        Expr::Boolean(true) => Ok(SeriesPredicate::All),
        Expr::Binary { op, lhs, rhs } if matches!(op, BinaryOp::And | BinaryOp::Or) => {
            let Some(depth_left) = depth_left.checked_sub(1) else {
                return Err(QueryError::Invalid(format!(
                    "the condition has more than {MAX_CONDITION_DEPTH} levels of nested AND and OR"
                )));
            };

            let operands = vec![
                to_predicate(lhs, depth_left)?,
                to_predicate(rhs, depth_left)?,
            ];
            Ok(match op {
                BinaryOp::And => SeriesPredicate::And(operands),
                _ => SeriesPredicate::Or(operands),
            })
        }
        Expr::Binary { op, lhs, rhs } => {
            let (key, value) = match (lhs.as_ref(), rhs.as_ref()) {
                (Expr::VarRef { name, cast }, value) | (value, Expr::VarRef { name, cast })
                    if cast.is_none_or(|cast| cast == DataType::Tag) =>
                {
                    (name.clone(), value)
                }
                _ => return Err(invalid()),
            };

            Ok(match (op, value) {
                (BinaryOp::Eq, Expr::String(value)) => SeriesPredicate::Equal(key, value.clone()),
                (BinaryOp::NotEq, Expr::String(value)) => {
                    SeriesPredicate::NotEqual(key, value.clone())
                }
                (BinaryOp::EqRegex, Expr::Regex(pattern)) => {
                    SeriesPredicate::Match(key, stored_pattern(pattern)?)
                }
                (BinaryOp::NotEqRegex, Expr::Regex(pattern)) => {
                    SeriesPredicate::NotMatch(key, stored_pattern(pattern)?)
                }
                _ => return Err(invalid()),
            })
        }
        _ => Err(invalid()),
    }
}
