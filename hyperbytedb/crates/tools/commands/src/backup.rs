//! `hyperbytedb backup`.

mod layout;
mod prune;
mod reuse;
mod rotation;

use std::collections::HashSet;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use client::connection::{Connection, ConnectionError, HttpSession, encode_parameter};
use client::output::{
    CommandError, format_bytes, format_count, format_time, print, print_json, report_outcome, warn,
};
use client::progress::ProgressDisplay;
use client::retry::{RepeatableRequest, Repetition};
use crossbeam_channel::Sender;
use file_store::StoreError;
use hyper::Method;
use serde::Deserialize;
use storage::backup::{ChecksumWriter, Manifest, verify_copy};
use storage::{FileEntry, StorageError};

pub(crate) use self::layout::{BackupLayout, StoredBackup, list_backup_names};
use self::prune::prune_backups;
use self::reuse::{check_all_stored, plan_copy};
use super::rate_limit::RateLimit;
use super::store::{FileStore, open_destination, open_store};
use crate::node_directories::with_path;
use crate::synced_file::SyncingFile;

/// The timeout for starting a backup. It is long because the node may first have to flush all of its memtables.
const START_TIMEOUT: Duration = Duration::from_secs(600);
/// The timeout for the first byte of a file.
const FILE_TIMEOUT: Duration = Duration::from_secs(60);
/// The node ends a backup after ten minutes without a request, and verifying the stored files may take longer.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(60);
/// The number of concurrent copies. One file can arrive while the disk or bucket stores another.
const CONCURRENT_COPIES: usize = 4;
/// The nice value of this process while it copies, so that a node on the same machine takes precedence.
const NICENESS: i32 = 10;
/// Only the process that has started a backup knows its id and its files.
const UNKNOWN_BACKUP: &str = "the node that answered does not know this backup. If the URL leads to a load balancer, \
    use the address of one node instead. Otherwise the node has restarted, or the backup was idle for too long: run it again. \
    A failed backup may count as in progress for ten minutes";

/// Back up a running node, or list and verify backups.
///
/// A backup is stored in a directory or in `s3://BUCKET/PREFIX`. Access to the S3 bucket is configured in `storage.s3`
/// of `--config`. Files that an earlier backup has stored there are not copied again. Each backup verifies about a
/// seventh of those, and replaces the damaged ones.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BackupCommand {
    #[command(subcommand)]
    subcommand: Option<BackupSubcommand>,
    /// Where to store the backup: a directory or `s3://BUCKET/PREFIX`
    #[arg(long, required = true)]
    to: Option<String>,
    /// Back up only this database, without users
    #[arg(long, visible_alias = "db")]
    database: Option<String>,
    /// Number of backups to retain for this node or database; older ones are deleted. 0 keeps all
    #[arg(long)]
    keep: Option<usize>,
    /// Maximum copy rate in MiB/s; 50 has little impact on the writes of a busy node
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    max_mb_per_sec: Option<u64>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl BackupCommand {
    /// A backup with default settings, for [`create_backup`].
    pub(crate) fn new(connection: Connection, database: Option<String>) -> Self {
        Self {
            subcommand: None,
            to: None,
            database,
            keep: None,
            max_mb_per_sec: None,
            json: false,
            connection,
        }
    }
}

#[derive(Debug, Clone, Subcommand)]
enum BackupSubcommand {
    /// Check all files against their checksums
    Verify { place: String },
    /// List backups with their names, nodes, times, sizes and databases
    List { place: String },
}

/// The response to the request that starts a backup.
#[derive(Deserialize)]
struct StartedBackup {
    id: String,
    manifest: Manifest,
    /// Why the node may be stale.
    warning: Option<String>,
}

pub fn run(command: &BackupCommand, config: Option<&Path>) -> ExitCode {
    report_outcome(match (&command.subcommand, &command.to) {
        (Some(BackupSubcommand::Verify { place: location }), _) => {
            open_store(location, config).and_then(|store| verify(location, &store))
        }
        (Some(BackupSubcommand::List { place: location }), _) => {
            open_store(location, config).and_then(|store| print_backups(&store))
        }
        (None, Some(location)) => open_destination(location, config)
            .and_then(|store| create_backup(command, &store, BackupLayout::Shared)),
        (None, None) => Err("--to is required".into()),
    })
}

pub(crate) fn create_backup(
    command: &BackupCommand,
    store: &FileStore,
    layout: BackupLayout,
) -> Result<(), CommandError> {
    let mut session = command.connection.session()?;
    // With the same id, a repeated request does not take another of the node's few places for backups.
    let mut path = format!("/api/v1/backup?id={}", uuid::Uuid::new_v4().simple());
    if let Some(name) = &command.database {
        path.push_str(&format!("&database={}", encode_parameter(name)));
    }
    let response = session.fetch(&RepeatableRequest::safe(Method::POST, &path, START_TIMEOUT))?;
    let StartedBackup {
        id,
        manifest,
        warning,
    } = storage::parse_stored_json(&session.check_whole(response)?)?;

    if let Some(warning) = &warning {
        warn(&format!(
            "warning: the backup may lack recent writes and changes, because {warning}"
        ));
    }

    manifest.validate()?;
    let backup = StoredBackup::new(manifest, layout);

    storage::long_work::lower_priority(NICENESS);
    let result = store_backup(command, &id, &backup, store);

    if result.is_err() && layout == BackupLayout::Flat {
        // No later backup can use these files, and they may be what has filled the disk.
        let _ignored = backup.file_keys().try_for_each(|key| store.remove(&key));
    }

    let path = format!("/api/v1/backup?id={id}&copied={}", result.is_ok());
    let mut end = RepeatableRequest::safe(Method::DELETE, &path, FILE_TIMEOUT);
    if result.is_err() {
        // The copy may have waited for the node long enough already.
        end.repetition = Repetition::Never;
    }
    // If this fails, the node ends the backup by itself after a while.
    let _ignored = session.fetch(&end);

    let (files_copied, bytes_copied) = result?;
    match command.keep {
        Some(0) => warn("note: --keep 0 keeps all backups"),
        Some(keep) => prune_backups(store, &backup, keep)?,
        None => {}
    }

    let name = &backup.name;
    let total_bytes: u64 = backup.manifest.files().map(|file| file.bytes).sum();
    if command.json {
        print_json(&serde_json::json!({
            "manifest": name, "files": backup.manifest.files().count(), "bytes": total_bytes,
            "files_copied": files_copied, "bytes_copied": bytes_copied, "warning": warning,
        }));
    } else {
        print(&format!(
            "{name}: {} in {}; copied {}\n",
            format_bytes(total_bytes),
            format_count(backup.manifest.files().count() as u64, "file"),
            format_bytes(bytes_copied),
        ));
    }
    Ok(())
}

/// Stores the files that are missing or damaged, and then the manifest. Returns the number and the total size of those
/// files.
fn store_backup(
    command: &BackupCommand,
    id: &str,
    backup: &StoredBackup,
    store: &FileStore,
) -> Result<(u64, u64), CommandError> {
    let rate_limit = RateLimit::new(command.max_mb_per_sec);
    let mut last_request = Instant::now();
    let plan = plan_copy(backup, store, |file| {
        rate_limit.wait(file.bytes as usize);
        if last_request.elapsed() >= KEEP_ALIVE_INTERVAL {
            keep_alive(&command.connection, id);
            last_request = Instant::now();
        }
    })?;

    let copied = copy_files(command, id, backup, store, &plan.files)?;
    for (key, damage) in &plan.damaged {
        warn(&format!(
            "warning: replaced {key}, whose earlier copy was damaged: {damage}. Check the disk of the backups, and \
             their other files with `hyperbytedb backup verify`"
        ));
    }

    check_all_stored(backup, store)?;
    backup.write_manifest(store)?;
    if let Some(share) = plan.share {
        share.pass_on(store);
    }
    Ok(copied)
}

/// Any request for a file keeps a backup in progress, even one that names no file and gets 404.
fn keep_alive(connection: &Connection, id: &str) {
    let path = format!("/api/v1/backup?id={id}");
    let mut request = RepeatableRequest::safe(Method::GET, &path, FILE_TIMEOUT);
    request.repetition = Repetition::Never;
    // If the node cannot be reached, the first download reports that.
    if let Ok(mut session) = connection.session() {
        let _ignored = session.fetch(&request);
    }
}

/// Copies files from the node, several at a time. Returns their number and total size.
fn copy_files(
    command: &BackupCommand,
    id: &str,
    backup: &StoredBackup,
    store: &FileStore,
    missing: &[&FileEntry],
) -> Result<(u64, u64), CommandError> {
    let bytes_missing = missing.iter().map(|file| file.bytes).sum();
    let (file_sender, file_receiver) = crossbeam_channel::unbounded();
    for file in missing {
        file_sender.send(*file).map_err(|error| error.to_string())?;
    }
    drop(file_sender);

    let rate_limit = RateLimit::new(command.max_mb_per_sec);
    let (size_sender, size_receiver) = crossbeam_channel::unbounded();
    let run_worker = |size_sender: Sender<u64>| -> Result<(), CommandError> {
        let mut session = command.connection.session()?;
        for file in &file_receiver {
            let download =
                &mut |path: &Path| download_file(&mut session, id, file, path, &rate_limit);
            if let Err(error) = store.put(&backup.file_key(file), download) {
                // The other workers finish their current file and then stop.
                while file_receiver.try_recv().is_ok() {}
                return Err(error);
            }
            size_sender.send(file.bytes)?;
        }
        Ok(())
    };

    std::thread::scope(|scope| {
        let workers = (0..CONCURRENT_COPIES.min(missing.len())).map(|_| {
            let size_sender = size_sender.clone();
            let run_worker = &run_worker;
            scope.spawn(move || run_worker(size_sender))
        });
        let workers: Vec<_> = workers.collect();
        // The progress loop ends only when every sender is gone.
        drop(size_sender);
        let mut progress = ProgressDisplay::new(Some(bytes_missing));
        size_receiver.iter().for_each(|bytes| progress.add(bytes));
        workers.into_iter().try_for_each(|worker| {
            let result = worker.join();
            result.unwrap_or_else(|_| Err("a copy thread panicked".into()))
        })
    })?;

    Ok((missing.len() as u64, bytes_missing))
}

/// Downloads a file from a node to a path and verifies it. Always returns true, so that the store keeps the file.
fn download_file(
    session: &mut HttpSession,
    id: &str,
    file: &FileEntry,
    destination: &Path,
    rate_limit: &RateLimit,
) -> Result<bool, CommandError> {
    let name = encode_parameter(&file.path);
    let path = format!("/api/v1/backup?id={id}&file={name}");
    let request = RepeatableRequest::safe(Method::GET, &path, FILE_TIMEOUT);
    let name_destination = |error| with_path(destination, &error);
    let out = session.exchange(&request, |session, response| {
        if response.status == 404 {
            return Err(ConnectionError::Rejected(UNKNOWN_BACKUP.to_string()));
        }

        let body = session.check_status(response)?;
        let copy = SyncingFile::create(destination)
            .map_err(|error| ConnectionError::Rejected(name_destination(error).to_string()))?;
        let mut out = ChecksumWriter::new(copy);
        session.read_body(body, &mut |bytes| {
            rate_limit.wait(bytes.len());
            out.write_all(bytes).map_err(name_destination)
        })?;
        Ok(out)
    })?;

    let (copy, checksums) = out.finish();
    copy.finish().map_err(name_destination)?;
    let length = fs::metadata(destination).map_err(name_destination)?.len();
    if length != file.bytes {
        let expected = file.bytes;
        return Err(format!(
            "{}: received {length} bytes instead of {expected}",
            file.path
        )
        .into());
    }
    // Older files have no checksums.
    if !file.crc32c.is_empty() && checksums != file.crc32c {
        return Err(format!("{}: checksum mismatch", file.path).into());
    }
    Ok(true)
}

/// Verifies the copy of `file` that is stored as `name` in `directory`. Returns a description of any corruption.
pub fn find_corruption(
    directory: &Path,
    name: &str,
    file: &FileEntry,
) -> Result<Option<String>, CommandError> {
    let copy = FileEntry {
        path: name.to_string(),
        ..file.clone()
    };
    Ok(verify_copy(directory, &copy)?)
}

fn verify(location: &str, store: &FileStore) -> Result<(), CommandError> {
    let names = list_backup_names(store)?;
    if names.is_empty() {
        return Err(format!("{location} has no backups").into());
    }
    let mut seen = HashSet::new();
    let mut corrupt_count = 0_u64;
    let mut unreadable_count = 0_u64;
    let mut read_bytes = 0;
    for name in names {
        let backup = StoredBackup::read(store, &name)?;
        for file in backup.manifest.files() {
            let key = backup.file_key(file);
            // Older backups may list one key with two contents.
            if !seen.insert((key.clone(), file.bytes, file.crc32c.clone())) {
                continue;
            }
            read_bytes += file.bytes;
            match find_corruption_in_store(store, &key, file) {
                Ok(None) => {}
                Ok(Some(corruption)) => {
                    let place = format!("{}/{key}", location.trim_end_matches('/'));
                    print(&format!(
                        "{}: {corruption} (stored as {place})\n",
                        file.path
                    ));
                    corrupt_count += 1;
                }
                Err(error) if error.is::<StorageError>() => {
                    print(&format!("not checked: {error}\n"));
                    unreadable_count += 1;
                }
                Err(error) => return Err(error),
            }
        }
    }
    let files = format_count(seen.len() as u64, "file");
    match corrupt_count {
        0 if unreadable_count > 0 => Err(format!(
            "{unreadable_count} of {files} cannot be read, and may well be intact: correct the cause, and verify again. \
             For a bad sector, see \"If `verify` fails\" in docs/reference/backup.md"
        )
        .into()),
        0 => {
            print(&format!(
                "{files}, {}: all checksums match\n",
                format_bytes(read_bytes)
            ));
            Ok(())
        }
        // Nothing is changed here, because a corrupt file may be the only copy of its points.
        _ => Err(format!(
            "{corrupt_count} of {files} are corrupt, and new backups may share them. To repair that, move each of them \
             to another directory, outside {location}, and back up again. Keep the moved files: if the node no longer \
             has one, it is the only copy, and the backups that need it stay incomplete"
        )
        .into()),
    }
}

/// Checks a file in a store and returns a description of any corruption.
///
/// # Errors
/// When the bucket is unreachable or the file cannot be read, which does not mean that it is corrupt.
pub fn find_corruption_in_store(
    store: &FileStore,
    key: &str,
    file: &FileEntry,
) -> Result<Option<String>, CommandError> {
    match store.with_local_file(key, |root, name| find_corruption(root, name, file)) {
        Err(error) if is_environment_failure(&error) => Err(error),
        Err(error) => Ok(Some(error.to_string())),
        Ok(corruption) => Ok(corruption),
    }
}

/// A full disk, a read error or an unreachable bucket does not mean that a file is corrupt.
fn is_environment_failure(error: &CommandError) -> bool {
    match error.downcast_ref() {
        Some(StoreError::ObjectNotFound(_)) => false,
        Some(_) => true,
        None => error.is::<std::io::Error>() || error.is::<StorageError>(),
    }
}

fn print_backups(store: &FileStore) -> Result<(), CommandError> {
    for name in list_backup_names(store)? {
        let manifest = StoredBackup::read(store, &name)?.manifest;
        let databases = manifest.databases.iter();
        let databases: Vec<&str> = databases.map(|database| database.name.as_str()).collect();
        print(&format!(
            "{name}  {}  {}  {}  {}\n",
            manifest.lineage(),
            format_time(manifest.taken_ns),
            format_bytes(manifest.files().map(|file| file.bytes).sum()),
            databases.join(", ")
        ));
    }
    Ok(())
}
