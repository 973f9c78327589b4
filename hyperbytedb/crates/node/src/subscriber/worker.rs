//! Starts and stops deliveries as subscriptions are created and dropped.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::BytesMut;
use certificates::{ClientFiles, Content, TlsError};
use rustls::ClientConfig;
use storage::Subscription;
use tokio::task::JoinHandle;

use super::destination::{Destination, Failure};
use super::queue::{Message, Queue};
use super::{Shared, Subscriber, Target};
use crate::worker::Worker;

const LOOK_EACH: Duration = Duration::from_secs(1);
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// The largest request in bytes, unless a single write is larger.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// The limits of deliveries.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The maximum size of a queue in bytes.
    pub buffer_bytes_max: usize,
    /// The maximum time that points wait in a queue.
    pub buffer_age_max: Duration,
    /// The time limit for a response.
    pub timeout: Duration,
    /// A file with CA certificates for `https`. Defaults to those of the system.
    pub authorities: Option<PathBuf>,
}

/// A subscription and the stored name of its database.
type Key = (String, Subscription);

/// The worker that delivers points to all subscriptions.
pub struct Delivery {
    subscriber: Subscriber,
    settings: Settings,
    tls: Option<Arc<ClientConfig>>,
    running: HashMap<Key, Vec<Running>>,
}

/// The delivery task of a queue, which is aborted on drop.
struct Running {
    queue: Arc<Queue>,
    task: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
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
        Ok(Self {
            subscriber,
            settings,
            tls,
            running: HashMap::new(),
        })
    }

    fn start(&self, (database, subscription): &Key) -> Vec<Running> {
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
            let (bytes, age) = (self.settings.buffer_bytes_max, self.settings.buffer_age_max);
            let queue = Arc::new(Queue::new(bytes, age));
            let shared = self.subscriber.0.clone();
            let delivering = deliver(shared, queue.clone(), target.clone(), destinations);
            Running {
                queue,
                task: tokio::spawn(delivering),
            }
        };
        let groups = groups.into_iter().filter(|group| !group.is_empty());
        groups.map(start).collect()
    }
}

impl Worker for Delivery {
    const NAME: &'static str = "subscriptions";

    async fn work(&mut self) {
        let shared = self.subscriber.0.clone();
        let wanted: Vec<Key> = shared.engine.with_schema(|schema| {
            let databases = schema.databases.values();
            let all = databases.flat_map(|database| {
                let subscriptions = database.subscriptions.iter().cloned();
                subscriptions.map(|one| (database.stored_name().to_string(), one))
            });
            all.collect()
        });
        let before = self.running.len();
        self.running.retain(|key, _| wanted.contains(key));
        let mut has_changed = self.running.len() != before;
        for key in wanted {
            if !self.running.contains_key(&key) {
                let started = self.start(&key);
                self.running.insert(key, started);
                has_changed = true;
            }
        }
        if !has_changed {
            return;
        }
        let mut queues: HashMap<Target, Vec<Arc<Queue>>> = HashMap::new();
        for ((database, subscription), running) in &self.running {
            let target = (database.clone(), subscription.policy.clone());
            let own = running.iter().map(|running| running.queue.clone());
            queues.entry(target).or_default().extend(own);
        }
        let has_queues = !queues.is_empty();
        *shared.queues.write() = queues;
        shared.has_queues.store(has_queues, Ordering::Relaxed);
    }

    async fn rest(&mut self) {
        tokio::time::sleep(LOOK_EACH).await;
    }
}

/// Delivers the messages of a queue in order. After a failure, the next destination takes over if there are several.
async fn deliver(
    shared: Arc<Shared>,
    queue: Arc<Queue>,
    target: Target,
    mut destinations: Vec<Destination>,
) {
    let counters = &shared.statistics.subscriptions;
    let (mut at, mut pause) = (0, RETRY_MIN);
    loop {
        let messages = queue.take(REQUEST_BYTES_MAX).await;
        let points = messages.iter().map(|message| message.points).sum();
        let passed = messages[0].passed.clone();
        let destination = &mut destinations[at];
        let database = shared.engine.with_schema(|schema| {
            let database = schema.stored_database(&target.0);
            database.map_or(&target.0, |own| &own.name).clone()
        });
        let named = (database, target.1.clone());
        match destination.send(&named, joined(&messages), &passed).await {
            Ok(()) => {
                counters.points_written.add(points);
                pause = RETRY_MIN;
            }
            Err(Failure::Refused(reason)) => {
                counters.failures.add(1);
                counters.lost(points);
                let name = destination.name();
                tracing::warn!(
                    destination = name,
                    points,
                    "subscriber rejected points: {reason}"
                );
            }
            Err(Failure::Temporary(reason)) => {
                counters.failures.add(1);
                let name = destination.name();
                tracing::debug!(
                    destination = name,
                    "points of a subscription wait: {reason}"
                );
                let lost = queue.put_back(messages) + queue.expire();
                if lost > 0 {
                    counters.lost(lost);
                    tracing::warn!(
                        destination = name,
                        lost,
                        "subscriber unreachable for too long, points dropped: {reason}"
                    );
                }
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(RETRY_MAX);
                at = (at + 1) % destinations.len();
            }
        }
    }
}

fn joined(messages: &[Message]) -> bytes::Bytes {
    if let [only] = messages {
        return only.lines.clone();
    }
    let mut all = BytesMut::new();
    for message in messages {
        all.extend_from_slice(&message.lines);
    }
    all.freeze()
}
