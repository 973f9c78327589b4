//! `CREATE`, `DROP` and `SHOW CONTINUOUS QUERIES`. The crate `scheduler` runs the queries.

use auth::{Identity, may_see_query};
use change_log::Actor;
use influxql::ast::{CreateContinuousQuery, Measurement, SelectStatement, Statement};
use influxql::{format_duration, parse_query, parse_statement, validate_continuous_select};
use points::calendar::HOUR_NS;
use query::context::QueryContext;
use query::error::{ConflictKind, QueryError};
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, text_cell};
use query::plan::plan_within;
use query::schema::SchemaView;
use replication::SchemaChanger;
use storage::{
    BackfillStep, ContinuousQuery, Database, Engine, Schema, SchemaChange, TimeSpan, Version,
};

use super::backfills;
use super::names::{check_policies, check_target, qualify_names, visit_measurements};
use super::schema::SchemaContext;
use super::shortfall::retention_shortfall;

/// The maximum number of continuous queries across all databases. It equals the number of queries whose last run the
/// nodes of a cluster can report to each other.
const MAX_QUERIES: usize = proto::limits::MAX_LAST_RUNS;

/// Stores a continuous query with fully qualified names, and starts a backfill if the statement has a `BACKFILL`
/// clause. The query runs with the privileges of its owner.
///
/// # Errors
/// When a database or policy in it does not exist, the name is taken by another query, there are too many queries,
/// the times of the backfill are invalid, its intervals outlast its points, or it follows series and could store wrong totals.
pub fn create(
    create: &CreateContinuousQuery,
    identity: &Identity,
    schema_context: SchemaContext<'_>,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let now = schema_context.engine.now_ns();
    let schema_changer = schema_context.changes;
    let actor = schema_context.actor;
    validate_continuous_select(&create.select)
        .map_err(|error| QueryError::Invalid(error.to_string()))?;

    let backfill = match &create.backfill {
        Some(clause) => Some(backfills::time_range(
            create,
            clause.condition.as_ref(),
            now,
        )?),
        None => None,
    };

    let database = create.database.clone();
    let create = schema_changer.resolve(|schema| {
        check_count(schema, &database, &create.name)?;
        check_owner_exists(schema, &database, &create.name, identity)?;
        let mut create = create.clone();
        qualify_names(&mut create.select, &database, None, schema)?;
        check_policies(&mut create.select, schema)?;
        check_target(&mut create.select, schema, now)?;
        // Not stored, so that recreating the query from its text does not repeat the backfill.
        create.backfill = None;
        Ok(create)
    })?;

    // Repeating the statement must go on working after a policy was shortened.
    let name = create.name.clone();
    let is_new = !schema_context
        .engine
        .with_schema(|schema| schema.has_continuous_query(&database, &name));
    if is_new && let Some(feature) = create.select.following_feature() {
        schema_changer.resolve(|schema| check_retention(&create.select, feature, now, schema))?;
        check_plan(&create.select, schema_context.schema_view, context)?;
    }

    if is_new {
        schema_changer.resolve(|schema| check_interval_length(&create, now, schema))?;
    }

    let text = Statement::CreateContinuousQuery(create).to_string();
    let owner = identity.name().map(str::to_string);
    let created = Version::ZERO;
    let query = ContinuousQuery {
        name: name.clone(),
        text,
        owner,
        created,
    };
    schema_changer.apply(
        &SchemaChange::CreateContinuousQuery {
            database: database.clone(),
            query,
        },
        actor,
    )?;

    let Some(range) = backfill else {
        return Ok(());
    };

    // An existing query may have been kept because its text differs only in case. Its names could then refer to other
    // databases, so authorize the stored query too.
    backfills::authorized_query(&database, &name, identity, schema_changer)?;
    // Repeating the same statement has no effect.
    let step = BackfillStep::Start {
        range,
        if_never_run: true,
    };
    backfills::apply_step(&database, &name, step, schema_changer, actor)
}

/// Checks that the sources of a following query keep all points that a run reads: those of its interval, of the one
/// before it, and of the time for which a value holds. `select` must be fully qualified.
fn check_retention(
    select: &SelectStatement,
    feature: &str,
    now: i64,
    schema: &Schema,
) -> Result<(), QueryError> {
    let interval_ns = select
        .interval_at(now)
        .map_or(0, |interval| interval.period().mean_nanos());
    let limit_ns = select.fill.hold_limit_ns().unwrap_or(0);
    let needed_ns = interval_ns.saturating_mul(2).saturating_add(limit_ns);

    for source in sources(select) {
        let database = schema.database(source.database.as_deref().unwrap_or_default())?;
        let policy = database.policy(source.retention_policy.as_deref())?;
        if policy.duration_ns != 0 && policy.duration_ns < needed_ns {
            let needed_hours = needed_ns.unsigned_abs().div_ceil(HOUR_NS.unsigned_abs());
            return Err(QueryError::Invalid(format!(
                "a continuous query with {feature} needs the points of two intervals plus the limit of any \
                 fill(hold), here {needed_hours}h, but the retention policy {:?} keeps them for only {}; lengthen the \
                 policy, shorten the limit, or store shorter intervals such as days and add them up when you query",
                policy.name,
                format_duration(policy.duration_ns)
            )));
        }
    }
    Ok(())
}

pub(super) fn sources(select: &SelectStatement) -> Vec<Measurement> {
    let mut sources = Vec::new();
    let mut without_target = SelectStatement {
        target: None,
        ..select.clone()
    };
    visit_measurements(&mut without_target, &mut |source| {
        sources.push(source.clone())
    });
    sources
}

/// Refuses a query whose results would all be partial. A migration takes it as it is, because InfluxDB has run it.
fn check_interval_length(
    create: &CreateContinuousQuery,
    now: i64,
    schema: &Schema,
) -> Result<(), QueryError> {
    let is_exempt =
        !create.aggregates_by_time() || is_being_migrated(schema, &create.database, &create.name);
    match retention_shortfall(&create.select, now, schema) {
        Some(message) if !is_exempt => Err(QueryError::Invalid(message)),
        _ => Ok(()),
    }
}

/// Makes the refusals that depend on which names are fields, so that they are not first seen as errors of the runs.
fn check_plan(
    select: &SelectStatement,
    schema_view: &dyn SchemaView,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let instant = TimeSpan::new(context.now_ns, context.now_ns);
    plan_within(select, schema_view, context, instant).map(drop)
}

/// Drops a continuous query.
///
/// # Errors
/// When `migrate finish` would create the query again, or the schema refuses the change.
pub fn remove(
    database: &str,
    name: &str,
    schema_changer: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    schema_changer.resolve(|schema| check_not_pending(schema, database, name))?;
    Ok(schema_changer.apply(
        &SchemaChange::DropContinuousQuery {
            database: database.to_string(),
            name: name.to_string(),
        },
        actor,
    )?)
}

/// Returns true if `migrate finish` is going to create the query.
fn is_being_migrated(schema: &Schema, database: &str, name: &str) -> bool {
    let migration = schema.open_migration().ok();
    let link = migration.and_then(|migration| migration.live_link(database));
    link.into_iter().flat_map(|link| &link.queries).any(|text| {
        matches!(parse_statement(text), Ok(Statement::CreateContinuousQuery(create)) if create.name == name)
    })
}

fn check_not_pending(schema: &Schema, database: &str, name: &str) -> Result<(), QueryError> {
    if is_being_migrated(schema, database, name) {
        return Err(QueryError::Invalid(format!(
            "continuous query {name:?} is being migrated: drop it in InfluxDB, or here after \
             `hyperbytedb migrate finish`"
        )));
    }
    Ok(())
}

/// Fails if the query already exists and its owner has been dropped. Recreating an identical query is a no-op, so the
/// statement would otherwise succeed while the query keeps failing.
fn check_owner_exists(
    schema: &Schema,
    database: &str,
    name: &str,
    identity: &Identity,
) -> Result<(), QueryError> {
    let databases = schema.databases.get(database).into_iter();
    let mut queries = databases.flat_map(|database| &database.continuous_queries);
    let owner = queries
        .find(|query| query.name == name)
        .and_then(|query| query.owner.as_deref());
    match owner {
        // Without authentication, owners do not matter.
        Some(owner) if identity.name().is_some() && schema.user(owner).is_err() => {
            Err(QueryError::Conflict(
                ConflictKind::AlreadyExists,
                format!(
                    "continuous query already exists, but fails because its creator {owner:?} was dropped: drop it first"
                ),
            ))
        }
        _ => Ok(()),
    }
}

fn check_count(schema: &Schema, database: &str, name: &str) -> Result<(), QueryError> {
    let counts = schema
        .databases
        .values()
        .map(|database| database.continuous_queries.len());
    if counts.sum::<usize>() < MAX_QUERIES || schema.has_continuous_query(database, name) {
        return Ok(());
    }
    Err(QueryError::Invalid(format!(
        "the limit of {MAX_QUERIES} continuous queries is reached: drop some, or combine them with a regular \
         expression and INTO :MEASUREMENT"
    )))
}

/// One table for each database that `identity` may read, even if it has no queries. Queries that also refer to
/// databases that the user cannot read are omitted.
pub fn show(engine: &Engine, identity: &Identity) -> Vec<SeriesChunk> {
    // Checking privileges parses every query, so work on a copy to avoid holding the schema lock.
    let databases: Vec<Database> = engine.with_schema(|schema| {
        let databases = schema.databases.values();
        databases
            .filter(|database| identity.can_read(&database.name))
            .cloned()
            .collect()
    });
    let tables = databases.iter().map(|database| {
        let mut rows = TableBuilder::new(&database.name, &["name", "query"]);
        for query in visible_queries(database, identity) {
            rows.push(vec![text_cell(&query.name), text_cell(&query.text)]);
        }
        rows.finish()
    });
    tables.collect()
}

/// The continuous queries of a database whose text a user may see.
pub fn visible_queries<'a>(
    database: &'a Database,
    identity: &'a Identity,
) -> impl Iterator<Item = &'a ContinuousQuery> {
    let may_see = move |query: &&ContinuousQuery| {
        identity.is_admin()
            || parse_query(&query.text)
                .is_ok_and(|parsed| may_see_query(identity, &parsed, &database.name))
    };
    let queries = database.continuous_queries.iter();
    queries.filter(move |query| identity.can_read(&database.name) && may_see(query))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continuous_query_is_rejected_when_there_are_too_many() {
        let query = |number: usize| ContinuousQuery {
            name: format!("q{number}"),
            text: String::new(),
            owner: None,
            created: Version::ZERO,
        };
        let check = |count: usize, name: &str| {
            let mut schema = Schema::default();
            let database = schema.databases.entry("d".to_string()).or_default();
            database.continuous_queries = (0..count).map(query).collect();
            check_count(&schema, "d", name)
        };
        assert!(check(MAX_QUERIES - 1, "new").is_ok());
        assert!(check(MAX_QUERIES, "q7").is_ok());
        let error = check(MAX_QUERIES, "new").unwrap_err().to_string();
        assert!(
            error.contains("limit of 10000 continuous queries"),
            "{error}"
        );
    }
}
