//! A sender's way to its destination. It blocks the thread, and gives up as soon as the sender must stop.

use std::time::Duration;

use http_common::write_response::{WriteOutcome, WriteResponse};
use storage::{Remote, Stream, StreamDefinition};
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::StreamService;
use crate::destination::{Destination, SendError, check_probe};

pub(crate) struct Link {
    service: StreamService,
    remote: Remote,
    definition: StreamDefinition,
    /// Made for the first request, so that a failure to do so is retried like any other.
    destination: Option<Destination>,
    /// Closed when the sender must stop.
    stop: watch::Receiver<()>,
    /// The status of the last response.
    pub status: Option<u16>,
    /// When a request has last succeeded, by the node's clock. `None` after a failure.
    pub last_success_ns: Option<i64>,
    has_stored_lines: bool,
}

/// Waits for `work`, unless the sender must stop.
fn wait<T>(stop: &mut watch::Receiver<()>, work: impl Future<Output = T>) -> Result<T, SendError> {
    Handle::current().block_on(async {
        tokio::select! {
            biased;
            _closed = stop.changed() => Err(SendError::Stopped),
            result = work => Ok(result),
        }
    })
}

impl Link {
    pub fn new(
        service: StreamService,
        stream: &Stream,
        remote: Remote,
        stop: watch::Receiver<()>,
    ) -> Self {
        Self {
            service,
            remote,
            definition: stream.definition.clone(),
            destination: None,
            stop,
            status: stream.progress.status,
            last_success_ns: None,
            has_stored_lines: false,
        }
    }

    pub fn pause(&mut self, duration: Duration) -> Result<(), SendError> {
        wait(&mut self.stop, async { tokio::time::sleep(duration).await })
    }

    /// Also true once the clock was set back by that much, which costs only an early probe.
    pub fn last_success_older_than(&self, duration: Duration) -> bool {
        let now_ns = self.service.engine.now_ns();
        self.last_success_ns
            .is_none_or(|time_ns| Duration::from_nanos(now_ns.abs_diff(time_ns)) >= duration)
    }

    /// What the destination has last said that it feeds; see [`crate::ring`].
    pub fn downstream_buckets(&self) -> Option<&Vec<String>> {
        self.destination.as_ref()?.downstream_buckets.as_ref()
    }

    /// Returns true if the last success has named the receiving bucket, which no other product does.
    pub fn leads_to_hyperbytedb(&self) -> bool {
        self.downstream_buckets()
            .is_some_and(|buckets| !buckets.is_empty())
    }

    /// Returns true if lines were sent since the last call that the destination may yet store.
    pub fn take_unconfirmed(&mut self) -> bool {
        let destination = self.destination.as_mut();
        destination.is_some_and(|destination| std::mem::take(&mut destination.has_unconfirmed))
    }

    /// Checks the destination with a write without points.
    pub fn probe(&mut self) -> Result<(), SendError> {
        let response = self.send(&[])?;
        // A destination may refuse empty writes in any words, and yet take lines.
        if self.has_stored_lines && response.outcome == WriteOutcome::BadRequest {
            self.last_success_ns = Some(self.service.engine.now_ns());
            return Ok(());
        }
        check_probe(response)
    }

    pub fn send(&mut self, lines: &[u8]) -> Result<WriteResponse, SendError> {
        if !self.service.is_leader() {
            return Err(SendError::Stopped);
        }
        let destination = match &mut self.destination {
            Some(destination) => destination,
            none => none.insert(Destination::new(
                &self.service,
                &self.remote,
                &self.definition,
            )?),
        };

        let result = wait(&mut self.stop, destination.send(lines))?;
        self.status = result
            .as_ref()
            .ok()
            .map(|response| response.status.as_u16());

        let response = result?;
        self.has_stored_lines |= response.outcome == WriteOutcome::Stored && !lines.is_empty();
        if response.outcome == WriteOutcome::Stored || lines.is_empty() && response.accepts_probe()
        {
            self.last_success_ns = Some(self.service.engine.now_ns());
        }
        Ok(response)
    }
}
