//! Keeps this node's verdicts on half-alive members up to date, and names those members.
//!
//! Followers do this too, so that a new leader need not wait for a verdict again. The leader's task cannot do the work,
//! because a handover holds that task up for seconds.

use std::time::Duration;

use tokio::time::Instant;

use super::leadership::half_alive::{Ailment, Verdicts, ailing_voters};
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
        for address in self.verdicts.update(&addresses, now, patience) {
            match ailing.get(&address) {
                Some(ailment) => tracing::warn!("{}", warning(node, &address, *ailment)),
                None => tracing::info!("{address} no longer counts as half alive"),
            }
        }

        // A verdict outlasts its fault, but the advice to repair that fault must not.
        let warnings = ailing
            .iter()
            .filter(|(address, _)| self.verdicts.half_alive().contains(*address))
            .map(|(address, ailment)| warning(node, address, *ailment))
            .collect();
        *node.half_alive.lock() = self.verdicts.half_alive().clone();
        *node.half_alive_warnings.lock() = warnings;
    }
}

impl Drop for VerdictKeeper<'_> {
    fn drop(&mut self) {
        self.node.half_alive.lock().clear();
        self.node.half_alive_warnings.lock().clear();
    }
}

fn warning(node: &Node, address: &str, ailment: Ailment) -> String {
    let remedy = match ailment {
        Ailment::SilentDatabase => "Start its database",
        Ailment::RefusedWrites => {
            // A member that cannot be called misses schema changes, and then refuses the writes that depend on them.
            "Check that its disk has room, and that the other nodes can reach its replicator's port"
        }
        Ailment::BrokenLinks => "Repair its network or its certificates",
    };
    let evidence = match failed_delivery(node, address) {
        Some((receiver, error)) => {
            format!("This node's last delivery to {receiver} has failed: {error}")
        }
        None if address == node.address() => {
            "`hyperbytedb cluster status` on the other nodes shows their errors".to_string()
        }
        None => format!("`hyperbytedb cluster status` on {address} shows its errors"),
    };

    format!(
        "{address} is half alive: it answers heartbeats, but cannot work with a majority of the members, so \
         continuous queries, tasks and alerts run without its latest points. {remedy}, or stop both of its \
         services. {evidence}"
    )
}

/// The receiver and the error of a delivery that has failed between this node and the member, which may be this node.
fn failed_delivery(node: &Node, address: &str) -> Option<(String, String)> {
    let receivers = if address == node.address() {
        node.directory.heard_within(node.peer_timeout())
    } else {
        vec![address.to_string()]
    };

    receivers.into_iter().find_map(|receiver| {
        let error = node.replication.delivery_error(&receiver)?;
        Some((receiver, error))
    })
}
