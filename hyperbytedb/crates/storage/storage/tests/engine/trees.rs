//! Reads, writes and copies directories, also those of a running engine.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind::{AlreadyExists, NotFound};
use std::path::{Path, PathBuf};

use crate::common::{list_files_recursively, wait_until};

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

fn try_read_tree(directory: &Path) -> Option<Tree> {
    list_files_recursively(directory)
        .iter()
        .map(|file| read_file_bytes(directory, file))
        .collect()
}

/// Reads a directory as it is at one moment, although background threads may change it.
pub fn read_tree(directory: &Path) -> Tree {
    loop {
        let tree = try_read_tree(directory);
        if let Some(tree) = tree.filter(|tree| Some(tree) == try_read_tree(directory).as_ref()) {
            return tree;
        }
    }
}

/// Like `tar`, it overwrites the files of the same names and leaves the others.
pub fn unpack(tree: &Tree, directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    for (path, bytes) in tree {
        let target = directory.join(path);
        wait_until(&format!("{} is written", target.display()), || {
            try_write(&target, bytes)
        });
    }
}

/// Returns false if the running node has removed one of the file's directories meanwhile, as it does with empty ones.
fn try_write(file: &Path, bytes: &[u8]) -> bool {
    match fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, bytes)) {
        Ok(()) => true,
        // `create_dir_all` reports the latter if a directory goes between its `mkdir` and its `stat`.
        Err(error) if matches!(error.kind(), NotFound | AlreadyExists) => false,
        Err(error) => panic!("{}: {error}", file.display()),
    }
}

/// Copies files with their directories, as they are at one moment.
pub fn copy_tree(from: &Path, to: &Path) {
    unpack(&read_tree(from), to);
}
