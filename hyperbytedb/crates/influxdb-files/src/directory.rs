//! The data directories of an InfluxDB: `DATABASE/POLICY/SHARD` with TSM files, and the same below another directory
//! with the write-ahead log.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use crate::files::Files;
use crate::log::LogReader;
use crate::schema::KnownShard;
use crate::shard::Place;
use crate::tombstones::Tombstones;
use crate::tsm::{self, TsmFile};
use crate::{Damage, Error, Shard, Unread, Why};

/// Finds the shards with points, and what else lies where shards are.
pub(crate) fn find_shards(
    data: &Path,
    wal: &Path,
    known: Vec<KnownShard>,
) -> Result<(Vec<Shard>, Vec<Unread>), Error> {
    for path in [data, wal] {
        if !path.is_dir() {
            let path = path.to_path_buf();
            return Err(Error::Missing { path });
        }
    }
    let (mut shards, mut unread) = (Vec::new(), Vec::new());
    let mut paths = HashSet::new();
    for shard in known {
        let place = Path::new(&shard.database)
            .join(&shard.policy)
            .join(shard.id.to_string());
        let (data, wal) = (data.join(&place), wal.join(&place));
        paths.insert(data.clone());
        let mut tell = |path: &Path, why| {
            let path = path.to_path_buf();
            unread.push(Unread { path, why });
        };
        if data.is_file() {
            tell(&data, Why::OldFormat);
            continue;
        }
        let files = [list(&data)?, list(&wal)?].concat();
        let is_aside = |file: &&Entry| file.path.to_string_lossy().ends_with(".tsm.bad");
        for file in files.iter().filter(is_aside) {
            tell(&file.path, Why::PutAside);
        }
        let is_part = |file: &&Entry| ["tsm", "wal"].iter().any(|kind| file.is(kind));
        let bytes = files.iter().filter(is_part).map(|file| file.bytes).sum();
        if bytes == 0 {
            continue;
        }
        if shard.is_deleted {
            tell(&data, Why::Expired);
            continue;
        }
        let place = Place::Directories { data, wal };
        shards.push(Shard::new(shard, bytes, place));
    }
    unread.extend(find_unknown(data, &paths)?);
    Ok((shards, unread))
}

/// Shards that are not in `known`.
fn find_unknown(data: &Path, known: &HashSet<PathBuf>) -> Result<Vec<Unread>, Error> {
    let mut unknown = Vec::new();
    for database in list(data)? {
        for policy in list(&database.path)? {
            // Not a policy, but the numbers of series.
            if policy.path.ends_with("_series") {
                continue;
            }
            for shard in list(&policy.path)? {
                let name = shard.path.file_name().and_then(|name| name.to_str());
                let is_shard = name.is_some_and(|name| name.parse::<u64>().is_ok());
                if is_shard && !known.contains(&shard.path) {
                    unknown.push(Unread {
                        path: shard.path,
                        why: Why::Unknown,
                    });
                }
            }
        }
    }
    Ok(unknown)
}

/// Opens the files of a shard. Open files stay readable when InfluxDB removes them, so that it is enough to see that
/// there are the same ones before and after.
pub(crate) fn open(data: &Path, wal: &Path) -> Result<Files, Error> {
    let before = (list(data)?, list(wal)?);
    let mut damages = Vec::new();
    let mut files = Vec::new();
    for entry in before.0.iter().filter(|entry| entry.is("tsm")) {
        let file = File::open(&entry.path).map_err(vanished(&entry.path))?;
        let tombstones = read_tombstones(&before.0, &entry.path, &mut damages)?;
        match TsmFile::new(entry.path.clone(), file, tombstones) {
            Ok(file) => files.push(file),
            Err(damage) => damages.push(damage),
        }
    }
    files.sort_by_cached_key(|file| tsm::written(&file.path));
    let mut log = LogReader::default();
    let mut segments = before.1.iter().filter(|entry| entry.is("wal")).peekable();
    while let Some(segment) = segments.next() {
        let bytes = fs::read(&segment.path).map_err(vanished(&segment.path))?;
        log.segment(
            &segment.path,
            &bytes,
            segments.peek().is_none(),
            &mut damages,
        );
    }
    let is_same = |before: &[Entry], after: &[Entry]| {
        // The log may grow meanwhile.
        let part = |entry: &Entry| {
            (
                entry.path.clone(),
                entry.bytes * u64::from(!entry.is("wal")),
            )
        };
        before.iter().map(part).eq(after.iter().map(part))
    };
    for (path, before) in [(data, &before.0), (wal, &before.1)] {
        if !is_same(before, &list(path)?) {
            let path = path.to_path_buf();
            return Err(Error::Changing { path });
        }
    }
    Ok(Files::new(files, log.finish(), wal.to_path_buf(), damages))
}

/// The tombstones of a TSM file.
fn read_tombstones(
    files: &[Entry],
    tsm: &Path,
    damages: &mut Vec<Damage>,
) -> Result<Tombstones, Error> {
    let path = tsm.with_extension("tombstone");
    if !files.iter().any(|file| file.path == path) {
        return Ok(Tombstones::default());
    }
    let file = File::open(&path).map_err(vanished(&path))?;
    let (tombstones, reason) = Tombstones::read(BufReader::new(file));
    damages.extend(reason.map(|reason| Damage::of_file(path, reason)));
    Ok(tombstones)
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    path: PathBuf,
    bytes: u64,
}

impl Entry {
    fn is(&self, kind: &str) -> bool {
        self.path.extension().is_some_and(|own| own == kind)
    }
}

/// The content of a directory in the order of names. One that does not exist, or a file, has none.
fn list(path: &Path) -> Result<Vec<Entry>, Error> {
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
            Ok(metadata) => files.push(Entry {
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

/// The error of a file that was there a moment ago.
fn vanished(path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = path.to_path_buf();
    move |error| match error.kind() {
        ErrorKind::NotFound => Error::Changing { path },
        _ => Error::read(&path)(error),
    }
}
