//! The task that delivers a backlog to one destination, or to one of several.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http_common::client::HttpClientError;
use http_common::size_limit::RequestSizeLimit;
use parking_lot::Mutex;
use plumbing::backoff::Backoff;

use super::backlog::{BacklogChunk, BacklogCursor};
use super::balancer::DestinationBalancer;
use super::destination::{DeliveryCause, DeliveryError, DeliveryRequest};
use crate::SubscriptionStatistics;

const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// After a drop or at shutdown, a task gives up after this many failures in a row. A destination that is down must not
/// hold up a shutdown for the whole grace period.
const FINAL_ATTEMPTS: u32 = 3;

/// Delivers the points after its cursor, in order. Points that are left when it is dropped are counted as lost.
pub struct DeliveryTask {
    /// The name of the subscription.
    pub subscription: String,
    pub database_name: Arc<Mutex<String>>,
    pub policy: String,
    pub cursor: BacklogCursor,
    pub destinations: DestinationBalancer,
    /// The maximum time that points wait for an unreachable destination.
    pub max_age: Duration,
    pub statistics: Arc<SubscriptionStatistics>,
}

impl DeliveryTask {
    /// Runs until the cursor is closed and its points are delivered or given up.
    pub async fn run(mut self) {
        let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
        let mut final_failures = 0;
        let mut size_limit = RequestSizeLimit::default();
        while self.cursor.wait().await {
            let chunk = self.cursor.peek();
            self.record_skipped("the backlog exceeds subscriptions.buffer_max_mb");
            let Some(chunk) = chunk else { continue };
            let is_final = self.cursor.is_closed();
            let Err(error) = self.deliver(chunk, &mut size_limit).await else {
                backoff.reset();
                final_failures = 0;
                continue;
            };
            self.cursor.expire(self.max_age, Instant::now());
            self.record_skipped(&format!("unreachable for too long: {error}"));
            if is_final {
                final_failures += 1;
                if final_failures == FINAL_ATTEMPTS {
                    self.cursor.skip_all();
                    return self.record_skipped(&format!(
                        "unreachable when the subscription was dropped or the node stopped: {error}"
                    ));
                }
                tokio::time::sleep(MIN_BACKOFF).await;
            } else {
                let _elapsed =
                    tokio::time::timeout(backoff.next_pause(), self.cursor.closed()).await;
            }
        }
    }

    /// Sends the points of a chunk that fit into the limit, and moves past them. If the destination finds them too
    /// many, only lowers the limit. Returns an error if they must be sent again after a pause.
    async fn deliver(
        &mut self,
        mut chunk: BacklogChunk,
        size_limit: &mut RequestSizeLimit,
    ) -> Result<(), DeliveryError> {
        let is_truncated = chunk.truncate(size_limit.bytes());
        let request_bytes = chunk.lines.len();
        let database = self.database_name.lock().clone();
        let request = DeliveryRequest {
            database: &database,
            policy: &self.policy,
            lines: chunk.lines.clone(),
            delivered_by: &chunk.delivered_by,
        };

        let counters = &self.statistics;
        let result = self.destinations.send(&request, &self.statistics).await;
        // The cursor stays where it is, so these points are sent again in smaller requests.
        if matches!(result, Err(DeliveryError::TooLarge(_))) && chunk.truncate(request_bytes / 2) {
            size_limit.record_too_large(request_bytes);
            return Ok(());
        }
        if result.is_ok() && is_truncated {
            size_limit.grow();
        }

        let (lost, reason) = match result {
            Ok(oversized) => (oversized, Cow::from("they are too long for a UDP datagram")),
            Err(DeliveryError::Temporary(cause)) => {
                if matches!(cause, DeliveryCause::Transport(HttpClientError::Http(_))) {
                    size_limit.record_unanswered(request_bytes);
                }
                return Err(DeliveryError::Temporary(cause));
            }
            Err(DeliveryError::InvalidPoints {
                cause,
                rejected: Some(rejected),
            }) => (rejected, format!("rejected: {cause}").into()),
            Err(error) => (chunk.points, format!("rejected: {error}").into()),
        };

        let lost = lost.min(chunk.points);
        counters.points_written.add(chunk.points - lost);
        self.record_lost(lost, &reason);
        self.cursor.advance(&chunk);
        Ok(())
    }

    fn record_skipped(&mut self, reason: &str) {
        let lost = self.cursor.take_lost_points();
        self.record_lost(lost, reason);
    }

    fn record_lost(&self, lost: u64, reason: &str) {
        if lost == 0 {
            return;
        }
        self.statistics.record_lost(lost);
        let database = self.database_name.lock().clone();
        tracing::warn!(
            subscription = self.subscription,
            database,
            destination = self.destinations.names(),
            lost,
            "points not delivered to a subscriber: {reason}"
        );
    }
}

impl Drop for DeliveryTask {
    fn drop(&mut self) {
        self.cursor.skip_all();
        self.record_skipped("still queued at the end of server.shutdown_grace_secs");
    }
}
