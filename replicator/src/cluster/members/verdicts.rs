//! Keeps this node's verdicts on half-alive members up to date.
//!
//! Followers do this too, so that a new leader need not wait for a verdict again. The leader's task cannot do the work,
//! because a handover holds that task up for seconds.

use std::time::Duration;

use tokio::time::Instant;

use super::leadership::half_alive::{Verdicts, ailing_voters};
use super::observe::{heartbeat_intervals, leadership_view};
use crate::node::Node;

const MIN_UPDATE_INTERVAL: Duration = Duration::from_millis(500);
/// A verdict changes after this time, or after [`PATIENCE_INTERVALS`] heartbeat intervals if those take longer.
const MIN_PATIENCE: Duration = Duration::from_secs(10);
const PATIENCE_INTERVALS: u64 = 5;

/// Publishes the verdicts in [`Node::half_alive`], and withdraws them when it is dropped.
pub struct VerdictKeeper<'a> {
    node: &'a Node,
    started_at: Instant,
    /// The time of the last update, since `started_at`.
    updated_after: Duration,
    verdicts: Verdicts,
}

impl<'a> VerdictKeeper<'a> {
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self {
            node,
            started_at: Instant::now(),
            updated_after: Duration::ZERO,
            verdicts: Verdicts::default(),
        }
    }

    /// Judges the members again, unless that has just been done. Call it several times a second.
    pub fn update(&mut self) {
        let now = self.started_at.elapsed();
        if now < self.updated_after + MIN_UPDATE_INTERVAL {
            return;
        }
        self.updated_after = now;

        let node = self.node;
        let patience = heartbeat_intervals(node, PATIENCE_INTERVALS).max(MIN_PATIENCE);
        let ailing = ailing_voters(&leadership_view(node));
        let addresses = ailing.keys().cloned().collect();
        self.verdicts.update(&addresses, now, patience);
        *node.half_alive.lock() = self.verdicts.half_alive().clone();
    }
}

impl Drop for VerdictKeeper<'_> {
    fn drop(&mut self) {
        self.node.half_alive.lock().clear();
    }
}
