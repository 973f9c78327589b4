//! Helpers for the RPCs in `service`. They convert errors, run blocking work, and encode messages for the catalog.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use prost::Message;
use proto::v1::{Membership, RaftPosition};
use proto::{ClusterError, ClusterId, ErrorCode};
use storage::{LastApplied, StorageError};
use tonic::Status;

/// Converts a storage error to a status for the replicator.
pub fn storage_status(error: &StorageError) -> Status {
    ClusterError::new(ErrorCode::Storage, error.to_string()).into()
}

/// Runs disk work on a blocking thread, not on those that serve connections.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let interrupted = |_| Status::internal("the blocking task was interrupted");
    tokio::task::spawn_blocking(work)
        .await
        .map_err(interrupted)?
}

/// Encodes a message as text for the catalog.
pub fn encode_for_catalog(message: &impl Message) -> String {
    BASE64_STANDARD.encode(message.encode_to_vec())
}

/// Decodes a message from the catalog's text; returns an empty message if there is none.
pub fn decode_from_catalog<M: Message + Default>(text: Option<&str>) -> Result<M, Status> {
    let Some(text) = text else {
        return Ok(M::default());
    };
    let bytes = BASE64_STANDARD.decode(text).ok();
    let message = bytes.and_then(|bytes| M::decode(bytes.as_slice()).ok());
    message.ok_or_else(|| Status::data_loss("a cluster record in the catalog is corrupt"))
}

/// The position of the catalog in the Raft log; `None` before the first entry.
pub fn raft_position(applied: &LastApplied) -> Option<RaftPosition> {
    (applied.index > 0).then_some(RaftPosition {
        index: applied.index,
        term: applied.term,
        leader: applied.leader,
    })
}

/// The members, and the position of the entry that set them.
pub fn membership(
    applied: &LastApplied,
) -> Result<(Option<Membership>, Option<RaftPosition>), Status> {
    let Some(text) = applied.membership.as_deref() else {
        return Ok((None, None));
    };
    let header: proto::v1::SnapshotHeader = decode_from_catalog(Some(text))?;
    Ok((header.membership, header.membership_at))
}

/// The id of the cluster, as used in messages.
pub fn cluster_id(applied: &LastApplied) -> Bytes {
    let text = applied.cluster_id.as_deref();
    let id = text.and_then(|text| text.parse::<ClusterId>().ok());
    id.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(&id.0))
}
