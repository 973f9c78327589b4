//! Delivers accepted points to the destinations of subscriptions, like InfluxDB's subscriber service. Kapacitor, relays
//! and secondary servers depend on it.
//!
//! Each subscribed retention policy has one backlog. Each destination of a subscription with mode `ALL` has its own
//! cursor into it; the destinations of a subscription with mode `ANY` share one. A backlog is bounded and never slows
//! down a write: points that do not fit or wait too long are counted as lost.

mod backlog;
mod destination;
mod worker;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use points::Batch;
use storage::Engine;

use self::backlog::Backlog;
use crate::monitor::Statistics;

pub use certificates::TlsError;
pub use worker::{DeliverySettings, DeliveryWorker};

/// Lists the identities of the servers that have already delivered a write.
pub const DELIVERED_BY_HEADER: &str = "x-hyperbytedb-passed";

/// A database and a retention policy. Backlogs are keyed by the database's stored name, which a rename does not change.
pub type SubscriptionTarget = (String, String);

/// Accepts points for delivery. Cheap to clone.
#[derive(Clone)]
pub struct Subscriber(Arc<SubscriberState>);

struct SubscriberState {
    engine: Arc<Engine>,
    statistics: Arc<Statistics>,
    /// Each backlog with the number of subscriptions that read it.
    backlogs: RwLock<HashMap<SubscriptionTarget, (Arc<Backlog>, usize)>>,
    /// `None` if subscriptions are off.
    tasks: Mutex<Option<worker::DeliveryTasks>>,
}

impl Subscriber {
    #[must_use]
    pub fn new(engine: Arc<Engine>, statistics: Arc<Statistics>) -> Self {
        Self(Arc::new(SubscriberState {
            engine,
            statistics,
            tasks: Mutex::default(),
            backlogs: RwLock::default(),
        }))
    }

    /// Returns the database and policy that a write targets, or `None` if they have no subscriptions. `delivered_by` is
    /// the write's [`DELIVERED_BY_HEADER`] header. If it lists this server, the result is also `None`, so that the
    /// write is not delivered twice.
    #[must_use]
    pub fn subscribed_target(
        &self,
        database: &str,
        policy: Option<&str>,
        delivered_by: &str,
    ) -> Option<SubscriptionTarget> {
        let state = &self.0;
        let (target, subscription_count) = state.engine.with_schema(|schema| {
            let database = schema.write_target(database, state.engine.now_ns()).ok()?;
            let policy = &database.policy(policy).ok()?.name;
            let subscriptions = database.subscriptions.iter();
            let count = subscriptions
                .filter(|subscription| subscription.policy == *policy)
                .count();
            (count > 0).then(|| ((database.stored_name().to_string(), policy.clone()), count))
        })?;
        if !delivered_by.is_empty() {
            let local_id = self.identity();
            if delivered_by
                .split(',')
                .any(|server| server.trim() == local_id)
            {
                return None;
            }
        }
        let active_count = || state.backlogs.read().get(&target).map(|(_, count)| *count);
        if active_count() != Some(subscription_count) {
            // A new subscription must receive this write, so do not wait for the worker's next poll.
            self.update_tasks();
        }
        active_count().map(|_| target.clone())
    }

    fn update_tasks(&self) {
        if let Some(tasks) = self.0.tasks.lock().as_mut() {
            tasks.update(&self.0);
        }
    }

    /// Queues points for all destinations of a policy.
    pub fn publish(&self, target: &SubscriptionTarget, batch: &Batch, delivered_by: &str) {
        let backlog = self.0.backlogs.read().get(target).cloned();
        let Some((backlog, _)) = backlog else { return };
        let (mut lines, mut points) = (Vec::new(), 0);
        for table in &batch.tables {
            for row in 0..table.times.len() {
                let length = lines.len();
                // Skip rows that arrived in another format and have names that line protocol cannot express.
                match table.write_row(row, &mut lines) {
                    Ok(()) => {
                        lines.push(b'\n');
                        points += 1;
                    }
                    Err(_) => lines.truncate(length),
                }
            }
        }
        if points == 0 {
            return;
        }
        let delivered_by = match delivered_by {
            "" => self.identity(),
            delivered_by => format!("{delivered_by},{}", self.identity()),
        };
        backlog.append(lines, points, &delivered_by, Instant::now());
    }

    /// The identity of the cluster, or of this server if it is standalone.
    fn identity(&self) -> String {
        let applied = self.0.engine.last_applied();
        let cluster = applied.cluster_id.filter(|id| !id.is_empty());
        cluster.unwrap_or_else(|| format!("{:016x}", self.0.engine.identity().db_id))
    }
}
