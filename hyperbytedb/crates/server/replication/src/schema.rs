//! Linearizable reads of the schema, which see every change that was committed before them.

use std::convert::Infallible;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use proto::v1::{NodeState, PeerStatus, RaftRole, ReadIndexRequest};
use tokio::sync::SetOnce;

use super::cluster::Cluster;
use super::error::ReplicationError;

/// The minimum interval between read-index rounds.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of a read-index round, which must reach a majority.
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for this node to apply the committed changes.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long requests wait for the first catch-up after startup. A partitioned node must still accept writes.
const FIRST_CATCH_UP_WAIT: Duration = Duration::from_secs(5);
/// The delay between attempts of the first catch-up.
const CATCH_UP_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The interval at which a node confirms that its schema is current.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(1);

/// Lets concurrent linearizable reads share one read-index request to the cluster, called a round.
#[derive(Default)]
pub struct ReadIndexRounds {
    rounds_started: AtomicU64,
    last_round: tokio::sync::Mutex<Option<ReadIndexRound>>,
    /// Set by the first catch-up after startup.
    has_caught_up: SetOnce<()>,
    /// The deadline for requests that wait for the first catch-up. It is set by the first request that waits.
    wait_deadline: OnceLock<Instant>,
    /// This node has applied every change that was committed before this time.
    confirmed_at: Mutex<Option<Instant>>,
}

struct ReadIndexRound {
    number: u64,
    ended_at: Instant,
    index: Result<u64, ReplicationError>,
}

impl Cluster {
    /// Waits until this node has applied every schema change that was committed before the call. After that, an object
    /// that is missing from the local schema is known not to exist.
    ///
    /// # Errors
    /// When no majority responds, or this node falls behind.
    pub async fn catch_up(&self) -> Result<(), ReplicationError> {
        // Boxed, because otherwise the future of every write would have to reserve space for it.
        Box::pin(self.confirm(self.read_index())).await
    }

    /// Catches up, and waits for an election if needed. Without a leader, it is enough that every peer has reported since
    /// the call, and none has a later schema. This is for repairs, which need all members but no leader.
    ///
    /// # Errors
    /// When neither shows that this node's schema is current.
    pub async fn catch_up_or_compare(&self) -> Result<(), ReplicationError> {
        let called_at = SystemTime::now();
        let Err(error) = self.catch_up_for_change().await else {
            return Ok(());
        };

        let has_nothing_newer = |peer: &PeerStatus| {
            UNIX_EPOCH + Duration::from_millis(peer.last_heartbeat_ms) > called_at
                && peer.state() != NodeState::Disconnected
                && peer.schema_index <= self.applied_index()
        };
        let is_current = self.status().await.is_ok_and(|status| {
            // `cluster.peers` may list an address at which no member has ever been.
            let knows_members = status.membership_index > 0;
            status
                .peers
                .iter()
                .filter(|peer| !knows_members || peer.raft_id != 0 || peer.raft() != RaftRole::None)
                .all(has_nothing_newer)
        });
        if is_current { Ok(()) } else { Err(error) }
    }

    /// The index of the last change that this node has applied.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        *self.engine.watch_applied().borrow()
    }

    /// Catches up after a lookup has missed, and returns true if another may succeed. `seen_index` is the
    /// [`applied_index`](Self::applied_index) from before the lookup.
    ///
    /// # Errors
    /// The same as for [`Cluster::catch_up`].
    pub async fn catch_up_after_miss(&self, seen_index: u64) -> Result<bool, ReplicationError> {
        self.catch_up().await?;
        Ok(self.applied_index() > seen_index)
    }

    /// Says why this node may lack changes or writes that are older than `max_lag`. `None` if it has no such reason.
    pub async fn staleness(&self, max_lag: Duration) -> Option<String> {
        if let Some(reason) = self.schema_staleness(max_lag).await {
            return Some(reason);
        }

        backlog_staleness(self.progress.borrow().backlog, max_lag)
    }

    /// Says why a proxy that tolerates `max_lag` should not use this node. Unlike in [`Cluster::staleness`], the writes
    /// that a half-alive member cannot deliver count against that member, and not against the nodes that lack them.
    pub async fn excessive_lag(&self, max_lag: Duration) -> Option<String> {
        let readiness_lag = self.progress.borrow().readiness_lag;
        let Some(lag) = readiness_lag else {
            return self.staleness(max_lag).await;
        };

        let undelivered = Duration::from_millis(lag.outgoing_ms);
        if undelivered > max_lag {
            return Some(format!(
                "this node is half alive: it has yet to deliver writes that are up to {} s old; \
                 `hyperbytedb cluster status` says what to do",
                undelivered.as_secs()
            ));
        }

        self.schema_staleness(max_lag)
            .await
            .or_else(|| backlog_staleness(Duration::from_millis(lag.incoming_ms), max_lag))
    }

    async fn schema_staleness(&self, max_lag: Duration) -> Option<String> {
        let confirmed_at = *self.read_index.confirmed_at.lock();
        if confirmed_at.is_some_and(|time| time.elapsed() < max_lag) {
            return None;
        }

        let error = self.catch_up().await.err()?;
        let duration = match confirmed_at {
            Some(time) => format!("for {} s", time.elapsed().as_secs()),
            None => "since it started".to_string(),
        };
        Some(format!(
            "this node may be stale: it has been cut off from its cluster {duration} ({error})"
        ))
    }

    /// Waits until this node has applied the index that `read_index` requests, and records that it was current.
    async fn confirm(
        &self,
        read_index: impl Future<Output = Result<u64, ReplicationError>>,
    ) -> Result<(), ReplicationError> {
        let started = Instant::now();
        let index = read_index.await?;
        let mut applied = self.engine.watch_applied();
        let reached = applied.wait_for(|applied| *applied >= index);
        match tokio::time::timeout(APPLY_TIMEOUT, reached).await {
            Ok(Ok(_)) => {
                let mut confirmed_at = self.read_index.confirmed_at.lock();
                *confirmed_at = Some(started).max(*confirmed_at);
                let _is_first = self.read_index.has_caught_up.set(());
                Ok(())
            }
            _ => Err(ReplicationError::Unavailable(format!(
                "this node has not applied the schema up to {index} yet; try again"
            ))),
        }
    }

    /// Catches up after startup and then regularly, so that this node knows since when it is cut off. It shares no round
    /// with requests, which would otherwise wait for its timeouts.
    pub(super) async fn keep_confirming(&self) -> Infallible {
        let mut is_recorded = false;
        loop {
            // A failure shows in the age of the last success.
            if self.confirm(self.request_read_index()).await.is_ok() && !is_recorded {
                let engine = self.engine.clone();
                let result = tokio::task::spawn_blocking(move || engine.confirm_schema()).await;
                is_recorded = matches!(result, Ok(Ok(())));
            }
            let delay = if self.read_index.has_caught_up.initialized() {
                CONFIRM_INTERVAL
            } else {
                CATCH_UP_RETRY_DELAY
            };
            tokio::time::sleep(delay).await;
        }
    }

    /// Waits, with a timeout, until this node has applied the changes that were acknowledged while it was down. It
    /// could otherwise store points under a name that a rename has given to another measurement.
    pub async fn wait_for_first_catch_up(&self) {
        let rounds = &self.read_index;
        if rounds.has_caught_up.initialized() {
            return;
        }
        let deadline = *rounds
            .wait_deadline
            .get_or_init(|| Instant::now() + FIRST_CATCH_UP_WAIT);
        if Instant::now() < deadline {
            let caught_up = tokio::time::timeout_at(deadline.into(), rounds.has_caught_up.wait());
            // After the timeout, the node uses its local schema.
            let _timed_out = Box::pin(caught_up).await;
        }
    }

    /// Returns the commit index from a read-index round that started after this call did.
    async fn read_index(&self) -> Result<u64, ReplicationError> {
        let rounds = &self.read_index;
        let started_before = rounds.rounds_started.load(Ordering::Acquire);
        let mut last_round = rounds.last_round.lock().await;
        if let Some(round) = last_round.as_ref() {
            if round.number > started_before {
                return round.index.clone();
            }
            tokio::time::sleep_until((round.ended_at + MIN_ROUND_INTERVAL).into()).await;
        }
        let number = rounds.rounds_started.fetch_add(1, Ordering::AcqRel) + 1;
        let index = self.request_read_index().await;
        *last_round = Some(ReadIndexRound {
            number,
            ended_at: Instant::now(),
            index: index.clone(),
        });
        index
    }

    async fn request_read_index(&self) -> Result<u64, ReplicationError> {
        let mut request = tonic::Request::new(ReadIndexRequest {});
        request.set_timeout(ROUND_TIMEOUT);
        let response = self.replicator.clone().read_index(request).await;
        response
            .map(|response| response.into_inner().index)
            .map_err(|status| match self.convert_error(status) {
                // A read has no outcome that could be in doubt.
                ReplicationError::OutcomeUnknown(cause) => ReplicationError::Unavailable(format!(
                    "no leader has confirmed this node's schema ({cause})"
                )),
                error => error,
            })
    }
}

fn backlog_staleness(backlog: Duration, max_lag: Duration) -> Option<String> {
    (backlog > max_lag).then(|| {
        format!(
            "this node is stale: a peer has yet to deliver writes that are up to {} s old",
            backlog.as_secs()
        )
    })
}
