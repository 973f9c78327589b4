//! Checks the entries that a leader sends.

use openraft::LogIdOptionExt;
use openraft::raft::AppendEntriesRequest;
use proto::{ClusterError, ErrorCode};

use super::types::TypeConfig;

/// Refuses entries that would leave a hole in the log.
///
/// A leader does not expect a follower to forget entries. If one was reset, the Raft library may send it the oldest
/// entries that remain as if they began the log, and the follower would store them unchecked. Its log would then be
/// unreadable, and long enough to hide the reset.
///
/// # Errors
/// When the first entry does not follow the one that the request names as the previous.
pub fn check_consecutive(request: &AppendEntriesRequest<TypeConfig>) -> Result<(), ClusterError> {
    let expected = request.prev_log_id.next_index();
    match request.entries.first().map(|entry| entry.log_id.index) {
        Some(first) if first != expected => Err(ClusterError::new(
            ErrorCode::NotReady,
            format!(
                "the Raft entries begin at {first} instead of {expected}: this node may have been reset"
            ),
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload, LogId, Vote};

    use super::*;
    use crate::raft::types::Entry;

    fn is_accepted(previous: Option<u64>, first: Option<u64>) -> bool {
        let log_id = |index| LogId::new(CommittedLeaderId::new(1, 1), index);
        let entries = first.map(|index| Entry {
            log_id: log_id(index),
            payload: EntryPayload::Blank,
        });
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: previous.map(log_id),
            entries: entries.into_iter().collect(),
            leader_commit: None,
        };
        check_consecutive(&request).is_ok()
    }

    #[test]
    fn entries_are_refused_only_if_they_would_leave_a_hole() {
        assert!(is_accepted(None, Some(0)));
        assert!(is_accepted(Some(4), Some(5)));
        assert!(is_accepted(Some(4), None));
        assert!(!is_accepted(None, Some(16)));
        assert!(!is_accepted(Some(4), Some(16)));
    }
}
