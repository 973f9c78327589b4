//! The database as the state machine of Raft. Calls wait for an unresponsive database, because an error would stop
//! Raft for good.

// The traits of the Raft library require its large errors unboxed.
#![allow(clippy::result_large_err)]

use std::io::Cursor;
use std::time::Duration;

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{
    EntryPayload, LogId, OptionalSend, RaftLogId, RaftSnapshotBuilder, SnapshotMeta, StorageError,
    StorageIOError, StoredMembership,
};
use prost::Message;
use proto::limits::APPLY_ENTRIES_MAX;
use proto::v1::log_entry::Payload;
use proto::v1::{ApplyRequest, Blank, Change, LogEntry, Membership, SnapshotHeader};
use proto::{ClusterError, ErrorCode};
use tokio::sync::watch;

use super::types::{
    Entry, Outcome, RaftNode, Stored, TypeConfig, decode, log_id_of, membership_of, position_of,
};
use crate::database::Database;

const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(1);
/// Largest request to apply entries, in bytes.
const APPLY_BYTES: usize = 16 << 20;

/// The database as Raft sees it.
#[derive(Clone)]
pub struct StateMachine {
    database: Database,
    /// The applied index, counted from 1.
    applied: watch::Sender<u64>,
}

type Result<T> = std::result::Result<T, StorageError<u64>>;

impl StateMachine {
    #[must_use]
    pub fn new(database: Database, applied: watch::Sender<u64>) -> Self {
        Self { database, applied }
    }
}

/// Retries a call until it succeeds.
async fn persist<T, F>(what: &str, mut call: impl FnMut() -> F) -> T
where
    F: Future<Output = std::result::Result<T, ClusterError>>,
{
    let mut wait = RETRY_MIN;
    let mut told = false;
    loop {
        match call().await {
            Ok(value) => return value,
            Err(error) => {
                // Logged only once, because the database monitor reports an unresponsive database.
                if !std::mem::replace(&mut told, true) {
                    tracing::warn!(%error, "schema changes are waiting for the database: {what}");
                }
            }
        }
        tokio::time::sleep(wait).await;
        wait = (wait * 2).min(RETRY_MAX);
    }
}

fn damaged(error: &ClusterError) -> StorageError<u64> {
    StorageIOError::read_state_machine(openraft::AnyError::new(error)).into()
}

/// The membership that the database has stored.
fn stored_of(membership: Option<&Membership>) -> std::result::Result<Stored, ClusterError> {
    match membership {
        Some(membership) if !membership.raft.is_empty() => decode(&membership.raft),
        _ => Ok(StoredMembership::default()),
    }
}

fn entry_of(entry: Entry) -> std::result::Result<LogEntry, ClusterError> {
    let log_id = *entry.get_log_id();
    let mut made = LogEntry {
        at: Some(position_of(&log_id)),
        ..LogEntry::default()
    };
    made.payload = Some(match entry.payload {
        EntryPayload::Blank => Payload::Blank(Blank {}),
        EntryPayload::Membership(membership) => {
            let stored = StoredMembership::new(Some(log_id), membership);
            Payload::Membership(membership_of(&stored)?)
        }
        EntryPayload::Normal(proposal) => {
            made.version = proposal.version;
            made.request_id = proposal.request_id.into();
            let change = Change::decode(proposal.change.as_slice())
                .map_err(|error| ClusterError::new(ErrorCode::Malformed, error.to_string()))?;
            Payload::Change(change)
        }
    });
    Ok(made)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId<u64>>, Stored)> {
        let state = persist("reading its state", || self.database.state()).await;
        let membership = stored_of(state.membership.as_ref()).map_err(|error| damaged(&error))?;
        let applied = state.applied.as_ref();
        self.applied
            .send_replace(applied.map_or(0, |applied| applied.index));
        Ok((applied.and_then(log_id_of), membership))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Outcome>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let made = entries.into_iter().map(entry_of);
        let made = made
            .collect::<std::result::Result<Vec<_>, _>>()
            .map_err(|error| damaged(&error))?;
        let mut outcomes = Vec::with_capacity(made.len());
        let mut rest = made.as_slice();
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |entry: &&LogEntry| {
                bytes += entry.encoded_len();
                bytes <= APPLY_BYTES
            };
            let count = rest
                .iter()
                .take(APPLY_ENTRIES_MAX)
                .take_while(fits)
                .count()
                .max(1);
            let (now, later) = rest.split_at(count);
            let request = ApplyRequest {
                entries: now.to_vec(),
            };
            let results = persist("applying a change", || async {
                let results = self.database.apply(request.clone()).await?;
                match results.len() == count {
                    true => Ok(results),
                    false => Err(ClusterError::new(
                        ErrorCode::Malformed,
                        "the database returned the wrong number of results",
                    )),
                }
            })
            .await;
            outcomes.extend(results.into_iter().map(Outcome::from));
            if let Some(at) = now.last().and_then(|entry| entry.at.as_ref()) {
                self.applied.send_replace(at.index);
            }
            rest = later;
        }
        Ok(outcomes)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta<u64, RaftNode>,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<()> {
        let bytes = snapshot.into_inner();
        let (header, data) = split(&bytes).map_err(|error| damaged(&error))?;
        persist("installing a snapshot", || {
            self.database.install_snapshot(header.clone(), data)
        })
        .await;
        let applied = header.applied.map_or(0, |applied| applied.index);
        self.applied.send_replace(applied);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>> {
        let snapshot = self.build_snapshot().await?;
        Ok(snapshot.meta.last_log_id.is_some().then_some(snapshot))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>> {
        let (header, data) = persist("reading a snapshot", || self.database.snapshot()).await;
        let last_log_id = header.applied.as_ref().and_then(log_id_of);
        let last_membership =
            stored_of(header.membership.as_ref()).map_err(|error| damaged(&error))?;
        let snapshot_id = match &last_log_id {
            Some(log_id) => format!("{}-{}-{}", log_id.leader_id.term, log_id.index, data.len()),
            None => "empty".to_string(),
        };
        let mut bytes = header.encode_length_delimited_to_vec();
        bytes.extend_from_slice(&data);
        Ok(Snapshot {
            meta: SnapshotMeta {
                last_log_id,
                last_membership,
                snapshot_id,
            },
            snapshot: Box::new(Cursor::new(bytes)),
        })
    }
}

/// Splits a received snapshot into header and data.
fn split(bytes: &[u8]) -> std::result::Result<(SnapshotHeader, &[u8]), ClusterError> {
    let mut rest = bytes;
    let header = SnapshotHeader::decode_length_delimited(&mut rest).map_err(|error| {
        ClusterError::new(ErrorCode::Malformed, format!("invalid snapshot: {error}"))
    })?;
    match header.bytes == rest.len() as u64 {
        true => Ok((header, rest)),
        false => Err(ClusterError::new(
            ErrorCode::Malformed,
            "the snapshot is incomplete",
        )),
    }
}
