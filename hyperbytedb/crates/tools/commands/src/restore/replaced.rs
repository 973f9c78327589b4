//! Clears a node's directories for a restore or a recovery from its bucket, and keeps what their source lacks.
//!
//! The three directories may be on different disks, so each gets a subdirectory of its own, and nothing is copied. No
//! start looks there. A merge reads the points of the files and the WAL from there.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use client::output::{CommandError, format_bytes, format_count, print, warn};
use plumbing::shell::{shell_flag, shell_quote};
use storage::backup::{
    EVICTED_SUFFIX, Manifest, ReplacedCatalog, create_numbered_directory, is_empty_wal,
    is_set_aside,
};
use storage::{EngineConfig, is_finished_data_file, merge_command, set_aside_command};
use tempfile::TempDir;
use walkdir::WalkDir;

use crate::node_directories::{REPLACED_DIR, node_entries, remove_empty_parents, remove_entries};

/// The port of the second node.
const SECOND_PORT: u16 = 18086;
/// An intact node's files are kept if a fifth of the disk stays free.
const MIN_FREE_DIVISOR: u64 = 5;
/// On a fuller disk they are kept if they take a tenth of the usable space at most, since deleting them would not help.
const NEGLIGIBLE_DIVISOR: u64 = 10;

/// Leaves the directories without a node, once the backup of `manifest` has arrived. A node that gets its own backup has
/// the only copy of its newer points, and whoever restores it may not have thought of them.
pub(super) fn clear_for_backup(
    config: &EngineConfig,
    replaced: &ReplacedCatalog,
    manifest: &Manifest,
) -> Result<(), CommandError> {
    let entries = node_entries(config)?;
    let is_own = replaced.own_credentials.is_some();
    let has_unknown_data =
        replaced.has_unknown_wal || !find_unknown_files(config, replaced, manifest)?.is_empty();
    report_evicted_files(config, &entries, manifest);

    let (kept, deleted) = if has_unknown_data {
        (entries, Vec::new())
    } else if is_own {
        split_by_room(config, entries, manifest)?
    } else {
        (Vec::new(), entries)
    };

    // A full disk must not prevent a restore, which is what frees it.
    if let Err(error) = replaced.save(config) {
        warn(&format!(
            "warning: {error}. If this restore is interrupted, its repetition may take the backup's users and tokens"
        ));
    }
    remove_entries(config, &deleted)?;

    let directories: Vec<String> = move_aside(config, &kept, manifest, "the backup")?
        .iter()
        .map(|path| shell_quote(&path.to_string_lossy()))
        .collect();
    if !directories.is_empty() {
        print(&format!(
            "To free the space of the kept directories, and lose their contents for good, run `rm -r {}`.\n",
            directories.join(" ")
        ));
    }
    Ok(())
}

/// Tells of the files that only the S3 bucket has, and that the backup lacks. The node has nothing of them to keep.
fn report_evicted_files(config: &EngineConfig, entries: &[PathBuf], manifest: &Manifest) {
    let restored = file_lengths(config, manifest);
    let count = entries
        .iter()
        .filter_map(|path| path.to_str()?.strip_suffix(EVICTED_SUFFIX))
        .map(Path::new)
        .filter(|file| !restored.contains_key(*file) && !file.is_file())
        .count();

    if count > 0 {
        print(&format!(
            "only in the S3 bucket, and not kept here: {} that the backup lacks. No merge of this node's directories brings \
             those points back, and the started node deletes them from the bucket. To keep them, set another \
             storage.s3.prefix before the start: see \"The S3 mirror\" in docs/repair/after-a-restore.md\n",
            format_count(count as u64, "file")
        ));
    }
}

/// Splits the entries of a node into those on disks that can spare their space, and the others, of which it warns.
fn split_by_room(
    config: &EngineConfig,
    entries: Vec<PathBuf>,
    manifest: &Manifest,
) -> Result<(Vec<PathBuf>, Vec<PathBuf>), CommandError> {
    let mut disks = HashMap::new();
    // Otherwise a job that restores every night would fill the disk in small steps.
    for path in earlier_kept_directories(config) {
        find_disk(&mut disks, config, &path)?.kept += allocated_bytes(&path);
    }

    let restored = file_lengths(config, manifest);
    for path in &entries {
        let disk = find_disk(&mut disks, config, path)?;
        if is_in_store(config, path) || may_be_only_copy(path, &restored) {
            disk.kept += allocated_bytes(path);
        } else if path.symlink_metadata()?.nlink() == 1 {
            disk.free += allocated_bytes(path);
        }
    }

    let mut kept = Vec::new();
    let mut deleted = Vec::new();
    for path in entries {
        if find_disk(&mut disks, config, &path)?.suffices() {
            kept.push(path);
        } else {
            deleted.push(path);
        }
    }

    let full_directories: Vec<_> = [&config.data_dir, &config.wal_dir, &config.meta_dir]
        .into_iter()
        .filter(|directory| deleted.iter().any(|path| path.starts_with(directory)))
        .map(|directory| directory.to_string_lossy())
        .collect();
    if !full_directories.is_empty() {
        warn(&format!(
            "warning: the disk is too full to keep the replaced files in {}, so they are deleted, with any points in them \
             that were written since the backup",
            full_directories.join(" and ")
        ));
    }
    Ok((kept, deleted))
}

/// The file system of an entry, among `disks`, which are listed by their device.
fn find_disk<'a>(
    disks: &'a mut HashMap<u64, DiskSpace>,
    config: &EngineConfig,
    path: &Path,
) -> io::Result<&'a mut DiskSpace> {
    // The entry may be a link to another disk. On an overlay, files also have other devices than their directories.
    let directory = path.parent().unwrap_or(path);
    Ok(match disks.entry(directory.metadata()?.dev()) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(unknown) => {
            let disk = rustix::fs::statvfs(directory)?;
            unknown.insert(DiskSpace {
                total: disk.f_blocks.saturating_mul(disk.f_frsize),
                free: disk.f_bavail.saturating_mul(disk.f_frsize),
                reserved: config.disk_free_bytes_min,
                kept: 0,
            })
        }
    })
}

fn is_in_store(config: &EngineConfig, path: &Path) -> bool {
    [&config.wal_dir, &config.meta_dir]
        .iter()
        .any(|directory| path.parent() == Some(directory))
}

/// What earlier commands have moved aside, as far as it can be read.
fn earlier_kept_directories(config: &EngineConfig) -> impl Iterator<Item = PathBuf> {
    [&config.data_dir, &config.wal_dir, &config.meta_dir]
        .into_iter()
        .flat_map(|directory| fs::read_dir(directory).into_iter().flatten().flatten())
        .filter(|entry| {
            entry
                .file_name()
                .to_string_lossy()
                .starts_with(REPLACED_DIR)
        })
        .map(|entry| entry.path())
}

/// The space that a file or a directory takes, as far as it can be read. A length would miss what RocksDB preallocates.
fn allocated_bytes(path: &Path) -> u64 {
    WalkDir::new(path)
        .follow_root_links(false)
        .into_iter()
        .filter_map(|entry| Some(entry.ok()?.path().symlink_metadata().ok()?.blocks() * 512))
        .sum()
}

/// A disk after a restore that keeps the replaced files, in bytes.
struct DiskSpace {
    total: u64,
    free: u64,
    /// With less free space, the node takes no writes.
    reserved: u64,
    kept: u64,
}

impl DiskSpace {
    fn suffices(&self) -> bool {
        self.free >= self.reserved.max(self.total / MIN_FREE_DIVISOR)
            || self.kept <= self.free.saturating_sub(self.reserved) / NEGLIGIBLE_DIVISOR
    }
}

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
/// where that comes from. Returns the directories that it has created.
pub(super) fn move_node_aside(
    config: &EngineConfig,
    manifest: &Manifest,
    source: &str,
) -> Result<Vec<PathBuf>, CommandError> {
    move_aside(config, &node_entries(config)?, manifest, source)
}

/// Like [`move_node_aside`], for some of the node's entries.
fn move_aside(
    config: &EngineConfig,
    entries: &[PathBuf],
    manifest: &Manifest,
    source: &str,
) -> Result<Vec<PathBuf>, CommandError> {
    let in_directory = |directory: &Path| -> Vec<&PathBuf> {
        entries
            .iter()
            .filter(|path| path.parent() == Some(directory))
            .collect()
    };
    let wal = in_directory(&config.wal_dir);
    let catalog = in_directory(&config.meta_dir);

    let restored = file_lengths(config, manifest);
    let (files, mut disposable): (Vec<PathBuf>, Vec<PathBuf>) = entries
        .iter()
        .filter(|path| !is_in_store(config, path))
        .cloned()
        .partition(|path| may_be_only_copy(path, &restored));

    let mut directories = Vec::new();
    if files.is_empty() && !may_have_points(config, &wal)? {
        disposable.extend(wal.into_iter().cloned());
    } else {
        fs::create_dir_all(&config.data_dir)?;
        let node_dir = create_numbered_directory(&config.data_dir, REPLACED_DIR)?;
        let wal_dir = create_numbered_directory(&config.wal_dir, REPLACED_DIR)?;
        write_config(&node_dir, &wal_dir)?;
        let kept = format!("{} that {source} lacks", describe_files(&files)?);
        let commands = merge_commands(&files, &node_dir, (!wal.is_empty()).then_some(&wal_dir));
        print_way_back(&kept, &node_dir, &wal_dir, &commands);

        move_entries(&files, &config.data_dir, &node_dir.join("files"))?;
        move_entries(&wal, &config.wal_dir, &wal_dir)?;
        files
            .iter()
            .for_each(|path| remove_empty_parents(config, path));
        directories.extend([node_dir, wal_dir]);
    }
    if !catalog.is_empty() {
        let meta_dir = create_numbered_directory(&config.meta_dir, REPLACED_DIR)?;
        move_entries(&catalog, &config.meta_dir, &meta_dir)?;
        print(&format!(
            "the replaced catalog is in {}\n",
            meta_dir.display()
        ));
        directories.push(meta_dir);
    }

    remove_entries(config, &disposable)?;
    Ok(directories)
}

/// Returns false if `wal`, which lists the files in the WAL's directory, has nothing for a merge.
fn may_have_points(config: &EngineConfig, wal: &[&PathBuf]) -> io::Result<bool> {
    // A corrupt WAL leaves such copies, whose entries the present one lacks.
    let is_copy = |path: &&PathBuf| {
        path.is_dir() || path.extension().is_some_and(|suffix| suffix == "damaged")
    };

    Ok(!wal.is_empty()
        && (wal.iter().any(is_copy) || !is_empty_wal(&config.wal_dir, TempDir::new()?.path())))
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

/// Writes the configuration of a second node, which scripts may use to serve the kept points. It gets no old catalog, so
/// it runs no tasks and sends nothing.
fn write_config(node_dir: &Path, wal_dir: &Path) -> io::Result<()> {
    // JSON's strings are TOML's too.
    let [data_dir, wal_dir, meta_dir] = [&node_dir.join("files"), wal_dir, &node_dir.join("meta")]
        .map(|path| serde_json::Value::from(path.to_string_lossy()));
    let text = format!(
        "[server]\nbind_address = \"127.0.0.1\"\nport = {SECOND_PORT}\n\n\
         [storage]\ndata_dir = {data_dir}\nwal_dir = {wal_dir}\nmeta_dir = {meta_dir}\n"
    );

    fs::write(node_dir.join("node.toml"), text)
}

/// The merges that read the kept files and the WAL. They get no old catalog, which would hide the files that it lacks.
fn merge_commands(files: &[PathBuf], node_dir: &Path, wal_dir: Option<&PathBuf>) -> Vec<String> {
    let data_dir = node_dir.join("files");
    let set_aside_count = files
        .iter()
        .filter(|path| is_set_aside(&path.to_string_lossy()))
        .count();

    let mut commands = Vec::new();
    if files.len() > set_aside_count || wal_dir.is_some() {
        let options: Vec<String> = [("from", Some(&data_dir)), ("wal-dir", wal_dir)]
            .into_iter()
            .filter_map(|(flag, path)| Some(shell_flag(flag, &path?.to_string_lossy())))
            .collect();
        commands.push(merge_command(&options.join(" ")));
    }
    if set_aside_count > 0 {
        commands.push(set_aside_command(&data_dir));
    }
    commands
}

fn print_way_back(kept: &str, node_dir: &Path, wal_dir: &Path, commands: &[String]) {
    print(&format!(
        "kept: {kept} in {}, and the WAL in {}. To get their points back, start this node, and run {}.\n\
         That lists the points which the node lacks, including deleted ones. If you want them, repeat it with --apply.\n\
         If it counts different values, the kept ones are probably the newer ones, and no merge takes them: see \
         \"Values that differ\" in docs/reference/backup.md. Only then remove the kept directories.\n",
        node_dir.display(),
        wal_dir.display(),
        commands.join(" and "),
    ));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_kept_if_a_fifth_of_the_disk_stays_free_or_deleting_them_would_not_help() {
        for (free, reserved, kept, expected) in [
            (200, 10, 700, true),
            (199, 10, 700, false),
            (110, 10, 10, true),
            (110, 10, 11, false),
            (500, 600, 1, false),
        ] {
            let space = DiskSpace {
                total: 1000,
                free,
                reserved,
                kept,
            };
            assert_eq!(space.suffices(), expected, "{free} {reserved} {kept}");
        }
    }
}
