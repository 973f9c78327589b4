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
        check_length(bytes, expected_bytes)?;
        data.extend_from_slice(&chunk.data);
    }
    if expected_bytes != Some(data.len() as u64) {
        return Err(Status::invalid_argument("the snapshot is not complete"));
    }
    storage::parse_stored_json(&data)
        .map_err(|error| Status::invalid_argument(format!("the snapshot is corrupt: {error}")))
}

/// Checks the number of bytes received so far against the length in the header.
fn check_length(received_bytes: u64, expected_bytes: Option<u64>) -> Result<(), Status> {
    let message = match expected_bytes {
        None => "the snapshot does not begin with a header".to_string(),
        Some(expected) if expected > MAX_SNAPSHOT_BYTES => {
            format!(
                "the snapshot has {expected} bytes, more than the limit of {MAX_SNAPSHOT_BYTES}"
            )
        }
        Some(expected) if received_bytes > expected => {
            "the snapshot is longer than its header says".to_string()
        }
        Some(_) => return Ok(()),
    };
    Err(Status::invalid_argument(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_for_a_wrong_snapshot_length_explains_the_cause() {
        for (expected_bytes, cause) in [
            (None, "does not begin with a header"),
            (Some(MAX_SNAPSHOT_BYTES + 1), "more than the limit"),
            (Some(9), "longer than its header says"),
        ] {
            let status = check_length(10, expected_bytes).unwrap_err();
            assert!(status.message().contains(cause), "{status}");
        }
        assert!(check_length(10, Some(10)).is_ok());
        assert!(check_length(10, Some(MAX_SNAPSHOT_BYTES)).is_ok());
    }
}
