//! Snapshots of a node's S3 mirror, as the backup of an S3 server takes them.

use std::fs;
use std::time::Duration;

use tempfile::TempDir;

use crate::mirror::MirrorObjects;
use crate::{Node, environment, tools};

/// Longer than the mirror's `MAX_READ_AGE`, after which a node reads the mark again before it writes it.
const PAUSE: Duration = Duration::from_secs(1);

/// A copy of all objects of a node.
#[derive(Debug)]
pub struct BucketSnapshot(TempDir);

impl BucketSnapshot {
    /// The node must be stopped or frozen.
    #[must_use]
    pub fn take(bucket: &MirrorObjects) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut copy = environment::command("cp");
        tools::run(copy.arg("-a").arg(bucket.path(".")).arg(directory.path()));
        Self(directory)
    }

    /// Puts the bucket of a stopped node back to the snapshot.
    pub fn rewind(&self, bucket: &MirrorObjects) {
        fs::remove_dir_all(bucket.path("")).expect("objects that can be removed");
        let mut copy = environment::command("cp");
        tools::run(copy.arg("-a").arg(self.0.path()).arg(bucket.path("")));
    }

    /// Puts the bucket back while its owner runs. A node that is between reading and writing the mark would notice
    /// only at its daily listing. So it is frozen just after a beat, and for long enough to distrust what it has read.
    pub fn rewind_under(&self, bucket: &MirrorObjects, owner: &Node) {
        bucket.wait_for_beats(1);
        owner.frozen(|| {
            std::thread::sleep(PAUSE);
            self.rewind(bucket);
        });
    }
}
