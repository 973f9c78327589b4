//! Tells a node's files from other files in its directories, so that offline commands change only the former.
//!
//! Relative paths in a configuration depend on the current directory, so they may well lead to somebody else's files.

use std::borrow::Cow;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use client::output::{CommandError, warn};
use config::Config;
use storage::inspect::inspect_file;
use storage::{EngineConfig, is_data_file_name, is_day_name, is_permanent_file};
use storage_settings::engine_config;

/// The subdirectory of the data directory that holds the files of a backup until all have arrived.
pub(crate) const STAGING_DIR: &str = ".restoring";
/// The subdirectories, each with a number, that hold what a restore or a recovery has replaced. No database has such a
/// directory, since a leading dot is encoded.
pub(crate) const REPLACED_DIR: &str = ".replaced";
const SUMMARY_DIR: &str = ".summaries";
/// What a node keeps in its data directory besides data files.
const DATA_ENTRIES: [&str; 2] = [SUMMARY_DIR, ".writable"];
/// Data files with these suffixes may hold the only copy of their points, and stay until an operator removes them.
const KEPT_SUFFIXES: [&str; 3] = [".damaged", ".untrusted", ".unreadable"];
/// The least number of digits in the names of RocksDB's files.
const STORE_ID_DIGITS: usize = 6;
/// What a node keeps next to its WAL and its catalog, in the notation of [`name_pattern`]. Directories for temporary
/// files are left out, since the node clears them when it starts.
const STORE_ENTRIES: [&str; 16] = [
    "CURRENT",
    "IDENTITY",
    "MANIFEST-000000",
    "OPTIONS-000000",
    "LOG",
    "000000.sst",
    "000000.log",
    "000000.blob",
    "000000.dbtmp",
    "damaged",
    "damaged-0",
    "rebuilding-0",
    "bucket-predecessors",
    "bucket-uploads",
    "first-start-incomplete",
    storage::MISSING_WAL_FILE,
];
/// Those of them that hardly any other program would create.
const STORE_MARKERS: [&str; 3] = ["MANIFEST-000000", "OPTIONS-000000", "000000.sst"];
/// What RocksDB and the node append to the names of temporary files and copies.
const STORE_SUFFIXES: [&str; 6] = ["", ".damaged", ".dbtmp", ".new", ".old.000000", ".tmp"];
/// The level of the days in `database/policy/measurement/day/file`.
const DAY_DEPTH: usize = 4;

/// The settings of the storage engine, with absolute paths.
pub(crate) fn absolute_engine_config(config: &Config) -> EngineConfig {
    let mut engine = engine_config(config);
    for directory in [
        &mut engine.data_dir,
        &mut engine.wal_dir,
        &mut engine.meta_dir,
    ] {
        // If the current directory is gone, the first use of the path reports that.
        if let Ok(absolute) = std::path::absolute(&*directory) {
            *directory = absolute;
        }
    }
    engine
}

/// Names the directories of a node by their absolute paths.
#[must_use]
pub fn describe_directories(config: &Config) -> String {
    let engine = absolute_engine_config(config);
    format!(
        "data files in {}, WAL in {}, catalog in {}",
        engine.data_dir.display(),
        engine.wal_dir.display(),
        engine.meta_dir.display()
    )
}

/// What the directories of a node contain.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Contents {
    Nothing,
    /// At least one of a catalog, a WAL and data files, and possibly other files too.
    Node,
    /// Only files of other programs, such as this one.
    Foreign(PathBuf),
}

/// Examines the directories without changing them.
pub(crate) fn examine(config: &EngineConfig) -> io::Result<Contents> {
    if has_store(config)? || has_data(&config.data_dir)? {
        return Ok(Contents::Node);
    }
    let mut pending = vec![
        config.meta_dir.clone(),
        config.wal_dir.clone(),
        config.data_dir.clone(),
    ];
    while let Some(directory) = pending.pop() {
        for path in list(&directory)? {
            if !path.symlink_metadata()?.is_dir() {
                check_readable_if_data(&path)?;
                return Ok(Contents::Foreign(path));
            }
            pending.push(path);
        }
    }
    Ok(Contents::Nothing)
}

/// A data file whose footer cannot be read must not pass for another program's.
fn check_readable_if_data(path: &Path) -> io::Result<()> {
    if has_data_file_name(path) && path.is_file() {
        fs::File::open(path).map_err(|error| with_path(path, &error))?;
    }
    Ok(())
}

pub(crate) fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Returns true if there is a catalog or a WAL, even a corrupt one.
fn has_store(config: &EngineConfig) -> io::Result<bool> {
    let is_marker =
        |path: &PathBuf| STORE_MARKERS.contains(&name_pattern(path, STORE_ID_DIGITS).as_str());
    Ok(store_entries(config)?.iter().any(is_marker))
}

/// Returns true if a data directory shows on its own that it is a node's.
fn has_data(data_dir: &Path) -> io::Result<bool> {
    // Summaries are what `rm -r DIRECTORY/*` leaves.
    let is_summary = |path: &PathBuf| name_pattern(path, 1) == "0.summary";
    let is_data = |path: &PathBuf| !DATA_ENTRIES.iter().any(|name| path.ends_with(name));
    Ok(list(&data_dir.join(SUMMARY_DIR))?.iter().any(is_summary)
        || data_entries(data_dir, 1, is_proven_data_file)?
            .iter()
            .any(is_data))
}

/// The error for directories that hold `file`, but no node.
pub(crate) fn foreign_error(file: &Path) -> CommandError {
    format!(
        "{} is not a node's file, and there is no node in these directories, so nothing was changed. Pass the node's \
         --config and run the command in the node's working directory, or move the other files away",
        file.display()
    )
    .into()
}

/// Lists what must go before another node can take the directories, and no files of others.
pub(crate) fn node_entries(config: &EngineConfig) -> io::Result<Vec<PathBuf>> {
    let store = store_entries(config)?;
    check_store_can_be_created(config, &store)?;

    // Beside a catalog or a WAL the name is enough, so that corrupt files go too.
    let is_data_file = if has_store(config)? {
        has_data_file_name
    } else {
        is_proven_data_file
    };
    let mut data = data_entries(&config.data_dir, 1, is_data_file)?;
    data.retain(|path| {
        let name = file_name(path);
        path.is_dir() || !KEPT_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
    });

    let mut entries = [store, data].concat();
    entries.retain(|path| !is_configured(config, path));
    Ok(entries)
}

/// Returns true for the three directories and their parents. They stay, since they may be mount points.
fn is_configured(config: &EngineConfig, path: &Path) -> bool {
    [&config.data_dir, &config.wal_dir, &config.meta_dir]
        .iter()
        .any(|directory| directory.starts_with(path))
}

/// Removes some of the [`node_entries`], and the directories that are empty afterwards.
pub(crate) fn remove_entries(config: &EngineConfig, entries: &[PathBuf]) -> io::Result<()> {
    for path in entries {
        if path.symlink_metadata()?.is_dir() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
        remove_empty_parents(config, path);
    }
    fs::create_dir_all(&config.data_dir)
}

pub(crate) fn remove_empty_parents(config: &EngineConfig, path: &Path) {
    for parent in path.ancestors().skip(1) {
        if is_configured(config, parent) || fs::remove_dir(parent).is_err() {
            break;
        }
    }
}

/// Warns if a backup or an export is about to be written into the directories of the configured node.
pub(crate) fn warn_if_inside(place: &Path, config_file: Option<&Path>) {
    // The command itself may need no configuration, and the node may be on another machine.
    let Ok(config) = config::load(config_file) else {
        return;
    };
    let Some(place) = resolve_existing_part(place) else {
        return;
    };

    let engine = engine_config(&config);
    let enclosing = [engine.data_dir, engine.wal_dir, engine.meta_dir]
        .into_iter()
        .filter_map(|directory| directory.canonicalize().ok())
        .find(|directory| place.starts_with(directory));
    if let Some(directory) = enclosing {
        warn(&format!(
            "warning: this place is inside {}, a directory of the node, and would be lost with it: choose another one",
            directory.display()
        ));
    }
}

/// The longest beginning of a path that exists, without links.
fn resolve_existing_part(path: &Path) -> Option<PathBuf> {
    std::path::absolute(path)
        .ok()?
        .ancestors()
        .find_map(|ancestor| ancestor.canonicalize().ok())
}

/// Fails if the removal of `store` would leave a file that the storage engine takes for the rest of a corrupt catalog
/// or WAL, and beside which it creates no new one.
fn check_store_can_be_created(config: &EngineConfig, store: &[PathBuf]) -> io::Result<()> {
    for path in [list(&config.meta_dir)?, list(&config.wal_dir)?].concat() {
        let extension = path.extension().unwrap_or_default();
        if (extension == "log" || extension == "sst") && !store.contains(&path) {
            return Err(io::Error::other(format!(
                "{} is not a node's file, but the node would take it for one, so nothing was deleted. Move it away",
                path.display()
            )));
        }
    }
    Ok(())
}

/// Moves the contents of `source` into `target`, which may have subdirectories of the same names, and removes `source`.
pub(crate) fn move_contents(source: &Path, target: &Path) -> io::Result<()> {
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let destination = target.join(entry.file_name());
        if destination.is_dir() {
            move_contents(&entry.path(), &destination)?;
        } else {
            fs::rename(entry.path(), destination)?;
        }
    }
    // A file is still here if its destination was already a hard link to it, because `rename` then does nothing.
    fs::remove_dir_all(source)
}

/// The entries of a directory, except what an earlier attempt or the file system has left there.
fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(with_path(directory, &error)),
    };
    let mut paths = Vec::new();
    for entry in entries {
        let path = entry?.path();
        // A database, a policy or a measurement may have the name of these files. The other names would be encoded.
        let has_no_content = is_permanent_file(&path) && !path.is_dir();
        let is_left_over = path.ends_with(STAGING_DIR)
            || path.ends_with("lost+found")
            || file_name(&path).starts_with(REPLACED_DIR);
        if !has_no_content && !is_left_over {
            paths.push(path);
        }
    }
    Ok(paths)
}

fn file_name(path: &Path) -> Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

/// The last part of a path, with `0` in place of each digit, and with longer numbers cut to `max_digits`.
fn name_pattern(path: &Path, max_digits: usize) -> String {
    let name = file_name(path);
    let longest_number = "0".repeat(max_digits);
    let mut pattern = String::new();
    for character in name.chars() {
        if !character.is_ascii_digit() {
            pattern.push(character);
        } else if !pattern.ends_with(&longest_number) {
            pattern.push('0');
        }
    }
    pattern
}

fn has_data_file_name(path: &Path) -> bool {
    is_data_file_name(&file_name(path))
}

/// Returns true if a file has the name and the footer of a data file, or marks one that is only in the bucket.
fn is_proven_data_file(path: &Path) -> bool {
    has_data_file_name(path)
        && path.is_file()
        && (path.to_string_lossy().ends_with(".parquet.away") || inspect_file(path).is_ok())
}

/// The node's entries in the directories of the WAL and the catalog.
fn store_entries(config: &EngineConfig) -> io::Result<Vec<PathBuf>> {
    let mut paths = [list(&config.meta_dir)?, list(&config.wal_dir)?].concat();
    paths.retain(|path| {
        let pattern = name_pattern(path, STORE_ID_DIGITS);
        let mut stems = STORE_SUFFIXES
            .iter()
            .filter_map(|suffix| pattern.strip_suffix(suffix));
        stems.any(|stem| STORE_ENTRIES.contains(&stem))
    });
    Ok(paths)
}

/// The node's entries in a directory whose entries are `depth` levels below the data directory.
fn data_entries(
    directory: &Path,
    depth: usize,
    is_data_file: fn(&Path) -> bool,
) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for path in list(directory)? {
        let name = file_name(&path).into_owned();
        if depth > DAY_DEPTH {
            if is_data_file(&path) {
                paths.push(path);
            }
        } else if depth == 1 && DATA_ENTRIES.contains(&name.as_str()) {
            paths.push(path);
        } else if path.is_dir() && (depth < DAY_DEPTH || is_day_name(&name)) {
            let inner = data_entries(&path, depth + 1, is_data_file)?;
            // Nothing is removed through a link, which may lead to another node.
            if path.is_symlink() && !inner.is_empty() {
                paths.push(path);
            } else {
                paths.extend(inner);
            }
        }
    }
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_files_of_every_earlier_format_are_recognized_without_a_catalog() {
        let fixtures =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../storage/storage/tests/fixtures");
        for format in 1..=5 {
            let data_dir = fixtures.join(format!("format-{format}/data"));
            let mut files = vec![data_dir.clone()];
            for _ in 0..=DAY_DEPTH {
                files = files.iter().flat_map(|path| list(path).unwrap()).collect();
            }
            assert!(!files.is_empty(), "{format}");
            let recognized = data_entries(&data_dir, 1, is_proven_data_file).unwrap();
            assert_eq!(recognized, files);
        }
    }

    #[test]
    fn moving_a_file_onto_a_hard_link_to_it_removes_the_source() {
        let target = tempfile::tempdir().unwrap();
        let (source, file) = (target.path().join("source"), target.path().join("file"));
        fs::create_dir(&source).unwrap();
        fs::write(&file, "points").unwrap();
        fs::hard_link(&file, source.join("file")).unwrap();
        move_contents(&source, target.path()).unwrap();
        assert_eq!(list(target.path()).unwrap(), [file]);
    }
}
