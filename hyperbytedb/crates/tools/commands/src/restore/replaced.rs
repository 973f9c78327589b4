//! Clears a node's directories for a restore or a recovery from its bucket, and keeps what their source lacks.
//!
//! The three directories may be on different disks, so each gets a subdirectory of its own, and nothing is copied. No
//! start looks there. A second node can serve the files and the WAL, from which their points can be exported.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use client::output::{CommandError, format_bytes, format_count, print, shell_quote};
use storage::backup::{Manifest, ReplacedCatalog, create_numbered_directory};
use storage::{EngineConfig, is_finished_data_file};

use crate::node_directories::{REPLACED_DIR, node_entries, remove_empty_parents, remove_entries};

/// The port of the second node.
const SECOND_PORT: u16 = 18086;

/// The data files that neither the replaced catalog nor `manifest` has. Whoever replaces the node has not seen their
/// points in it, and so has not decided to give them up.
pub(super) fn find_unknown_files(
    config: &EngineConfig,
    replaced: &ReplacedCatalog,
    manifest: &Manifest,
) -> io::Result<Vec<PathBuf>> {
    let restored = file_lengths(config, manifest);
    let mut files = node_entries(config)?;
    // Removing a link deletes no file.
    files.retain(|path| {
        !replaced.files.contains(path) && !path.is_symlink() && may_be_only_copy(path, &restored)
    });
    Ok(files)
}

/// The number and the size of some files.
pub(super) fn describe_files(files: &[PathBuf]) -> io::Result<String> {
    let mut bytes = 0;
    for path in files {
        bytes += path.symlink_metadata()?.len();
    }

    let count = format_count(files.len() as u64, "file");
    Ok(format!("{count} ({})", format_bytes(bytes)))
}

/// Leaves the directories without a node, and says how to get back the points that `manifest` lacks. `source` says
/// where that comes from.
pub(super) fn move_node_aside(
    config: &EngineConfig,
    manifest: &Manifest,
    source: &str,
) -> Result<(), CommandError> {
    let entries = node_entries(config)?;
    let in_directory = |directory: &Path| -> Vec<&PathBuf> {
        entries
            .iter()
            .filter(|path| path.parent() == Some(directory))
            .collect()
    };
    let wal = in_directory(&config.wal_dir);
    let catalog = in_directory(&config.meta_dir);

    let restored = file_lengths(config, manifest);
    let (files, disposable): (Vec<PathBuf>, Vec<PathBuf>) = entries
        .iter()
        .filter(|path| !wal.contains(path) && !catalog.contains(path))
        .cloned()
        .partition(|path| may_be_only_copy(path, &restored));

    if !files.is_empty() || !wal.is_empty() {
        fs::create_dir_all(&config.data_dir)?;
        let node_dir = create_numbered_directory(&config.data_dir, REPLACED_DIR)?;
        let wal_dir = create_numbered_directory(&config.wal_dir, REPLACED_DIR)?;
        let config_file = write_config(&node_dir, &wal_dir)?;
        let kept = format!("{} that {source} lacks", describe_files(&files)?);
        print_way_back(&kept, &node_dir, &wal_dir, &config_file);

        move_entries(&files, &config.data_dir, &node_dir.join("files"))?;
        move_entries(&wal, &config.wal_dir, &wal_dir)?;
        files
            .iter()
            .for_each(|path| remove_empty_parents(config, path));
    }
    if !catalog.is_empty() {
        let meta_dir = create_numbered_directory(&config.meta_dir, REPLACED_DIR)?;
        move_entries(&catalog, &config.meta_dir, &meta_dir)?;
        print(&format!(
            "the replaced catalog is in {}\n",
            meta_dir.display()
        ));
    }
    Ok(remove_entries(config, &disposable)?)
}

fn file_lengths(config: &EngineConfig, manifest: &Manifest) -> HashMap<PathBuf, u64> {
    manifest
        .files()
        .map(|file| (config.data_dir.join(&file.path), file.bytes))
        .collect()
}

/// Returns false for summaries, markers, unfinished files, and the files that are restored.
fn may_be_only_copy(path: &Path, restored: &HashMap<PathBuf, u64>) -> bool {
    let is_finished = is_finished_data_file(&path.to_string_lossy());
    let is_restored = path
        .metadata()
        .is_ok_and(|file| restored.get(path) == Some(&file.len()));
    // A link to a directory stands for all the files in it.
    path.is_symlink() || is_finished && !is_restored
}

/// Moves entries from below `source` to the same places below `target`.
fn move_entries(
    entries: &[impl AsRef<Path>],
    source: &Path,
    target: &Path,
) -> Result<(), CommandError> {
    fs::create_dir_all(target)?;
    for entry in entries {
        let entry = entry.as_ref();
        let destination = target.join(entry.strip_prefix(source)?);
        fs::create_dir_all(destination.parent().unwrap_or(target))
            .and_then(|()| fs::rename(entry, &destination))
            .map_err(|error| {
                format!(
                    "cannot move {} aside, so nothing was deleted: {error}",
                    entry.display()
                )
            })?;
    }
    Ok(())
}

/// Writes the configuration of the second node. It gets no old catalog, so it runs no tasks and sends nothing.
fn write_config(node_dir: &Path, wal_dir: &Path) -> io::Result<PathBuf> {
    // JSON's strings are TOML's too.
    let [data_dir, wal_dir, meta_dir] = [&node_dir.join("files"), wal_dir, &node_dir.join("meta")]
        .map(|path| serde_json::Value::from(path.to_string_lossy()));
    let text = format!(
        "[server]\nbind_address = \"127.0.0.1\"\nport = {SECOND_PORT}\n\n\
         [storage]\ndata_dir = {data_dir}\nwal_dir = {wal_dir}\nmeta_dir = {meta_dir}\n"
    );

    let path = node_dir.join("node.toml");
    fs::write(&path, text).map(|()| path)
}

fn print_way_back(kept: &str, node_dir: &Path, wal_dir: &Path, config_file: &Path) {
    let config_file = shell_quote(&config_file.to_string_lossy());
    print(&format!(
        "kept: {kept} in {}, and the WAL in {}. To get their points back, start this node, and \
         serve them with a temporary one, which has no users:\n  \
         hyperbytedb recover --from files --config {config_file}\n  \
         hyperbytedb serve --config {config_file}\n\
         In another terminal, copy each database to this node, by its address:\n  \
         hyperbytedb export --url http://127.0.0.1:{SECOND_PORT} --db NAME --out NAME.lp\n  \
         hyperbytedb import NAME.lp --db NAME_kept --url URL\n\
         The copy has the first names of renamed databases and measurements, and may have deleted or outdated points. \
         If it is right, import it again without --db. Then stop the temporary node, and remove the kept directories.\n",
        node_dir.display(),
        wal_dir.display(),
    ));
}
