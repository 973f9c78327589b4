//! `hyperbytedb backup`.
//!
//! A backup location contains `files/` and `manifests/`. `files/` has a directory for each node, which all backups of
//! the node share, because a node never reuses a file name. `manifests/` has a manifest for each backup. It is written
//! last, so a backup without a manifest does not exist.

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use chrono::DateTime;
use clap::{Args, Subcommand};
use client::connection::{Connection, Session, encode_parameter};
use client::output::{Failed, bytes, count, ended, print, print_json, time};
use client::progress::Progress;
use crossbeam_channel::Sender;
use hyper::Method;
use s3::BucketError;
use serde::Deserialize;
use storage::FileEntry;
use storage::backup::{Manifest, Summed, verify_copy};

use super::rate_limit::RateLimit;
use super::store::Store;
use crate::synced_file::CopiedFile;

/// The node may first have to flush all of its memory to files.
const LIMIT: Duration = Duration::from_secs(600);
/// The time until the first byte of a file arrives.
const FILE_LIMIT: Duration = Duration::from_secs(60);
/// The number of concurrent copies. One file can arrive while the disk or bucket stores another.
const COPIES: usize = 4;
/// The nice value of this process while it copies, so that a node on the same machine takes precedence.
const NICENESS: i32 = 10;

/// Back up a running node, or list and verify backups.
///
/// A backup is stored in a directory or in `s3://BUCKET/PREFIX`. Access to the bucket is configured in `storage.s3` of
/// `--config`. Files that an earlier backup has stored there are not copied again.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BackupCommand {
    #[command(subcommand)]
    what: Option<What>,
    /// Where to store the backup: a directory or `s3://BUCKET/PREFIX`
    #[arg(long, required = true)]
    to: Option<String>,
    /// Back up only this database, without users
    #[arg(long, visible_alias = "db")]
    database: Option<String>,
    /// Number of backups to retain for this node or database; older ones are deleted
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

#[derive(Debug, Clone, Subcommand)]
enum What {
    /// Check all files against their checksums
    Verify { place: String },
    /// List backups with their names, nodes, times, sizes and databases
    List { place: String },
}

/// The response to the request that starts a backup.
#[derive(Deserialize)]
struct Begun {
    id: String,
    manifest: Manifest,
}

pub const FILES: &str = "files";
const MANIFESTS: &str = "manifests";

#[must_use]
pub fn run(command: &BackupCommand, config: Option<&Path>) -> ExitCode {
    ended(match (&command.what, &command.to) {
        (Some(What::Verify { place }), _) => {
            Store::open(place, config).and_then(|store| verify(place, &store))
        }
        (Some(What::List { place }), _) => {
            Store::open(place, config).and_then(|store| list(&store))
        }
        (None, Some(place)) => Store::open(place, config).and_then(|store| take(command, &store)),
        (None, None) => Err("--to is required".into()),
    })
}

fn take(command: &BackupCommand, store: &Store) -> Result<(), Failed> {
    let mut session = command.connection.session()?;
    let database = command.database.as_deref().map(encode_parameter);
    let path = match database {
        None => "/api/v1/backup".to_string(),
        Some(name) => format!("/api/v1/backup?database={name}"),
    };
    let reply = session.send(Method::POST, &path, "", Bytes::new(), LIMIT)?;
    let body = session.accepted(reply)?;
    let begun: Begun = serde_json::from_slice(&session.read_whole(body)?)?;
    begun.manifest.check()?;
    // If this fails, copying gets its normal share of the processors, which is harmless.
    let _as_before = rustix::process::nice(NICENESS);
    let written = copy(command, &begun, store)
        .and_then(|copied| Ok((copied, write_manifest(store, &begun.manifest)?)));
    let path = format!("/api/v1/backup?id={}&copied={}", begun.id, written.is_ok());
    // If this fails, the node ends the backup by itself after a while.
    let _ended = session.send(Method::DELETE, &path, "", Bytes::new(), FILE_LIMIT);
    let ((copied, bytes_copied), name) = written?;
    if let Some(keep) = command.keep {
        forget(store, &begun.manifest, keep.max(1))?;
    }
    let all: u64 = begun.manifest.files().map(|file| file.bytes).sum();
    match command.json {
        true => print_json(&serde_json::json!({
            "manifest": name, "files": begun.manifest.files().count(), "bytes": all,
            "files_copied": copied, "bytes_copied": bytes_copied,
        })),
        false => print(&format!(
            "{name}: {} in {}; copied {}\n",
            bytes(all),
            count(begun.manifest.files().count() as u64, "file"),
            bytes(bytes_copied),
        )),
    }
    Ok(())
}

/// The directory for the files of a manifest. Each node has its own, because it numbers its files independently.
pub fn files_of(manifest: &Manifest) -> String {
    match manifest.db_id {
        0 => FILES.to_string(),
        node => format!("{FILES}/{node:016x}"),
    }
}

/// The key of a file in a manifest.
pub fn key_of(manifest: &Manifest, file: &FileEntry) -> String {
    format!("{}/{}", files_of(manifest), file.path)
}

/// Copies the missing files, several at a time. Returns their number and total size.
fn copy(command: &BackupCommand, begun: &Begun, store: &Store) -> Result<(u64, u64), Failed> {
    let there = store.list(&files_of(&begun.manifest))?;
    let key_of = |file: &FileEntry| key_of(&begun.manifest, file);
    let files = begun.manifest.files();
    let missing: Vec<_> = files
        .filter(|file| there.get(&key_of(file)) != Some(&file.bytes))
        .collect();
    let bytes_missing = missing.iter().map(|file| file.bytes).sum();
    let (wanted, files) = crossbeam_channel::unbounded();
    for file in &missing {
        wanted.send(*file).map_err(|error| error.to_string())?;
    }
    drop(wanted);
    let pace = RateLimit::new(command.max_mb_per_sec);
    let (copied, done) = crossbeam_channel::unbounded();
    let work = |copied: Sender<u64>| -> Result<(), Failed> {
        let mut session = command.connection.session()?;
        for file in &files {
            let make = &mut |path: &Path| receive(&mut session, &begun.id, file, path, &pace);
            if let Err(error) = store.put(&key_of(file), make) {
                // The other workers finish their current file and then stop.
                while files.try_recv().is_ok() {}
                return Err(error);
            }
            copied.send(file.bytes)?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let workers = (0..COPIES.min(missing.len())).map(|_| {
            let copied = copied.clone();
            let work = &work;
            scope.spawn(move || work(copied))
        });
        let workers: Vec<_> = workers.collect();
        drop(copied);
        let mut progress = Progress::new(Some(bytes_missing));
        done.iter().for_each(|bytes| progress.add(bytes));
        workers.into_iter().try_for_each(|worker| {
            let ended = worker.join();
            ended.unwrap_or_else(|_| Err("a copy thread panicked".into()))
        })
    })?;
    Ok((missing.len() as u64, bytes_missing))
}

/// Downloads a file from a node to a path and verifies it. Always returns true.
fn receive(
    session: &mut Session,
    id: &str,
    file: &FileEntry,
    to: &Path,
    pace: &RateLimit,
) -> Result<bool, Failed> {
    let mut out = Summed::new(CopiedFile::create(to)?);
    let name = encode_parameter(&file.path);
    let path = format!("/api/v1/backup?id={id}&file={name}");
    let reply = session.send(Method::GET, &path, "", Bytes::new(), FILE_LIMIT)?;
    let body = session.accepted(reply)?;
    session.read(body, &mut |bytes| {
        pace.wait(bytes.len());
        out.write_all(bytes)
    })?;
    let (copy, sums) = out.finish();
    copy.finish()?;
    let length = fs::metadata(to)?.len();
    if length != file.bytes {
        let wanted = file.bytes;
        return Err(format!("{}: received {length} bytes instead of {wanted}", file.path).into());
    }
    // Files of older versions have no checksums.
    if !file.crc32c.is_empty() && sums != file.crc32c {
        return Err(format!("{}: checksum mismatch", file.path).into());
    }
    Ok(true)
}

/// Checks the copy of a file, which has the given name in a directory. Returns a description of any corruption.
pub fn damage(directory: &Path, name: &str, file: &FileEntry) -> Result<Option<String>, Failed> {
    let copy = FileEntry {
        path: name.to_string(),
        ..file.clone()
    };
    Ok(verify_copy(directory, &copy)?)
}

fn write_manifest(store: &Store, manifest: &Manifest) -> Result<String, Failed> {
    let taken = DateTime::from_timestamp_nanos(manifest.taken_ns);
    let name = format!(
        "{}-{}",
        taken.format("%Y%m%dT%H%M%S%.3fZ"),
        manifest.version
    );
    store.put(&manifest_key(&name), &mut |path| {
        serde_json::to_writer(File::create(path)?, manifest)?;
        Ok(true)
    })?;
    Ok(name)
}

fn manifest_key(name: &str) -> String {
    format!("{MANIFESTS}/{name}.json")
}

/// The names of all backups in a location, oldest first.
pub fn names(store: &Store) -> Result<Vec<String>, Failed> {
    let listed: BTreeMap<String, u64> = store.list(MANIFESTS)?;
    let names = listed.keys().filter_map(|key| {
        let name = key.strip_prefix(MANIFESTS)?.strip_prefix('/')?;
        name.strip_suffix(".json").map(str::to_string)
    });
    Ok(names.collect())
}

/// Reads the manifest of a backup.
pub fn read(store: &Store, name: &str) -> Result<Manifest, Failed> {
    let text = store.read(&manifest_key(name))?;
    let text = text.ok_or_else(|| format!("{name}: no such backup"))?;
    let manifest: Manifest =
        serde_json::from_slice(&text).map_err(|error| format!("{name}: {error}"))?;
    manifest.check()?;
    Ok(manifest)
}

/// Removes all but the newest backups of the same node and the same databases, and the files that only these used.
fn forget(store: &Store, taken: &Manifest, keep: usize) -> Result<(), Failed> {
    // Manifests of older versions do not identify the node.
    let is_alike =
        |one: &Manifest| [taken.db_id, 0].contains(&one.db_id) && one.database == taken.database;
    let (mut old, mut kept) = (Vec::new(), Vec::new());
    for name in names(store)?.into_iter().rev() {
        let manifest = read(store, &name)?;
        let newer = kept.iter().filter(|(_, one)| is_alike(one)).count();
        match is_alike(&manifest) && newer >= keep {
            true => old.push((name, manifest)),
            false => kept.push((name, manifest)),
        }
    }
    let keys = |manifest: &Manifest| -> Vec<String> {
        let files = manifest.files();
        files.map(|file| key_of(manifest, file)).collect()
    };
    let needed: HashSet<String> = kept.iter().flat_map(|(_, one)| keys(one)).collect();
    for (name, manifest) in old {
        store.remove(&manifest_key(&name))?;
        for key in keys(&manifest) {
            if !needed.contains(&key) {
                store.remove(&key)?;
            }
        }
    }
    Ok(())
}

fn verify(place: &str, store: &Store) -> Result<(), Failed> {
    let names = names(store)?;
    if names.is_empty() {
        return Err(format!("{place} has no backups").into());
    }
    let (mut seen, mut damaged, mut read_bytes) = (HashSet::new(), 0_u64, 0);
    for name in names {
        let manifest = read(store, &name)?;
        for file in manifest.files() {
            let key = key_of(&manifest, file);
            if seen.contains(&key) {
                continue;
            }
            read_bytes += file.bytes;
            if let Some(damage) = damage_in(store, &key, file)? {
                print(&format!("{}: {damage}\n", file.path));
                damaged += 1;
            }
            seen.insert(key);
        }
    }
    let files = count(seen.len() as u64, "file");
    match damaged {
        0 => {
            print(&format!(
                "{files}, {}: all checksums match\n",
                bytes(read_bytes)
            ));
            Ok(())
        }
        _ => Err(format!("{damaged} of {files} are corrupt").into()),
    }
}

/// Checks a file in a store and returns a description of any corruption.
///
/// # Errors
/// When the bucket is unreachable, which does not mean that the file is corrupt.
pub fn damage_in(store: &Store, key: &str, file: &FileEntry) -> Result<Option<String>, Failed> {
    match store.look(key, |root, name| damage(root, name, file)) {
        // A full disk or an unreachable bucket does not mean that the file is corrupt.
        Err(error) if error.is::<BucketError>() || error.is::<std::io::Error>() => Err(error),
        Err(error) => Ok(Some(error.to_string())),
        Ok(damage) => Ok(damage),
    }
}

fn list(store: &Store) -> Result<(), Failed> {
    for name in names(store)? {
        let manifest = read(store, &name)?;
        let databases = manifest.databases.iter();
        let databases: Vec<&str> = databases.map(|own| own.name.as_str()).collect();
        print(&format!(
            "{name}  {:016x}  {}  {}  {}\n",
            manifest.db_id,
            time(manifest.taken_ns),
            bytes(manifest.files().map(|file| file.bytes).sum()),
            databases.join(", ")
        ));
    }
    Ok(())
}
