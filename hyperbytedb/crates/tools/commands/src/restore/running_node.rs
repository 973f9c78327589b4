//! Restores a database or a retention policy to a running node, through its HTTP API.

use std::fs;

use api_types::{BucketBody, BucketList};
use bytes::Bytes;
use client::connection::{Connection, ConnectionError, HttpSession};
use client::output::{CommandError, PartialFailure, format_count, print, warn};
use client::retry::{RepeatableRequest, Repetition};
use client::rows::query_rows;
use config::Config;
use export_formats::create_statements;
use hyper::{Method, StatusCode};
use influxql::quote_ident;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use storage::backup::{self, Manifest};
use storage::{Database, DeclaredType, Engine, EngineConfig, PolicyName, Privilege};
use tempfile::TempDir;

use super::copy::copy_points;
use super::expiry::BackupRetention;
use super::fetch::{OnDamage, link_files};
use super::{RestoreCommand, select_backup};
use crate::backup::StoredBackup;
use crate::store::{FileStore, open_store_with_config};

/// Restores one database to a running node.
pub(super) fn restore_database(
    command: &RestoreCommand,
    database: &str,
    config: &Config,
) -> Result<(), CommandError> {
    let store = open_store_with_config(&command.from, config)?;
    let has_database = |manifest: &Manifest| {
        manifest
            .databases
            .iter()
            .any(|entry| entry.name == database)
    };
    let stored = select_backup(command, &store, has_database)?;
    let connection = &command.connection;
    let new_name = command.name.as_deref();
    let name = new_name.unwrap_or(database);
    let options = "--merge to add the points that it lacks, or --as";
    check_name_available(&mut connection.session()?, name, options)?;

    let backup_name = stored.name.clone();
    let outcome = write_database(
        &store,
        stored,
        database,
        new_name,
        connection,
        command.on_damage(),
    );
    let extent = match &outcome {
        Ok(()) => "the database",
        Err(error) if error.is::<PartialFailure>() => "a part of the database",
        Err(_) => return outcome,
    };
    print(&format!("{backup_name}: restored {extent} {name:?}\n"));
    outcome
}

/// Writes one database of a backup to a node that does not have it. The points are sent as writes, so
/// that they also reach the other nodes of a cluster.
pub(crate) fn write_database(
    store: &FileStore,
    mut stored: StoredBackup,
    database: &str,
    new_name: Option<&str>,
    connection: &Connection,
    on_damage: OnDamage,
) -> Result<(), CommandError> {
    let name = new_name.unwrap_or(database);
    let grants = grant_statements(&stored.manifest, database, name);
    retain_database(&mut stored.manifest, database, name);
    let Some(source_database) = stored.manifest.databases.first().cloned() else {
        return Err(format!("the backup has no database {database}").into());
    };

    let retention = BackupRetention::take_from(&mut stored.manifest);
    let (_scratch, engine) = open_backup(store, &stored, on_damage)?;
    let mut session = connection.session()?;
    for statement in create_statements(&source_database) {
        import::execute(&mut session, &statement)?;
    }
    if let Err(error) = label_buckets(&source_database, connection) {
        warn(&format!(
            "not restored: the names and descriptions of the buckets: {error}"
        ));
    }

    let rejected_count = copy_points(&engine, &retention, name, None, connection)?;

    for query in &source_database.continuous_queries {
        match new_name {
            None => restore_continuous_query(&mut session, &query.text)?,
            // The text of the query contains the old database name.
            Some(_) => warn(&format!("not restored: {}", query.text)),
        }
    }

    for subscription in &source_database.subscriptions {
        warn_of_subscription(&subscription.name, database, &subscription.policy);
    }
    warn_of_converted_fields(&source_database, |_| true);
    for grant in grants {
        warn(&format!("not restored: {grant}"));
    }

    check_rejected(rejected_count)
}

/// Warns of the fields that `ALTER FIELD` has converted, in the measurements for which `is_restored` returns true.
pub(super) fn warn_of_converted_fields(database: &Database, is_restored: impl Fn(&str) -> bool) {
    for (stored_name, types) in &database.declared_types {
        let measurement = database.measurement_names.current(stored_name);
        if !is_restored(measurement) {
            continue;
        }

        for (field, DeclaredType(declared)) in types {
            warn(&format!(
                "field {field:?} of {measurement:?} was restored with its values converted to {declared}, as queries \
                 return them; the original values were not restored"
            ));
        }
    }
}

/// Writes the points of one policy of a backup to a policy that the node has.
pub(crate) fn write_policy(
    store: &FileStore,
    mut stored: StoredBackup,
    source: PolicyName<'_>,
    target: PolicyName<'_>,
    connection: &Connection,
) -> Result<(), CommandError> {
    retain_database(&mut stored.manifest, source.database, target.database);
    stored
        .manifest
        .tables
        .retain(|table| table.name.policy == source.policy);

    let retention = BackupRetention::take_from(&mut stored.manifest);
    let (_scratch, engine) = open_backup(store, &stored, OnDamage::Fail)?;
    check_rejected(copy_points(
        &engine,
        &retention,
        target.database,
        Some(target.policy),
        connection,
    )?)
}

/// Opens a backup as an engine in a temporary directory.
fn open_backup(
    store: &FileStore,
    stored: &StoredBackup,
    on_damage: OnDamage,
) -> Result<(TempDir, Engine), CommandError> {
    // On the same file system as the backup, files can be linked instead of copied. But it may be read-only.
    let scratch = match store {
        FileStore::Directory(root) => TempDir::new_in(root).or_else(|_| TempDir::new())?,
        FileStore::Bucket(_) => TempDir::new()?,
    };
    let engine_config = EngineConfig::in_directory(scratch.path());
    fs::create_dir_all(&engine_config.data_dir)?;
    let skipped = link_files(store, stored, &engine_config.data_dir, on_damage)?;
    backup::restore(&engine_config, &skipped.remove_from(&stored.manifest))?;
    Ok((scratch, Engine::open(engine_config)?))
}

fn check_rejected(count: u64) -> Result<(), CommandError> {
    match count {
        0 => Ok(()),
        count => Err(PartialFailure(format!(
            "{} could not be written",
            format_count(count, "point")
        ))
        .into()),
    }
}

/// Gives a policy the name and the description that it had as a bucket. `api` must get the answers of InfluxDB 2.x.
pub(crate) fn label_bucket(
    api: &Connection,
    place: PolicyName<'_>,
    has_plain_name: bool,
    description: &str,
) -> Result<(), CommandError> {
    let time_limit = import::STATEMENT_TIMEOUT;
    let name = format!("{}/{}", place.database, place.policy);
    let path = format!(
        "/api/v2/buckets?name={}",
        utf8_percent_encode(&name, NON_ALPHANUMERIC)
    );
    let list = api.request_json(Method::GET, &path, None, time_limit)?;
    let list: BucketList = serde_json::from_value(list)?;
    let bucket = list.buckets.first();
    let id = &bucket.ok_or(format!("bucket {name:?} not found"))?.id;
    let body = serde_json::to_value(BucketBody {
        name: has_plain_name.then(|| place.database.to_string()),
        description: Some(description.to_string()),
        ..BucketBody::default()
    })?;
    api.request_json_with(
        Repetition::Safe,
        Method::PATCH,
        &format!("/api/v2/buckets/{id}"),
        Some(&body),
        time_limit,
    )?;
    Ok(())
}

pub(super) fn label_buckets(
    database: &Database,
    connection: &Connection,
) -> Result<(), CommandError> {
    let mut labelled: Vec<_> = database.buckets().collect();
    labelled.retain(|bucket| bucket.has_plain_name() || !bucket.description().is_empty());
    if labelled.is_empty() {
        return Ok(());
    }
    let api = connection.to_v2_client(import::STATEMENT_TIMEOUT)?;
    labelled.iter().try_for_each(|bucket| {
        label_bucket(
            &api,
            bucket.policy_name(),
            bucket.has_plain_name(),
            bucket.description(),
        )
    })
}

/// A node refuses a query whose intervals outlast its points, and advises a longer policy. InfluxDB and earlier releases
/// accept such a query, and it must not keep the rest of their backups from being restored.
pub(crate) fn restore_continuous_query(
    session: &mut HttpSession,
    statement: &str,
) -> Result<(), ConnectionError> {
    match import::execute(session, statement) {
        Err(ConnectionError::Rejected(reason)) if reason.contains("ALTER RETENTION POLICY") => {
            warn(&format!("not restored: {reason}"));
            Ok(())
        }
        result => result,
    }
}

/// Subscriptions are not restored, because a restored copy would forward its writes to the original's destinations.
/// Those are not printed, since they may contain passwords.
pub(crate) fn warn_of_subscription(name: &str, database: &str, policy: &str) {
    let [name, database, policy] = [name, database, policy].map(quote_ident);
    warn(&format!(
        "not restored: subscription {name} on {database}.{policy}"
    ));
}

/// Checks that a name is neither a database on the node nor the old name of a renamed one. The error recommends
/// `rename_option`.
pub(crate) fn check_name_available(
    session: &mut HttpSession,
    name: &str,
    rename_option: &str,
) -> Result<(), CommandError> {
    if has_database(session, name)? {
        return Err(format!(
            "the node already has a database {name}; use {rename_option} to restore it under another name"
        )
        .into());
    }
    let path = format!("/write?db={}", utf8_percent_encode(name, NON_ALPHANUMERIC));
    let probe = RepeatableRequest::safe(Method::POST, &path, import::STATEMENT_TIMEOUT)
        .with_body("text/plain", Bytes::new());
    if session.fetch(&probe)?.status == StatusCode::NO_CONTENT {
        return Err(format!(
            "{name} is the old name of a renamed database, which still receives writes to that name; use {rename_option}, \
             or free the name with DROP DATABASE {}",
            quote_ident(name)
        ).into());
    }
    Ok(())
}

pub(crate) fn has_database(session: &mut HttpSession, name: &str) -> Result<bool, CommandError> {
    let databases = query_rows(session, "SHOW DATABASES")?;
    Ok(databases.iter().any(|row| row.text("name") == name))
}

/// The privileges of users on a database, as statements for its new name.
fn grant_statements(manifest: &Manifest, database: &str, name: &str) -> Vec<String> {
    let users = manifest.users.iter();
    let privileges = users.filter_map(|user| Some((&user.name, user.privileges.get(database)?)));
    let grants = privileges.filter_map(|(user, privilege)| {
        let privilege = match privilege {
            Privilege::None => return None,
            Privilege::Read => "READ",
            Privilege::Write => "WRITE",
            Privilege::All => "ALL",
        };
        Some(format!(
            "GRANT {privilege} ON {} TO {}",
            quote_ident(name),
            quote_ident(user)
        ))
    });
    grants.collect()
}

/// Reduces a manifest to one database and renames it.
fn retain_database(manifest: &mut Manifest, database: &str, name: &str) {
    manifest.users.clear();
    manifest.organization = storage::Organization::default();
    manifest.last_runs.clear();
    manifest.databases.retain(|entry| entry.name == database);
    for retained in &mut manifest.databases {
        retained.set_name(name);
        let stored_name = retained.stored_name();
        manifest
            .tables
            .retain(|table| table.name.database == stored_name);
        manifest
            .tombstones
            .retain(|(tombstone_database, _)| tombstone_database == stored_name);
    }
}
