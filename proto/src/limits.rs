//! Limits on the size of messages and on the length of the lists in them. The decoder enforces the size in bytes. For
//! the other limits, the receiver must call the message's `check` method.

use crate::error::{ClusterError, ErrorCode};
use crate::v1;
use prost::Message;

/// The maximum size of a gRPC message. tonic's default of 4 MiB is too small for the WAL entry of a 25 MiB write.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// The maximum size of the data in one chunk of a stream.
pub const MAX_CHUNK_BYTES: usize = 1 << 20;
/// The maximum size of an entry in Raft's log.
pub const MAX_CHANGE_BYTES: usize = 32 << 20;
/// The maximum number of unprocessed bytes in a `Follow` stream.
pub const FOLLOW_WINDOW_BYTES: u64 = 8 << 20;
/// Milliseconds that an entry waits for a peer before it goes to the hint log, and heartbeats report it as a backlog.
pub const HINT_DELAY_MS: u64 = 2000;
/// The maximum number of entries in an `Apply` request.
pub const MAX_APPLY_ENTRIES: usize = 1024;
/// The maximum number of watermarks in one message. The same limit applies to gaps.
pub const MAX_WATERMARKS: usize = 4096;
/// The maximum number of last-run records of continuous queries in one message.
pub const MAX_LAST_RUNS: usize = 10_000;
/// The maximum length of the error message of a continuous query run.
pub const MAX_RUN_ERROR_BYTES: usize = 1024;
/// The maximum number of measurements in one request for digests.
pub const MAX_SCOPES: usize = 4096;
/// The maximum number of hours that a digest may leave out.
pub const MAX_EXCLUDED_HOURS: usize = 128;
/// The maximum number of series in one anti-entropy message.
pub const MAX_SERIES: usize = 65_536;
/// The maximum number of members and peers in one message.
pub const MAX_MEMBERS: usize = crate::config::MAX_MEMBERS;
/// The maximum number of destinations of a subscription.
pub const MAX_DESTINATIONS: usize = 256;

/// The maximum number of fields that one statement drops.
pub const MAX_FIELDS: usize = 1024;

/// A message with size limits that the receiver must check.
pub trait CheckLimits {
    /// # Errors
    /// [`ErrorCode::Malformed`], with the name of the part that is too long.
    fn check(&self) -> Result<(), ClusterError>;
}

fn check_limit(label: &str, count: usize, max: usize) -> Result<(), ClusterError> {
    if count <= max {
        Ok(())
    } else {
        Err(malformed(format!(
            "{label}: {count} exceeds the limit of {max}"
        )))
    }
}

fn malformed(message: String) -> ClusterError {
    ClusterError::new(ErrorCode::Malformed, message)
}

fn check_optional_id(label: &str, bytes: &[u8]) -> Result<(), ClusterError> {
    match bytes.len() {
        0 | 16 => Ok(()),
        other => Err(malformed(format!(
            "{label}: expected 16 bytes, got {other}"
        ))),
    }
}

impl CheckLimits for v1::StateResponse {
    fn check(&self) -> Result<(), ClusterError> {
        if self.shared_through.is_none() {
            return Err(malformed(
                "the database's state lacks shared_through".into(),
            ));
        }
        check_optional_id("cluster_id", &self.cluster_id)?;
        check_limit("watermarks", self.watermarks.len(), MAX_WATERMARKS)?;
        check_limit("gaps", self.gaps.len(), MAX_WATERMARKS)?;
        check_limit("last runs", self.last_runs.len(), MAX_LAST_RUNS)
    }
}

impl CheckLimits for v1::ProgressUpdate {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("peers", self.peers.len(), MAX_MEMBERS)?;
        check_limit("last runs", self.last_runs.len(), MAX_LAST_RUNS)
    }
}

impl CheckLimits for v1::ApplyRequest {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("entries", self.entries.len(), MAX_APPLY_ENTRIES)?;
        for entry in &self.entries {
            if entry.at.is_none() || entry.payload.is_none() {
                return Err(malformed("Raft entry has no position or payload".into()));
            }
            check_optional_id("request_id", &entry.request_id)?;
        }
        // Changes were checked before they were committed. Rejecting one now would block all later ones forever.
        Ok(())
    }
}

impl CheckLimits for v1::Change {
    fn check(&self) -> Result<(), ClusterError> {
        use v1::change::Kind;
        match &self.kind {
            Some(Kind::CreateSubscription(subscription)) => check_limit(
                "destinations",
                subscription.destinations.len(),
                MAX_DESTINATIONS,
            ),
            Some(Kind::DropFields(drop)) => check_limit("fields", drop.fields.len(), MAX_FIELDS),
            Some(Kind::SetMembers(set)) => {
                check_limit("members to add", set.add.len(), MAX_MEMBERS)?;
                check_limit("members to remove", set.remove.len(), MAX_MEMBERS)
            }
            Some(Kind::SetClusterId(set)) if set.cluster_id.len() != 16 => {
                Err(malformed("cluster_id: expected 16 bytes".into()))
            }
            Some(_) => Ok(()),
            None => Err(ClusterError::new(
                ErrorCode::UnknownChange,
                "unknown kind of schema change: upgrade this node",
            )),
        }
    }
}

impl CheckLimits for v1::ProposeRequest {
    fn check(&self) -> Result<(), ClusterError> {
        if self.request_id.len() != 16 {
            return Err(malformed("request_id: expected 16 bytes".into()));
        }
        match &self.change {
            Some(change) if change.encoded_len() > MAX_CHANGE_BYTES => Err(malformed(format!(
                "the change has {} bytes, but nodes accept at most {MAX_CHANGE_BYTES}: split it into smaller changes",
                change.encoded_len()
            ))),
            Some(change) => change.check(),
            None => Err(malformed("proposal contains no change".into())),
        }
    }
}

impl CheckLimits for v1::Introduction {
    fn check(&self) -> Result<(), ClusterError> {
        let sender = self
            .sender
            .as_ref()
            .ok_or_else(|| malformed("heartbeat has no sender".into()))?;
        sender.check()?;
        check_limit("peers", self.peers.len(), MAX_MEMBERS)?;
        check_limit("peers heard", self.hears.len(), MAX_MEMBERS)?;
        check_limit("peers behind", self.behind.len(), MAX_MEMBERS)?;
        check_limit("undeliverable", self.undeliverable.len(), MAX_MEMBERS)?;
        check_limit("refusing peers", self.refused_by.len(), MAX_MEMBERS)?;
        check_limit("backlogs", self.backlog_ms.len(), MAX_MEMBERS)?;
        check_limit("seen indexes", self.seen_indexes.len(), MAX_MEMBERS)?;
        check_limit(
            "intact watermarks",
            self.intact_watermarks.len(),
            MAX_WATERMARKS,
        )?;
        check_limit("watermarks", self.watermarks.len(), MAX_WATERMARKS)?;
        check_limit("last runs", self.last_runs.len(), MAX_LAST_RUNS)
    }
}

impl CheckLimits for v1::Sender {
    fn check(&self) -> Result<(), ClusterError> {
        check_optional_id("cluster_id", &self.cluster_id)?;
        if (1..=crate::ids::MAX_NODE_ID).contains(&self.node_id) {
            Ok(())
        } else {
            Err(malformed(format!(
                "node_id: {} is out of range",
                self.node_id
            )))
        }
    }
}

impl CheckLimits for v1::DigestsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("scopes", self.scopes.len(), MAX_SCOPES)?;
        let mut scopes = self.scopes.iter();
        scopes.try_for_each(|scope| {
            check_limit("hours", scope.without_hours.len(), MAX_EXCLUDED_HOURS)
        })
    }
}

impl CheckLimits for v1::RowsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("series", self.series.len(), MAX_SERIES)
    }
}

impl CheckLimits for v1::CloseGapsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("watermarks", self.through.len(), MAX_WATERMARKS)
    }
}

impl CheckLimits for v1::OpenGapsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("watermarks", self.through.len(), MAX_WATERMARKS)
    }
}

impl CheckLimits for v1::SnapshotChunk {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("chunk size", self.data.len(), MAX_CHUNK_BYTES)
    }
}

impl CheckLimits for v1::RaftSnapshotChunk {
    fn check(&self) -> Result<(), ClusterError> {
        check_limit("chunk size", self.data.len(), MAX_CHUNK_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use prost::Message;

    proptest! {
        /// Any bytes either decode to a message that can be checked, or return an error.
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
            fn decode_and_check<M: Message + Default + CheckLimits>(bytes: &[u8]) {
                if let Ok(message) = M::decode(bytes) {
                    let _result = message.check();
                }
            }
            decode_and_check::<v1::StateResponse>(&bytes);
            decode_and_check::<v1::ProgressUpdate>(&bytes);
            decode_and_check::<v1::ApplyRequest>(&bytes);
            decode_and_check::<v1::Change>(&bytes);
            decode_and_check::<v1::ProposeRequest>(&bytes);
            decode_and_check::<v1::Introduction>(&bytes);
            decode_and_check::<v1::DigestsRequest>(&bytes);
            decode_and_check::<v1::RowsRequest>(&bytes);
            decode_and_check::<v1::CloseGapsRequest>(&bytes);
            decode_and_check::<v1::SnapshotChunk>(&bytes);
            decode_and_check::<v1::RaftSnapshotChunk>(&bytes);
        }
    }

    #[test]
    fn exceeded_limit_is_reported_and_unknown_change_is_valid_only_if_committed() {
        let update = v1::ProgressUpdate {
            peers: vec![v1::PeerProgress::default(); MAX_MEMBERS + 1],
            ..Default::default()
        };
        let error = update.check().unwrap_err();
        assert_eq!(error.code, ErrorCode::Malformed);
        assert!(error.message.contains("peers: 65"), "{error}");
        let unknown = v1::Change::default();
        assert_eq!(
            unknown.check().unwrap_err().code,
            ErrorCode::UnknownChange,
            "nobody may propose it"
        );
        let committed = v1::LogEntry {
            at: Some(v1::RaftPosition::default()),
            payload: Some(v1::log_entry::Payload::Change(unknown)),
            ..Default::default()
        };
        let request = v1::ApplyRequest {
            entries: vec![committed],
        };
        assert_eq!(request.check(), Ok(()));
    }
}
