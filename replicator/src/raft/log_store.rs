//! The Raft log. Every write is durable before it is acknowledged. After a failed write the state of the disk is
//! unknown, and the store rejects all writes until it is reopened.

// The Raft library's traits require its large error types to be returned unboxed.
#![allow(clippy::result_large_err)]

use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    ErrorSubject, ErrorVerb, LogId, LogState, OptionalSend, RaftLogId, RaftLogReader, StorageError,
    StorageIOError, Vote,
};
use tokio::sync::watch;

use super::disk::{DiskBatch, RaftDisk};
use super::error::RaftStoreError;
use super::types::{Entry, TypeConfig, decode, encode};

const VOTE_KEY: &[u8] = b"vote";
const PURGED_KEY: &[u8] = b"purged";
/// Maximum number of entries per read.
const MAX_READ_ENTRIES: u64 = 256;

/// The Raft log on a disk.
#[derive(Clone)]
pub struct LogStore {
    disk: Arc<dyn RaftDisk>,
    is_poisoned: Arc<AtomicBool>,
    fatal: watch::Sender<Option<String>>,
}

type Result<T> = std::result::Result<T, StorageError<u64>>;

fn entry_key(index: u64) -> Vec<u8> {
    let mut key = b"log:".to_vec();
    key.extend_from_slice(&index.to_be_bytes());
    key
}

fn entry_key_range() -> (Vec<u8>, Vec<u8>) {
    (entry_key(0), b"log;".to_vec())
}

fn read_error(message: impl std::fmt::Display) -> StorageError<u64> {
    let source = std::io::Error::other(message.to_string());
    StorageIOError::new(
        ErrorSubject::Store,
        ErrorVerb::Read,
        openraft::AnyError::new(&source),
    )
    .into()
}

impl LogStore {
    /// `fatal` receives the reason when the process must exit.
    #[must_use]
    pub fn new(disk: Arc<dyn RaftDisk>, fatal: watch::Sender<Option<String>>) -> Self {
        Self {
            disk,
            is_poisoned: Arc::default(),
            fatal,
        }
    }

    /// Removes all records. Called after the identity was discarded.
    ///
    /// # Errors
    /// When the disk cannot be written.
    pub fn clear(&self) -> std::result::Result<(), RaftStoreError> {
        let delete_range = Some((Vec::new(), vec![0xff; 16]));
        self.disk.write(DiskBatch {
            puts: Vec::new(),
            delete_range,
        })?;
        Ok(())
    }

    /// Replaces the log with one that begins after `applied`.
    ///
    /// # Errors
    /// When the disk cannot be written.
    pub fn reset_after(
        &self,
        applied: LogId<u64>,
        vote: &Vote<u64>,
        entries: &[Entry],
    ) -> std::result::Result<(), RaftStoreError> {
        let mut puts = vec![
            (
                VOTE_KEY.to_vec(),
                encode(vote).map_err(RaftStoreError::Record)?,
            ),
            (
                PURGED_KEY.to_vec(),
                encode(&applied).map_err(RaftStoreError::Record)?,
            ),
        ];
        for entry in entries {
            let value = encode(entry).map_err(RaftStoreError::Record)?;
            puts.push((entry_key(entry.get_log_id().index), value));
        }
        self.disk.write(DiskBatch {
            puts,
            delete_range: Some((Vec::new(), vec![0xff; 16])),
        })?;
        Ok(())
    }

    /// The last vote.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn vote(&self) -> std::result::Result<Option<Vote<u64>>, RaftStoreError> {
        let bytes = self.disk.get(VOTE_KEY)?;
        let vote = bytes.map(|bytes| decode(&bytes)).transpose();
        vote.map_err(RaftStoreError::Record)
    }

    /// Ends the leadership that the member had when it stopped, so that it leads again only in a new term.
    ///
    /// The Raft library would resume the old term. If the disk was reset meanwhile, the member would give new entries
    /// the term and index of entries that it has forgotten, and Raft takes such entries to be the same.
    ///
    /// # Errors
    /// When the disk cannot be read or written.
    pub fn resign(&self, raft_id: u64) -> std::result::Result<(), RaftStoreError> {
        let Some(vote) = self.vote()? else {
            return Ok(());
        };
        if !vote.is_committed() || vote.leader_id.node_id != raft_id {
            return Ok(());
        }

        let candidacy = Vote::new(vote.leader_id.term, raft_id);
        let value = encode(&candidacy).map_err(RaftStoreError::Record)?;
        self.disk.write(DiskBatch {
            puts: vec![(VOTE_KEY.to_vec(), value)],
            delete_range: None,
        })?;
        Ok(())
    }

    /// Whether the log has a vote or an entry.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn is_initialized(&self) -> std::result::Result<bool, RaftStoreError> {
        let (from, to) = entry_key_range();
        let has_entries = self.disk.last(&from, &to)?.is_some();
        Ok(has_entries
            || self.disk.get(VOTE_KEY)?.is_some()
            || self.disk.get(PURGED_KEY)?.is_some())
    }

    /// The index of the last purged entry, counting from 1. Returns 0 if nothing has been purged.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn purged_index(&self) -> std::result::Result<u64, RaftStoreError> {
        let Some(bytes) = self.disk.get(PURGED_KEY)? else {
            return Ok(0);
        };
        let purged: LogId<u64> = decode(&bytes).map_err(RaftStoreError::Record)?;
        Ok(purged.index + 1)
    }

    /// The index of the last entry, even if it was purged, counting from 1. Returns 0 if there never was one.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn last_index(&self) -> std::result::Result<u64, RaftStoreError> {
        let (from, to) = entry_key_range();
        let last = self.disk.last(&from, &to)?;
        match last.as_ref().and_then(|(key, _)| key.last_chunk()) {
            Some(index) => Ok(u64::from_be_bytes(*index) + 1),
            None => self.purged_index(),
        }
    }

    async fn write(&self, batch: DiskBatch) -> Result<()> {
        let disk = self.disk.clone();
        let poison = |message: String| {
            self.is_poisoned.store(true, Ordering::Release);
            let reason = format!("cannot sync the Raft log to disk: {message}");
            tracing::error!("{reason}");
            self.fatal.send_replace(Some(reason.clone()));
            let source = std::io::Error::other(reason);
            StorageIOError::new(
                ErrorSubject::Store,
                ErrorVerb::Write,
                openraft::AnyError::new(&source),
            )
        };
        if self.is_poisoned.load(Ordering::Acquire) {
            return Err(poison("an earlier write failed".into()).into());
        }
        let result = crate::blocking::run(move || disk.write(batch)).await;
        match result {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(poison(error.to_string()).into()),
            Err(error) => Err(poison(error.to_string()).into()),
        }
    }

    fn read_value<T: serde::de::DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>> {
        let bytes = self.disk.get(key).map_err(read_error)?;
        bytes
            .map(|bytes| decode(&bytes).map_err(read_error))
            .transpose()
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(index) => entry_key(*index),
            Bound::Excluded(index) => entry_key(index.saturating_add(1)),
            Bound::Unbounded => entry_key(0),
        };
        let to = match range.end_bound() {
            Bound::Included(index) => match index.checked_add(1) {
                Some(end) => entry_key(end),
                None => entry_key_range().1,
            },
            Bound::Excluded(index) => entry_key(*index),
            Bound::Unbounded => entry_key_range().1,
        };
        if from >= to {
            return Ok(Vec::new());
        }
        let records = self.disk.scan(&from, &to).map_err(read_error)?;
        let entries = records
            .iter()
            .map(|(_, value)| decode(value).map_err(read_error));
        entries.collect()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>> {
        let end = end.min(start.saturating_add(MAX_READ_ENTRIES));
        self.try_get_log_entries(start..end).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>> {
        let purged: Option<LogId<u64>> = self.read_value(PURGED_KEY)?;
        let (from, to) = entry_key_range();
        let last = self.disk.last(&from, &to).map_err(read_error)?;
        let last = match last {
            Some((_, value)) => {
                let entry: Entry = decode(&value).map_err(read_error)?;
                Some(*entry.get_log_id())
            }
            None => purged,
        };
        Ok(LogState {
            last_purged_log_id: purged,
            last_log_id: last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<()> {
        let value = encode(vote).map_err(read_error)?;
        self.write(DiskBatch {
            puts: vec![(VOTE_KEY.to_vec(), value)],
            delete_range: None,
        })
        .await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>> {
        self.read_value(VOTE_KEY)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let to_record = |entry: Entry| {
            let value = encode(&entry).map_err(read_error)?;
            Ok((entry_key(entry.get_log_id().index), value))
        };
        let puts = entries
            .into_iter()
            .map(to_record)
            .collect::<Result<Vec<_>>>()?;
        self.write(DiskBatch {
            puts,
            delete_range: None,
        })
        .await?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId<u64>) -> Result<()> {
        self.write(DiskBatch {
            puts: Vec::new(),
            delete_range: Some((entry_key(log_id.index), entry_key_range().1)),
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId<u64>) -> Result<()> {
        let value = encode(&log_id).map_err(read_error)?;
        self.write(DiskBatch {
            puts: vec![(PURGED_KEY.to_vec(), value)],
            delete_range: Some((entry_key(0), entry_key(log_id.index.saturating_add(1)))),
        })
        .await
    }
}

#[cfg(test)]
mod tests;
