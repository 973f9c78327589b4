//! Limits for the size of messages and of the lists in them. Decoding enforces the sizes in bytes; receivers of a
//! message must call its `check` for the rest.

use crate::error::{ClusterError, ErrorCode};
use crate::v1;
use prost::Message;

/// The maximum size of a gRPC message: an entry from a body of 25 MiB exceeds tonic's default of 4 MiB.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The maximum size of the data in one chunk of a stream.
pub const CHUNK_BYTES_MAX: usize = 1 << 20;
/// The maximum size of an entry in Raft's log.
pub const CHANGE_BYTES_MAX: usize = 32 << 20;
/// The maximum number of unprocessed bytes of a Follow.
pub const FOLLOW_WINDOW_BYTES: u64 = 8 << 20;
/// The maximum number of entries in an Apply.
pub const APPLY_ENTRIES_MAX: usize = 1024;
/// The maximum number of watermarks, and of gaps, in one message.
pub const WATERMARKS_MAX: usize = 4096;
/// The maximum number of continuous queries' last runs in one message.
pub const LAST_RUNS_MAX: usize = 10_000;
/// The maximum length of the error of a continuous query's run.
pub const RUN_ERROR_BYTES_MAX: usize = 1024;
/// The maximum number of measurements in one request for digests.
pub const SCOPES_MAX: usize = 4096;
/// The maximum number of hours that a digest may leave out.
pub const HOURS_MAX: usize = 128;
/// The maximum number of series in one message of anti-entropy.
pub const SERIES_MAX: usize = 65_536;
/// The maximum number of members and peers in one message.
pub const MEMBERS_MAX: usize = crate::config::MEMBERS_MAX;
/// The maximum number of destinations of a subscription.
pub const DESTINATIONS_MAX: usize = 256;

/// The maximum number of fields that one statement drops.
pub const FIELDS_MAX: usize = 1024;

/// Messages with limits.
pub trait Check {
    /// # Errors
    /// [`ErrorCode::Malformed`], with the name of the part that is too long.
    fn check(&self) -> Result<(), ClusterError>;
}

fn at_most(what: &str, count: usize, max: usize) -> Result<(), ClusterError> {
    match count <= max {
        true => Ok(()),
        false => Err(malformed(format!(
            "{what}: {count} exceeds the limit of {max}"
        ))),
    }
}

fn malformed(message: String) -> ClusterError {
    ClusterError::new(ErrorCode::Malformed, message)
}

fn id_or_nothing(what: &str, bytes: &[u8]) -> Result<(), ClusterError> {
    match bytes.len() {
        0 | 16 => Ok(()),
        other => Err(malformed(format!("{what}: expected 16 bytes, got {other}"))),
    }
}

impl Check for v1::StateResponse {
    fn check(&self) -> Result<(), ClusterError> {
        id_or_nothing("cluster_id", &self.cluster_id)?;
        at_most("watermarks", self.watermarks.len(), WATERMARKS_MAX)?;
        at_most("gaps", self.gaps.len(), WATERMARKS_MAX)?;
        at_most("last runs", self.last_runs.len(), LAST_RUNS_MAX)
    }
}

impl Check for v1::ProgressUpdate {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("peers", self.peers.len(), MEMBERS_MAX)?;
        at_most("last runs", self.last_runs.len(), LAST_RUNS_MAX)
    }
}

impl Check for v1::ApplyRequest {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("entries", self.entries.len(), APPLY_ENTRIES_MAX)?;
        for entry in &self.entries {
            if entry.at.is_none() || entry.payload.is_none() {
                return Err(malformed("an entry without position or payload".into()));
            }
            id_or_nothing("request_id", &entry.request_id)?;
        }
        // Changes were checked before they were committed. Rejecting one now would block all later ones for ever.
        Ok(())
    }
}

impl Check for v1::Change {
    fn check(&self) -> Result<(), ClusterError> {
        use v1::change::Kind;
        match &self.kind {
            Some(Kind::CreateSubscription(created)) => {
                at_most("destinations", created.destinations.len(), DESTINATIONS_MAX)
            }
            Some(Kind::DropFields(drop)) => at_most("fields", drop.fields.len(), FIELDS_MAX),
            Some(Kind::SetMembers(set)) => {
                at_most("members to add", set.add.len(), MEMBERS_MAX)?;
                at_most("members to remove", set.remove.len(), MEMBERS_MAX)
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

impl Check for v1::ProposeRequest {
    fn check(&self) -> Result<(), ClusterError> {
        if self.request_id.len() != 16 {
            return Err(malformed("request_id: expected 16 bytes".into()));
        }
        match &self.change {
            Some(change) if change.encoded_len() > CHANGE_BYTES_MAX => Err(malformed(format!(
                "the change has {} bytes, but nodes accept at most {CHANGE_BYTES_MAX}: split it into smaller changes",
                change.encoded_len()
            ))),
            Some(change) => change.check(),
            None => Err(malformed("a proposal without a change".into())),
        }
    }
}

impl Check for v1::Introduction {
    fn check(&self) -> Result<(), ClusterError> {
        let sender = self
            .sender
            .as_ref()
            .ok_or_else(|| malformed("heartbeat has no sender".into()))?;
        sender.check()?;
        at_most("peers", self.peers.len(), MEMBERS_MAX)?;
        at_most("peers behind", self.behind.len(), MEMBERS_MAX)?;
        at_most("watermarks", self.watermarks.len(), WATERMARKS_MAX)?;
        at_most("last runs", self.last_runs.len(), LAST_RUNS_MAX)
    }
}

impl Check for v1::Sender {
    fn check(&self) -> Result<(), ClusterError> {
        id_or_nothing("cluster_id", &self.cluster_id)?;
        match (1..=crate::ids::NODE_ID_MAX).contains(&self.node_id) {
            true => Ok(()),
            false => Err(malformed(format!(
                "node_id: {} is out of range",
                self.node_id
            ))),
        }
    }
}

impl Check for v1::DigestsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("scopes", self.scopes.len(), SCOPES_MAX)?;
        let mut scopes = self.scopes.iter();
        scopes.try_for_each(|scope| at_most("hours", scope.without_hours.len(), HOURS_MAX))
    }
}

impl Check for v1::RowsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("series", self.series.len(), SERIES_MAX)
    }
}

impl Check for v1::CloseGapsRequest {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("watermarks", self.through.len(), WATERMARKS_MAX)
    }
}

impl Check for v1::SnapshotChunk {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("chunk size", self.data.len(), CHUNK_BYTES_MAX)
    }
}

impl Check for v1::RaftSnapshotChunk {
    fn check(&self) -> Result<(), ClusterError> {
        at_most("chunk size", self.data.len(), CHUNK_BYTES_MAX)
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
        fn no_bytes_make_messages_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
            fn take<M: Message + Default + Check>(bytes: &[u8]) {
                if let Ok(message) = M::decode(bytes) {
                    let _told = message.check();
                }
            }
            take::<v1::StateResponse>(&bytes);
            take::<v1::ProgressUpdate>(&bytes);
            take::<v1::ApplyRequest>(&bytes);
            take::<v1::Change>(&bytes);
            take::<v1::ProposeRequest>(&bytes);
            take::<v1::Introduction>(&bytes);
            take::<v1::DigestsRequest>(&bytes);
            take::<v1::RowsRequest>(&bytes);
            take::<v1::CloseGapsRequest>(&bytes);
            take::<v1::SnapshotChunk>(&bytes);
            take::<v1::RaftSnapshotChunk>(&bytes);
        }
    }

    #[test]
    fn what_is_too_long_is_named() {
        let many = v1::ProgressUpdate {
            peers: vec![v1::PeerProgress::default(); MEMBERS_MAX + 1],
            ..Default::default()
        };
        let told = many.check().unwrap_err();
        assert_eq!(told.code, ErrorCode::Malformed);
        assert!(told.message.contains("peers: 65"), "{told}");
        let unknown = v1::Change::default();
        assert_eq!(
            unknown.check().unwrap_err().code,
            ErrorCode::UnknownChange,
            "nobody may propose it"
        );
        let decided = v1::LogEntry {
            at: Some(v1::RaftPosition::default()),
            payload: Some(v1::log_entry::Payload::Change(unknown)),
            ..Default::default()
        };
        let request = v1::ApplyRequest {
            entries: vec![decided],
        };
        assert_eq!(request.check(), Ok(()));
    }
}
