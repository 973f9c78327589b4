//! Starts and stops deliveries as subscriptions are created and dropped.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use certificates::{ClientFiles, Content, TlsError};
use daemon::worker::Worker;
use rustls::ClientConfig;
use storage::Subscription;
use tokio::task::JoinHandle;

use super::backlog::{Backlog, Cursor};
use super::destination::{Destination, Failure};
use super::{Shared, Subscriber, Target};

const LOOK_EACH: Duration = Duration::from_secs(1);
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// The limits of deliveries.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The maximum size of a backlog in bytes.
    pub buffer_bytes_max: usize,
    /// The maximum time that points wait for an unreachable destination.
    pub buffer_age_max: Duration,
    /// The time limit for a response.
    pub timeout: Duration,
    /// A file with CA certificates for `https`. Defaults to those of the system.
    pub authorities: Option<PathBuf>,
}

/// A subscription and the stored name of its database.
type Key = (String, Subscription);

/// The worker that delivers points to all subscriptions.
pub struct Delivery(Subscriber);

/// The delivery tasks of all subscriptions.
pub(super) struct Tasks {
    settings: Settings,
    tls: Option<Arc<ClientConfig>>,
    running: HashMap<Key, Vec<Running>>,
}

/// A delivery task, which is aborted on drop.
struct Running(JoinHandle<()>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Delivery {
    /// # Errors
    /// When the file with CA certificates cannot be used.
    pub fn new(subscriber: Subscriber, settings: Settings) -> Result<Self, TlsError> {
        let files = ClientFiles {
            authorities: settings.authorities.clone(),
        };
        let paths = files.paths();
        let tls = match paths.is_empty() {
            true => None,
            false => Some(Arc::new(files.config(&Content::read(&paths)?, None)?)),
        };
        *subscriber.0.tasks.lock() = Some(Tasks {
            settings,
            tls,
            running: HashMap::new(),
        });
        Ok(Self(subscriber))
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        // The tasks refer to the state that holds them, so they would never end.
        self.0.0.tasks.lock().take();
    }
}

impl Tasks {
    fn start(
        &self,
        shared: &Arc<Shared>,
        (database, subscription): &Key,
        backlog: &Arc<Backlog>,
    ) -> Vec<Running> {
        let urls = subscription.destinations.iter();
        let destinations = urls.filter_map(|url| {
            let url = url.parse().ok()?;
            Some(Destination::new(
                url,
                self.tls.clone(),
                self.settings.timeout,
            ))
        });
        let groups: Vec<Vec<Destination>> = match subscription.mode.as_str() {
            "ANY" => vec![destinations.collect()],
            _ => destinations.map(|one| vec![one]).collect(),
        };
        let target = (database.clone(), subscription.policy.clone());
        let start = |destinations| {
            Running(tokio::spawn(deliver(
                shared.clone(),
                (target.clone(), backlog.cursor()),
                destinations,
                self.settings.buffer_age_max,
            )))
        };
        let groups = groups.into_iter().filter(|group| !group.is_empty());
        groups.map(start).collect()
    }

    /// Starts and stops tasks so that they match the schema.
    pub(super) fn update(&mut self, shared: &Arc<Shared>) {
        let wanted: HashSet<Key> = shared.engine.with_schema(|schema| {
            let databases = schema.databases.values();
            let all = databases.flat_map(|database| {
                let subscriptions = database.subscriptions.iter().cloned();
                subscriptions.map(|one| (database.stored_name().to_string(), one))
            });
            all.collect()
        });
        self.running.retain(|key, _| wanted.contains(key));
        let previous = shared.backlogs.read().clone();
        let mut backlogs: HashMap<Target, (Arc<Backlog>, usize)> = HashMap::new();
        for key in wanted {
            let target = (key.0.clone(), key.1.policy.clone());
            let (backlog, subscriptions) = backlogs.entry(target).or_insert_with_key(|target| {
                let new = || Arc::new(Backlog::new(self.settings.buffer_bytes_max));
                let backlog = previous.get(target).map(|(backlog, _)| backlog.clone());
                (backlog.unwrap_or_else(new), 0)
            });
            *subscriptions += 1;
            if !self.running.contains_key(&key) {
                let started = self.start(shared, &key, backlog);
                self.running.insert(key, started);
            }
        }
        *shared.backlogs.write() = backlogs;
    }
}

impl Worker for Delivery {
    const NAME: &'static str = "subscriptions";

    async fn work(&mut self) {
        self.0.update_tasks();
    }

    async fn rest(&mut self) {
        tokio::time::sleep(LOOK_EACH).await;
    }
}

/// Delivers the points after a cursor in order. After a failure, the next destination takes over if there are several.
async fn deliver(
    shared: Arc<Shared>,
    (target, mut cursor): (Target, Cursor),
    mut destinations: Vec<Destination>,
    age_max: Duration,
) {
    let counters = &shared.statistics.subscriptions;
    let count_lost = |cursor: &mut Cursor, destination: &Destination, reason: &str| {
        let lost = cursor.take_lost_points();
        if lost > 0 {
            counters.lost(lost);
            tracing::warn!(destination = destination.name(), lost, "{reason}");
        }
    };
    let (mut at, mut pause) = (0, RETRY_MIN);
    loop {
        cursor.wait().await;
        let chunk = cursor.peek();
        let destination = &mut destinations[at];
        let overflow =
            "points dropped: the backlog of a subscriber exceeds subscriptions.buffer_max_mb";
        count_lost(&mut cursor, destination, overflow);
        let Some(chunk) = chunk else { continue };
        let database = shared.engine.with_schema(|schema| {
            let database = schema.stored_database(&target.0);
            database.map_or(&target.0, |own| &own.name).clone()
        });
        let named = (database, target.1.clone());
        match destination
            .send(&named, chunk.lines.clone(), &chunk.passed)
            .await
        {
            Ok(()) => {
                cursor.advance(&chunk);
                counters.points_written.add(chunk.points);
                pause = RETRY_MIN;
            }
            Err(Failure::Refused(reason)) => {
                cursor.advance(&chunk);
                counters.failures.add(1);
                counters.lost(chunk.points);
                tracing::warn!(
                    destination = destination.name(),
                    points = chunk.points,
                    "subscriber rejected points: {reason}"
                );
            }
            Err(Failure::Temporary(reason)) => {
                // The chunk would keep its page in memory during the backoff.
                drop(chunk);
                counters.failures.add(1);
                tracing::debug!(
                    destination = destination.name(),
                    "delivery to subscriber failed, will retry: {reason}"
                );
                cursor.expire(age_max, Instant::now());
                let expired =
                    format!("subscriber unreachable for too long, points dropped: {reason}");
                count_lost(&mut cursor, destination, &expired);
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(RETRY_MAX);
                at = (at + 1) % destinations.len();
            }
        }
    }
}
