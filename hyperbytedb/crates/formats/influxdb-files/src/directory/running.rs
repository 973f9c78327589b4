//! Finds a running InfluxDB by its open files. InfluxDB 1.x takes no lock, but keeps its TSM files, WAL segments and
//! series files open. This only works on Linux, and only if we run as the server's user or as root.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use procfs::process::{Process, all_processes};
use walkdir::WalkDir;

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

    directories
        .iter()
        .flat_map(|directory| {
            WalkDir::new(directory)
                .follow_links(true)
                .min_depth(FILE_DEPTH)
                .max_depth(FILE_DEPTH)
        })
        .flatten()
        .find_map(|file| open_files_by_id.get(&file_id(file.path())?).copied())
}

fn open_files() -> HashMap<FileId, u32> {
    let processes = all_processes().into_iter().flatten().flatten();

    let mut open_files_by_id = HashMap::new();
    for process in processes.filter(may_be_influxd) {
        let id = process.pid.cast_unsigned();
        for file in process.fd().into_iter().flatten().flatten() {
            let link = format!("/proc/{id}/fd/{}", file.fd);
            open_files_by_id.extend(file_id(Path::new(&link)).map(|file| (file, id)));
        }
    }
    open_files_by_id
}

/// A process whose name cannot be read counts too, so that no server is overlooked.
fn may_be_influxd(process: &Process) -> bool {
    process
        .stat()
        .ok()
        .is_none_or(|stat| stat.comm.starts_with("influxd"))
}

fn file_id(path: &Path) -> Option<FileId> {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.dev(), metadata.ino()))
}
