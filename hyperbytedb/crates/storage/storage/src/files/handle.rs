//! Reference-counted data files, which stay on disk as long as they have readers.

use std::ops::Deref;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crossbeam_channel::Sender;
use parking_lot::Mutex;

use crate::catalog::file::FileEntry;
use crate::files::SummaryStatus;

/// The queue of files that are no longer needed. Sending never blocks, since files are released under locks and by
/// readers. The queue holds at most as many entries as there were files.
pub type PurgeQueue = Sender<PurgeMessage>;

/// A message to the purger.
#[derive(Debug)]
pub enum PurgeMessage {
    File(Box<FileEntry>),
    /// The purger drops this once it is done with all earlier messages.
    Barrier(Sender<()>),
    Stop,
}

/// Which deletes match one of a file's series.
#[derive(Debug, Clone, Default)]
pub struct MatchedDeletes {
    /// The deletes up to this sequence number have been checked.
    pub checked_seq: u64,
    /// The sequence numbers of those that match, ascending.
    pub seqs: Vec<u64>,
}

/// A data file, shared by its table and by read views. Once it is marked as obsolete, dropping the last reference
/// queues it for removal.
#[derive(Debug)]
pub struct FileHandle {
    entry: FileEntry,
    /// Takes the place of `entry` once the file has been read for its exact spans.
    exact_entry: OnceLock<Box<FileEntry>>,
    /// Held during that read, so that the panels of a dashboard share it.
    pub(crate) reading_spans: Mutex<()>,
    obsolete: AtomicBool,
    clean_seq: AtomicU64,
    /// The time of the earliest unprocessed delete that may hide points in the file, in milliseconds since 1970;
    /// `u64::MAX` if there is none.
    deleted_since: AtomicU64,
    matched_deletes: Mutex<MatchedDeletes>,
    /// When its latest row was flushed, in milliseconds since 1970; 0 if that was before the engine started.
    flushed_ms: AtomicU64,
    summary: Mutex<SummaryStatus>,
    purge_queue: PurgeQueue,
}

impl FileHandle {
    #[must_use]
    pub fn new(entry: FileEntry, purge_queue: PurgeQueue) -> Self {
        Self {
            clean_seq: AtomicU64::new(entry.clean_seq),
            entry,
            exact_entry: OnceLock::new(),
            reading_spans: Mutex::default(),
            obsolete: AtomicBool::new(false),
            deleted_since: AtomicU64::new(u64::MAX),
            matched_deletes: Mutex::default(),
            flushed_ms: AtomicU64::new(0),
            summary: Mutex::new(SummaryStatus::Unknown),
            purge_queue,
        }
    }

    /// Deletes up to this sequence number hide nothing in the file.
    #[must_use]
    pub fn clean_seq(&self) -> u64 {
        self.clean_seq.load(Ordering::Acquire)
    }

    /// Records that deletes up to this sequence number hide nothing in the file.
    pub fn raise_clean_seq(&self, seq: u64) {
        self.clean_seq.fetch_max(seq, Ordering::AcqRel);
        self.deleted_since.store(u64::MAX, Ordering::Release);
    }

    /// Records that a delete made at `millis` (milliseconds since 1970) may hide points in the file. Returns the time
    /// of the earliest such delete, even if a later delete has since replaced its tombstone.
    pub fn record_delete(&self, millis: u64) -> u64 {
        let previous = self.deleted_since.fetch_min(millis, Ordering::AcqRel);
        previous.min(millis)
    }

    pub(crate) fn matched_deletes(&self) -> MatchedDeletes {
        self.matched_deletes.lock().clone()
    }

    pub(crate) fn set_matched_deletes(&self, matched: MatchedDeletes) {
        *self.matched_deletes.lock() = matched;
    }

    /// Returns when the file's latest row arrived, in milliseconds since 1970. The version of a migrated row does not
    /// reflect its arrival, so the flush time is used for such files.
    #[must_use]
    pub fn arrived_ms(&self) -> u64 {
        let by_version = self.max_version.millis();
        if self.min_version.is_migrated() {
            return by_version.max(self.flushed_ms.load(Ordering::Relaxed));
        }
        by_version
    }

    /// Records when its latest row was flushed, in milliseconds since 1970.
    pub fn set_flushed_ms(&self, millis: u64) {
        self.flushed_ms.store(millis, Ordering::Relaxed);
    }

    pub(crate) fn has_exact_entry(&self) -> bool {
        self.exact_entry.get().is_some()
    }

    /// Replaces the entry by one that differs only in its spans.
    pub(crate) fn set_exact_entry(&self, entry: FileEntry) {
        self.exact_entry.get_or_init(|| Box::new(entry));
    }

    pub(crate) fn summary(&self) -> SummaryStatus {
        *self.summary.lock()
    }

    pub(crate) fn set_summary(&self, status: SummaryStatus) {
        *self.summary.lock() = status;
    }

    /// Changes the status of the summary if it is still `from`. Returns false if it is not.
    pub(crate) fn update_summary(&self, from: SummaryStatus, to: SummaryStatus) -> bool {
        let mut status = self.summary.lock();
        let is_unchanged = *status == from;
        if is_unchanged {
            *status = to;
        }
        is_unchanged
    }

    pub(crate) fn is_obsolete(&self) -> bool {
        self.obsolete.load(Ordering::Acquire)
    }

    /// Marks the file as no longer in the catalog, so that it is removed after its last handle is dropped.
    pub fn mark_obsolete(&self) {
        self.obsolete.store(true, Ordering::Release);
    }
}

impl Deref for FileHandle {
    type Target = FileEntry;

    fn deref(&self) -> &FileEntry {
        self.exact_entry.get().map_or(&self.entry, Box::as_ref)
    }
}

impl Drop for FileHandle {
    fn drop(&mut self) {
        if self.is_obsolete() {
            // Sending fails only if the engine has stopped. The next start removes the file, since the catalog lists
            // it as garbage.
            let _stopped = self
                .purge_queue
                .send(PurgeMessage::File(Box::new(self.entry.clone())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn obsolete_file_is_purged_after_last_handle_drops() {
        let (purge_queue, purge_receiver) = crossbeam_channel::unbounded();
        let handle = |id| {
            let entry = FileEntry {
                id,
                ..FileEntry::default()
            };
            Arc::new(FileHandle::new(entry, purge_queue.clone()))
        };
        let (live, reader) = (handle(1), handle(2));
        drop(live);
        let table = reader.clone();
        table.mark_obsolete();
        drop(table);
        assert!(purge_receiver.is_empty(), "a reader still has it");
        drop(reader);
        assert!(matches!(purge_receiver.try_recv(), Ok(PurgeMessage::File(file)) if file.id == 2));
        assert!(purge_receiver.is_empty());
    }
}
