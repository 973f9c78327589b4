//! Reads and writes the directories of an engine whose workers go on, since that race is the subject of the model.

use std::fs;
use std::io::ErrorKind::{AlreadyExists, NotFound};
use std::path::Path;

use test_support::wait;

use crate::trees::{Tree, try_read_tree};

/// Reads a directory as it is at one moment, although background threads may change it.
pub fn read_tree(directory: &Path) -> Tree {
    wait::until("two reads of the directory are equal", || {
        try_read_tree(directory).filter(|tree| Some(tree) == try_read_tree(directory).as_ref())
    })
}

/// Like `tar`, it overwrites the files of the same names and leaves the others.
pub fn unpack(tree: &Tree, directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    for (path, bytes) in tree {
        let target = directory.join(path);
        wait::until_true(&format!("{} is written", target.display()), || {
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
