//! Keeps one sender running for each stream while this node is the leader, and watches the streams that have none.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use daemon::worker::Worker;
use storage::{Remote, ResourceId, Stream};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle};

use crate::StreamService;
use crate::expiry::{self, ExpiryReasons};
use crate::sender::Sender;

/// How soon a sender starts, or stops after a change or the end of the lease.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

pub struct StreamWorker {
    service: StreamService,
    senders: HashMap<ResourceId, RunningSender>,
    /// For each stream whose sender has ended: until when its requests may take effect.
    unconfirmed_until: HashMap<ResourceId, Instant>,
    next_watch: Instant,
}

struct RunningSender {
    revision: u64,
    /// Dropping it stops the sender.
    stop: Option<watch::Sender<()>>,
    thread: JoinHandle<Instant>,
}

/// Passes on the panic of a thread, so that `/health` reports it.
fn joined<T>(result: Result<T, JoinError>) -> Option<T> {
    match result.map_err(JoinError::try_into_panic) {
        Ok(value) => Some(value),
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_cancelled)) => None,
    }
}

/// Frees this node's disk of the expired points of a stream that another node sends, or none.
fn expire_locally(service: &StreamService, stream: &Stream, reasons: ExpiryReasons) {
    let engine = &service.engine;
    let mut progress = engine.local_stream_progress(stream);
    expiry::follow_policy(engine, stream, &mut progress);
    expiry::give_up_expired(service, stream, &mut progress, reasons);
    engine.set_local_expiry(stream.id, Some(progress));
}

impl StreamWorker {
    #[must_use]
    pub fn new(service: StreamService) -> Self {
        Self {
            service,
            senders: HashMap::new(),
            unconfirmed_until: HashMap::new(),
            next_watch: Instant::now(),
        }
    }

    fn streams(&self) -> Vec<(Stream, Remote)> {
        self.service.engine.with_schema(|schema| {
            let with_remote = |stream: &Stream| {
                let remote = schema
                    .remotes()
                    .find(|remote| remote.id == stream.definition.remote)?;
                Some((stream.clone(), remote.clone()))
            };
            schema
                .streams()
                .filter_map(|(stream, _)| with_remote(stream))
                .collect()
        })
    }

    fn start(&self, stream: Stream, remote: Remote) -> RunningSender {
        // Nothing is known of the requests of another node or an earlier process, which a proxy may still hold.
        let unconfirmed_until = match self.unconfirmed_until.get(&stream.id) {
            Some(until) if self.service.cluster.is_none() => *until,
            _ => Instant::now() + self.service.settings.timeout,
        };

        let revision = stream.revision;
        let (stop, stopped) = watch::channel(());
        let sender = Sender::new(
            self.service.clone(),
            stream,
            remote,
            unconfirmed_until,
            stopped,
        );
        RunningSender {
            revision,
            stop: Some(stop),
            thread: tokio::task::spawn_blocking(|| sender.run()),
        }
    }

    /// Makes the senders those of `streams`.
    async fn update_senders(&mut self, streams: &[(Stream, Remote)]) {
        for (id, sender) in &mut self.senders {
            let is_current = streams
                .iter()
                .any(|(stream, _)| stream.id == *id && stream.revision == sender.revision);
            if !is_current {
                sender.stop = None;
            }
        }

        let ended: Vec<_> = self
            .senders
            .extract_if(|_, sender| sender.thread.is_finished())
            .collect();
        for (id, sender) in ended {
            self.service
                .running
                .progress
                .lock()
                .remove(&(id, sender.revision));
            if let Some(until) = joined(sender.thread.await) {
                self.unconfirmed_until.insert(id, until);
            }
        }

        // A sender that is still stopping keeps its place, so that two never overlap.
        for (stream, remote) in streams {
            if !self.senders.contains_key(&stream.id) {
                let sender = self.start(stream.clone(), remote.clone());
                self.senders.insert(stream.id, sender);
            }
        }
        self.unconfirmed_until
            .retain(|id, _| self.senders.contains_key(id));
    }

    /// Reports the lag and a missing leader, and keeps streams without a sender from filling the disk.
    async fn watch(&self, mut streams: Vec<Stream>) {
        let service = self.service.clone();
        let has_other_leader = match &service.cluster {
            Some(cluster) if !streams.is_empty() && !cluster.is_leader() => {
                cluster.has_other_leader().await
            }
            _ => false,
        };
        let has_no_leader = !streams.is_empty() && !has_other_leader && !service.is_leader();
        service
            .running
            .has_no_leader
            .store(has_no_leader, Ordering::Relaxed);

        let lag = |stream: &Stream| match (has_other_leader, has_no_leader) {
            (true, _) => Duration::ZERO,
            // The stored cursor of an idle stream is old.
            (_, true) => service.status(stream).lag,
            _ => service.waiting_time(&service.progress(stream)),
        };
        let lag = streams.iter().map(lag).max().unwrap_or_default();
        let lag_ns = lag.as_nanos().try_into().unwrap_or(u64::MAX);
        service.statistics.streams.lag_ns.set(lag_ns);

        let reasons = if service.runs_alone() {
            // No other node will send this one's points or count them.
            ExpiryReasons::LowDiskOrAge
        } else if service.engine.is_low_on_space() {
            ExpiryReasons::LowDiskOnly
        } else {
            return;
        };

        streams.retain(|stream| !self.senders.contains_key(&stream.id));
        if !streams.is_empty() {
            let expire = move || {
                streams
                    .iter()
                    .for_each(|stream| expire_locally(&service, stream, reasons))
            };
            joined(tokio::task::spawn_blocking(expire).await);
        }
    }
}

impl Worker for StreamWorker {
    const NAME: &'static str = "streams";

    async fn run_once(&mut self) {
        let streams = self.streams();
        if self.service.is_leader() && !self.service.runs_alone() {
            self.update_senders(&streams).await;
        } else {
            self.update_senders(&[]).await;
        }

        if Instant::now() >= self.next_watch {
            let streams = streams.into_iter().map(|(stream, _)| stream);
            self.watch(streams.collect()).await;
            self.next_watch = Instant::now() + WATCH_INTERVAL;
        }
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
