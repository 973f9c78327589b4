//! The Raft log. Every write is durable before it is acknowledged. After a failed write the state of the disk is
//! unknown, and the store rejects all writes until it is reopened.

// The traits of the Raft library require its large errors unboxed.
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

use super::disk::{Batch, RaftDisk};
use super::types::{Entry, TypeConfig, decode, encode};

const VOTE: &[u8] = b"vote";
const PURGED: &[u8] = b"purged";
/// Maximum number of entries per read.
const READ_MAX: u64 = 256;

/// The Raft log on a disk.
#[derive(Clone)]
pub struct LogStore {
    disk: Arc<dyn RaftDisk>,
    is_poisoned: Arc<AtomicBool>,
    fatal: watch::Sender<Option<String>>,
}

type Result<T> = std::result::Result<T, StorageError<u64>>;

fn key(index: u64) -> Vec<u8> {
    let mut key = b"log:".to_vec();
    key.extend_from_slice(&index.to_be_bytes());
    key
}

fn all_logs() -> (Vec<u8>, Vec<u8>) {
    (key(0), b"log;".to_vec())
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

    /// Removes everything, after the identity was discarded.
    ///
    /// # Errors
    /// When the disk cannot be written.
    pub fn clear(&self) -> std::result::Result<(), String> {
        let delete = Some((Vec::new(), vec![0xff; 16]));
        self.disk.write(Batch {
            puts: Vec::new(),
            delete,
        })
    }

    /// Replaces the log with one that begins after `applied`.
    ///
    /// # Errors
    /// When the disk cannot be written.
    pub fn begin_behind(
        &self,
        applied: LogId<u64>,
        vote: &Vote<u64>,
        entries: &[Entry],
    ) -> std::result::Result<(), String> {
        let text = |error: proto::ClusterError| error.to_string();
        let mut puts = vec![
            (VOTE.to_vec(), encode(vote).map_err(text)?),
            (PURGED.to_vec(), encode(&applied).map_err(text)?),
        ];
        for entry in entries {
            let value = encode(entry).map_err(text)?;
            puts.push((key(entry.get_log_id().index), value));
        }
        self.disk.write(Batch {
            puts,
            delete: Some((Vec::new(), vec![0xff; 16])),
        })
    }

    /// The last vote.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn vote(&self) -> std::result::Result<Option<Vote<u64>>, String> {
        let bytes = self.disk.get(VOTE)?;
        let vote = bytes.map(|bytes| decode(&bytes)).transpose();
        vote.map_err(|error| error.to_string())
    }

    /// Whether the log has a vote or an entry.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn has_begun(&self) -> std::result::Result<bool, String> {
        let (from, to) = all_logs();
        let has_log = self.disk.last(&from, &to)?.is_some();
        Ok(has_log || self.disk.get(VOTE)?.is_some() || self.disk.get(PURGED)?.is_some())
    }

    /// The index up to which entries were purged, counted from 1.
    ///
    /// # Errors
    /// When the disk cannot be read.
    pub fn purged_index(&self) -> std::result::Result<u64, String> {
        let Some(bytes) = self.disk.get(PURGED)? else {
            return Ok(0);
        };
        let purged: LogId<u64> = decode(&bytes).map_err(|error| error.to_string())?;
        Ok(purged.index + 1)
    }

    async fn write(&self, batch: Batch) -> Result<()> {
        let disk = self.disk.clone();
        let poison = |message: String| {
            self.is_poisoned.store(true, Ordering::Release);
            let told = format!("cannot sync the Raft log to disk: {message}");
            tracing::error!("{told}");
            self.fatal.send_replace(Some(told.clone()));
            let source = std::io::Error::other(told);
            StorageIOError::new(
                ErrorSubject::Store,
                ErrorVerb::Write,
                openraft::AnyError::new(&source),
            )
        };
        if self.is_poisoned.load(Ordering::Acquire) {
            return Err(poison("an earlier write failed".into()).into());
        }
        let written = crate::blocking::run(move || disk.write(batch)).await;
        match written {
            Ok(Ok(())) => Ok(()),
            Ok(Err(message)) => Err(poison(message).into()),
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
            Bound::Included(index) => key(*index),
            Bound::Excluded(index) => key(index.saturating_add(1)),
            Bound::Unbounded => key(0),
        };
        let to = match range.end_bound() {
            Bound::Included(index) => match index.checked_add(1) {
                Some(end) => key(end),
                None => all_logs().1,
            },
            Bound::Excluded(index) => key(*index),
            Bound::Unbounded => all_logs().1,
        };
        if from >= to {
            return Ok(Vec::new());
        }
        let found = self.disk.scan(&from, &to).map_err(read_error)?;
        let entries = found
            .iter()
            .map(|(_, value)| decode(value).map_err(read_error));
        entries.collect()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>> {
        let end = end.min(start.saturating_add(READ_MAX));
        self.try_get_log_entries(start..end).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>> {
        let purged: Option<LogId<u64>> = self.read_value(PURGED)?;
        let (from, to) = all_logs();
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
        self.write(Batch {
            puts: vec![(VOTE.to_vec(), value)],
            delete: None,
        })
        .await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>> {
        self.read_value(VOTE)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let put = |entry: Entry| {
            let value = encode(&entry).map_err(read_error)?;
            Ok((key(entry.get_log_id().index), value))
        };
        let puts = entries.into_iter().map(put).collect::<Result<Vec<_>>>()?;
        self.write(Batch { puts, delete: None }).await?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId<u64>) -> Result<()> {
        self.write(Batch {
            puts: Vec::new(),
            delete: Some((key(log_id.index), all_logs().1)),
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId<u64>) -> Result<()> {
        let value = encode(&log_id).map_err(read_error)?;
        self.write(Batch {
            puts: vec![(PURGED.to_vec(), value)],
            delete: Some((key(0), key(log_id.index.saturating_add(1)))),
        })
        .await
    }
}

#[cfg(test)]
mod tests;
