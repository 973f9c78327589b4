//! Splits the whole schema into chunks and assembles it again.

use bytes::Bytes;
use proto::limits::CHUNK_BYTES_MAX;
use proto::v1::{SnapshotChunk, SnapshotHeader};
use storage::{Engine, SchemaSnapshot};
use tonic::{Status, Streaming};

use super::convert::{membership, raft_position};

/// The largest schema that is accepted, in bytes.
const SNAPSHOT_BYTES_MAX: u64 = 1 << 30;

/// The current schema in chunks.
///
/// # Errors
/// When the membership record is corrupt.
pub fn chunks(engine: &Engine) -> Result<Vec<SnapshotChunk>, Status> {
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
    let rest = data.chunks(CHUNK_BYTES_MAX).map(|data| SnapshotChunk {
        header: None,
        data: Bytes::copy_from_slice(data),
    });
    Ok(std::iter::once(first).chain(rest).collect())
}

/// Assembles a schema from its chunks.
///
/// # Errors
/// When chunks are missing or too large in total, or do not form a schema.
pub async fn collect(mut chunks: Streaming<SnapshotChunk>) -> Result<SchemaSnapshot, Status> {
    let mut wanted = None;
    let mut data = Vec::new();
    while let Some(chunk) = chunks.message().await? {
        if let Some(header) = chunk.header {
            wanted = Some(header.bytes);
        }
        let bytes = (data.len() + chunk.data.len()) as u64;
        if wanted.is_none_or(|wanted| bytes > wanted) || bytes > SNAPSHOT_BYTES_MAX {
            return Err(Status::invalid_argument(
                "the snapshot is longer than its header says",
            ));
        }
        data.extend_from_slice(&chunk.data);
    }
    if wanted != Some(data.len() as u64) {
        return Err(Status::invalid_argument("the snapshot is not complete"));
    }
    serde_json::from_slice(&data)
        .map_err(|error| Status::invalid_argument(format!("the snapshot is corrupt: {error}")))
}
