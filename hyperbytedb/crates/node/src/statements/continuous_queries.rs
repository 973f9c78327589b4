//! `CREATE`, `DROP` and `SHOW CONTINUOUS QUERIES`; `continuous/` runs them.

use influxql::ast::{CreateContinuousQuery, Statement};
use influxql::parse_query;
use query::error::QueryError;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, text};
use storage::{BackfillStep, Change, ContinuousQuery, Database, Engine, Version};

use super::backfills;
use super::names::{check_policies, check_target, complete_names};
use crate::auth::{Identity, may_see};
use crate::feed::Changes;

/// Stores a continuous query with fully qualified names, and starts its backfill if it has that clause. It runs with the
/// privileges of its owner.
///
/// # Errors
/// When a database or policy in it does not exist, the name is taken by another query, or the times of the backfill are
/// invalid.
pub fn create(
    create: &CreateContinuousQuery,
    owner: Option<&str>,
    now: i64,
    changes: &Changes,
) -> Result<(), QueryError> {
    let backfill = match &create.backfill {
        Some(clause) => Some(backfills::range(create, clause.condition.as_ref(), now)?),
        None => None,
    };
    let database = create.database.clone();
    let create = changes.look(|schema| {
        let mut create = create.clone();
        complete_names(&mut create.select, &database, None, schema)?;
        check_policies(&mut create.select, schema)?;
        check_target(&mut create.select, schema, now)?;
        // Not part of the query: who creates it anew from its text does not compute the past again.
        create.backfill = None;
        Ok(create)
    })?;
    let name = create.name.clone();
    let text = Statement::CreateContinuousQuery(create).to_string();
    let owner = owner.map(str::to_string);
    let created = Version::ZERO;
    let query = ContinuousQuery {
        name: name.clone(),
        text,
        owner,
        created,
    };
    changes.make(&Change::CreateContinuousQuery {
        database: database.clone(),
        query,
    })?;
    let Some(range) = backfill else {
        return Ok(());
    };
    // The same statement again changes nothing.
    let step = BackfillStep::Start {
        range,
        only_first: true,
    };
    backfills::change(&database, &name, step, changes)
}

/// One table for each database that `identity` may read, even if it has no queries. Queries that refer to other
/// databases, too, are left out.
pub fn show(engine: &Engine, identity: &Identity) -> Vec<SeriesChunk> {
    engine.with_schema(|schema| {
        let databases = schema.databases.values();
        let databases = databases.filter(|database| identity.reads(&database.name));
        let tables = databases.map(|database| {
            let mut rows = TableBuilder::new(&database.name, &["name", "query"]);
            for query in visible(database, identity) {
                rows.push(vec![text(&query.name), text(&query.text)]);
            }
            rows.finish()
        });
        tables.collect()
    })
}

/// The continuous queries of a database whose text a user may see.
pub fn visible<'a>(
    database: &'a Database,
    identity: &'a Identity,
) -> impl Iterator<Item = &'a ContinuousQuery> {
    let may_see = move |query: &&ContinuousQuery| {
        let parsed = parse_query(&query.text);
        parsed.map_or(identity.is_admin(), |parsed| {
            may_see(identity, &parsed, &database.name)
        })
    };
    let queries = database.continuous_queries.iter();
    queries.filter(move |query| identity.reads(&database.name) && may_see(query))
}
