//! Replication streams, which copy the points of a bucket to another server.
//!
//! A stream has no queue. It sends the stored values from its cursor on, and the storage engine keeps those until then.
//!
//! - `worker` runs a sender for each stream while this node is the leader.
//! - `sender` makes the passes of one stream.
//! - `cursor` decides how far a pass moves the cursor, and `expiry` which points are given up.
//! - `outbox` cuts lines into requests, and finds the lines that a destination refuses.
//! - `destination` makes one request, and `link` waits for it on the sender's thread.
//! - `ring` keeps points from coming back.

mod cursor;
mod destination;
mod expiry;
mod link;
mod outbox;
pub mod ring;
mod sender;
mod worker;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use replication::{Cluster, SchemaChanger};
use services::monitor::Statistics;
use storage::{
    Engine, Remote, ResourceId, Stream, StreamDefinition, StreamProgress, StreamRepeat, Unsent,
};

use self::destination::{Destination, check_probe};

pub use destination::{SendError, parse_url};
pub use worker::StreamWorker;

const PAUSED: &str = "paused, because the node was restored: update the replication if its values should reach the destination";
const ALONE: &str =
    "paused, because this node belongs to a cluster but runs alone: set cluster.enabled = true";
const NO_LEADER: &str = "not sending, because this node knows of no leader of its cluster: run `hyperbytedb cluster status`";

/// A batch exists in about five forms while it is merged and converted, and its lines in three while they are sent.
const BUFFERS_PER_STREAM: usize = 8;
const MIN_BUFFER_BYTES: usize = 32 << 10;

/// How destinations are reached, and with how much memory.
#[derive(Debug, Clone)]
pub struct StreamSettings {
    /// The time limit for a response.
    pub timeout: Duration,
    /// A file with CA certificates for `https`. Defaults to those of the system.
    pub ca_file: Option<PathBuf>,
    /// For all streams together.
    pub memory_bytes_max: usize,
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

/// What the worker and its senders know.
#[derive(Default)]
pub struct RunningStreams {
    /// Of the streams that this node sends, by id and revision. The stored progress is up to ten seconds older.
    progress: Mutex<HashMap<(ResourceId, u64), StreamProgress>>,
    has_no_leader: AtomicBool,
}

/// How a stream is doing now.
pub struct StreamStatus {
    pub progress: StreamProgress,
    /// An estimate, which is 0 only if nothing is left.
    pub unsent_bytes: u64,
    /// How long the unsent points have been waiting.
    pub lag: Duration,
}

/// The values that are sent again, span by span.
fn repeated_values(bucket: ResourceId, repeat: &StreamRepeat) -> impl Iterator<Item = Unsent<'_>> {
    repeat.spans.as_slice().iter().map(move |span| Unsent {
        bucket,
        cursor: repeat.cursor,
        times: span.times,
        measurement: span.measurement.as_deref(),
    })
}

impl StreamService {
    #[must_use]
    pub fn status(&self, stream: &Stream) -> StreamStatus {
        let mut progress = self.progress(stream);
        if let Some(reason) = self.reason_not_to_send(stream) {
            progress.error = Some(reason.to_string());
        }

        let bucket = stream.definition.bucket;
        let repeated = progress
            .repeat
            .iter()
            .flat_map(|repeat| repeated_values(bucket, repeat));
        let unsent_bytes = repeated
            .chain([Unsent::new(bucket, progress.cursor)])
            .map(|unsent| self.engine.unsent_bytes(unsent))
            .sum();

        let lag = match unsent_bytes {
            0 => Duration::ZERO,
            _ => self.waiting_time(&progress),
        };
        StreamStatus {
            progress,
            unsent_bytes,
            lag,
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
        check_probe(tokio::runtime::Handle::current().block_on(destination.send(&[]))?)
    }

    fn progress(&self, stream: &Stream) -> StreamProgress {
        let key = (stream.id, stream.revision);
        let running = self.running.progress.lock().get(&key).cloned();
        running.unwrap_or_else(|| self.engine.local_stream_progress(stream))
    }

    fn waiting_time(&self, progress: &StreamProgress) -> Duration {
        let waiting_ns = self
            .engine
            .now_ns()
            .saturating_sub(progress.waiting_since_ns);
        Duration::from_nanos(waiting_ns.try_into().unwrap_or(0))
    }

    /// The size of a stream's batches and requests. Each stream has an equal share of the memory, so that one behind a slow
    /// link never makes another wait.
    fn buffer_bytes(&self) -> usize {
        let streams = self.engine.with_schema(|schema| schema.streams().count());
        let share = self.settings.memory_bytes_max / streams.max(1);
        (share / BUFFERS_PER_STREAM).max(MIN_BUFFER_BYTES)
    }

    fn reason_not_to_send(&self, stream: &Stream) -> Option<&'static str> {
        if self.runs_alone() {
            Some(ALONE)
        } else if stream.is_paused {
            Some(PAUSED)
        } else if self.running.has_no_leader.load(Ordering::Relaxed) && !self.is_leader() {
            Some(NO_LEADER)
        } else {
            None
        }
    }

    /// Returns true for a member that runs without its cluster. Its values could be older than the destination's.
    fn runs_alone(&self) -> bool {
        self.cluster.is_none() && self.engine.last_applied().cluster_id.is_some()
    }

    fn is_leader(&self) -> bool {
        self.cluster.as_deref().is_none_or(Cluster::is_leader)
    }
}
