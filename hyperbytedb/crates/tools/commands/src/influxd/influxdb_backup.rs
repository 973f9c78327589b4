//! Restores a backup that InfluxDB wrote, as a migration that is opened and closed at once.

use std::process::ExitCode;

use client::output::{CommandError, EXIT_PARTIAL, PartialFailure, print, warn};
use client::retry::Repetition;
use hyper::Method;
use influxdb_files::{Database, Dataset, FindOptions, InfluxSource, UnreadReason};
use migrate::{BackupRestore, RestoreSelection, close_restore};
use migration_protocol::{MigrationStatus, StatusRequest};
use tempfile::TempDir;

use super::restore::RestoreRequest;
use super::target::NodeTarget;
use crate::restore::{restore_continuous_query, warn_of_subscription};

const SUPERSEDED_MESSAGE: &str = "the skipped archives have points that a later backup lacks. If that is a full \
    backup, the points had been deleted and the restore is complete. If it was made with -since, \
    `hyperbytedb migrate run --force --from DIRECTORY` adds them";

pub(super) fn restore(request: &RestoreRequest<'_>) -> Result<ExitCode, CommandError> {
    let directory = request.directory.display();
    let source = match InfluxSource::find(request.directory, &FindOptions::default()) {
        Ok(source @ InfluxSource::Backup { .. }) => source,
        Ok(InfluxSource::V2Backup { .. }) => {
            let advice = "read it with `hyperbytedb influx restore`, or `hyperbytedb migrate finish --from DIRECTORY`";
            return Err(format!("{directory} has a backup of InfluxDB 2.x: {advice}").into());
        }
        Ok(_) | Err(influxdb_files::Error::NotInfluxDb { .. }) => {
            return Err(format!("{directory} has no backup of HyperbyteDB or InfluxDB").into());
        }
        Err(error) => return Err(error.into()),
    };

    let dataset = influxdb_files::open_for_restore(&source)?;
    let databases = select_databases(request, &dataset)?;
    let names: Vec<&str> = databases.iter().map(|database| &*database.name).collect();
    request.check_databases(&names)?;

    let selection = RestoreSelection {
        databases: names
            .iter()
            .map(|name| {
                (
                    name.to_string(),
                    request.new_name.unwrap_or(name).to_string(),
                )
            })
            .collect(),
        policy: None,
    };
    let status = copy_once(request, selection)?;
    let is_finished = status == ExitCode::SUCCESS;
    if !is_finished && status != ExitCode::from(EXIT_PARTIAL) {
        return Ok(status);
    }

    for database in &databases {
        restore_queries(request, database)?;
        for policy in &database.policies {
            for subscription in &policy.subscriptions {
                warn_of_subscription(&subscription.name, &database.name, &policy.name);
            }
        }
    }

    if !is_finished {
        let names = names.iter().map(|name| request.new_name.unwrap_or(name));
        warn(&format!(
            "the rest was restored; drop {} before you repeat the command",
            names.collect::<Vec<_>>().join(", ")
        ));
        return Ok(status);
    }
    let mut unread = dataset.unread.iter();
    if unread.any(|unread| unread.reason == UnreadReason::Superseded) {
        return Err(PartialFailure(SUPERSEDED_MESSAGE.into()).into());
    }

    print(&format!("restored {}\n", names.join(", ")));
    Ok(status)
}

/// Copies the selection, and returns the status of `hyperbytedb migrate run`.
pub(crate) fn copy_once(
    request: &RestoreRequest<'_>,
    selection: RestoreSelection,
) -> Result<ExitCode, CommandError> {
    check_no_open_migration(&request.node)?;

    print("restoring a backup of InfluxDB; the table compares the node with the backup\n");
    let scratch = TempDir::new()?;
    let restore = BackupRestore {
        node: request.node.connection()?,
        directory: request.directory,
        selection,
        missing_shards_are_empty: request.missing_shards_are_empty,
        state_file: scratch.path().join("report"),
    };
    let status = restore.run();
    if status != ExitCode::SUCCESS && status != ExitCode::from(EXIT_PARTIAL) {
        return Ok(status);
    }

    // `migrate finish` has nothing else to do here, and its messages are about a live InfluxDB.
    let is_finished = status == ExitCode::SUCCESS;
    close_restore(&request.node.connection()?, is_finished)?;
    Ok(status)
}

/// The requested databases that the backup covers.
fn select_databases<'a>(
    request: &RestoreRequest<'_>,
    dataset: &'a Dataset,
) -> Result<Vec<&'a Database>, CommandError> {
    let databases = dataset.schema.databases.iter();
    let (covered, omitted): (Vec<&Database>, Vec<&Database>) = databases
        .filter(|database| request.includes(&database.name))
        .partition(|database| is_covered(dataset, database));
    // With shards of other databases, the backup was restricted to those on purpose.
    let mut shards = dataset.shards.iter();
    if omitted.is_empty() || shards.any(|shard| request.includes(&shard.database)) {
        return Ok(covered);
    }
    let names: Vec<&str> = omitted.iter().map(|database| &*database.name).collect();
    Err(format!(
        "the backup in {} has no shards of {}, only their schema; `influxd backup -portable` backs up all points",
        request.directory.display(),
        names.join(", ")
    )
    .into())
}

fn restore_queries(request: &RestoreRequest<'_>, database: &Database) -> Result<(), CommandError> {
    let mut session = request.node.connection()?.session()?;
    for query in &database.continuous_queries {
        match request.new_name {
            None => restore_continuous_query(&mut session, &query.query)?,
            // The text of the query contains the old database name.
            Some(_) => warn(&format!("not restored: {}", query.query)),
        }
    }
    Ok(())
}

/// A backup lists all databases of the server, even if it has the shards of only one.
fn is_covered(dataset: &Dataset, database: &Database) -> bool {
    let mut policies = database.policies.iter();
    dataset
        .shards
        .iter()
        .any(|shard| shard.database == database.name)
        || policies.all(|policy| dataset.is_complete(&database.name, &policy.name))
}

/// A node has one migration at a time, and the restore would close it.
fn check_no_open_migration(node: &NodeTarget) -> Result<(), CommandError> {
    let status = node.connection()?.request_json_with(
        Repetition::Safe,
        Method::POST,
        "/api/v1/migration/status",
        Some(&serde_json::to_value(StatusRequest::default())?),
        import::STATEMENT_TIMEOUT,
    )?;
    if MigrationStatus::from_json(status)?.is_open() {
        return Err(
            "a migration is open on the node; end it with `hyperbytedb migrate finish` or \
                    `hyperbytedb migrate cancel` first"
                .into(),
        );
    }
    Ok(())
}
