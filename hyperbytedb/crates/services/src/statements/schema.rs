//! The statements that change databases, policies, measurements and series.

use std::sync::Arc;

use auth::Identity;
use influxql::ast::{
    BinaryOp, CreateDatabase, DataType, DeleteSeries, Expr, MeasurementName, PolicyOptions, Source,
    Statement,
};
use influxql::ensure_stack;
use influxql::split_condition;
use query::context::QueryContext;
use query::error::QueryError;
use query::output::SeriesChunk;
use regex::Regex;
use replication::SchemaChanger;
use storage::{Engine, MeasurementScope, PolicyChange, SchemaChange, SeriesPredicate, Table};

use super::measurements::check_writable_type;
use super::names::{check_name, check_not_old_database, check_not_old_measurement};
use super::shards::ShardIds;
use super::{backfills, continuous_queries, measurements, renames, subscriptions, users};

/// The context of schema statements.
#[derive(Clone, Copy)]
pub struct SchemaContext<'a> {
    pub engine: &'a Engine,
    pub changes: &'a SchemaChanger,
    pub shards: &'a ShardIds,
    /// How long writes to the old name are forwarded after a rename, in nanoseconds.
    pub forward_ns: i64,
    /// Whether clients may write unsigned integers.
    pub accepts_unsigned: bool,
}

/// Executes a statement that changes the schema or deletes points.
///
/// # Errors
/// When the statement fails, with InfluxDB's message where it has one.
pub fn apply(
    statement: &Statement,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
    identity: &Identity,
) -> Result<Vec<SeriesChunk>, QueryError> {
    let (engine, changes) = (schema_context.engine, schema_context.changes);
    if let Statement::DropRetentionPolicy { database, .. }
    | Statement::DropContinuousQuery { database, .. }
    | Statement::DropSubscription { database, .. } = statement
    {
        changes.resolve(|schema| check_not_old_database(database, schema, context.now_ns))?;
    }
    match statement {
        Statement::AlterMeasurement(alter) => {
            check_writable_type(alter, schema_context.accepts_unsigned)?;
            return measurements::alter(
                alter,
                schema_context.forward_ns,
                (engine, changes),
                context,
            );
        }
        Statement::CreateContinuousQuery(create) => {
            continuous_queries::create(create, identity, engine.now_ns(), changes)?;
        }
        Statement::Backfill {
            name,
            database,
            condition,
        } => backfills::start(
            (database, name),
            condition.as_ref(),
            identity,
            engine.now_ns(),
            changes,
        )?,
        Statement::KillBackfill { name, database } => {
            backfills::kill((database, name), identity, changes)?;
        }
        Statement::DropContinuousQuery { name, database } => {
            changes.apply(&SchemaChange::DropContinuousQuery {
                database: database.clone(),
                name: name.clone(),
            })?;
        }
        Statement::CreateSubscription(create) => subscriptions::create(create, changes)?,
        Statement::DropSubscription {
            name,
            database,
            retention_policy,
        } => changes.apply(&SchemaChange::DropSubscription {
            database: database.clone(),
            policy: retention_policy.clone(),
            name: name.clone(),
        })?,
        Statement::CreateUser(create) => users::create(create, engine, changes)?,
        Statement::DropUser { name } => users::drop(name, identity, changes)?,
        Statement::SetPassword { user, password } => {
            users::set_password(user, password, engine, changes)?;
        }
        Statement::Grant(grant) => users::grant(grant, changes)?,
        Statement::Revoke(revoke) => users::revoke(revoke, identity, changes)?,
        Statement::DropShard { id } => schema_context.shards.drop_shard(*id, engine, changes)?,
        other => apply_schema_change(other, schema_context, context)?,
    }
    Ok(Vec::new())
}

/// Executes a `SHOW` statement that needs only catalog metadata.
///
/// # Errors
/// When the requested object does not exist.
pub fn show(
    statement: &Statement,
    engine: &Engine,
    shards: &ShardIds,
    identity: &Identity,
) -> Result<Vec<SeriesChunk>, QueryError> {
    Ok(match statement {
        Statement::ShowBackfills => backfills::show(engine, identity),
        Statement::ShowContinuousQueries => continuous_queries::show(engine, identity),
        Statement::ShowSubscriptions => subscriptions::show(engine),
        Statement::ShowUsers => users::show(engine),
        Statement::ShowGrants { user } => users::show_grants(user, engine)?,
        Statement::ShowShards => shards.show(engine),
        Statement::ShowShardGroups => shards.show_groups(engine),
        other => return Err(QueryError::wrong_executor(other)),
    })
}

/// Executes changes to databases, policies, measurements and series.
fn apply_schema_change(
    statement: &Statement,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let changes = schema_context.changes;
    match statement {
        Statement::CreateDatabase(create) => create_database(create, changes)?,
        Statement::DropDatabase { name } => {
            changes.apply(&SchemaChange::DropDatabase { name: name.clone() })?;
        }
        Statement::CreateRetentionPolicy(create) => {
            check_name(&create.name)?;
            changes.apply(&SchemaChange::CreatePolicy {
                database: create.database.clone(),
                name: create.name.clone(),
                policy: policy_change(&create.options, create.default),
            })?;
        }
        Statement::AlterRetentionPolicy(alter) => {
            changes.apply(&SchemaChange::AlterPolicy {
                database: alter.database.clone(),
                name: alter.name.clone(),
                policy: policy_change(&alter.options, alter.default),
            })?;
        }
        Statement::DropRetentionPolicy { name, database } => {
            changes.apply(&SchemaChange::DropPolicy {
                database: database.clone(),
                name: name.clone(),
            })?;
        }
        Statement::DropMeasurement { name } => {
            let database = current_database(changes, context)?;
            changes.apply(&SchemaChange::DropMeasurement {
                database,
                name: name.clone(),
            })?;
        }
        Statement::RenameDatabase { from, to } => {
            renames::rename_database((from, to), schema_context.forward_ns, changes)?;
        }
        Statement::Delete(delete) => delete_series(delete, schema_context, context, false)?,
        Statement::DropSeries(drop) => delete_series(drop, schema_context, context, true)?,
        other => return Err(QueryError::wrong_executor(other)),
    }
    Ok(())
}

fn create_database(create: &CreateDatabase, changes: &SchemaChanger) -> Result<(), QueryError> {
    check_name(&create.name)?;
    let policy = default_policy(create);
    if let Some((name, _)) = &policy {
        check_name(name)?;
    }
    Ok(changes.create_database(create.name.clone(), policy)?)
}

/// Returns true for a `CREATE DATABASE` of a database that this node already has.
pub fn creates_existing_database(statement: &Statement, changes: &SchemaChanger) -> bool {
    matches!(statement, Statement::CreateDatabase(create)
        if changes.has_database(&create.name, default_policy(create).as_ref()))
}

fn default_policy(create: &CreateDatabase) -> Option<(String, PolicyChange)> {
    let options = create.policy.as_ref()?;
    let name = options.name.as_deref().filter(|name| !name.is_empty());
    let name = name.unwrap_or("autogen").to_string();
    Some((name, policy_change(options, true)))
}

fn policy_change(options: &PolicyOptions, default: bool) -> PolicyChange {
    PolicyChange {
        new_name: None,
        duration_ns: options.duration,
        shard_duration_ns: options.shard_duration,
        future_limit_ns: options.future_limit,
        past_limit_ns: options.past_limit,
        replication: options.replication,
        default,
    }
}

fn current_database(changes: &SchemaChanger, context: &QueryContext) -> Result<String, QueryError> {
    if context.database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }
    changes.resolve(|schema| Ok(schema.database(&context.database).map(|_| ())?))?;
    Ok(context.database.clone())
}

fn delete_series(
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
                check_not_old_measurement((&database, name), schema, context.now_ns)
            })?;
        }
    }
    let mut series = SeriesPredicate::All;
    if let Some(condition) = &condition {
        match series_predicate(condition, &scopes, engine, shards, &database)? {
            Some(predicate) => series = predicate,
            None => return Ok(()),
        }
    }
    for (policy, measurements) in scopes {
        changes.apply(&SchemaChange::Delete {
            database: database.clone(),
            policy,
            measurements,
            series: series.clone(),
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
            MeasurementName::Regex(pattern) => MeasurementScope::Match(pattern.clone()),
            MeasurementName::BackReference => continue,
        };
        scopes.push((measurement.retention_policy.clone(), scope));
    }
    Ok(scopes)
}

/// The series that a condition selects. `None` if the condition is invalid but there are no series: InfluxDB evaluates
/// the condition only when it visits series.
fn series_predicate(
    condition: &Expr,
    scopes: &[DeleteScope],
    engine: &Engine,
    shards: &ShardIds,
    database: &str,
) -> Result<Option<SeriesPredicate>, QueryError> {
    let mut predicate = None;
    for table in tables_in_scopes(scopes, engine, database)? {
        let (fields, is_empty) = (table.fields(), table.series_count() == 0);
        let is_field = |reference: &str| fields.iter().any(|(field, _)| field == reference);
        match to_predicate(condition, &is_field) {
            Ok(series) => predicate = Some(series),
            Err(_) if is_empty => {}
            Err(PredicateError::Field) => {
                let shard = shards.first_id(engine, &table.name().database, table.policy());
                let message = format!("shard {shard}: {FIELDS_UNSUPPORTED}");
                return Err(QueryError::Invalid(message));
            }
            Err(PredicateError::Other(error)) => return Err(error),
        }
    }
    // Without a table there are no fields. An invalid condition then selects nothing.
    Ok(predicate.or_else(|| to_predicate(condition, &|_| false).ok()))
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

/// The reason why a condition cannot select series to delete.
enum PredicateError {
    /// The condition refers to a field.
    Field,
    Other(QueryError),
}

/// The maximum nesting depth of `AND` and `OR` in a condition.
const MAX_CONDITION_DEPTH: usize = 500;

const FIELDS_UNSUPPORTED: &str = "fields not supported in WHERE clause during deletion";

/// Converts a condition on tags to the storage engine's predicate.
fn to_predicate(
    condition: &Expr,
    is_field: &dyn Fn(&str) -> bool,
) -> Result<SeriesPredicate, PredicateError> {
    to_predicate_with_depth(condition, is_field, MAX_CONDITION_DEPTH)
}

fn to_predicate_with_depth(
    condition: &Expr,
    is_field: &dyn Fn(&str) -> bool,
    depth_left: usize,
) -> Result<SeriesPredicate, PredicateError> {
    let invalid = || {
        PredicateError::Other(QueryError::Invalid(format!(
            "invalid condition on tags: {condition}"
        )))
    };
    match condition {
        Expr::Paren(inner) => ensure_stack(|| to_predicate_with_depth(inner, is_field, depth_left)),
        Expr::Boolean(true) => Ok(SeriesPredicate::All),
        Expr::Binary { op, lhs, rhs } if matches!(op, BinaryOp::And | BinaryOp::Or) => {
            let Some(depth_left) = depth_left.checked_sub(1) else {
                return Err(PredicateError::Other(QueryError::Invalid(format!(
                    "the condition has more than {MAX_CONDITION_DEPTH} levels of nested AND and OR"
                ))));
            };
            let convert = |operand: &Expr| to_predicate_with_depth(operand, is_field, depth_left);
            let operands = vec![convert(lhs)?, convert(rhs)?];
            Ok(match op {
                BinaryOp::And => SeriesPredicate::And(operands),
                _ => SeriesPredicate::Or(operands),
            })
        }
        Expr::Binary { op, lhs, rhs } => {
            let (Expr::VarRef { name, cast }, value) = (lhs.as_ref(), rhs.as_ref()) else {
                return Err(invalid());
            };
            if cast.map_or_else(|| is_field(name), |cast| cast != DataType::Tag) {
                return Err(PredicateError::Field);
            }
            match (op, value) {
                (BinaryOp::Eq, Expr::String(value)) => {
                    Ok(SeriesPredicate::Equal(name.clone(), value.clone()))
                }
                (BinaryOp::NotEq, Expr::String(value)) => {
                    Ok(SeriesPredicate::NotEqual(name.clone(), value.clone()))
                }
                (BinaryOp::EqRegex, Expr::Regex(pattern)) => {
                    Ok(SeriesPredicate::Match(name.clone(), pattern.clone()))
                }
                (BinaryOp::NotEqRegex, Expr::Regex(pattern)) => {
                    Ok(SeriesPredicate::NotMatch(name.clone(), pattern.clone()))
                }
                _ => Err(invalid()),
            }
        }
        _ => Err(invalid()),
    }
}
