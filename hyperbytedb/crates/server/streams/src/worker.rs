//! Keeps one sender running for each stream, while this node is the leader.

use std::collections::HashMap;
use std::time::Duration;

use daemon::worker::Worker;
use storage::{Remote, ResourceId, Stream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::StreamService;
use crate::sender::Sender;

/// How soon a sender starts, or stops after a change or the end of the lease.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a request of a process that has ended can still take effect. Its connections are closed.
const RESTART_DOUBT: Duration = Duration::from_secs(5);

pub struct StreamWorker {
    service: StreamService,
    senders: HashMap<ResourceId, RunningSender>,
}

struct RunningSender {
    revision: u64,
    /// Dropping it stops the sender.
    stop: Option<watch::Sender<()>>,
    thread: JoinHandle<()>,
}

impl StreamWorker {
    #[must_use]
    pub fn new(service: StreamService) -> Self {
        Self {
            service,
            senders: HashMap::new(),
        }
    }

    fn streams(&self) -> Vec<(Stream, Remote)> {
        if !self.service.is_leader() {
            return Vec::new();
        }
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
        let timeout = self.service.settings.timeout;
        let doubt = if self.service.cluster.is_some() {
            timeout
        } else {
            timeout.min(RESTART_DOUBT)
        };
        let (revision, (stop, stopped)) = (stream.revision, watch::channel(()));
        let sender = Sender::new(self.service.clone(), (stream, remote), doubt, stopped);
        RunningSender {
            revision,
            stop: Some(stop),
            thread: tokio::task::spawn_blocking(|| sender.run()),
        }
    }

    fn report_lag(&self, streams: &[(Stream, Remote)]) {
        let running = self.service.running.0.lock();
        let progress = streams.iter().map(|(stream, _)| {
            running
                .get(&(stream.id, stream.revision))
                .unwrap_or(&stream.progress)
        });
        let since_ns = progress.map(|progress| progress.waiting_since_ns).min();
        let lag_ns = since_ns.map_or(0, |since_ns| {
            self.service.engine.now_ns().saturating_sub(since_ns)
        });
        self.service
            .statistics
            .streams
            .lag_ns
            .set(lag_ns.try_into().unwrap_or(0));
    }
}

impl Worker for StreamWorker {
    const NAME: &'static str = "streams";

    async fn run_once(&mut self) {
        let mut streams = self.streams();
        self.report_lag(&streams);
        streams.retain(|(stream, _)| self.service.pause_reason(stream).is_none());
        for (id, sender) in &mut self.senders {
            if !streams
                .iter()
                .any(|(stream, _)| (stream.id, stream.revision) == (*id, sender.revision))
            {
                sender.stop = None;
            }
        }
        let ended: Vec<_> = self
            .senders
            .extract_if(|_, sender| sender.thread.is_finished())
            .collect();
        for (id, sender) in ended {
            self.service.running.0.lock().remove(&(id, sender.revision));
            if let Err(error) = sender.thread.await
                && let Ok(panic) = error.try_into_panic()
            {
                std::panic::resume_unwind(panic);
            }
        }
        // A sender that is still stopping keeps its place, so that two never overlap.
        for (stream, remote) in streams {
            if !self.senders.contains_key(&stream.id) {
                self.senders.insert(stream.id, self.start(stream, remote));
            }
        }
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
