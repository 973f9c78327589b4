//! Starts and stops deliveries as subscriptions are created and dropped.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use certificates::{ClientTlsFiles, PemContents, TlsError};
use daemon::worker::Worker;
use rustls::ClientConfig;
use storage::Subscription;
use tokio::task::JoinHandle;

use super::backlog::{Backlog, BacklogCursor};
use super::destination::{DeliveryError, SubscriptionDestination};
use super::{Subscriber, SubscriberState, SubscriptionTarget};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// The limits of deliveries.
#[derive(Debug, Clone)]
pub struct DeliverySettings {
    /// The maximum size of a backlog in bytes.
    pub max_buffer_bytes: usize,
    /// The maximum time that points wait for an unreachable destination.
    pub max_buffer_age: Duration,
    /// The time limit for a response.
    pub timeout: Duration,
    /// A file with CA certificates for `https`. Defaults to those of the system.
    pub ca_file: Option<PathBuf>,
}

/// A subscription and the stored name of its database.
type SubscriptionKey = (String, Subscription);

/// The worker that delivers points to all subscriptions.
pub struct DeliveryWorker(Subscriber);

/// The delivery tasks of all subscriptions.
pub(super) struct DeliveryTasks {
    settings: DeliverySettings,
    tls: Option<Arc<ClientConfig>>,
    running: HashMap<SubscriptionKey, Vec<DeliveryTask>>,
}

/// A delivery task, which is aborted on drop.
struct DeliveryTask(JoinHandle<()>);

impl Drop for DeliveryTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl DeliveryWorker {
    /// # Errors
    /// When the file with CA certificates cannot be used.
    pub fn new(subscriber: Subscriber, settings: DeliverySettings) -> Result<Self, TlsError> {
        let files = ClientTlsFiles {
            authorities: settings.ca_file.clone(),
        };
        let paths = files.paths();
        let tls = if paths.is_empty() {
            None
        } else {
            Some(Arc::new(files.config(&PemContents::read(&paths)?, None)?))
        };
        *subscriber.0.tasks.lock() = Some(DeliveryTasks {
            settings,
            tls,
            running: HashMap::new(),
        });
        Ok(Self(subscriber))
    }
}

impl Drop for DeliveryWorker {
    fn drop(&mut self) {
        // The tasks refer to the state that holds them, so they would never end.
        self.0.0.tasks.lock().take();
    }
}

impl DeliveryTasks {
    fn start(
        &self,
        state: &Arc<SubscriberState>,
        (database, subscription): &SubscriptionKey,
        backlog: &Arc<Backlog>,
    ) -> Vec<DeliveryTask> {
        let urls = subscription.destinations.iter();
        let destinations = urls.filter_map(|url| {
            let url = url.parse().ok()?;
            Some(SubscriptionDestination::new(
                url,
                self.tls.clone(),
                self.settings.timeout,
            ))
        });
        let groups: Vec<Vec<SubscriptionDestination>> = match subscription.mode.as_str() {
            "ANY" => vec![destinations.collect()],
            _ => destinations.map(|destination| vec![destination]).collect(),
        };
        let target = (database.clone(), subscription.policy.clone());
        let start = |destinations| {
            DeliveryTask(tokio::spawn(deliver(
                state.clone(),
                (target.clone(), backlog.cursor()),
                destinations,
                self.settings.max_buffer_age,
            )))
        };
        let groups = groups.into_iter().filter(|group| !group.is_empty());
        groups.map(start).collect()
    }

    /// Starts and stops tasks so that they match the schema.
    pub(super) fn update(&mut self, state: &Arc<SubscriberState>) {
        let desired: HashSet<SubscriptionKey> = state.engine.with_schema(|schema| {
            let databases = schema.databases.values();
            let keys = databases.flat_map(|database| {
                let subscriptions = database.subscriptions.iter().cloned();
                subscriptions.map(|subscription| (database.stored_name().to_string(), subscription))
            });
            keys.collect()
        });
        self.running.retain(|key, _| desired.contains(key));
        let previous = state.backlogs.read().clone();
        let mut backlogs: HashMap<SubscriptionTarget, (Arc<Backlog>, usize)> = HashMap::new();
        for key in desired {
            let target = (key.0.clone(), key.1.policy.clone());
            let (backlog, subscription_count) =
                backlogs.entry(target).or_insert_with_key(|target| {
                    let new_backlog = || Arc::new(Backlog::new(self.settings.max_buffer_bytes));
                    let backlog = previous.get(target).map(|(backlog, _)| backlog.clone());
                    (backlog.unwrap_or_else(new_backlog), 0)
                });
            *subscription_count += 1;
            if !self.running.contains_key(&key) {
                let tasks = self.start(state, &key, backlog);
                self.running.insert(key, tasks);
            }
        }
        *state.backlogs.write() = backlogs;
    }
}

impl Worker for DeliveryWorker {
    const NAME: &'static str = "subscriptions";

    async fn run_once(&mut self) {
        self.0.update_tasks();
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Delivers the points after the cursor, in order. If there are several destinations, a temporary failure switches to
/// the next one.
async fn deliver(
    state: Arc<SubscriberState>,
    (target, mut cursor): (SubscriptionTarget, BacklogCursor),
    mut destinations: Vec<SubscriptionDestination>,
    max_age: Duration,
) {
    let counters = &state.statistics.subscriptions;
    let count_lost =
        |cursor: &mut BacklogCursor, destination: &SubscriptionDestination, reason: &str| {
            let lost = cursor.take_lost_points();
            if lost > 0 {
                counters.record_lost(lost);
                tracing::warn!(destination = destination.name(), lost, "{reason}");
            }
        };
    let (mut current_index, mut backoff) = (0, MIN_BACKOFF);
    loop {
        cursor.wait().await;
        let chunk = cursor.peek();
        let destination = &mut destinations[current_index];
        let overflow =
            "points dropped: the backlog of a subscriber exceeds subscriptions.buffer_max_mb";
        count_lost(&mut cursor, destination, overflow);
        let Some(chunk) = chunk else { continue };
        let database = state.engine.with_schema(|schema| {
            let database = schema.stored_database(&target.0);
            database.map_or(&target.0, |record| &record.name).clone()
        });
        let current_target = (database, target.1.clone());
        match destination
            .send(&current_target, chunk.lines.clone(), &chunk.delivered_by)
            .await
        {
            Ok(()) => {
                cursor.advance(&chunk);
                counters.points_written.add(chunk.points);
                backoff = MIN_BACKOFF;
            }
            Err(DeliveryError::Rejected(reason)) => {
                cursor.advance(&chunk);
                counters.failures.add(1);
                counters.record_lost(chunk.points);
                tracing::warn!(
                    destination = destination.name(),
                    points = chunk.points,
                    "subscriber rejected points: {reason}"
                );
            }
            Err(DeliveryError::Temporary(reason)) => {
                // The chunk would keep its page in memory during the backoff.
                drop(chunk);
                counters.failures.add(1);
                tracing::debug!(
                    destination = destination.name(),
                    "delivery to subscriber failed, will retry: {reason}"
                );
                cursor.expire(max_age, Instant::now());
                let expired =
                    format!("subscriber unreachable for too long, points dropped: {reason}");
                count_lost(&mut cursor, destination, &expired);
                tokio::time::sleep(backoff).await;
                backoff = (backoff * 2).min(MAX_BACKOFF);
                current_index = (current_index + 1) % destinations.len();
            }
        }
    }
}
