//! Splits the whole schema into chunks and assembles it again.

use bytes::Bytes;
use proto::limits::MAX_CHUNK_BYTES;
use proto::v1::{SnapshotChunk, SnapshotHeader};
use storage::{Engine, SchemaSnapshot};
use tonic::{Status, Streaming};

use super::convert::{membership, raft_position};

/// The largest schema that is accepted, in bytes.
const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;

/// The current schema in chunks.
///
/// # Errors
/// When the membership record is corrupt.
pub fn to_chunks(engine: &Engine) -> Result<Vec<SnapshotChunk>, Status> {
    let snapshot = engine.schema_snapshot();
    let (membership, membership_at) = membership(&snapshot.applied)?;
    let data = serde_json::to_vec(&snapshot)
        .map_err(|error| Status::internal(format!("cannot serialize the schema: {error}")))?;
    let header = SnapshotHeader {
        applied: raft_position(&snapshot.applied),
        membership,
        membership_at,
        bytes: data.len() as u64,
    };
    let first = SnapshotChunk {
        header: Some(header),
        data: Bytes::new(),
    };
    let rest = data.chunks(MAX_CHUNK_BYTES).map(|data| SnapshotChunk {
        header: None,
        data: Bytes::copy_from_slice(data),
    });
    Ok(std::iter::once(first).chain(rest).collect())
}

/// Assembles a schema from its chunks.
///
/// # Errors
/// When chunks are missing or too large in total, or do not form a schema.
pub async fn from_chunks(mut chunks: Streaming<SnapshotChunk>) -> Result<SchemaSnapshot, Status> {
    let mut expected_bytes = None;
    let mut data = Vec::new();
    while let Some(chunk) = chunks.message().await? {
        if let Some(header) = chunk.header {
            expected_bytes = Some(header.bytes);
        }
        let bytes = (data.len() + chunk.data.len()) as u64;
        if expected_bytes.is_none_or(|expected_bytes| bytes > expected_bytes)
            || bytes > MAX_SNAPSHOT_BYTES
        {
            return Err(Status::invalid_argument(
                "the snapshot is larger than the size in its header",
            ));
        }
        data.extend_from_slice(&chunk.data);
    }
    if expected_bytes != Some(data.len() as u64) {
        return Err(Status::invalid_argument("the snapshot is not complete"));
    }
    serde_json::from_slice(&data)
        .map_err(|error| Status::invalid_argument(format!("the snapshot is corrupt: {error}")))
}
