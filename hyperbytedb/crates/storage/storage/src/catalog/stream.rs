//! The records of replication streams and their remotes. The engine stores them and keeps the points that a stream has
//! yet to send; a higher layer sends them.
//!
//! A stream has no queue. Its *cursor* is a version below which every value has been delivered, so any node that has the
//! points and the record can continue it.
//!
//! Retention follows the record, not the clock: an expired point stays on disk until the cursor has passed it, or until
//! the stream has counted it and moved its `first_time_ns` past it.

use std::collections::BTreeMap;
use std::fmt;

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use super::database::Policy;
use super::permission::ResourceId;
use super::refused_spans::RefusedSpans;
use crate::clock::Version;

/// The maximum number of streams, and also that of remotes. Each stream has a thread.
pub const MAX_STREAMS: usize = 100;

/// A text that is stored in clear, but never printed.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[REDACTED]")
    }
}

/// Another server, and how to write to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remote {
    pub id: ResourceId,
    pub name: String,
    pub description: String,
    pub url: String,
    pub token: Secret,
    pub organization: Option<ResourceId>,
    pub allows_insecure_tls: bool,
}

/// The part of a stream that clients set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamDefinition {
    pub name: String,
    pub description: String,
    pub remote: ResourceId,
    /// The local bucket whose points are sent. Deleting that bucket also ends the stream.
    pub bucket: ResourceId,
    pub remote_bucket: RemoteBucket,
    /// Only shown to clients, since there is no queue.
    pub queue_bytes_max: u64,
    /// How long unsent points are kept after they have expired.
    pub age_ns_max: i64,
    /// If false, an update sends refused lines again.
    pub drops_refused: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemoteBucket {
    Name(String),
    Id(ResourceId),
}

/// Copies the points of a bucket to a remote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    pub id: ResourceId,
    pub definition: StreamDefinition,
    /// The number of updates, those of its remote included.
    pub revision: u64,
    /// Set by a restore, whose old values must not reach the real destination. An update clears it.
    pub is_paused: bool,
    pub progress: StreamProgress,
}

/// How far a stream has come. Times are in nanoseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamProgress {
    /// All values with lower versions have been delivered.
    pub cursor: Version,
    /// Since when the values from the cursor on have been waiting.
    pub waiting_since_ns: i64,
    /// Points before this time have expired, and are not sent.
    pub first_time_ns: i64,
    /// A pass that has not finished.
    pub pass: Option<StreamPass>,
    /// The destination's bucket and all that it feeds. None of them may write to this stream's bucket.
    #[serde(rename = "feeds")]
    pub downstream_buckets: Vec<String>,
    /// The status of the last response.
    pub status: Option<u16>,
    /// Why the last attempt failed.
    pub error: Option<String>,
    pub refusals: Option<Refusals>,
    /// The points that expired before they were sent.
    pub expired_points: u64,
    /// The policy for which `first_time_ns` holds. It is absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<SeenRetention>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeat: Option<StreamRepeat>,
}

/// The retention of a stream's bucket when the stream last looked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenRetention {
    duration_ns: i64,
    expired_before_ns: Option<i64>,
    /// When the stream noticed the last change.
    pub changed_ns: i64,
}

/// Values below the cursor that are sent again, because refused lines were among them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamRepeat {
    /// Lower versions are not sent.
    pub cursor: Version,
    pub spans: RefusedSpans,
    /// Within the first span; `None` at its beginning.
    pub position: Option<StreamPosition>,
}

/// The lines that the destination has refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals {
    pub lines: u64,
    /// The cursor at the first of them.
    pub cursor: Version,
    /// The reason for the last of them.
    pub reason: String,
    /// Where they lie. `None` if an earlier version has recorded some, which may lie anywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spans: Option<RefusedSpans>,
}

/// One walk through a bucket. Before `position`, it has delivered all values below `end`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamPass {
    pub end: Version,
    /// `None` at the beginning.
    pub position: Option<StreamPosition>,
}

/// The next point of a pass, which is ordered by measurement, window, series and time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamPosition {
    /// The stored name.
    pub(crate) measurement: String,
    pub(crate) window: TimeSpan,
    pub(crate) series: Vec<u8>,
    pub(crate) time: i64,
}

/// All remotes and streams.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Streams {
    pub remotes: BTreeMap<ResourceId, Remote>,
    /// May contain streams of dropped buckets, which the schema's methods leave out.
    pub(crate) streams: BTreeMap<ResourceId, Stream>,
}

/// A change of a remote or a stream. The caller supplies the ids.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StreamChange {
    /// Creates a remote, or replaces the one with its id.
    PutRemote(Remote),
    /// Rejected while a stream uses it.
    DropRemote(ResourceId),
    /// The stream begins with the values that are written after this change, unless it sends the history.
    Create {
        id: ResourceId,
        definition: StreamDefinition,
        sends_history: bool,
    },
    Update {
        id: ResourceId,
        definition: StreamDefinition,
        sends_history: bool,
    },
    Drop(ResourceId),
    /// Ignored if the stream has been updated since `revision`, or has come further.
    Progress {
        id: ResourceId,
        revision: u64,
        progress: Box<StreamProgress>,
    },
}

impl StreamProgress {
    pub(crate) fn new(cursor: Version) -> Self {
        Self {
            cursor,
            waiting_since_ns: cursor.time_ns(),
            first_time_ns: i64::MIN,
            pass: None,
            downstream_buckets: Vec::new(),
            status: None,
            error: None,
            refusals: None,
            expired_points: 0,
            retention: None,
            repeat: None,
        }
    }

    /// The time before which points are not sent. A policy that was lengthened has let earlier ones in again.
    #[must_use]
    pub fn first_time_under(&self, policy: &Policy) -> i64 {
        match self.retention {
            Some(seen) if seen.was_lengthened(policy) => i64::MIN,
            _ => self.first_time_ns,
        }
    }

    /// Ends a pass that has delivered all values below `end`.
    pub fn advance(&mut self, end: Version) {
        self.pass = None;
        if end > self.cursor {
            self.cursor = end;
            self.waiting_since_ns = end.time_ns();
            self.first_time_ns = i64::MIN;
        }
    }
}

impl SeenRetention {
    #[must_use]
    pub fn new(policy: &Policy, changed_ns: i64) -> Self {
        Self {
            duration_ns: policy.duration_ns,
            expired_before_ns: policy.expired_before_ns,
            changed_ns,
        }
    }

    /// Returns true if the policy keeps points for longer now, or has done so in between.
    fn was_lengthened(&self, policy: &Policy) -> bool {
        let is_longer = self.duration_ns != 0
            && (policy.duration_ns == 0 || policy.duration_ns > self.duration_ns);
        is_longer || self.expired_before_ns != policy.expired_before_ns
    }
}

impl Streams {
    /// The streams, including those of dropped buckets.
    pub fn iter(&self) -> impl Iterator<Item = &Stream> {
        self.streams.values()
    }

    pub(crate) fn pause(&mut self) {
        self.streams
            .values_mut()
            .for_each(|stream| stream.is_paused = true);
    }

    /// Blanks the part that changes constantly.
    pub fn forget_progress(&mut self) {
        self.streams
            .values_mut()
            .for_each(|stream| stream.progress = StreamProgress::new(Version::ZERO));
    }
}
