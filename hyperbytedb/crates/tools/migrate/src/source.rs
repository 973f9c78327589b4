//! The source of a migration: InfluxDB's data directory, a backup, or a running server.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use client::connection::{Connection, ConnectionError};
use client::influx_login::InfluxLogin;
use client::output::CommandError;
use client::server_url::has_port;
use influxdb_files::{Dataset, InfluxSource, Inventory, Schema};
use migration_protocol::MigrationStatus;
use observability::secrets::redact_url;
use plumbing::files::is_visible;

use super::arguments::{option, path_option};
use super::losses::DataLoss;
use super::open_shard::{OpenShard, describe_shard_error};
use super::selection::MigrationSelection;
use super::server::InfluxServer;
use super::v2::{Places, V2Source, place_buckets};
use super::{shard_marks, unserved};

/// The optional prefix of a backup's path.
const BACKUP_PREFIX: &str = "backup:";
/// The beginning of the mark that records the address of a running server.
const URL_MARK: &str = "url:";
/// The beginning of the mark that records the id in a server's files.
const ID_MARK: &str = "cluster:";

/// The source InfluxDB of the migration.
#[derive(Debug, Clone, Args)]
pub struct SourceOptions {
    /// Source: a stopped InfluxDB's data directory, a backup directory, or the URL or HOST:PORT of a running
    /// InfluxDB 1.x
    #[arg(long)]
    pub from: String,
    #[command(flatten)]
    pub reading: ReadOptions,
}

/// How the source is read.
#[derive(Debug, Clone, Default, Args)]
pub struct ReadOptions {
    #[command(flatten)]
    login: InfluxLogin,
    /// InfluxDB's WAL directory, if it is not next to the data directory (default: from influxdb.conf)
    #[arg(long)]
    wal_dir: Option<PathBuf>,
    /// The directory of InfluxDB 2.x with `data` and `wal`, if it is not beside influxd.bolt
    #[arg(long)]
    engine_path: Option<PathBuf>,
    /// InfluxDB's configuration file, to find its directories
    #[arg(long)]
    from_config: Option<PathBuf>,
    /// Directory in which the shards of a backup are unpacked. It needs room for one shard per worker (default: the
    /// system's temporary directory)
    #[arg(long)]
    scratch: Option<PathBuf>,
    /// Treat a shard without files as empty, instead of reporting it as lost.
    ///
    /// InfluxDB also lists shards that it never wrote to, and those cannot always be told from shards whose files are
    /// lost. If an earlier run has copied points from such a shard, a run with this option deletes them from the node.
    #[arg(long)]
    missing_shards_are_empty: bool,
    #[arg(skip)]
    purpose: ReadPurpose,
}

#[derive(Debug, Clone, Default, PartialEq)]
enum ReadPurpose {
    #[default]
    Migration,
    /// Chooses among several backups as `influxd restore` does, and takes only the selected buckets of InfluxDB 2.x, without
    /// their ids and what else belongs to the organization.
    Restore,
    /// Reads the directories of a server, which the caller has found, for a node that has nothing else.
    NewNode {
        location: InfluxSource,
        /// The node is to answer as this server did, so what the server does not serve is no loss.
        is_takeover: bool,
    },
}

pub enum MigrationSource {
    Files(Box<FileSource>),
    Server(Box<InfluxServer>),
}

pub struct FileSource {
    is_restore: bool,
    /// Set if InfluxDB is running, and the caller does not stop it by itself.
    running_note: Option<String>,
    dataset: Dataset,
    as_of_ns: Option<i64>,
    /// The files before any of them was read; `None` for a backup.
    inventory: Option<Inventory>,
    missing_shards_are_empty: bool,
    /// Empty unless the source is an InfluxDB 2.x.
    places: Places,
}

/// The points of a retention policy in a range of time.
#[derive(Debug, Clone)]
pub struct SourceShard {
    /// Its position among the shards of the source.
    pub index: usize,
    pub database: String,
    pub policy: String,
    pub id: u64,
    /// Nanoseconds since 1970; the end is exclusive.
    pub start: i64,
    pub end: i64,
    /// The size of the files; 0 if the source is a running server.
    pub bytes: u64,
}

impl ReadOptions {
    /// Returns these options, with each omitted one taken from `earlier`. The login is never remembered.
    pub fn with_defaults(&self, earlier: Self) -> Self {
        let given = self.clone();
        Self {
            wal_dir: given.wal_dir.or(earlier.wal_dir),
            engine_path: given.engine_path.or(earlier.engine_path),
            from_config: given.from_config.or(earlier.from_config),
            scratch: given.scratch.or(earlier.scratch),
            missing_shards_are_empty: given.missing_shards_are_empty
                || earlier.missing_shards_are_empty,
            ..given
        }
    }
}

impl SourceOptions {
    pub fn for_restore(directory: &Path, missing_shards_are_empty: bool) -> Self {
        Self {
            from: format!("{BACKUP_PREFIX}{}", directory.display()),
            reading: ReadOptions {
                missing_shards_are_empty,
                purpose: ReadPurpose::Restore,
                ..ReadOptions::default()
            },
        }
    }

    pub fn for_new_node(
        location: &InfluxSource,
        missing_shards_are_empty: bool,
        is_takeover: bool,
    ) -> Self {
        Self {
            from: location.path().display().to_string(),
            reading: ReadOptions {
                missing_shards_are_empty,
                purpose: ReadPurpose::NewNode {
                    location: location.clone(),
                    is_takeover,
                },
                ..ReadOptions::default()
            },
        }
    }

    /// The options that select the same source in any working directory. They contain no credentials.
    pub fn arguments(&self) -> Vec<String> {
        let from = match self.connection() {
            Some(_) => option("from", &self.name()),
            None => path_option("from", self.path()),
        };
        let reading = &self.reading;
        let paths = [
            ("wal-dir", &reading.wal_dir),
            ("engine-path", &reading.engine_path),
            ("from-config", &reading.from_config),
            ("scratch", &reading.scratch),
        ];
        let paths = paths
            .into_iter()
            .filter_map(|(name, path)| Some(path_option(name, path.as_ref()?)));
        let flag = reading
            .missing_shards_are_empty
            .then(|| "--missing-shards-are-empty".to_string());
        [from].into_iter().chain(paths).chain(flag).collect()
    }

    fn path(&self) -> &Path {
        Path::new(self.from.strip_prefix(BACKUP_PREFIX).unwrap_or(&self.from))
    }

    /// The location of the source, without a password.
    pub fn name(&self) -> String {
        match self.connection() {
            Some(Ok(connection)) => connection.redacted_url(),
            Some(Err(_)) => redact_url(&self.from),
            None => self.from.clone(),
        }
    }

    /// The connection to a running server; `None` if its files are read.
    pub fn connection(&self) -> Option<Result<Connection, ConnectionError>> {
        let is_url = self.from.starts_with("http://") || self.from.starts_with("https://");
        // A name without a port is more likely a misspelt directory than a host.
        let is_address = has_port(&self.from) && !self.from.starts_with(BACKUP_PREFIX);
        let is_server = is_url || (is_address && !is_visible(&self.from));
        is_server.then(|| self.reading.login.connection(&self.from))
    }

    /// Reads the schema and finds the shards.
    ///
    /// # Errors
    /// When the location has no InfluxDB data.
    pub fn open(&self) -> Result<MigrationSource, CommandError> {
        if let Some(connection) = self.connection() {
            let reading = &self.reading;
            if reading.wal_dir.is_some()
                || reading.engine_path.is_some()
                || reading.from_config.is_some()
            {
                return Err(
                    "--wal-dir, --engine-path and --from-config apply to a data directory, but --from is a URL"
                        .into(),
                );
            }
            return Ok(MigrationSource::Server(Box::new(InfluxServer::open(
                &connection?,
            )?)));
        }

        let location = self.find_files()?;
        let inventory = Inventory::take(&location);
        let dataset = match self.reading.purpose {
            ReadPurpose::Restore => influxdb_files::open_for_restore(&location)?,
            ReadPurpose::NewNode {
                is_takeover: true, ..
            } => influxdb_files::open_as_served(&location)?,
            ReadPurpose::Migration | ReadPurpose::NewNode { .. } => {
                influxdb_files::open(&location)?
            }
        };

        let as_of_ns = match &location {
            InfluxSource::Directories(directories) => {
                last_change_ns(&[&directories.meta, &directories.data, &directories.wal])
            }
            InfluxSource::V2Directories { bolt, data, wal } => last_change_ns(&[bolt, data, wal]),
            InfluxSource::Backup { .. } | InfluxSource::V2Backup { .. } => dataset.taken_at,
        };

        let running_note = describe_running_server(&dataset, &location)
            .filter(|_| !matches!(self.reading.purpose, ReadPurpose::NewNode { .. }));
        Ok(MigrationSource::Files(Box::new(FileSource {
            running_note,
            dataset,
            as_of_ns,
            inventory,
            missing_shards_are_empty: self.reading.missing_shards_are_empty,
            places: Places::new(),
            is_restore: self.reading.purpose == ReadPurpose::Restore,
        })))
    }

    fn find_files(&self) -> Result<InfluxSource, CommandError> {
        if let ReadPurpose::NewNode { location, .. } = &self.reading.purpose {
            return Ok(location.clone());
        }

        let path = self.path();
        if self.from.contains('@') && !is_visible(path) {
            // It may be a URL with a password, which a file error would reveal.
            let from = redact_url(&self.from);
            return Err(format!(
                "{from} is neither a directory nor a URL that begins with http:// or https://"
            )
            .into());
        }

        let options = influxdb_files::FindOptions {
            wal_dir: self.reading.wal_dir.clone(),
            engine_dir: self.reading.engine_path.clone(),
            config: self.reading.from_config.clone(),
            scratch_dir: self.reading.scratch.clone(),
        };
        Ok(InfluxSource::find(path, &options)?)
    }
}

fn describe_running_server(dataset: &Dataset, location: &InfluxSource) -> Option<String> {
    let evidence = match (dataset.running_server, location) {
        (Some(process), _) => format!(
            "{} belongs to a running InfluxDB (process {process})",
            location.path().display()
        ),
        (None, InfluxSource::V2Directories { bolt, .. }) if dataset.is_locked => {
            format!("{} is locked by a running InfluxDB", bolt.display())
        }
        _ => return None,
    };
    Some(format!(
        "{evidence}, so later writes and deletes are not read: stop it before the final run"
    ))
}

/// When the directories were last written. They may be a copy, whose data must not replace points that InfluxDB
/// forwarded after it was made.
fn last_change_ns(directories: &[&PathBuf]) -> Option<i64> {
    let times = directories.iter().filter_map(|path| last_modified(path));
    i64::try_from(times.max()?.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()
}

fn last_modified(path: &Path) -> Option<SystemTime> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let times = entries.filter_map(|entry| match entry.metadata().ok()? {
        metadata if metadata.is_dir() => last_modified(&entry.path()),
        metadata => metadata.modified().ok(),
    });
    times
        .chain(fs::metadata(path).and_then(|metadata| metadata.modified()))
        .max()
}

impl MigrationSource {
    /// Resolves a selection against this source, whose buckets get their places on the way. Call it once, before the
    /// schema or the shards are used.
    ///
    /// # Errors
    /// When the selection matches nothing, or two databases or buckets would get the same name.
    pub fn select(
        &mut self,
        selection: &MigrationSelection,
        status: &MigrationStatus,
    ) -> Result<MigrationSelection, CommandError> {
        let files = match self {
            Self::Files(files) if files.dataset.installation.is_some() => files,
            _ => return selection.resolve(self.schema(), status),
        };
        files.places = place_buckets(&mut files.dataset, selection, status)?;
        if files.is_restore {
            // With their places, the buckets are databases like those of 1.x.
            files.dataset.installation = None;
            return selection.resolve(self.schema(), status);
        }
        let selection = selection.for_buckets().resolve(self.schema(), status)?;
        if let Some(source) = self.v2() {
            source.check_places(&selection, status)?;
        }
        Ok(selection)
    }

    pub fn v2(&self) -> Option<V2Source<'_>> {
        let Self::Files(files) = self else {
            return None;
        };
        Some(V2Source {
            installation: files.dataset.installation.as_ref()?,
            places: &files.places,
        })
    }

    pub fn schema(&self) -> &Schema {
        match self {
            Self::Files(files) => &files.dataset.schema,
            Self::Server(server) => &server.schema,
        }
    }

    /// The time of the snapshot, in nanoseconds since 1970; `None` for a running server.
    pub fn as_of_ns(&self) -> Option<i64> {
        match self {
            Self::Files(files) => files.as_of_ns,
            Self::Server(_) => None,
        }
    }

    /// Returns true for a server's own directories, as opposed to a backup or a URL.
    pub fn is_directory(&self) -> bool {
        matches!(self, Self::Files(files) if files.dataset.taken_at.is_none())
    }

    /// Returns true if a running InfluxDB was found to be using the source's directories.
    pub fn is_in_use(&self) -> bool {
        matches!(self, Self::Files(files) if files.dataset.running_server.is_some() || files.dataset.is_locked)
    }

    /// Says how InfluxDB's directories have changed since they were opened, if they have. That also shows a server whose
    /// process cannot be seen.
    pub fn describe_change(&self) -> Option<String> {
        let Self::Files(files) = self else {
            return None;
        };

        let path = files.inventory.as_ref()?.find_change()?;
        Some(format!(
            "{} has changed during the migration, so InfluxDB is still running, perhaps in another container: stop it",
            path.display()
        ))
    }

    /// Identifiers by which the node recognises the server, now and in a later run. `recorded` are those that it has.
    pub fn identity_markers(&self, recorded: &BTreeSet<String>) -> BTreeSet<String> {
        let mut marks = shard_marks::for_server(self.schema(), &self.shards(), recorded);
        marks.insert(self.server_mark());
        marks
    }

    /// Returns true if the recorded marks have this source's address, or if ids decide whether it is the same server.
    pub fn is_identified_by(&self, recorded: &BTreeSet<String>) -> bool {
        match self {
            Self::Files(_) => recorded.iter().any(|mark| mark.starts_with(ID_MARK)),
            Self::Server(_) => recorded.contains(&self.server_mark()),
        }
    }

    fn server_mark(&self) -> String {
        match self {
            Self::Files(files) => format!("{ID_MARK}{}", files.dataset.schema.cluster_id),
            Self::Server(server) => format!("{URL_MARK}{}", server.redacted_url()),
        }
    }

    pub fn shards(&self) -> Vec<SourceShard> {
        let files = match self {
            Self::Files(files) => files,
            Self::Server(server) => return server.shards.clone(),
        };
        let shards = files.dataset.shards.iter().enumerate();
        let shards = shards.map(|(index, shard)| SourceShard {
            index,
            database: shard.database.clone(),
            policy: shard.policy.clone(),
            id: shard.id,
            start: shard.start,
            end: shard.end,
            bytes: shard.bytes,
        });
        shards.collect()
    }

    /// Returns true if the source has all of a policy's shards, so that surplus points on the node may be removed.
    pub fn is_complete(&self, database: &str, policy: &str) -> bool {
        let Self::Files(files) = self else {
            return true;
        };
        let mut shards = files.dataset.shards.iter();
        files.dataset.is_complete(database, policy)
            || files.missing_shards_are_empty
                && shards.any(|shard| shard.database == database && shard.policy == policy)
    }

    /// Returns harmless warnings about the files, and problems that leave points unread.
    pub fn notes_and_problems(&self) -> (Vec<String>, Vec<String>) {
        let Self::Files(files) = self else {
            return Default::default();
        };
        let mut notes = Vec::from_iter(files.running_note.clone());
        notes.extend_from_slice(&files.dataset.warnings);
        notes.extend(unserved::notes(&files.dataset.shards));
        let mut problems = Vec::new();
        for skipped in &files.dataset.unread {
            let list = if skipped.is_loss() {
                &mut problems
            } else {
                &mut notes
            };
            list.push(format!(
                "skipped: {}: {}",
                skipped.path.display(),
                skipped.reason
            ));
        }
        (notes, problems)
    }

    /// Describes the selected shards that lack files, without reading any.
    pub fn find_missing_files(&self, selection: &MigrationSelection) -> Vec<String> {
        let Self::Files(files) = self else {
            return Vec::new();
        };

        files
            .dataset
            .shards
            .iter()
            .filter(|shard| selection.target_name(&shard.database).is_some())
            .flat_map(|shard| match shard.find_missing_files() {
                Ok(gaps) => gaps.iter().map(ToString::to_string).collect(),
                Err(error) if error.may_be_empty_shard() && files.missing_shards_are_empty => {
                    Vec::new()
                }
                Err(error) => vec![describe_shard_error(&error)],
            })
            .collect()
    }

    pub fn open_shard(&self, shard: &SourceShard) -> OpenShard<'_> {
        let files = match self {
            Self::Files(files) => files,
            Self::Server(server) => return OpenShard::Server(server, shard.index),
        };
        let accepts_missing = files.missing_shards_are_empty;
        let reason = match files.dataset.shards[shard.index].read() {
            Ok(reader) => {
                return OpenShard::Files {
                    reader: Box::new(reader),
                    accepts_missing,
                };
            }
            Err(error) if error.may_be_empty_shard() && accepts_missing => return OpenShard::Empty,
            Err(error) => describe_shard_error(&error),
        };
        OpenShard::Unreadable(DataLoss {
            count: 1,
            reason,
            location: format!("shard {} of {}", shard.id, shard.database),
        })
    }
}

/// An address at which a step of the migration has reached InfluxDB.
pub fn recorded_url(marks: &BTreeSet<String>) -> Option<&str> {
    marks.iter().find_map(|mark| mark.strip_prefix(URL_MARK))
}
