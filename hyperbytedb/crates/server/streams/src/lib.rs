//! Replication streams, which copy the points of a bucket to another server.
//!
//! A stream has no queue. It sends the stored values from its cursor on, and the storage engine keeps those until then.
//!
//! - `worker` runs a sender for each stream while this node is the leader.
//! - `sender` makes the passes of one stream, and moves its cursor.
//! - `outbox` cuts lines into requests, and finds the lines that a destination refuses.
//! - `destination` makes one request.
//! - `ring` keeps points from coming back.

mod destination;
mod outbox;
pub mod ring;
mod sender;
mod worker;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use replication::{Cluster, SchemaChanger};
use services::monitor::Statistics;
use storage::{Engine, Remote, ResourceId, Stream, StreamDefinition, StreamProgress};

use self::destination::Destination;

pub use destination::{SendError, parse_url};
pub use worker::StreamWorker;

const PAUSED: &str = "paused, because the node was restored: update the replication if its values should reach the destination";
const ALONE: &str =
    "paused, because this node belongs to a cluster but runs alone: set cluster.enabled = true";

/// How destinations are reached.
#[derive(Debug, Clone)]
pub struct StreamSettings {
    /// The time limit for a response.
    pub timeout: Duration,
    /// A file with CA certificates for `https`. Defaults to those of the system.
    pub ca_file: Option<PathBuf>,
}

/// The parts of a node that streams use. Cheap to clone.
#[derive(Clone)]
pub struct StreamService {
    pub engine: Arc<Engine>,
    /// In a cluster, only the leader sends.
    pub cluster: Option<Arc<Cluster>>,
    pub changes: SchemaChanger,
    pub statistics: Arc<Statistics>,
    pub settings: StreamSettings,
    pub running: Arc<RunningStreams>,
}

/// The progress of the streams that this node sends, by id and revision. The stored progress is up to ten seconds older.
#[derive(Default)]
pub struct RunningStreams(Mutex<HashMap<(ResourceId, u64), StreamProgress>>);

/// How a stream is doing now.
pub struct StreamStatus {
    pub progress: StreamProgress,
    /// An estimate, which is 0 only if nothing is left.
    pub unsent_bytes: u64,
    /// How long the unsent points have been waiting.
    pub lag: Duration,
}

impl StreamService {
    #[must_use]
    pub fn status(&self, stream: &Stream) -> StreamStatus {
        let running = self
            .running
            .0
            .lock()
            .get(&(stream.id, stream.revision))
            .cloned();
        let mut progress = running.unwrap_or_else(|| stream.progress.clone());
        if let Some(reason) = self.pause_reason(stream) {
            progress.error = Some(reason.to_string());
        }
        let unsent_bytes = self
            .engine
            .unsent_bytes(stream.definition.bucket, progress.cursor);
        let lag_ns = if unsent_bytes > 0 {
            self.engine
                .now_ns()
                .saturating_sub(progress.waiting_since_ns)
        } else {
            0
        };
        StreamStatus {
            progress,
            unsent_bytes,
            lag: Duration::from_nanos(lag_ns.try_into().unwrap_or(0)),
        }
    }

    /// Sends a write without points, as the stream would. Blocks the calling thread.
    ///
    /// # Errors
    /// When the destination cannot be reached or refuses it.
    pub fn validate(
        &self,
        remote: &Remote,
        definition: &StreamDefinition,
    ) -> Result<(), SendError> {
        let mut destination = Destination::new(self, remote, definition)?;
        tokio::runtime::Handle::current()
            .block_on(destination.send(&[]))?
            .into_success()
            .map(drop)
    }

    /// Says why a stream must not send: its values could be older than those at the destination.
    fn pause_reason(&self, stream: &Stream) -> Option<&'static str> {
        let runs_alone = self.cluster.is_none() && self.engine.last_applied().cluster_id.is_some();
        runs_alone
            .then_some(ALONE)
            .or(stream.is_paused.then_some(PAUSED))
    }

    fn is_leader(&self) -> bool {
        self.cluster.as_deref().is_none_or(Cluster::is_leader)
    }
}
