//! Snapshots of a node's disks, as a virtual machine or a file system takes them.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use crate::cluster::STATE_DIRS;
use crate::{Sandbox, environment, process, tools};

/// A copy of all directories of a node.
#[derive(Debug)]
pub struct DiskSnapshot(TempDir);

impl DiskSnapshot {
    /// # Panics
    /// If the node is neither stopped nor frozen.
    #[must_use]
    #[track_caller]
    pub fn take(sandbox: &Sandbox) -> Self {
        process::assert_at_rest(sandbox.path(), &STATE_DIRS);
        let directory = tempfile::tempdir().expect("a directory");
        replace_directories(sandbox.path(), directory.path());
        Self(directory)
    }

    /// Resets a stopped node to the snapshot, or makes another one a clone.
    ///
    /// # Panics
    /// If the node runs.
    #[track_caller]
    pub fn apply_to(&self, sandbox: &Sandbox) {
        process::assert_at_rest(sandbox.path(), &STATE_DIRS);
        replace_directories(self.0.path(), sandbox.path());
    }
}

fn replace_directories(from: &Path, to: &Path) {
    for name in STATE_DIRS {
        if to.join(name).exists() {
            fs::remove_dir_all(to.join(name)).expect("a directory that can be removed");
        }
        if from.join(name).exists() {
            tools::run(
                environment::command("cp")
                    .arg("-a")
                    .arg(from.join(name))
                    .arg(to),
            );
        }
    }
}
