//! Delivers accepted points to the destinations of subscriptions, like InfluxDB's subscriber service. Kapacitor, relays
//! and secondary servers depend on it.
//!
//! Each subscribed retention policy has one backlog. Each destination of a subscription with mode `ALL` has its own
//! delivery task with a cursor into it; the destinations of a subscription with mode `ANY` share one. A backlog is
//! bounded and never slows down a write.
//!
//! The schema at the time of a write decides who receives it: before its points are appended, the tasks of its policy
//! are brought in line with the schema. It therefore does not matter how a subscription came or went, be it through a
//! statement, Raft or a dropped database. A dropped subscription still receives the points written before the drop.
//!
//! Every point that a task does not deliver is counted as lost and logged, once for each task that should have
//! delivered it.

mod backlog;
mod balancer;
mod delivery;
mod destination;
mod registry;
mod restored;
mod statistics;
mod worker;

use std::sync::Arc;
use std::time::Instant;

use parking_lot::{RwLock, RwLockWriteGuard};
use points::Batch;
use points::line_protocol::PrintError;
use storage::{Engine, StorageError};

use self::registry::DeliveryRegistry;

pub use certificates::TlsError;
pub use restored::{RestoreFilter, ScheduledResult};
pub use statistics::SubscriptionStatistics;
pub use worker::{DeliverySettings, DeliveryWorker};

/// Lists the identities of the servers that have already delivered a write, and the bucket of a stream that sent it.
pub const DELIVERED_BY_HEADER: &str = "x-hyperbytedb-passed";

/// A retention policy that has subscriptions.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SubscriptionTarget {
    /// The database's stored name, which a rename does not change.
    stored_database: String,
    policy: String,
}

/// Accepts points for delivery. Cheap to clone.
#[derive(Clone)]
pub struct Subscriber(Arc<SubscriberState>);

struct SubscriberState {
    engine: Arc<Engine>,
    statistics: Arc<SubscriptionStatistics>,
    /// `None` if subscriptions are off. Locked before the schema, and held from reading the schema until the points are
    /// appended, so that no update based on an older schema can come in between.
    registry: RwLock<Option<DeliveryRegistry>>,
}

/// The points of a write as line protocol.
struct EncodedPoints {
    lines: Vec<u8>,
    count: u64,
    /// Points that arrived in another format and have names that line protocol cannot express.
    unprintable: u64,
    /// Points that a [`RestoreFilter`] has left out.
    withheld: u64,
}

impl EncodedPoints {
    fn new(batch: &Batch, filter: Option<RestoreFilter>) -> Self {
        let mut lines = Vec::new();
        let mut count = 0;
        let mut unprintable = 0;
        let mut withheld = 0;
        for table in &batch.tables {
            let forwarded = filter.map(|filter| filter.forwarded_rows(table));
            for row in 0..table.times.len() {
                if forwarded.as_ref().is_some_and(|forwarded| !forwarded[row]) {
                    withheld += 1;
                    continue;
                }

                let length = lines.len();
                match table.write_row_without_special(row, &mut lines) {
                    Ok(()) => {
                        lines.push(b'\n');
                        count += 1;
                    }
                    // A stale marker, NaN or infinity is no point for a subscriber, so nothing is lost.
                    Err(PrintError::NoFields) => {}
                    Err(_) => {
                        lines.truncate(length);
                        unprintable += 1;
                    }
                }
            }
        }
        Self {
            lines,
            count,
            unprintable,
            withheld,
        }
    }
}

impl Subscriber {
    #[must_use]
    pub fn new(engine: Arc<Engine>, statistics: Arc<SubscriptionStatistics>) -> Self {
        Self(Arc::new(SubscriberState {
            engine,
            statistics,
            registry: RwLock::default(),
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
        let target = state.engine.with_schema(|schema| {
            let database = schema.write_target(database, state.engine.now_ns()).ok()?;
            let policy = &database.policy(policy).ok()?.name;
            let mut subscriptions = database.subscriptions.iter();
            let is_subscribed = subscriptions.any(|subscription| subscription.policy == *policy);
            is_subscribed.then(|| SubscriptionTarget {
                stored_database: database.stored_name().to_string(),
                policy: policy.clone(),
            })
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
        state.registry.read().is_some().then_some(target)
    }

    /// The filter for the results of a job; `None` if this node was never restored.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn restore_filter(
        &self,
        result: ScheduledResult,
    ) -> Result<Option<RestoreFilter>, StorageError> {
        let engine = &self.0.engine;
        // A time in the future stems from a wrong clock, and would withhold all results until then.
        let restored_ns = engine.restored_ns()?.filter(|ns| *ns <= engine.now_ns());
        Ok(restored_ns.map(|restored_ns| RestoreFilter {
            result,
            restored_ns,
        }))
    }

    /// Queues points for the subscriptions that their policy has now.
    pub fn publish(
        &self,
        target: &SubscriptionTarget,
        batch: &Batch,
        delivered_by: &str,
        filter: Option<RestoreFilter>,
    ) {
        let points = EncodedPoints::new(batch, filter);
        if points.withheld > 0 {
            tracing::info!(
                database = target.stored_database,
                policy = target.policy,
                points = points.withheld,
                "subscribers do not get these scheduled results, because their intervals began before this node was \
                 restored"
            );
        }

        let delivered_by = match delivered_by {
            "" => self.identity(),
            delivered_by => format!("{delivered_by},{}", self.identity()),
        };
        let engine = &self.0.engine;
        let mut guard = self.0.registry.read();
        if guard
            .as_ref()
            .is_some_and(|registry| !registry.is_current(engine, target))
        {
            drop(guard);
            let mut exclusive = self.0.registry.write();
            if let Some(registry) = exclusive.as_mut() {
                registry.update(engine, target);
            }
            guard = RwLockWriteGuard::downgrade(exclusive);
        }
        if let Some(registry) = guard.as_ref() {
            registry.append(target, points, &delivered_by);
        }
    }

    /// Delivers the queued points, and returns when that is done or at `deadline`. Call it after the last write. Points
    /// that are left over or written later are counted as lost and logged.
    pub async fn shut_down(&self, deadline: Instant) {
        let tasks = self.0.registry.write().as_mut().map(DeliveryRegistry::stop);
        let Some(mut tasks) = tasks.filter(|tasks| !tasks.is_empty()) else {
            return;
        };
        tracing::info!("stopping: delivering queued points to subscribers");
        let drained = async { while tasks.join_next().await.is_some() {} };
        let result = tokio::time::timeout_at(deadline.into(), drained).await;
        if result.is_err() {
            // Each task reports its own leftovers when it is aborted.
            tasks.shutdown().await;
        }
    }

    fn identity(&self) -> String {
        self.0.engine.origin()
    }
}
