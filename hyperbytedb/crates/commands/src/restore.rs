//! `hyperbytedb restore` and `recover`: restore nodes and databases from copies.

use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, sync_channel};

use bytes::Bytes;
use clap::Args;
use client::connection::{Connection, Session};
use client::output::{Failed, Partly, bytes, count, ended, print, time, warn};
use client::progress::Progress;
use config::Config;
use config::MirrorSettings;
use export_formats::{Asked, write_lines};
use hyper::{Method, StatusCode};
use import::write_lines as bring_lines;
use influxql::quote_ident;
use mirror::{MirrorError, Predecessors};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use storage::backup::{self, Manifest, verify_copy};
use storage::{
    DeclaredType, DirectoryLock, Engine, EngineConfig, LOCK_FILE, Privilege, StorageError,
};
use tempfile::TempDir;

use super::backup::{key_of, names, read};
use super::store::Store;

/// The subdirectory of the data directory that holds the files of a backup until all have arrived.
const COMING: &str = ".restoring";
/// The number of chunks of lines that may wait to be sent.
const QUEUE: usize = 4;

/// Restore a backup to an empty node, or one database to a running node.
///
/// The node's directories must be empty. Start the node as usual afterwards. With `--database`, the database is
/// written to the running node at `--url`, whose other databases stay as they are.
#[derive(Debug, Clone, Args)]
pub struct Restore {
    /// Backup location: a directory or `s3://BUCKET/PREFIX`
    #[arg(long)]
    from: String,
    /// Name of the backup, as printed by `backup list` (default: the newest)
    #[arg(long)]
    manifest: Option<String>,
    /// Delete everything in the node's directories first, and let the backup replace the contents of its bucket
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

/// Recover an empty node from its bucket, or rebuild a lost catalog from the data files.
///
/// A catalog that is rebuilt from the data files and the WAL lacks users, the durations of retention policies, and
/// deletes that had not been applied to the files yet.
#[derive(Debug, Clone, Args)]
pub struct Recover {
    /// Source to recover from
    #[arg(long, value_parser = ["files", "s3"])]
    from: String,
    /// With `s3`: delete everything in the node's directories first
    #[arg(long)]
    force: bool,
}

/// The contents of a node's directories, except incoming files and lock files.
fn held(config: &EngineConfig) -> io::Result<Vec<PathBuf>> {
    let mut held = Vec::new();
    for directory in [&config.data_dir, &config.wal_dir, &config.meta_dir] {
        let entries = match fs::read_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries?,
        };
        for entry in entries {
            let path = entry?.path();
            if !path.ends_with(COMING) && !path.ends_with(LOCK_FILE) {
                held.push(path);
            }
        }
    }
    Ok(held)
}

/// Fails if the directories of a node are not empty, unless `force` is set.
fn check_room(config: &EngineConfig, force: bool) -> Result<(), Failed> {
    match held(config)?.first().filter(|_| !force) {
        None => Ok(()),
        Some(path) => {
            let place = path.parent().unwrap_or(path).display();
            Err(format!("{place} is not empty; use --force to delete its contents").into())
        }
    }
}

/// Empties the directories of a node. The directories themselves stay, since they may be mount points.
fn clear(config: &EngineConfig) -> io::Result<()> {
    for path in held(config)? {
        let removed = match path.is_dir() {
            true => fs::remove_dir_all(path),
            false => fs::remove_file(path),
        };
        match removed {
            // One directory may contain another.
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::create_dir_all(&config.data_dir)
}

#[must_use]
pub fn run(restore: &Restore, config: &Config) -> ExitCode {
    ended(match &restore.database {
        None => restore_node(restore, config),
        Some(database) => restore_database(restore, database, config),
    })
}

/// The backup with the given name, or the newest one that contains the selection.
fn chosen(
    restore: &Restore,
    store: &Store,
    holds: impl Fn(&Manifest) -> bool,
) -> Result<(String, Manifest), Failed> {
    if let Some(name) = &restore.manifest {
        return Ok((name.clone(), read(store, name)?));
    }
    let mut found: Vec<(String, Manifest)> = Vec::new();
    for name in names(store)?.into_iter().rev() {
        let manifest = read(store, &name)?;
        if holds(&manifest) {
            found.push((name, manifest));
        }
    }
    let node = |at: usize| found.get(at).map(|(_, one)| one.db_id);
    if (1..found.len()).any(|at| node(at) != node(0)) {
        let place = &restore.from;
        let message = format!(
            "{place} has backups of several nodes: list them with `hyperbytedb backup list {place}` and choose \
             one with --manifest"
        );
        return Err(message.into());
    }
    if !found.is_empty() {
        return Ok(found.swap_remove(0));
    }
    let wanted = match &restore.database {
        None => "of a whole node".to_string(),
        Some(database) => format!("that contains the database {database}"),
    };
    Err(format!("{} has no backup {wanted}", restore.from).into())
}

fn restore_node(restore: &Restore, config: &Config) -> Result<(), Failed> {
    let store = Store::open_with(&restore.from, config)?;
    let (name, manifest) = chosen(restore, &store, |one| one.database.is_none())?;
    let (bucket, config) = (config.mirror(), config.engine());
    let _no_node_runs = DirectoryLock::take(&config)?;
    check_room(&config, restore.force)?;
    let predecessors = match &bucket {
        Some(bucket) => check_bucket(bucket, &config, &manifest, restore.force)?,
        None => None,
    };
    // Nothing of the node is removed before the whole backup has arrived intact.
    let coming = config.data_dir.join(COMING);
    if coming.exists() {
        fs::remove_dir_all(&coming)?;
    }
    fs::create_dir_all(&coming)?;
    fetch(&store, &manifest, &coming)?;
    clear(&config)?;
    for entry in fs::read_dir(&coming)? {
        let entry = entry?;
        fs::rename(entry.path(), config.data_dir.join(entry.file_name()))?;
    }
    fs::remove_dir(coming)?;
    backup::restore(&config, &manifest)?;
    if let Some(predecessors) = predecessors {
        predecessors.write(&config.meta_dir)?;
        print("when the node starts, the restored state replaces the contents of its bucket\n");
    }
    let files = count(manifest.files().count() as u64, "file");
    print(&format!("{name}: {files}; start the node\n"));
    Ok(())
}

/// Checks that the restored node will be able to use its bucket. With `force`, returns the databases whose bucket it
/// may take over: the one that it replaces, and the one that the backup was taken from.
fn check_bucket(
    bucket: &MirrorSettings,
    config: &EngineConfig,
    manifest: &Manifest,
    force: bool,
) -> Result<Option<Predecessors>, Failed> {
    let mut predecessors = Predecessors::default();
    if force {
        predecessors = Predecessors::read(&config.meta_dir)?;
        predecessors.add(manifest.db_id);
        if let Some(replaced) = backup::catalog_id(config, TempDir::new()?.path()) {
            predecessors.add(replaced);
        }
    }
    match tokio::runtime::Runtime::new()?.block_on(predecessors.check(bucket)) {
        Ok(()) => {}
        Err(MirrorError::Taken { place }) if !force => {
            let advice =
                "set another storage.s3.prefix, or use --force to replace them with the backup";
            return Err(format!("{place} holds the files of a node: {advice}").into());
        }
        Err(error) if error.is_final() => return Err(error.into()),
        // A restore must be possible while the bucket is down.
        Err(error) => warn(&format!(
            "the node will check its bucket when it starts: {error}"
        )),
    }
    Ok(force.then_some(predecessors))
}

/// Copies the files of a backup into a directory.
fn fetch(store: &Store, manifest: &Manifest, directory: &Path) -> Result<(), Failed> {
    let mut progress = Progress::new(Some(manifest.files().map(|file| file.bytes).sum()));
    for file in manifest.files() {
        let to = directory.join(&file.path);
        fs::create_dir_all(to.parent().ok_or("file path has no parent directory")?)?;
        let fetched = store.fetch(&key_of(manifest, file), &to);
        fetched.map_err(|error| format!("{}: {error}", file.path))?;
        if let Some(damage) = verify_copy(directory, file)? {
            return Err(format!("{}: {damage}", file.path).into());
        }
        progress.add(file.bytes);
    }
    Ok(())
}

/// Writes a database from a backup to a running node like any other client, so that it also reaches the other nodes of
/// a cluster.
fn restore_database(restore: &Restore, database: &str, config: &Config) -> Result<(), Failed> {
    let store = Store::open_with(&restore.from, config)?;
    let has_it = |one: &Manifest| one.databases.iter().any(|own| own.name == database);
    let (_, mut manifest) = chosen(restore, &store, has_it)?;
    let name = restore.name.as_deref().unwrap_or(database);
    let grants = grants_of(&manifest, database, name);
    keep_one(&mut manifest, database, name);
    let Some(found) = manifest.databases.first().cloned() else {
        return Err(format!("the backup has no database {database}").into());
    };
    let mut session = restore.connection.session()?;
    check_free(&mut session, name)?;
    // On the same file system as the backup, files can be linked instead of copied.
    let scratch = match &store {
        Store::Directory(root) => TempDir::new_in(root)?,
        Store::Bucket(_) => TempDir::new()?,
    };
    let engine = EngineConfig::in_directory(scratch.path());
    fs::create_dir_all(&engine.data_dir)?;
    fetch(&store, &manifest, &engine.data_dir)?;
    backup::restore(&engine, &manifest)?;
    let engine = Engine::open(engine)?;
    let refused = copy_lines(&engine, name, &restore.connection)?;
    for query in &found.continuous_queries {
        match restore.name {
            None => import::execute(&mut session, &query.text)?,
            // The text of the query contains the old database name.
            Some(_) => warn(&format!("not restored: {}", query.text)),
        }
    }
    for (stored, types) in &found.declared_types {
        let measurement = found.measurement_names.current(stored);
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
    match refused {
        0 => Ok(()),
        refused => {
            let told = format!("{} could not be written", count(refused, "point"));
            Err(Partly(told).into())
        }
    }
}

/// Checks that a name is neither a database on the node nor the old name of a renamed one.
fn check_free(session: &mut Session, name: &str) -> Result<(), Failed> {
    let there = session.query("q=SHOW%20DATABASES&chunked=false".into(), import::LIMIT)?;
    let there: serde_json::Value = serde_json::from_slice(&there)?;
    let values = there["results"][0]["series"][0]["values"].as_array();
    if values.is_some_and(|values| values.iter().any(|row| row[0] == name)) {
        return Err(format!(
            "the node already has a database {name}; use --as to restore it under another name"
        )
        .into());
    }
    let path = format!("/write?db={}", utf8_percent_encode(name, NON_ALPHANUMERIC));
    let probe = session.send(
        Method::POST,
        &path,
        "text/plain",
        Bytes::new(),
        import::LIMIT,
    )?;
    let status = probe.status;
    session.read_whole(probe.body)?;
    if status == StatusCode::NO_CONTENT {
        return Err(format!(
            "{name} is the old name of a renamed database, which still receives writes to that name; use --as, or free the name \
             with DROP DATABASE {}",
            quote_ident(name)
        ).into());
    }
    Ok(())
}

/// The privileges of users on a database, as statements for its new name.
fn grants_of(manifest: &Manifest, database: &str, name: &str) -> Vec<String> {
    let users = manifest.users.iter();
    let rights = users.filter_map(|user| Some((&user.name, user.privileges.get(database)?)));
    let grants = rights.filter_map(|(user, right)| {
        let right = match right {
            Privilege::None => return None,
            Privilege::Read => "READ",
            Privilege::Write => "WRITE",
            Privilege::All => "ALL",
        };
        Some(format!(
            "GRANT {right} ON {} TO {}",
            quote_ident(name),
            quote_ident(user)
        ))
    });
    grants.collect()
}

/// Reduces a manifest to one database and renames it.
fn keep_one(manifest: &mut Manifest, database: &str, name: &str) {
    manifest.users.clear();
    manifest.last_runs.clear();
    manifest.databases.retain(|own| own.name == database);
    for kept in &mut manifest.databases {
        kept.set_name(name);
        let stored = kept.stored_name();
        manifest.tables.retain(|own| own.name.database == stored);
        manifest.tombstones.retain(|(own, _)| own == stored);
    }
}

/// Writes all points of a database to a node, after the statements that create the database. Returns the number of
/// points that could not be written.
fn copy_lines(engine: &Engine, database: &str, to: &Connection) -> Result<u64, Failed> {
    let asked = Asked {
        database: database.to_string(),
        policy: None,
        measurement: None,
        time: (i64::MIN, i64::MAX),
        lines_only: false,
    };
    let (sender, lines) = sync_channel(QUEUE);
    std::thread::scope(|scope| {
        let writing = scope
            .spawn(move || write_lines(engine, &asked, &mut |bytes| sender.send(bytes).is_ok()));
        let lines = BufReader::new(Lines {
            chunks: lines,
            chunk: Bytes::new(),
        });
        let refused = bring_lines(to, &mut { lines } as &mut dyn BufRead);
        let left_out = writing.join().map_err(|_| "reading the backup failed")??;
        Ok(refused? + left_out)
    })
}

/// Reads the lines exported from a backup.
struct Lines {
    chunks: Receiver<Bytes>,
    chunk: Bytes,
}

impl Read for Lines {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.chunks.recv() {
                Ok(next) => self.chunk = next,
                Err(_) => return Ok(0),
            }
        }
        let length = buffer.len().min(self.chunk.len());
        buffer[..length].copy_from_slice(&self.chunk.split_to(length));
        Ok(length)
    }
}

/// Runs `recover`.
#[must_use]
pub fn recover(recover: &Recover, config: &Config) -> ExitCode {
    ended(match recover.from.as_str() {
        "s3" => recover_bucket(config, recover.force),
        _ => recover_files(&config.engine(), config.mirror().is_some()),
    })
}

fn recover_bucket(config: &Config, force: bool) -> Result<(), Failed> {
    let settings = config.mirror();
    let settings = settings.ok_or("this configuration has no bucket: set storage.backend to s3")?;
    let engine = config.engine();
    let runtime = tokio::runtime::Runtime::new()?;
    let found = runtime.block_on(mirror::find(&settings))?;
    // Nothing of the node is removed before the bucket was found to hold a node.
    let _no_node_runs = DirectoryLock::take(&engine)?;
    check_room(&engine, force)?;
    clear(&engine)?;
    let recovered = runtime.block_on(found.restore(&engine, &settings))?;
    print(&format!(
        "{} of {} in {}, as of {}; start the node\n",
        bytes(recovered.bytes),
        count(recovered.databases as u64, "database"),
        count(recovered.files as u64, "file"),
        time(recovered.taken_ns),
    ));
    Ok(())
}

fn recover_files(config: &EngineConfig, has_bucket: bool) -> Result<(), Failed> {
    let _no_node_runs = DirectoryLock::take(config)?;
    let recovered = match backup::recover(config) {
        Err(StorageError::Elsewhere { files }) => {
            return Err(format!(
                "{files} data file(s) are only in the bucket, so the files on this disk are incomplete: use \
                 `hyperbytedb recover --from s3 --force`, which loses the points that have not reached the bucket"
            )
            .into());
        }
        recovered => recovered?,
    };
    for (path, reason) in &recovered.unreadable {
        print(&format!("skipped {}: {reason}\n", path.display()));
    }
    let schema = match &recovered.damaged {
        None => {
            "retention policies now have infinite durations and there are no users: set both, then start the node".to_string()
        }
        Some(damaged) => format!(
            "policies, users and continuous queries were salvaged where possible from the corrupt catalog, which \
             was moved to {}: review them once the node is running",
            damaged.display()
        ),
    };
    print(&format!(
        "{} of {}; {schema}\n",
        count(recovered.files as u64, "file"),
        count(recovered.databases as u64, "database"),
    ));
    if has_bucket {
        // Taking the bucket over would delete whatever this disk has lost along with its catalog.
        warn(
            "the bucket belongs to the lost catalog: set a new storage.s3.prefix before you start the node",
        );
    }
    Ok(())
}
