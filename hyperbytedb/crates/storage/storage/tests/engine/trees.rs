//! Reads and copies directories.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind::NotFound;
use std::path::{Path, PathBuf};

use storage::Engine;

use crate::common::list_files_recursively;

/// The contents of the files below a directory, by their relative paths.
pub type Tree = BTreeMap<PathBuf, Vec<u8>>;

/// Returns a file with its relative path, or `None` if it is gone.
pub fn read_file_bytes(directory: &Path, file: &Path) -> Option<(PathBuf, Vec<u8>)> {
    let path = file.strip_prefix(directory).unwrap().to_path_buf();
    // Closing the lock file would release the lock of this process.
    let bytes = if path.ends_with("LOCK") {
        Vec::new()
    } else {
        match fs::read(file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == NotFound => return None,
            Err(error) => panic!("{}: {error}", file.display()),
        }
    };
    Some((path, bytes))
}

/// Returns `None` if a file goes meanwhile.
pub fn try_read_tree(directory: &Path) -> Option<Tree> {
    list_files_recursively(directory)
        .iter()
        .map(|file| read_file_bytes(directory, file))
        .collect()
}

/// Copies the files of a directory that no engine uses. Like `tar`, it overwrites the files of the same names and leaves the
/// others.
pub fn copy_tree(from: &Path, to: &Path) {
    let tree = try_read_tree(from).expect("a directory that no worker changes");

    fs::create_dir_all(to).unwrap();
    for (path, bytes) in tree {
        let target = to.join(path);
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::write(target, bytes).unwrap();
    }
}

/// Copies a directory of a running engine, as a crash would leave it once the workers are done.
pub fn copy_running(engine: &Engine, from: &Path, to: &Path) {
    engine.wait_until_idle();
    let _paused = engine.pause_workers();
    copy_tree(from, to);
}
