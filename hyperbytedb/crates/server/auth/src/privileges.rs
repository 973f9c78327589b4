//! Determines from a statement's syntax tree which privileges it requires. The rules are InfluxDB's, with one
//! exception: InfluxDB checks only the outermost statement, whereas here every database mentioned anywhere in it is
//! checked. This includes the target of a continuous query, even if the query writes to its own database.

use influxql::ast::{SelectStatement, ShowMeasurements};
use influxql::ast::{Source, Statement};

/// A privilege that a statement requires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequiredPrivilege {
    Admin,
    Read(String),
    Write(String),
    /// Both read and write.
    All(String),
}

/// The privileges that a statement requires, in the order in which InfluxDB checks them. `database` is the default for
/// names without a database. Empty if every user may execute the statement.
#[must_use]
pub fn required_privileges(statement: &Statement, database: &str) -> Vec<RequiredPrivilege> {
    let resolve = |name: &Option<String>| name.clone().unwrap_or_else(|| database.to_string());
    let show_privileges = |name: &Option<String>, sources: &[Source]| {
        let mut required = vec![RequiredPrivilege::Read(resolve(name))];
        add_read_privileges(sources, &resolve(name), &mut required);
        required
    };

    match statement {
        Statement::Select(select) | Statement::Explain { select, .. } => {
            let mut required = Vec::new();
            add_select_privileges(select, database, &mut required);
            required
        }
        Statement::CreateContinuousQuery(create) => {
            let mut required = vec![RequiredPrivilege::Read(create.database.clone())];
            add_select_privileges(&create.select, &create.database, &mut required);
            if create.backfill.is_some() {
                required.push(RequiredPrivilege::Write(create.database.clone()));
            }
            required
        }
        // Backfills also need the privileges of the stored query, which `statements::backfills` checks.
        Statement::Backfill { database, .. }
        | Statement::KillBackfill { database, .. }
        | Statement::DropContinuousQuery { database, .. } => {
            vec![RequiredPrivilege::Write(database.clone())]
        }
        Statement::Delete(delete) | Statement::DropSeries(delete) => {
            let mut databases = Vec::new();
            collect_databases(&delete.sources, database, &mut databases);
            if databases.is_empty() {
                databases.push(database.to_string());
            }
            databases
                .into_iter()
                .map(RequiredPrivilege::Write)
                .collect()
        }
        Statement::AlterMeasurement(alter) => {
            vec![RequiredPrivilege::All(resolve(&alter.database))]
        }
        // Both list only objects that the user may see.
        Statement::ShowDatabases
        | Statement::ShowMeasurements(ShowMeasurements {
            wildcard_database: true,
            ..
        }) => Vec::new(),
        Statement::ShowBackfills | Statement::ShowContinuousQueries | Statement::ShowQueries => {
            vec![RequiredPrivilege::Read(database.to_string())]
        }
        Statement::ShowRetentionPolicies { database: name } => {
            vec![RequiredPrivilege::Read(resolve(name))]
        }
        Statement::ShowMeasurements(show) => vec![RequiredPrivilege::Read(resolve(&show.database))],
        Statement::ShowSeries(show) | Statement::ShowFieldKeys(show) => {
            show_privileges(&show.database, &show.sources)
        }
        Statement::ShowTagKeys(show) => show_privileges(&show.show.database, &show.show.sources),
        Statement::ShowTagValues(show) => show_privileges(&show.show.database, &show.show.sources),
        Statement::ShowSeriesCardinality(show)
        | Statement::ShowMeasurementCardinality(show)
        | Statement::ShowFieldKeyCardinality(show)
        | Statement::ShowTagKeyCardinality(show) => show_privileges(&show.database, &show.sources),
        Statement::ShowTagValuesCardinality(show) => {
            show_privileges(&show.show.database, &show.show.sources)
        }
        // The query service exempts a `KILL QUERY` of the user's own request, since only it knows who runs what.
        Statement::AlterRetentionPolicy(_)
        | Statement::CreateDatabase(_)
        | Statement::CreateRetentionPolicy(_)
        | Statement::CreateSubscription(_)
        | Statement::CreateUser(_)
        | Statement::DropDatabase { .. }
        | Statement::DropMeasurement { .. }
        | Statement::DropRetentionPolicy { .. }
        | Statement::DropShard { .. }
        | Statement::DropSubscription { .. }
        | Statement::DropUser { .. }
        | Statement::Grant(_)
        | Statement::KillQuery { .. }
        | Statement::RenameDatabase { .. }
        | Statement::Revoke(_)
        | Statement::SetPassword { .. }
        | Statement::ShowDiagnostics { .. }
        | Statement::ShowGrants { .. }
        | Statement::ShowShardGroups
        | Statement::ShowShards
        | Statement::ShowStats { .. }
        | Statement::ShowSubscriptions
        | Statement::ShowUsers => vec![RequiredPrivilege::Admin],
    }
}

fn add_select_privileges(
    select: &SelectStatement,
    database: &str,
    required: &mut Vec<RequiredPrivilege>,
) {
    add_read_privileges(&select.sources, database, required);
    if let Some(target) = &select.target {
        let target_database = target.database.as_deref().unwrap_or(database);
        required.push(RequiredPrivilege::Write(target_database.to_string()));
    }
}

fn add_read_privileges(sources: &[Source], database: &str, required: &mut Vec<RequiredPrivilege>) {
    let mut databases = Vec::new();
    collect_databases(sources, database, &mut databases);
    for database in databases {
        let privilege = RequiredPrivilege::Read(database);
        if !required.contains(&privilege) {
            required.push(privilege);
        }
    }
}

/// Collects the databases that the sources refer to, recursing into subqueries. The parser limits their depth.
fn collect_databases(sources: &[Source], database: &str, databases: &mut Vec<String>) {
    for source in sources {
        match source {
            Source::Measurement(measurement) => {
                let name = measurement.database.as_deref();
                let name = name.filter(|name| !name.is_empty()).unwrap_or(database);
                databases.push(name.to_string());
            }
            Source::Subquery(select) => {
                collect_databases(&select.sources, database, databases);
                if let Some(target) = &select.target {
                    databases.extend(target.database.clone());
                }
            }
        }
    }
}
