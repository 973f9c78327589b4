//! Continuous queries. They are created only after InfluxDB has stopped, because until then neither server has all
//! points.

use client::connection::ConnectionError;
use client::output::CommandError;
use client::rows::query_rows;
use influxdb_files::{ContinuousQuery, Schema};
use influxql::ast::{CreateContinuousQuery, Measurement, SelectStatement, Source, Statement};
use influxql::parse_statement;
use migration_protocol::{MigrationStatus, QueryStatus};
use storage::PolicyName;

use super::backfills;
use super::node_api::NodeApi;
use super::output::RunOutput;
use super::selection::MigrationSelection;
use super::source::MigrationSource;

/// The statements that create the queries of the open migration.
pub fn pending_statements(status: &MigrationStatus) -> impl Iterator<Item = &String> {
    let databases = status.linked_databases().map(|(_, _, database)| database);
    databases
        .filter(|database| !database.is_dropped_by_client && database.run.is_some())
        .flat_map(|database| &database.queries)
}

pub fn parse(statement: &str) -> Option<CreateContinuousQuery> {
    match parse_statement(statement) {
        Ok(Statement::CreateContinuousQuery(query)) => Some(query),
        _ => None,
    }
}

/// The node's query with the same database and name.
pub fn existing<'a>(
    status: &'a MigrationStatus,
    query: &CreateContinuousQuery,
) -> Option<&'a QueryStatus> {
    status
        .databases
        .get(&query.database)?
        .existing_queries
        .get(&query.name)
}

/// Why queries were not created or backfilled.
#[derive(Default)]
pub struct StartFailures {
    /// The node has refused or failed to run these queries, and would do so again.
    pub of_queries: Vec<String>,
    pub others: Vec<String>,
}

/// Creates the pending queries, and backfills what InfluxDB could not compute. `source` is that of the final run.
pub fn start(
    api: &mut NodeApi,
    status: &MigrationStatus,
    source: Option<&MigrationSource>,
    output: &RunOutput,
) -> Result<StartFailures, CommandError> {
    let mut failures = StartFailures::default();
    let mut created = Vec::new();
    for statement in pending_statements(status) {
        let query = parse(statement);
        let is_taken = || {
            let other = query.as_ref().and_then(|query| existing(status, query));
            other.is_some_and(|other| parse(&other.text) != query)
        };
        match query_rows(&mut api.session, statement) {
            Ok(_) => created.extend(query),
            Err(ConnectionError::Rejected(_)) if is_taken() => output.warn(&format!(
                "a client already created a different query with this name, which is kept: {statement}"
            )),
            Err(ConnectionError::Rejected(reason)) => failures.of_queries.push(reason),
            Err(error) => failures.others.push(error.to_string()),
        }
    }

    let created_count = created.len();
    created.retain(CreateContinuousQuery::aggregates_by_time);
    backfills::run(api, status, &created, source, &mut failures)?;
    output.print(&format!(
        "continuous queries: {created_count} created, {} backfilled\n",
        created.len()
    ));
    Ok(failures)
}

/// A note for each selected query that reads or writes a policy which the node will lack.
pub fn name_dead(schema: &Schema, selection: &MigrationSelection) -> Vec<String> {
    let exists = |name: &PolicyName<'_>| {
        schema
            .databases
            .iter()
            .filter(|database| {
                database.name == name.database && selection.target_name(&database.name).is_some()
            })
            .flat_map(|database| &database.policies)
            .any(|policy| policy.name == name.policy)
    };
    let describe = |query: CreateContinuousQuery| {
        let missing = backfills::sources(&query.select)
            .into_iter()
            .chain(&query.select.target)
            .filter_map(backfills::policy_name)
            .find(|name| !exists(name))?;
        Some(format!(
            "the continuous query {:?} on {:?} names {:?}.{:?}, which InfluxDB lacks or which is not copied, and so stays behind",
            query.name, query.database, missing.database, missing.policy
        ))
    };

    schema
        .databases
        .iter()
        .filter(|database| selection.target_name(&database.name).is_some())
        .flat_map(|database| &database.continuous_queries)
        .filter_map(|query| describe(parse(&query.query)?))
        .collect()
}

/// Returns the `CREATE CONTINUOUS QUERY` statement, with database renames applied.
pub fn create_query_statement(query: &ContinuousQuery, selection: &MigrationSelection) -> String {
    let Some(mut create) = parse(&query.query) else {
        // The node reports the syntax error.
        return query.query.clone();
    };
    if let Some(target) = selection.target_name(&create.database) {
        create.database = target.to_string();
    }
    rename_databases(&mut create.select, selection);
    Statement::CreateContinuousQuery(create).to_string()
}

fn rename_databases(select: &mut SelectStatement, selection: &MigrationSelection) {
    let rename_database = |measurement: &mut Measurement| {
        if let Some(database) = &mut measurement.database
            && let Some(target) = selection.target_name(database)
        {
            *database = target.to_string();
        }
    };
    select.target.iter_mut().for_each(rename_database);
    for source in &mut select.sources {
        match source {
            Source::Measurement(measurement) => rename_database(measurement),
            Source::Subquery(inner) => rename_databases(inner, selection),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn continuous_query_uses_renamed_database() {
        #[derive(Parser)]
        struct TestCli {
            #[command(flatten)]
            selection: MigrationSelection,
        }
        let selection = TestCli::parse_from(["x", "--db", "a:b"]).selection;
        let query = ContinuousQuery {
            name: "q".to_string(),
            query: "CREATE CONTINUOUS QUERY q ON a RESAMPLE FOR 1h BEGIN SELECT mean(v) INTO a.\"1y\".m FROM a..n GROUP BY time(1m) END".to_string(),
        };
        assert_eq!(
            create_query_statement(&query, &selection),
            "CREATE CONTINUOUS QUERY q ON b RESAMPLE FOR 1h BEGIN SELECT mean(v) INTO b.\"1y\".m FROM b..n GROUP BY time(1m) END"
        );
    }
}
