//! Snapshots of a node's disks, as a virtual machine or a file system takes them.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::cluster::STATE_DIRS;
use crate::{Sandbox, tools};

/// A copy of all directories of a node.
#[derive(Debug)]
pub struct DiskSnapshot(TempDir);

impl DiskSnapshot {
    /// The node must be stopped or frozen.
    #[must_use]
    pub fn take(sandbox: &Sandbox) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        replace_directories(sandbox.path(), directory.path());
        Self(directory)
    }

    /// Resets a stopped node to the snapshot, or makes another one a clone.
    pub fn apply_to(&self, sandbox: &Sandbox) {
        replace_directories(self.0.path(), sandbox.path());
    }
}

fn replace_directories(from: &Path, to: &Path) {
    for name in STATE_DIRS {
        if to.join(name).exists() {
            fs::remove_dir_all(to.join(name)).expect("a directory that can be removed");
        }
        if from.join(name).exists() {
            tools::run(Command::new("cp").arg("-a").arg(from.join(name)).arg(to));
        }
    }
}
