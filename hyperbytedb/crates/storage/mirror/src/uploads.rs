//! Aborts the multipart uploads of files that no longer need uploading. Their parts cannot be read, but are billed.
//!
//! AWS lists incomplete uploads by prefix. MinIO lists them reliably only by their exact key, so the node keeps the keys
//! of the large files that it sets out to upload in a journal, in its meta directory. Once such a file is no longer
//! missing from the bucket, because it arrived or was compacted or deleted, all uploads of its key are aborted. A
//! listing at startup covers the cases without a journal, such as a lost disk.
//!
//! No failure here stops the mirror: on a full disk, uploading is what frees space.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use plumbing::files::{AfterPowerCut, replace_file};
use s3::{Bucket, BucketError};

use super::FILES_PREFIX;

const JOURNAL_FILE: &str = "bucket-uploads";
/// Each key costs a request, so the rest are left for later passes.
const MAX_KEYS_PER_PASS: usize = 100;
/// After this many failures in a row, the service is taken to forbid listing or aborting uploads.
const MAX_FAILURES: u32 = 5;

/// The keys for which this node may have left an incomplete upload.
pub struct UploadJournal {
    path: PathBuf,
    keys: BTreeSet<String>,
    /// Whether the bucket has been searched for uploads that the journal lacks.
    has_listed: bool,
    failures: u32,
}

impl UploadJournal {
    pub fn open(meta_dir: &Path) -> Self {
        let path = meta_dir.join(JOURNAL_FILE);
        let text = fs::read_to_string(&path).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, "cannot read {}", path.display());
            }
            String::new()
        });
        let keys = text.lines().filter(|key| key.starts_with(FILES_PREFIX));
        Self {
            keys: keys.map(str::to_string).collect(),
            path,
            has_listed: false,
            failures: 0,
        }
    }

    /// Returns true if there may be uploads other than those of the keys in `wanted`.
    pub fn may_have_abandoned(&self, wanted: &BTreeSet<String>) -> bool {
        !self.has_listed || !self.keys.is_subset(wanted)
    }

    /// Aborts all uploads but this node's own of the keys in `wanted`. The node must own the bucket.
    pub async fn abort_abandoned(&mut self, bucket: &Bucket, wanted: &BTreeSet<String>) {
        if !self.has_listed {
            // Without a journal entry, the parts may be those of a predecessor's file with the same path.
            let can_resume = |key: &str| wanted.contains(key) && self.keys.contains(key);
            let result = bucket.abort_stale_uploads(FILES_PREFIX, &can_resume).await;
            self.has_listed = self.is_finished(result);
        }
        let abandoned = self.keys.difference(wanted).take(MAX_KEYS_PER_PASS);
        let previous_count = self.keys.len();
        for key in abandoned.cloned().collect::<Vec<_>>() {
            if !self.is_finished(bucket.abort_uploads(&key).await) {
                break;
            }
            self.keys.remove(&key);
        }
        if self.keys.len() != previous_count {
            self.save();
        }
    }

    /// Returns false if aborting should be tried again in the next pass.
    fn is_finished(&mut self, result: Result<(), BucketError>) -> bool {
        let Err(error) = result else {
            self.failures = 0;
            return true;
        };
        self.failures = self.failures.saturating_add(1);
        if self.failures == MAX_FAILURES {
            tracing::warn!(%error, "incomplete uploads are left to the bucket's lifecycle rules");
        }
        self.failures >= MAX_FAILURES
    }

    /// Records keys before their uploads start.
    pub fn record(&mut self, keys: BTreeSet<String>) {
        if !keys.is_subset(&self.keys) {
            self.keys.extend(keys);
            self.save();
        }
    }

    fn save(&self) {
        let lines: String = self
            .keys
            .iter()
            .flat_map(|key| [key.as_str(), "\n"])
            .collect();
        let result = replace_file(&self.path, AfterPowerCut::OldOrNew, |file| {
            file.write_all(lines.as_bytes())
        });
        if let Err(error) = result {
            tracing::warn!(%error, "cannot write {}", self.path.display());
        }
    }
}
