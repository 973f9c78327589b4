//! The statements that change databases, policies and measurements.

use auth::Identity;
use change_log::Actor;
use influxql::ast::{AlterRetentionPolicy, CreateDatabase, PolicyOptions, Statement};
use query::context::QueryContext;
use query::error::QueryError;
use query::output::SeriesChunk;
use query::schema::SchemaView;
use replication::SchemaChanger;
use storage::{Engine, PolicyChange, PolicyName, SchemaChange};

use super::delete::check_measurement_drop;
use super::measurements::check_writable_type;
use super::names::{check_name, check_not_old_database};
use super::shortfall::check_shortening;
use super::{backfills, continuous_queries, measurements, renames, shards, subscriptions, users};

/// The context of schema statements.
#[derive(Clone, Copy)]
pub struct SchemaContext<'a> {
    pub engine: &'a Engine,
    pub schema_view: &'a dyn SchemaView,
    pub changes: &'a SchemaChanger,
    pub actor: &'a Actor,
    /// How long writes to the old name are forwarded after a rename, in nanoseconds.
    pub forward_ns: i64,
    /// Whether clients may write unsigned integers.
    pub accepts_unsigned: bool,
}

/// Executes a statement that changes the schema.
///
/// # Errors
/// When the statement fails, with InfluxDB's message where it has one.
pub fn apply(
    statement: &Statement,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
    identity: &Identity,
) -> Result<Vec<SeriesChunk>, QueryError> {
    let engine = schema_context.engine;
    let changes = schema_context.changes;
    let actor = schema_context.actor;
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
                engine,
                changes,
                actor,
                context,
            );
        }
        Statement::CreateContinuousQuery(create) => {
            continuous_queries::create(create, identity, schema_context, context)?;
        }
        Statement::Backfill {
            name,
            database,
            condition,
        } => backfills::start(
            database,
            name,
            condition.as_ref(),
            identity,
            engine.now_ns(),
            changes,
            actor,
        )?,
        Statement::KillBackfill { name, database } => {
            backfills::kill(database, name, identity, changes, actor)?;
        }
        Statement::DropContinuousQuery { name, database } => {
            continuous_queries::remove(database, name, changes, actor)?;
        }
        Statement::CreateSubscription(create) => subscriptions::create(create, changes, actor)?,
        Statement::DropSubscription {
            name,
            database,
            retention_policy,
        } => changes.apply(
            &SchemaChange::DropSubscription {
                database: database.clone(),
                policy: retention_policy.clone(),
                name: name.clone(),
            },
            actor,
        )?,
        Statement::CreateUser(create) => users::create(create, engine, changes, actor)?,
        Statement::DropUser { name } => users::drop(name, identity, changes, actor)?,
        Statement::SetPassword { user, password } => {
            users::set_password(user, password, engine, changes, actor)?;
        }
        Statement::Grant(grant) => users::grant(grant, changes, actor)?,
        Statement::Revoke(revoke) => users::revoke(revoke, identity, engine, changes, actor)?,
        Statement::DropShard { id } => shards::drop_shard(*id, engine, changes, actor)?,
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
    identity: &Identity,
) -> Result<Vec<SeriesChunk>, QueryError> {
    Ok(match statement {
        Statement::ShowBackfills => backfills::show(engine, identity),
        Statement::ShowContinuousQueries => continuous_queries::show(engine, identity),
        Statement::ShowSubscriptions => subscriptions::show(engine),
        Statement::ShowUsers => users::show(engine),
        Statement::ShowGrants { user } => users::show_grants(user, engine)?,
        Statement::ShowShards => shards::show(engine),
        Statement::ShowShardGroups => shards::show_groups(engine),
        other => return Err(QueryError::wrong_executor(other)),
    })
}

/// Executes changes to databases, policies and measurements.
fn apply_schema_change(
    statement: &Statement,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let changes = schema_context.changes;
    let actor = schema_context.actor;
    match statement {
        Statement::CreateDatabase(create) => create_database(create, changes, actor)?,
        Statement::DropDatabase { name } => {
            changes.apply(&SchemaChange::DropDatabase { name: name.clone() }, actor)?;
        }
        Statement::CreateRetentionPolicy(create) => {
            check_name(&create.name)?;
            changes.apply(
                &SchemaChange::CreatePolicy {
                    database: create.database.clone(),
                    name: create.name.clone(),
                    policy: policy_change(&create.options, create.default),
                },
                actor,
            )?;
        }
        Statement::AlterRetentionPolicy(alter) => alter_policy(alter, changes, actor)?,
        Statement::DropRetentionPolicy { name, database } => {
            changes.apply(
                &SchemaChange::DropPolicy {
                    database: database.clone(),
                    name: name.clone(),
                },
                actor,
            )?;
        }
        Statement::DropMeasurement { name } => {
            let database = current_database(changes, context)?;
            check_measurement_drop(name, schema_context.engine, context)?;
            changes.apply(
                &SchemaChange::DropMeasurement {
                    database,
                    name: name.clone(),
                },
                actor,
            )?;
        }
        Statement::RenameDatabase { from, to } => {
            renames::rename_database(from, to, schema_context.forward_ns, changes, actor)?;
        }
        other => return Err(QueryError::wrong_executor(other)),
    }
    Ok(())
}

fn create_database(
    create: &CreateDatabase,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    check_name(&create.name)?;
    let policy = default_policy(create);
    if let Some((name, _)) = &policy {
        check_name(name)?;
    }
    Ok(changes.create_database(create.name.clone(), policy, actor)?)
}

fn alter_policy(
    alter: &AlterRetentionPolicy,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    let name = PolicyName {
        database: &alter.database,
        policy: &alter.name,
    };
    changes.resolve(|schema| {
        check_shortening(name, alter.options.duration, actor.identity(), schema)
    })?;

    let change = SchemaChange::AlterPolicy {
        database: alter.database.clone(),
        name: alter.name.clone(),
        policy: policy_change(&alter.options, alter.default),
    };
    Ok(changes.apply(&change, actor)?)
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

/// The database of the request, which must exist.
pub(super) fn current_database(
    changes: &SchemaChanger,
    context: &QueryContext,
) -> Result<String, QueryError> {
    if context.database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }
    changes.resolve(|schema| Ok(schema.database(&context.database).map(|_| ())?))?;
    Ok(context.database.clone())
}
