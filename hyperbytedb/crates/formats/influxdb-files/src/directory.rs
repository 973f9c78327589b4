//! The data directories of an InfluxDB: `DATABASE/POLICY/SHARD` with TSM files, and the same layout under the WAL
//! directory.

mod running;

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use influxdb_conf::InfluxDbDirectories;
use plumbing::files::is_visible;

use crate::dataset::{metadata_corrupt, modified_at, read};
use crate::files::ShardFiles;
use crate::precreation::{PolicyActivity, was_never_written};
use crate::schema::{self, MetaDb, ShardMeta};
use crate::shard::ShardLocation;
use crate::source::metadata;
use crate::tombstones::Tombstones;
use crate::tsm::{TsmFile, TsmId};
use crate::v2::BOLT_NAME;
use crate::wal::{ShardWal, WalReader};
use crate::{Corruption, CorruptionKind, Dataset, Error, Shard, UnreadPath, UnreadReason};

/// Reads the schema and finds the shards. Directories of shards that are not live in `meta.db` are reported as unread.
pub(crate) fn open(directories: &InfluxDbDirectories) -> Result<Dataset, Error> {
    let InfluxDbDirectories { meta, data, wal } = directories;
    let meta_path = directories.meta_db();
    let meta_db = schema::read(&read(&meta_path)?).map_err(metadata_corrupt(&meta_path))?;
    let meta_file = fs::metadata(&meta_path).map_err(Error::read(&meta_path))?;
    let mut dataset = find_dataset(&meta_path, meta_db, modified_at(&meta_file), data, wal)?;
    let bolt = meta.with_file_name(BOLT_NAME);
    if is_visible(&bolt) {
        dataset.warnings.push(format!(
            "{} belongs to InfluxDB 2: if this server was upgraded, points written since then are not read, so give that file as the source",
            bolt.display()
        ));
    }
    Ok(dataset)
}

/// Finds the shards of a `meta.db`, which comes with its file and the time of that file's last change.
pub(crate) fn find_dataset(
    meta_path: &Path,
    meta_db: MetaDb,
    meta_changed_at: i64,
    data: &Path,
    wal: &Path,
) -> Result<Dataset, Error> {
    for path in [data, wal] {
        // InfluxDB creates the WAL directory with the first shard.
        if metadata(path)?.is_none() && (path == data || !meta_db.shards.is_empty()) {
            let path = path.to_path_buf();
            return Err(Error::Missing { path });
        }
    }
    let mut shards = Vec::new();
    for policy in meta_db
        .shards
        .chunk_by(|a, b| a.policy_key() == b.policy_key())
    {
        shards.extend(find_shards(policy, [data, wal], meta_changed_at)?);
    }
    let mut unread = Vec::from_iter(meta_db.report_unknown_fields(meta_path));
    unread.extend(find_unread(data, &meta_db)?);
    Ok(Dataset {
        schema: meta_db.schema,
        shards,
        unread,
        taken_at: None,
        running_server: running::find_server(&[data, wal]),
        is_locked: false,
        warnings: Vec::new(),
        installation: None,
        incomplete_policies: HashSet::new(),
    })
}

/// Finds the live shards of a retention policy. `roots` are the data and the WAL directory.
fn find_shards(
    policy_shards: &[ShardMeta],
    roots: [&Path; 2],
    meta_changed_at: i64,
) -> Result<Vec<Shard>, Error> {
    let directories = |shard: &ShardMeta| roots.map(|root| root.join(shard.directory()));
    let mut written_ids = HashSet::new();
    let mut shards_changed_at = i64::MIN;
    for shard in policy_shards {
        for directory in directories(shard) {
            if directory.is_symlink() || metadata(&directory)?.is_some() {
                written_ids.insert(shard.id);
            }
        }
    }

    // A directory is modified when an entry is added to it or removed.
    for mut parent in policy_shards.first().map(directories).into_iter().flatten() {
        parent.pop();
        let changed_at = metadata(&parent)?.map_or(i64::MAX, |parent| modified_at(&parent));
        shards_changed_at = shards_changed_at.max(changed_at);
    }

    let activity = PolicyActivity {
        meta_changed_at,
        shards_changed_at,
        last_written_id: written_ids.iter().max().copied(),
    };

    let mut shards = Vec::new();
    for shard in policy_shards.iter().filter(|shard| !shard.is_deleted) {
        let [data, wal] = directories(shard);
        let files = [list_directory(&data)?, list_directory(&wal)?].concat();
        let files = files
            .iter()
            .filter(|file| file.has_extension("tsm") || file.has_extension("wal"));

        let location = if written_ids.contains(&shard.id) {
            ShardLocation::Directories { data, wal }
        } else if was_never_written(shard, activity) {
            ShardLocation::NeverWritten
        } else {
            ShardLocation::Missing(data)
        };
        shards.push(Shard::new(
            shard,
            files.map(|file| file.bytes).sum(),
            location,
        ));
    }
    Ok(shards)
}

/// Directories of shards that are not live in `meta.db`.
fn find_unread(data: &Path, meta: &MetaDb) -> Result<Vec<UnreadPath>, Error> {
    let shard_paths = meta
        .shards
        .iter()
        .map(|shard| (data.join(shard.directory()), shard.is_deleted));
    let deleted: HashMap<PathBuf, bool> = shard_paths.collect();
    let mut unread = Vec::new();
    for database in list_directory(data)? {
        // If the data directory is a volume of its own, a node's directories lie among the databases.
        if is_visible(database.path.join("meta/CURRENT")) {
            continue;
        }

        for policy in list_directory(&database.path)? {
            // This directory holds the series file, not a retention policy.
            if policy.path.ends_with("_series") {
                continue;
            }
            for FileInfo { path, .. } in list_directory(&policy.path)? {
                let name = path.file_name().and_then(|name| name.to_str());
                let id = name.and_then(|name| name.parse::<u64>().ok());
                let reason = match (id, deleted.get(&path)) {
                    (None, _) | (_, Some(false)) => continue,
                    (_, Some(true)) => UnreadReason::Expired,
                    (Some(id), None) if id > meta.max_shard_id => UnreadReason::NewerThanMeta,
                    (Some(_), None) => UnreadReason::NotInMeta,
                };
                unread.push(UnreadPath { path, reason });
            }
        }
    }
    Ok(unread)
}

/// Opens the files of a shard. An open file stays readable even if InfluxDB removes it. To get a consistent set, it is
/// therefore enough to check that the directory listing is the same before and after opening them.
pub(crate) fn open_shard(data: &Path, wal: &Path) -> Result<ShardFiles, Error> {
    let listings = (list_directory(data)?, list_directory(wal)?);
    let mut corruptions = find_gaps(data, &listings.0, wal, &listings.1)?;
    let mut files = Vec::new();
    for entry in listings.0.iter().filter(|entry| entry.has_extension("tsm")) {
        let file = File::open(&entry.path).map_err(listed_file_error(&entry.path))?;
        let tombstones = read_tombstones(&listings.0, &entry.path, &mut corruptions)?;
        match TsmFile::new(entry.path.clone(), file, tombstones) {
            Ok(file) => files.push(file),
            Err(corruption) => corruptions.push(corruption),
        }
    }
    files.sort_by_cached_key(|file| TsmId::parse(&file.path));
    let shard_wal = read_wal(&listings.1, &mut corruptions)?;
    // Ignore the size of WAL segments, since they may grow while we read.
    let identity = |entry: &FileInfo| {
        (
            entry.path.clone(),
            entry.bytes * u64::from(!entry.has_extension("wal")),
        )
    };
    for (path, listing) in [(data, &listings.0), (wal, &listings.1)] {
        if !listing
            .iter()
            .map(identity)
            .eq(list_directory(path)?.iter().map(identity))
        {
            let path = path.to_path_buf();
            return Err(Error::ChangedWhileReading { path });
        }
    }
    Ok(ShardFiles::new(
        files,
        shard_wal,
        wal.to_path_buf(),
        corruptions,
    ))
}

/// The TSM files in a shard's data directory that InfluxDB has renamed.
pub(crate) fn list_set_aside(data: &Path) -> Result<Vec<PathBuf>, Error> {
    Ok(list_directory(data)?
        .into_iter()
        .filter(FileInfo::is_set_aside)
        .map(|file| file.path)
        .collect())
}

/// Like [`find_gaps`], for the entries that the directories have now.
pub(crate) fn list_gaps(data: &Path, wal: &Path) -> Result<Vec<Corruption>, Error> {
    find_gaps(data, &list_directory(data)?, wal, &list_directory(wal)?)
}

/// Reports the missing parts of a shard, given its data and WAL directories and their entries. InfluxDB creates both
/// directories whenever it opens a shard, so a missing one cannot be treated as empty. Fails if one directory is
/// missing and the other has no points.
fn find_gaps(
    data: &Path,
    data_files: &[FileInfo],
    wal: &Path,
    wal_files: &[FileInfo],
) -> Result<Vec<Corruption>, Error> {
    let quarantined =
        |entry: &FileInfo| Corruption::for_file(entry.path.clone(), CorruptionKind::Quarantined);
    let mut corruptions: Vec<Corruption> = data_files
        .iter()
        .filter(|entry| entry.is_set_aside())
        .map(quarantined)
        .collect();
    let has_points = |entry: &FileInfo| {
        entry.bytes > 0 && (entry.has_extension("tsm") || entry.has_extension("wal"))
    };
    let has_points = data_files.iter().chain(wal_files).any(has_points);
    for (path, reason) in [
        (data, CorruptionKind::DataMissing),
        (wal, CorruptionKind::WalMissing),
    ] {
        let path = path.to_path_buf();
        match metadata(&path)? {
            Some(metadata) if metadata.is_dir() => {}
            Some(_) if reason == CorruptionKind::DataMissing => {
                return Err(Error::OldFormat { path });
            }
            _ if has_points => corruptions.push(Corruption::for_file(path, reason)),
            _ => return Err(Error::Missing { path }),
        }
    }
    Ok(corruptions)
}

fn read_wal(entries: &[FileInfo], corruptions: &mut Vec<Corruption>) -> Result<ShardWal, Error> {
    let mut reader = WalReader::default();
    let mut segments = entries
        .iter()
        .filter(|entry| entry.has_extension("wal"))
        .peekable();
    while let Some(segment) = segments.next() {
        let bytes = fs::read(&segment.path).map_err(listed_file_error(&segment.path))?;
        reader.read_segment(
            &segment.path,
            &bytes,
            segments.peek().is_none(),
            corruptions,
        );
    }
    Ok(reader.finish())
}

/// The tombstones of a TSM file.
fn read_tombstones(
    files: &[FileInfo],
    tsm: &Path,
    corruptions: &mut Vec<Corruption>,
) -> Result<Tombstones, Error> {
    let path = tsm.with_extension("tombstone");
    if !files.iter().any(|file| file.path == path) {
        return Ok(Tombstones::default());
    }
    let file = File::open(&path).map_err(listed_file_error(&path))?;
    let (tombstones, reason) = Tombstones::read(BufReader::new(file));
    corruptions.extend(reason.map(|reason| Corruption::for_file(path, reason)));
    Ok(tombstones)
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FileInfo {
    path: PathBuf,
    bytes: u64,
}

impl FileInfo {
    fn is_set_aside(&self) -> bool {
        self.path.to_string_lossy().ends_with(".tsm.bad")
    }

    fn has_extension(&self, extension: &str) -> bool {
        self.path
            .extension()
            .is_some_and(|actual| actual == extension)
    }
}

/// The entries of a directory, sorted by name; empty if the path does not exist or is a file.
fn list_directory(path: &Path) -> Result<Vec<FileInfo>, Error> {
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(Error::read(path)(error)),
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.map_err(Error::read(path))?;
        let path = entry.path();
        match entry.metadata() {
            Ok(metadata) => files.push(FileInfo {
                path,
                bytes: metadata.len(),
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(Error::read(&path)(error)),
        }
    }
    files.sort_unstable();
    Ok(files)
}

/// Maps an I/O error for a file that was listed a moment ago.
fn listed_file_error(path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = path.to_path_buf();
    move |error| match error.kind() {
        ErrorKind::NotFound => Error::ChangedWhileReading { path },
        _ => Error::read(&path)(error),
    }
}

#[cfg(test)]
mod tests;
