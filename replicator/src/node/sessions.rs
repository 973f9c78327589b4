//! The results of anti-entropy sessions, for status pages and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use daemon::throttle::FailureThrottle;
use parking_lot::Mutex;
use proto::v1::LastSession;
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

/// A single failure is common while a node joins or restarts.
const MIN_REPORTED_FAILURES: u64 = 2;

/// The result of a session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SessionReport {
    pub tables: u64,
    /// Hours that were skipped because they were being written to.
    pub busy_hours: u64,
    /// Time ranges that differed.
    pub differing_ranges: u64,
    pub rows: u64,
    pub bytes: u64,
    /// The peer's reports of what it lacks, if it may have lost some of the writes in a gap.
    pub damage: Vec<Bytes>,
}

/// The sessions of this node.
#[derive(Debug, Default)]
pub struct SessionStats {
    /// The progress of the running session, in percent.
    percent: AtomicU32,
    last_sessions: Mutex<BTreeMap<String, LastSession>>,
    /// The number of sessions with each peer that have failed since the last completed one.
    failure_counts: Mutex<BTreeMap<String, u64>>,
    /// The peers that could not read their own data, and have completed no session since.
    unreadable_peers: Mutex<BTreeSet<String>>,
    warnings: Mutex<BTreeMap<String, FailureThrottle>>,
    pub completed: AtomicU64,
    pub failed: AtomicU64,
    pub differing_ranges: AtomicU64,
    pub rows: AtomicU64,
    pub bytes: AtomicU64,
}

impl SessionStats {
    /// Publishes the progress of the running session.
    pub fn set_percent(&self, percent: u32) {
        self.percent.store(percent, Ordering::Relaxed);
    }

    #[must_use]
    pub fn percent(&self) -> u32 {
        self.percent.load(Ordering::Relaxed)
    }

    /// The last session with a peer.
    #[must_use]
    pub fn last_session(&self, peer: &str) -> Option<LastSession> {
        self.last_sessions.lock().get(peer).cloned()
    }

    /// A warning with the last error, if the sessions with a peer keep failing.
    #[must_use]
    pub fn failure_warning(&self, peer: &str) -> Option<String> {
        let error = self.last_session(peer)?.error;
        let count = *self.failure_counts.lock().get(peer)?;

        (count >= MIN_REPORTED_FAILURES).then(|| {
            format!("the last {count} attempts to fetch points from {peer} have failed: {error}")
        })
    }

    /// Converts the error with which a peer has answered a request for its data.
    pub fn peer_error(&self, peer: &str, status: tonic::Status) -> ClusterError {
        let error = ClusterError::from(status);
        if error.code == ErrorCode::Storage {
            self.unreadable_peers.lock().insert(peer.to_string());
        }
        error
    }

    #[must_use]
    pub fn is_unreadable(&self, peer: &str) -> bool {
        self.unreadable_peers.lock().contains(peer)
    }

    /// Counts a session, and logs its failure.
    pub fn record(
        &self,
        peer: &str,
        started_at: Instant,
        at_ms: u64,
        outcome: &Result<SessionReport, ClusterError>,
    ) {
        let mut session = LastSession {
            at_ms,
            took_ms: u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
            ..LastSession::default()
        };
        let mut warnings = self.warnings.lock();
        let warnings = warnings.entry(peer.to_string()).or_default();
        match outcome {
            Ok(report) => {
                warnings.end();
                self.failure_counts.lock().remove(peer);
                self.unreadable_peers.lock().remove(peer);
                self.completed.fetch_add(1, Ordering::Relaxed);
                self.differing_ranges
                    .fetch_add(report.differing_ranges, Ordering::Relaxed);
                self.rows.fetch_add(report.rows, Ordering::Relaxed);
                self.bytes.fetch_add(report.bytes, Ordering::Relaxed);
                session.rows = report.rows;
                session.was_equal = report.differing_ranges == 0;
            }
            Err(error) => {
                if warnings.is_due(&error.message) {
                    tracing::warn!(peer, %error, "cannot compare data with a peer; will retry");
                }
                *self
                    .failure_counts
                    .lock()
                    .entry(peer.to_string())
                    .or_default() += 1;
                self.failed.fetch_add(1, Ordering::Relaxed);
                session.error.clone_from(&error.message);
            }
        }
        self.last_sessions.lock().insert(peer.to_string(), session);
    }
}
