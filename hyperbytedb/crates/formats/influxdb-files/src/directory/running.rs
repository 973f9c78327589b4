//! Finds a running InfluxDB by its open files. InfluxDB 1.x takes no lock, but keeps its TSM files, WAL segments and
//! series files open. This only works on Linux, and only if we run as the server's user or as root.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Identifies a file by device and inode. Paths would differ if the server runs in a container.
type FileId = (u64, u64);

/// Files are at `DATABASE/POLICY/SHARD/FILE` and `DATABASE/_series/PARTITION/FILE`.
const FILE_DEPTH: usize = 4;

/// Returns the process ID of an `influxd` that has an open file under one of `directories`.
pub(super) fn find_server(directories: &[&Path]) -> Option<u32> {
    let open_files_by_id = open_files();
    if open_files_by_id.is_empty() {
        return None;
    }
    let mut directories = directories.iter();
    directories.find_map(|directory| find_owner(directory, FILE_DEPTH, &open_files_by_id))
}

fn open_files() -> HashMap<FileId, u32> {
    let mut open_files_by_id = HashMap::new();
    for process in entries(Path::new("/proc")) {
        let Ok(id) = process.file_name().to_string_lossy().parse::<u32>() else {
            continue;
        };
        let name = fs::read_to_string(process.path().join("comm"));
        if name.is_ok_and(|name| name.starts_with("influxd")) {
            let files = entries(&process.path().join("fd"));
            open_files_by_id.extend(files.filter_map(|file| Some((file_id(&file.path())?, id))));
        }
    }
    open_files_by_id
}

fn find_owner(path: &Path, depth: usize, open_files_by_id: &HashMap<FileId, u32>) -> Option<u32> {
    if depth == 0 {
        return open_files_by_id.get(&file_id(path)?).copied();
    }
    entries(path).find_map(|entry| find_owner(&entry.path(), depth - 1, open_files_by_id))
}

fn file_id(path: &Path) -> Option<FileId> {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.dev(), metadata.ino()))
}

fn entries(path: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(path).into_iter().flatten().flatten()
}
