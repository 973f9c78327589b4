//! `hyperbytedb restore`: restores nodes and databases from backups.

mod copy;
mod expiry;
mod fetch;
mod from_bucket;
mod recover;
mod refusals;
mod replaced;

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use api_types::{BucketBody, BucketList};
use bytes::Bytes;
use clap::Args;
use client::connection::{Connection, HttpSession};
use client::output::{
    CommandError, PartialFailure, fail, format_count, print, report_outcome, warn,
};
use config::Config;
use daemon::directory_owners::DirectoryOwners;
use export_formats::create_statements;
use hyper::{Method, StatusCode};
use influxql::quote_ident;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use storage::backup::{self, Manifest, ReplacedCatalog};
use storage::{
    Database, DeclaredType, DirectoryLock, Engine, EngineConfig, PolicyName, Privilege, ResourceId,
    Streams, recover_command,
};
use storage_settings::mirror_settings;
use task_script::deactivate_senders;
use tempfile::TempDir;

use self::expiry::BackupRetention;
use self::fetch::{copy_files, link_files};
pub use self::recover::{RecoverCommand, run_recover};
use self::refusals::{check_bucket, check_no_other_data, explain_refusal};
use self::replaced::{find_unknown_files, move_node_aside};
use super::backup::{StoredBackup, list_backup_names};
use super::node_directories::{
    Contents, STAGING_DIR, absolute_engine_config, describe_directories, examine, foreign_error,
    move_contents, remove_node,
};
use super::store::{FileStore, open_store_with_config};

/// Restore a backup to an empty node, or one database to a running node.
///
/// The node's directories must be empty. Start the node as usual afterwards. With `--database`, the database is
/// written to the running node at `--url`, whose other databases stay as they are.
#[derive(Debug, Clone, Args)]
pub struct RestoreCommand {
    /// Backup location: a directory or `s3://BUCKET/PREFIX`
    #[arg(long)]
    from: String,
    /// Name of the backup, as printed by `backup list` (default: the newest)
    #[arg(long)]
    manifest: Option<String>,
    /// Delete the node's data first, and let the backup replace the contents of its bucket.
    ///
    /// If data files or WAL entries are unknown to the node's catalog, its local data is moved aside instead.
    #[arg(long)]
    force: bool,
    /// Restore only this database, to the node at `--url`.
    ///
    /// The node must not have the database. Files from a bucket are kept in `TMPDIR` in the meantime.
    #[arg(long, visible_alias = "db", conflicts_with = "force")]
    database: Option<String>,
    /// Name of the restored database (default: its original name)
    #[arg(long = "as", requires = "database")]
    name: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// Locks the directories that are about to be filled. They must be empty or, with `force`, belong to a node.
fn lock_for_replacement(
    config: &Config,
    force: bool,
    refusal: impl FnOnce() -> Result<String, CommandError>,
) -> Result<DirectoryLock, CommandError> {
    let engine_config = absolute_engine_config(config);
    // This comes first, because taking the lock creates directories and files.
    let contents = examine(&engine_config)?;
    if let Contents::Foreign(file) = &contents {
        return Err(foreign_error(file));
    }
    let lock = DirectoryLock::acquire(&engine_config)?;
    if contents == Contents::Node && !force {
        return Err(refusal()?.into());
    }
    if contents == Contents::Nothing && force && Path::new(&config.storage.data_dir).is_relative() {
        warn(
            "there is no node here to replace: if you meant an existing node, run the command in its working directory",
        );
    }
    Ok(lock)
}

#[must_use]
pub fn run(command: &RestoreCommand, config: &Config) -> ExitCode {
    match &command.database {
        None => run_repair(config, || restore_node(command, config)),
        Some(database) => report_outcome(restore_database(command, database, config)),
    }
}

/// Runs a command that fills the node's directories. If root runs it, the service can open them afterwards.
fn run_repair(config: &Config, repair: impl FnOnce() -> Result<(), CommandError>) -> ExitCode {
    let storage = &config.storage;
    let directories = [&storage.data_dir, &storage.wal_dir, &storage.meta_dir].map(Path::new);
    let owners = DirectoryOwners::record(&directories);

    let outcome = repair().and_then(|()| owners.check_none_is_roots().map_err(CommandError::from));
    let status = report_outcome(outcome);
    match owners.hand_back() {
        Ok(()) => status,
        Err(error) => fail(&error),
    }
}

/// The backup with the given name, or the newest one for which `is_candidate` returns true.
fn select_backup(
    command: &RestoreCommand,
    store: &FileStore,
    is_candidate: impl Fn(&Manifest) -> bool,
) -> Result<StoredBackup, CommandError> {
    if let Some(name) = &command.manifest {
        return StoredBackup::read(store, name);
    }

    let names = list_backup_names(store)?;
    if names.is_empty() {
        return Err(format!("{} has no backups; check the location", command.from).into());
    }

    let mut candidates = Vec::new();
    for name in names.into_iter().rev() {
        let candidate = StoredBackup::read(store, &name)?;
        if is_candidate(&candidate.manifest) {
            candidates.push(candidate);
        }
    }
    let lineage = |index: usize| {
        candidates
            .get(index)
            .map(|stored| stored.manifest.lineage())
    };
    if (1..candidates.len()).any(|index| lineage(index) != lineage(0)) {
        let location = &command.from;
        let message = format!(
            "{location} has backups of several nodes: list them with `hyperbytedb backup list {location}` and choose \
             one with --manifest"
        );
        return Err(message.into());
    }
    if !candidates.is_empty() {
        return Ok(candidates.swap_remove(0));
    }
    let description = match &command.database {
        None => {
            "of a whole node; for that of one database, pass --database or --manifest".to_string()
        }
        Some(database) => format!("that contains the database {database}"),
    };
    Err(format!("{} has no backup {description}", command.from).into())
}

fn restore_node(command: &RestoreCommand, config: &Config) -> Result<(), CommandError> {
    let store = open_store_with_config(&command.from, config)?;
    let mut stored = select_backup(command, &store, |manifest| manifest.database.is_none())?;
    let senders = deactivate_senders(&mut stored.manifest.organization);
    let name = &stored.name;
    let manifest = &stored.manifest;
    print(&format!("{}\n", describe_directories(config)));
    let bucket = mirror_settings(config);
    // This comes before the lock, whose errors would advise stopping the node and adding `--force`.
    check_no_other_data(&command.from, &stored, &absolute_engine_config(config))?;
    let _lock = lock_for_replacement(config, command.force, || explain_refusal(config, manifest))?;
    let config = absolute_engine_config(config);
    let replaced = ReplacedCatalog::read(&config, TempDir::new()?.path(), manifest);
    let predecessors = match &bucket {
        Some(bucket) => check_bucket(bucket, &config, manifest, &replaced, command.force)?,
        None => None,
    };

    // None of the node's data is removed until the whole backup has arrived intact.
    let staging_dir = config.data_dir.join(STAGING_DIR);
    if staging_dir.exists() {
        fs::remove_dir_all(&staging_dir)?;
    }
    fs::create_dir_all(&staging_dir)?;
    copy_files(&store, &stored, &staging_dir, config.disk_free_bytes_min)?;
    if find_unknown_files(&config, &replaced, manifest)?.is_empty() && !replaced.has_unknown_wal {
        remove_node(&config)?;
    } else {
        move_node_aside(&config, manifest, "the backup")?;
    }

    move_contents(&staging_dir, &config.data_dir)?;
    backup::restore(&config, manifest)?;
    replaced.pass_on_lineage(&config)?;
    // The replaced catalog proves nothing: a start on a new machine creates one, even if it is refused.
    if bucket.is_some() && command.force {
        warn(&format!(
            "warning: if the bucket has files that the backup lacks, the node will delete them. To keep their points, \
             run {} before the start",
            recover_command("--from s3 --force")
        ));
    }
    if let Some(predecessors) = predecessors {
        predecessors.write(&config.meta_dir)?;
        print("when the node starts, the restored state replaces the contents of its bucket\n");
    }
    print_destinations(manifest, &senders);
    let files = format_count(manifest.files().count() as u64, "file");
    print(&format!("{name}: {files}; start the node\n"));
    Ok(())
}

/// Names what sends the points of a restored node to other servers. Their URLs are left out, since they may contain
/// passwords. `senders` has the ids of the tasks that the restore has made inactive.
fn print_destinations(manifest: &Manifest, senders: &[u64]) {
    let buckets = manifest.databases.iter().flat_map(Database::buckets);
    let bucket_ids: Vec<_> = buckets.map(|bucket| bucket.id()).collect();
    for stream in manifest.organization.streams.iter().flat_map(Streams::iter) {
        if bucket_ids.contains(&stream.definition.bucket) {
            print(&format!(
                "paused: stream {:?}, until `hyperbytedb influx replication update --id {}`\n",
                stream.definition.name, stream.id
            ));
        }
    }

    for task in manifest.organization.tasks.values() {
        if senders.contains(&task.id) {
            print(&format!(
                "inactive: task {:?}, which sends, until `hyperbytedb influx task update --id {} --status active`\n",
                task.definition.name,
                ResourceId(task.id)
            ));
        }
    }

    for database in &manifest.databases {
        for subscription in &database.subscriptions {
            let [name, database, policy] =
                [&subscription.name, &database.name, &subscription.policy]
                    .map(|name| quote_ident(name));
            print(&format!(
                "active: subscription {name} on {database}.{policy}; on a second node, set subscriptions.enabled = false\n"
            ));
        }
    }
}

/// Restores one database to a running node.
fn restore_database(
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
    check_name_available(
        &mut connection.session()?,
        new_name.unwrap_or(database),
        "--as",
    )?;
    write_database(&store, stored, database, new_name, connection)
}

/// Writes one database of a backup to a node that does not have it. The points are sent as writes, so
/// that they also reach the other nodes of a cluster.
pub(crate) fn write_database(
    store: &FileStore,
    mut stored: StoredBackup,
    database: &str,
    new_name: Option<&str>,
    connection: &Connection,
) -> Result<(), CommandError> {
    let name = new_name.unwrap_or(database);
    let grants = grant_statements(&stored.manifest, database, name);
    retain_database(&mut stored.manifest, database, name);
    let Some(source_database) = stored.manifest.databases.first().cloned() else {
        return Err(format!("the backup has no database {database}").into());
    };

    let retention = BackupRetention::take_from(&mut stored.manifest);
    let (_scratch, engine) = open_backup(store, &stored)?;
    let mut session = connection.session()?;
    for statement in create_statements(&source_database) {
        import::execute(&mut session, &statement)?;
    }
    if let Err(error) = label_buckets(&source_database, connection) {
        warn(&format!(
            "not restored: the names and descriptions of the buckets: {error}"
        ));
    }

    let rejected_count = copy::copy_points(&engine, &retention, name, None, connection)?;

    for query in &source_database.continuous_queries {
        match new_name {
            None => import::execute(&mut session, &query.text)?,
            // The text of the query contains the old database name.
            Some(_) => warn(&format!("not restored: {}", query.text)),
        }
    }

    for subscription in &source_database.subscriptions {
        warn_of_subscription(&subscription.name, database, &subscription.policy);
    }
    for (stored_name, types) in &source_database.declared_types {
        let measurement = source_database.measurement_names.current(stored_name);
        for (field, DeclaredType(declared)) in types {
            warn(&format!(
                "field {field:?} of {measurement:?} was restored with its values converted to {declared}, as queries \
                 return them; the original values were not restored"
            ));
        }
    }
    for grant in grants {
        warn(&format!("not restored: {grant}"));
    }

    check_rejected(rejected_count)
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
    let (_scratch, engine) = open_backup(store, &stored)?;
    check_rejected(copy::copy_points(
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
) -> Result<(TempDir, Engine), CommandError> {
    // On the same file system as the backup, files can be linked instead of copied. But it may be read-only.
    let scratch = match store {
        FileStore::Directory(root) => TempDir::new_in(root).or_else(|_| TempDir::new())?,
        FileStore::Bucket(_) => TempDir::new()?,
    };
    let engine_config = EngineConfig::in_directory(scratch.path());
    fs::create_dir_all(&engine_config.data_dir)?;
    link_files(store, stored, &engine_config.data_dir)?;
    backup::restore(&engine_config, &stored.manifest)?;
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
    api.request_json(
        Method::PATCH,
        &format!("/api/v2/buckets/{id}"),
        Some(&body),
        time_limit,
    )?;
    Ok(())
}

fn label_buckets(database: &Database, connection: &Connection) -> Result<(), CommandError> {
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
    let response = session.query(
        "q=SHOW%20DATABASES&chunked=false".into(),
        import::STATEMENT_TIMEOUT,
    )?;
    let response: serde_json::Value = serde_json::from_slice(&response)?;
    let values = response["results"][0]["series"][0]["values"].as_array();
    if values.is_some_and(|values| values.iter().any(|row| row[0] == name)) {
        return Err(format!(
            "the node already has a database {name}; use {rename_option} to restore it under another name"
        )
        .into());
    }
    let path = format!("/write?db={}", utf8_percent_encode(name, NON_ALPHANUMERIC));
    let probe = session.send(
        Method::POST,
        &path,
        "text/plain",
        Bytes::new(),
        import::STATEMENT_TIMEOUT,
    )?;
    let status = probe.status;
    session.read_to_end(probe.body)?;
    if status == StatusCode::NO_CONTENT {
        return Err(format!(
            "{name} is the old name of a renamed database, which still receives writes to that name; use {rename_option}, \
             or free the name with DROP DATABASE {}",
            quote_ident(name)
        ).into());
    }
    Ok(())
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
