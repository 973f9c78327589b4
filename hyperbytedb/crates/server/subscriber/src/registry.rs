//! Starts and ends delivery tasks so that they match the subscriptions in the schema.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use rustls::ClientConfig;
use storage::{Database, Engine, Subscription};
use tokio::task::JoinSet;

use super::backlog::{Backlog, CursorGuard};
use super::balancer::DestinationBalancer;
use super::delivery::DeliveryTask;
use super::destination::SubscriptionDestination;
use super::{DeliverySettings, EncodedPoints, SubscriptionTarget};
use crate::SubscriptionStatistics;

/// The deliveries of all policies that have been written to.
pub struct DeliveryRegistry {
    settings: DeliverySettings,
    tls: Option<Arc<ClientConfig>>,
    statistics: Arc<SubscriptionStatistics>,
    policies: HashMap<SubscriptionTarget, PolicyDeliveries>,
    /// Includes the tasks of dropped subscriptions until they have finished.
    tasks: JoinSet<()>,
    is_stopped: bool,
}

/// The deliveries of one retention policy.
struct PolicyDeliveries {
    backlog: Arc<Backlog>,
    /// The current name of the database, or its last one if it was dropped.
    database_name: Arc<Mutex<String>>,
    /// In the order of the schema, each with one guard for each of its tasks.
    subscriptions: Vec<(Subscription, Vec<CursorGuard>)>,
}

fn policy_subscriptions<'a>(
    database: Option<&'a Database>,
    policy: &'a str,
) -> impl Iterator<Item = &'a Subscription> {
    let all = database
        .into_iter()
        .flat_map(|record| &record.subscriptions);
    all.filter(move |subscription| subscription.policy == policy)
}

/// The destination URLs of each task of a subscription.
fn destination_groups(subscription: &Subscription) -> std::slice::Chunks<'_, String> {
    let group_size = match subscription.mode.as_str() {
        "ANY" => usize::MAX,
        _ => 1,
    };
    subscription.destinations.chunks(group_size)
}

impl DeliveryRegistry {
    pub fn new(
        settings: DeliverySettings,
        tls: Option<Arc<ClientConfig>>,
        statistics: Arc<SubscriptionStatistics>,
    ) -> Self {
        Self {
            settings,
            tls,
            statistics,
            policies: HashMap::new(),
            tasks: JoinSet::new(),
            is_stopped: false,
        }
    }

    /// Returns true if the deliveries of a policy match the schema.
    pub fn is_current(&self, engine: &Engine, target: &SubscriptionTarget) -> bool {
        let Some(deliveries) = self.policies.get(target) else {
            return false;
        };
        let active = deliveries.subscriptions.iter();
        engine.with_schema(|schema| {
            let database = schema.stored_database(&target.stored_database);
            let desired = policy_subscriptions(database, &target.policy);
            database.is_none_or(|record| record.name == *deliveries.database_name.lock())
                && desired.eq(active.map(|(subscription, _)| subscription))
        })
    }

    /// Starts the tasks of a policy's new subscriptions, and lets those of dropped ones finish.
    pub fn update(&mut self, engine: &Engine, target: &SubscriptionTarget) {
        let (name, desired): (_, Vec<Subscription>) = engine.with_schema(|schema| {
            let database = schema.stored_database(&target.stored_database);
            let desired = policy_subscriptions(database, &target.policy).cloned();
            (
                database.map(|record| record.name.clone()),
                desired.collect(),
            )
        });
        let existing = self.policies.remove(target);
        let mut deliveries = existing.unwrap_or_else(|| PolicyDeliveries {
            backlog: Arc::new(Backlog::new(self.settings.max_buffer_bytes)),
            database_name: Arc::default(),
            subscriptions: Vec::new(),
        });
        if let Some(name) = name {
            *deliveries.database_name.lock() = name;
        }
        let mut previous: HashMap<_, _> = deliveries.subscriptions.drain(..).collect();
        for subscription in desired {
            let guards = previous.remove(&subscription);
            let guards = guards.unwrap_or_else(|| self.start(&subscription, &deliveries));
            deliveries.subscriptions.push((subscription, guards));
        }
        self.policies.insert(target.clone(), deliveries);
    }

    /// Updates all policies, and forgets finished tasks.
    pub fn update_all(&mut self, engine: &Engine) {
        let targets = self.policies.keys();
        let outdated = targets.filter(|target| !self.is_current(engine, target));
        for target in outdated.cloned().collect::<Vec<_>>() {
            self.update(engine, &target);
        }
        while self.tasks.try_join_next().is_some() {}
        // A backlog stays for as long as any task reads it, so that a policy never has two.
        self.policies
            .retain(|_, deliveries| Arc::strong_count(&deliveries.backlog) > 1);
    }

    fn start(
        &mut self,
        subscription: &Subscription,
        deliveries: &PolicyDeliveries,
    ) -> Vec<CursorGuard> {
        if self.is_stopped {
            return Vec::new();
        }
        let mut guards = Vec::new();
        for urls in destination_groups(subscription) {
            // A migrated subscription may have a URL that only InfluxDB can parse.
            let urls = urls.iter().filter_map(|url| url.parse().ok());
            let tls = &self.tls;
            let timeout = self.settings.timeout;
            let destinations =
                urls.map(|url| SubscriptionDestination::new(url, tls.clone(), timeout));
            let (cursor, guard) = deliveries.backlog.cursor();
            let task = DeliveryTask {
                subscription: subscription.name.clone(),
                database_name: deliveries.database_name.clone(),
                policy: subscription.policy.clone(),
                cursor,
                destinations: DestinationBalancer::new(destinations),
                max_age: self.settings.max_buffer_age,
                statistics: self.statistics.clone(),
            };
            self.tasks.spawn(task.run());
            guards.push(guard);
        }
        guards
    }

    /// Queues points for the tasks of a policy.
    pub fn append(&self, target: &SubscriptionTarget, points: EncodedPoints, delivered_by: &str) {
        let deliveries = self.policies.get(target);
        let Some(deliveries) = deliveries.filter(|policy| !policy.subscriptions.is_empty()) else {
            return;
        };
        if self.is_stopped {
            let count = points.count + points.unprintable;
            return self.record_lost(deliveries, count, "the node is stopping");
        }
        if points.unprintable > 0 {
            let reason = "line protocol cannot express their names";
            self.record_lost(deliveries, points.unprintable, reason);
        }
        if points.count > 0 {
            let backlog = &deliveries.backlog;
            backlog.append(points.lines, points.count, delivered_by, Instant::now());
        }
    }

    /// Records points that no subscription of a policy will receive.
    fn record_lost(&self, deliveries: &PolicyDeliveries, points: u64, reason: &str) {
        let subscriptions = deliveries.subscriptions.iter();
        let groups = subscriptions.map(|(subscription, _)| destination_groups(subscription).len());
        let lost = points * groups.sum::<usize>() as u64;
        self.statistics.record_lost(lost);
        let database = deliveries.database_name.lock().clone();
        tracing::warn!(
            database,
            lost,
            "points not delivered to subscribers: {reason}"
        );
    }

    /// Lets all tasks finish, and returns them.
    pub fn stop(&mut self) -> JoinSet<()> {
        self.is_stopped = true;
        self.policies.clear();
        std::mem::take(&mut self.tasks)
    }
}
