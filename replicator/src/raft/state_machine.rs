//! The database as the Raft state machine. Calls are retried while the database is unresponsive, because an error
//! would stop Raft permanently.

// The Raft library's traits require its large error types to be returned unboxed.
#![allow(clippy::result_large_err)]

use std::io::Cursor;
use std::time::Duration;

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{
    EntryPayload, LogId, OptionalSend, RaftLogId, RaftSnapshotBuilder, SnapshotMeta, StorageError,
    StorageIOError, StoredMembership,
};
use plumbing::backoff::Backoff;
use prost::Message;
use proto::limits::MAX_APPLY_ENTRIES;
use proto::v1::log_entry::Payload;
use proto::v1::{ApplyRequest, Blank, Change, LogEntry, Membership, SnapshotHeader};
use proto::{ClusterError, ErrorCode};
use tokio::sync::watch;

use super::types::{
    Entry, ProposalOutcome, RaftMembership, RaftNode, TypeConfig, decode, encode_membership,
    to_log_id, to_position,
};
use crate::database::LocalDatabase;

const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// Largest request to apply entries, in bytes.
const MAX_APPLY_BYTES: usize = 16 << 20;

/// Adapts the database to Raft's state machine interface.
#[derive(Clone)]
pub struct StateMachine {
    database: LocalDatabase,
    /// The index of the last applied entry, counting from 1.
    applied: watch::Sender<u64>,
}

type Result<T> = std::result::Result<T, StorageError<u64>>;

impl StateMachine {
    #[must_use]
    pub fn new(database: LocalDatabase, applied: watch::Sender<u64>) -> Self {
        Self { database, applied }
    }

    /// Fails if the database shares no protocol number with this replicator, because it could skip what it does not
    /// know. The database may have been replaced since the last call.
    async fn check_protocol(&self) -> std::result::Result<(), ClusterError> {
        self.database.state().await.map(drop)
    }
}

/// Retries a call until it succeeds.
async fn retry_forever<T, F>(operation: &str, mut call: impl FnMut() -> F) -> T
where
    F: Future<Output = std::result::Result<T, ClusterError>>,
{
    let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
    let mut has_warned = false;
    loop {
        match call().await {
            Ok(value) => return value,
            Err(error) => {
                // Logged only once, because the database monitor reports an unresponsive database.
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "schema changes are waiting for the database: {operation}");
                }
            }
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

fn corruption_error(error: &ClusterError) -> StorageError<u64> {
    StorageIOError::read_state_machine(openraft::AnyError::new(error)).into()
}

/// The membership that the database has stored.
fn decode_membership(
    membership: Option<&Membership>,
) -> std::result::Result<RaftMembership, ClusterError> {
    match membership {
        Some(membership) if !membership.raft.is_empty() => decode(&membership.raft),
        _ => Ok(StoredMembership::default()),
    }
}

fn to_log_entry(entry: Entry) -> std::result::Result<LogEntry, ClusterError> {
    let log_id = *entry.get_log_id();
    let mut log_entry = LogEntry {
        at: Some(to_position(&log_id)),
        ..LogEntry::default()
    };
    log_entry.payload = Some(match entry.payload {
        EntryPayload::Blank => Payload::Blank(Blank {}),
        EntryPayload::Membership(membership) => {
            let stored = StoredMembership::new(Some(log_id), membership);
            Payload::Membership(encode_membership(&stored)?)
        }
        EntryPayload::Normal(proposal) => {
            log_entry.version = proposal.version;
            log_entry.request_id = proposal.request_id.into();
            let change = Change::decode(proposal.change.as_slice())
                .map_err(|error| ClusterError::new(ErrorCode::Malformed, error.to_string()))?;
            Payload::Change(change)
        }
    });
    Ok(log_entry)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId<u64>>, RaftMembership)> {
        let state = retry_forever("reading its state", || self.database.state()).await;
        let membership = decode_membership(state.membership.as_ref())
            .map_err(|error| corruption_error(&error))?;
        let applied = state.applied.as_ref();
        self.applied
            .send_replace(applied.map_or(0, |applied| applied.index));
        Ok((applied.and_then(to_log_id), membership))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<ProposalOutcome>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let log_entries = entries.into_iter().map(to_log_entry);
        let log_entries = log_entries
            .collect::<std::result::Result<Vec<_>, _>>()
            .map_err(|error| corruption_error(&error))?;

        let mut outcomes = Vec::with_capacity(log_entries.len());
        let mut rest = log_entries.as_slice();
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |entry: &&LogEntry| {
                bytes += entry.encoded_len();
                bytes <= MAX_APPLY_BYTES
            };
            let count = rest
                .iter()
                .take(MAX_APPLY_ENTRIES)
                .take_while(fits)
                .count()
                .max(1);
            let (batch, remaining) = rest.split_at(count);

            let request = ApplyRequest {
                entries: batch.to_vec(),
            };
            let results = retry_forever("applying a change", || async {
                self.check_protocol().await?;
                let results = self.database.apply(request.clone()).await?;
                if results.len() == count {
                    Ok(results)
                } else {
                    Err(ClusterError::new(
                        ErrorCode::Malformed,
                        "the database returned the wrong number of results",
                    ))
                }
            })
            .await;

            outcomes.extend(results.into_iter().map(ProposalOutcome::from));
            if let Some(position) = batch.last().and_then(|entry| entry.at.as_ref()) {
                self.applied.send_replace(position.index);
            }
            rest = remaining;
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
        let (header, data) = split_snapshot(&bytes).map_err(|error| corruption_error(&error))?;
        retry_forever("installing a snapshot", || async {
            self.check_protocol().await?;
            self.database.install_snapshot(header.clone(), data).await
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
        let (header, data) = retry_forever("reading a snapshot", || self.database.snapshot()).await;
        let last_log_id = header.applied.as_ref().and_then(to_log_id);
        let last_membership = decode_membership(header.membership.as_ref())
            .map_err(|error| corruption_error(&error))?;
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
fn split_snapshot(bytes: &[u8]) -> std::result::Result<(SnapshotHeader, &[u8]), ClusterError> {
    let mut rest = bytes;
    let header = SnapshotHeader::decode_length_delimited(&mut rest).map_err(|error| {
        ClusterError::new(ErrorCode::Malformed, format!("invalid snapshot: {error}"))
    })?;
    if header.bytes == rest.len() as u64 {
        Ok((header, rest))
    } else {
        Err(ClusterError::new(
            ErrorCode::Malformed,
            "the snapshot is incomplete",
        ))
    }
}
