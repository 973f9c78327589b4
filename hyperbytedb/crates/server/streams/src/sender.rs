//! Runs one stream on a thread that may block. It reads, sends and stores the progress as the [`Cursor`] allows.
//!
//! A request that gets no answer or a proxy's timeout may still land, and so may one that a restart cuts off. Once it no
//! longer can, the values that were written since are sent again. A large backlog waits until then, instead of being sent
//! twice.

use std::time::{Duration, Instant};

use change_log::Actor;
use http_common::write_response::WriteOutcome;
use plumbing::backoff::Backoff;
use storage::{
    Engine, Refusals, RefusedSpans, Remote, SchemaChange, StorageError, Stream, StreamChange,
    StreamPass, StreamPosition, StreamProgress, StreamReader, TimeSpan, Unsent, Version,
};
use tokio::sync::watch;

use crate::cursor::{Cursor, PassStart};
use crate::destination::{SendError, check_probe};
use crate::expiry::{self, ExpiryReasons};
use crate::link::Link;
use crate::outbox::Outbox;
use crate::{StreamService, repeated_values};

const PASS_INTERVAL: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);
/// The progress is a schema change, so it is stored only this often, and more rarely while nothing is sent.
const STORE_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_STORE_INTERVAL: Duration = Duration::from_secs(300);
/// An idle stream asks this often what its destination feeds, or it would take a later chain for a ring.
const IDLE_PROBE_INTERVAL: Duration = Duration::from_secs(60);
/// A larger backlog waits for unconfirmed requests, instead of being sent twice.
const MAX_REPEATED_BYTES: u64 = 16 << 20;

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Send(#[from] SendError),
    #[error("cannot read the points: {0}")]
    Read(#[from] StorageError),
    #[error("cannot store the progress: {0}")]
    Store(#[from] replication::ReplicationError),
}

/// One reading of some values, in several steps.
#[derive(Default)]
struct Reading {
    reader: StreamReader,
    /// The last values are in the outbox, or delivered.
    has_read_all: bool,
}

impl Reading {
    fn at(position: Option<StreamPosition>) -> Self {
        let mut reading = Self::default();
        reading.reader.position = position;
        reading
    }
}

/// When the values from the cursor on began to wait.
struct WaitStart {
    /// According to the cursor, which stays ahead of a clock that was corrected.
    claimed_ns: i64,
    /// At the latest.
    noticed: Instant,
}

impl WaitStart {
    fn new(progress: &StreamProgress) -> Self {
        Self {
            claimed_ns: progress.waiting_since_ns,
            noticed: Instant::now(),
        }
    }

    fn time_ns(&self, now_ns: i64) -> i64 {
        let waited_ns = self
            .noticed
            .elapsed()
            .as_nanos()
            .try_into()
            .unwrap_or(i64::MAX);
        self.claimed_ns.min(now_ns.saturating_sub(waited_ns))
    }
}

pub(crate) struct Sender {
    service: StreamService,
    /// With the progress as it is stored.
    stream: Stream,
    stored_at: Instant,
    /// Its positions are only moved while the outbox is empty.
    progress: StreamProgress,
    cursor: Cursor,
    wait_start: WaitStart,
    pass: Reading,
    /// Reads the first span of the progress' `repeat`.
    repeat: Reading,
    outbox: Outbox,
    link: Link,
    backoff: Backoff,
    /// After a long downtime, the points get one chance: their age counts from the first failure or finished pass on.
    expiry_reasons: ExpiryReasons,
}

/// See [`Cursor::observe_round`].
fn complete_since_round(engine: &Engine) -> Option<u64> {
    let round = engine.syncing_round();
    (!engine.is_syncing()).then_some(round)
}

impl Sender {
    /// Requests of earlier senders may take effect until `unconfirmed_until`.
    pub fn new(
        service: StreamService,
        stream: Stream,
        remote: Remote,
        unconfirmed_until: Instant,
        stop: watch::Receiver<()>,
    ) -> Self {
        let engine = &service.engine;
        let progress = engine.local_stream_progress(&stream);
        engine.set_local_expiry(stream.id, None);

        let pass = progress.pass.clone();
        let pass_end = pass.as_ref().map(|pass| pass.end);
        let mut cursor = Cursor::resume(progress.cursor, pass_end, complete_since_round(engine));
        // A stream stores its first response before it sends points.
        if progress.status.is_some() || progress.error.is_some() {
            cursor.record_unconfirmed(unconfirmed_until);
        }

        Self {
            link: Link::new(service.clone(), &stream, remote, stop),
            pass: Reading::at(pass.and_then(|pass| pass.position)),
            repeat: Reading::at(progress.repeat.clone().and_then(|repeat| repeat.position)),
            wait_start: WaitStart::new(&progress),
            service,
            stream,
            stored_at: Instant::now(),
            progress,
            cursor,
            outbox: Outbox::default(),
            backoff: Backoff::new(PASS_INTERVAL, MAX_BACKOFF),
            expiry_reasons: ExpiryReasons::LowDiskOnly,
        }
    }

    /// Runs until it is stopped. Returns the time until which its requests may take effect.
    pub fn run(mut self) -> Instant {
        let mut next_attempt = Instant::now();
        loop {
            if self.stream.is_paused {
                self.expiry_reasons = ExpiryReasons::LowDiskOrAge;
                next_attempt = Instant::now() + MAX_BACKOFF;
            } else if Instant::now() >= next_attempt {
                let pause = self.attempt();
                next_attempt = Instant::now() + pause;
            }

            self.progress.waiting_since_ns = self.wait_start.time_ns(self.service.engine.now_ns());
            self.expire();
            self.publish();

            // Points also expire during a long `Retry-After`.
            let pause = next_attempt.saturating_duration_since(Instant::now());
            if self.link.pause(pause.min(MAX_BACKOFF)).is_err() {
                return self.cursor.unconfirmed_until().unwrap_or_else(Instant::now);
            }
        }
    }

    /// Takes a step and records its outcome. Returns the pause before the next one.
    fn attempt(&mut self) -> Duration {
        let outcome = self.step();
        if self.link.take_unconfirmed() {
            self.cursor
                .record_unconfirmed(Instant::now() + self.service.settings.timeout);
        }
        if matches!(outcome, Err(Failure::Send(SendError::Stopped))) {
            return PASS_INTERVAL;
        }

        self.record_error(outcome.as_ref().err());

        let failure = match outcome {
            Ok(has_more) => {
                self.backoff.reset();
                return if has_more {
                    Duration::ZERO
                } else {
                    PASS_INTERVAL
                };
            }
            Err(failure) => failure,
        };
        self.link.last_success_ns = None;
        self.expiry_reasons = ExpiryReasons::LowDiskOrAge;
        if let Failure::Send(SendError::Status(response)) = failure
            && let Some(pause) = response.retry_after
        {
            return pause.clamp(PASS_INTERVAL, MAX_RETRY_AFTER);
        }

        self.backoff.next_pause()
    }

    fn unsent_bytes(&self, cursor: Version) -> u64 {
        let unsent = Unsent::new(self.stream.definition.bucket, cursor);
        self.service.engine.unsent_bytes(unsent)
    }

    fn is_idle(&self) -> bool {
        self.outbox.is_empty()
            && self.progress.repeat.is_none()
            && self.unsent_bytes(self.progress.cursor) == 0
    }

    /// Works on the pass for a while. Returns true if it has not ended.
    fn step(&mut self) -> Result<bool, Failure> {
        if !self.link.last_success_older_than(IDLE_PROBE_INTERVAL) {
            return self.continue_pass();
        }
        if !self.is_idle() {
            self.prepare()?;
            return self.continue_pass();
        }

        // The cursor moves first, or an outage in which nothing is written would count as lag.
        let has_more = self.continue_pass()?;
        self.link.probe()?;
        self.store_destination()?;
        Ok(has_more)
    }

    fn continue_pass(&mut self) -> Result<bool, Failure> {
        if !self.cursor.is_in_pass() && !self.begin_pass() {
            return Ok(false);
        }
        // Only now, since the values below the pass' end may follow a change of the policy.
        self.follow_policy();

        let has_ended = if self.progress.repeat.is_some() {
            self.continue_repeat()?;
            false
        } else {
            let unsent = Unsent {
                times: TimeSpan::new(self.progress.first_time_ns, i64::MAX),
                ..Unsent::new(self.stream.definition.bucket, self.progress.cursor)
            };
            self.send_values(|sender| &mut sender.pass, unsent)?
        };

        self.cursor
            .observe_round(complete_since_round(&self.service.engine));
        if has_ended {
            self.end_pass();
        } else {
            self.progress.pass = Some(StreamPass {
                end: self.cursor.safe_cursor(),
                position: self.pass.reader.position.clone(),
            });
        }
        Ok(!has_ended)
    }

    /// Returns false if the pass must wait.
    fn begin_pass(&mut self) -> bool {
        let engine = &self.service.engine;
        self.cursor.observe_round(complete_since_round(engine));

        // Everything below the end must have arrived before the reader looks.
        let (_, mut arrived_below) = engine.write_position();
        if let Some(cluster) = &self.service.cluster {
            arrived_below = arrived_below.min(cluster.replicated_below().unwrap_or_default());
        }

        let unsent = Unsent::new(self.stream.definition.bucket, self.progress.cursor);
        let is_large = || engine.unsent_bytes(unsent) > MAX_REPEATED_BYTES;
        let start = self
            .cursor
            .begin_pass(Instant::now(), arrived_below, is_large);
        if start == PassStart::AllValues {
            self.pass = Reading::default();
        }
        start != PassStart::Wait
    }

    fn end_pass(&mut self) {
        self.expiry_reasons = ExpiryReasons::LowDiskOrAge;

        let first_time_ns = self.progress.first_time_ns;
        let cursor = self.progress.cursor;
        self.progress.advance(self.cursor.end_pass());
        if self.progress.cursor > cursor {
            self.wait_start = WaitStart::new(&self.progress);
        }
        if self.progress.first_time_ns < first_time_ns {
            // The reader takes what it has left out for read.
            self.pass = Reading::default();
        }
    }

    fn continue_repeat(&mut self) -> Result<(), Failure> {
        let Some(mut repeat) = self.progress.repeat.clone() else {
            return Ok(());
        };
        let Some(unsent) = repeated_values(self.stream.definition.bucket, &repeat).next() else {
            self.progress.repeat = None;
            return Ok(());
        };

        if self.send_values(|sender| &mut sender.repeat, unsent)? {
            self.repeat = Reading::default();
            repeat.spans.remove_first();
        }
        repeat.position.clone_from(&self.repeat.reader.position);
        self.progress.repeat = Some(repeat);
        Ok(())
    }

    /// Continues a reading until its end, for which it returns true, or until it is time to store the progress.
    fn send_values(
        &mut self,
        reading: fn(&mut Self) -> &mut Reading,
        unsent: Unsent<'_>,
    ) -> Result<bool, Failure> {
        self.flush()?;
        if !reading(self).has_read_all {
            let mut taken = std::mem::take(reading(self));
            let outcome = self.read(&mut taken, unsent);
            *reading(self) = taken;
            outcome?;
            self.flush()?;
        }
        Ok(std::mem::take(&mut reading(self).has_read_all))
    }

    fn read(&mut self, reading: &mut Reading, unsent: Unsent<'_>) -> Result<(), Failure> {
        let engine = self.service.engine.clone();
        let buffer_bytes = self.service.buffer_bytes();
        let deadline = Instant::now() + STORE_INTERVAL;
        self.outbox.set_capacity(buffer_bytes);

        let mut outcome = Ok(());
        let mut visit = |measurement: &str, points: &points::Table| {
            // Only a response tells whether the destination hides this field, or would show it as InfluxDB does.
            if points.has_special_field() && self.link.downstream_buckets().is_none() {
                outcome = self.prepare();
                if outcome.is_err() {
                    return 0;
                }
            }
            let keeps_special = self.link.leads_to_hyperbytedb();

            for row in 0..points.times.len() {
                if self.outbox.is_full() {
                    outcome = self.flush();
                    if outcome.is_err() || Instant::now() >= deadline {
                        return row;
                    }
                }
                self.outbox.push(measurement, points, row, keeps_special);
            }
            points.times.len()
        };
        reading.has_read_all =
            reading
                .reader
                .read(&engine, unsent, buffer_bytes as u64, &mut visit)?;
        outcome
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let mut outcome = Ok(());
        if !self.outbox.is_empty() {
            self.prepare()?;
            outcome = self.outbox.flush(&mut |lines| self.link.send(lines));
        }

        let counts = self.outbox.take_counts();
        let statistics = &self.service.statistics.streams;
        statistics.sent.add(counts.sent);
        statistics.refused.add(counts.refused);
        if counts.sent > 0 {
            self.backoff.reset();
        }
        if counts.refused > 0 {
            self.add_refusals(counts.refused, counts.reason, counts.spans);
        }
        Ok(outcome?)
    }

    /// Makes sure that the destination answers before lines are sent, and that what it feeds is stored.
    fn prepare(&mut self) -> Result<(), Failure> {
        if self.link.last_success_older_than(STORE_INTERVAL) {
            let response = self.link.send(&[])?;
            // A destination may refuse empty writes in any words. Its response to the lines will tell.
            if response.outcome != WriteOutcome::BadRequest {
                check_probe(response)?;
            }
        }
        self.store_destination()
    }

    fn store_destination(&mut self) -> Result<(), Failure> {
        if let Some(buckets) = self.link.downstream_buckets() {
            self.progress.downstream_buckets.clone_from(buckets);
        }
        self.progress.status = self.link.status;

        let stored = &self.stream.progress;
        if self.progress.downstream_buckets != stored.downstream_buckets || stored.status.is_none()
        {
            self.progress.error = None;
            self.store()?;
        }
        Ok(())
    }

    fn follow_policy(&mut self) {
        if expiry::follow_policy(&self.service.engine, &self.stream, &mut self.progress) {
            self.pass = Reading::default();
            if let Some(pass) = &mut self.progress.pass {
                pass.position = None;
            }
        }
    }

    fn expire(&mut self) {
        self.follow_policy();
        expiry::give_up_expired(
            &self.service,
            &self.stream,
            &mut self.progress,
            self.expiry_reasons,
        );
    }

    fn record_error(&mut self, failure: Option<&Failure>) {
        let name = &self.stream.definition.name;
        let error = failure.map(Failure::to_string);
        match (&self.progress.error, &error) {
            (None, Some(error)) => tracing::warn!(
                stream = name,
                error,
                "a replication stream cannot send; it keeps trying"
            ),
            (Some(_), None) => tracing::info!(stream = name, "a replication stream sends again"),
            _ => {}
        }

        self.progress.error = error;
        self.progress.status = self.link.status;
    }

    fn add_refusals(&mut self, lines: u64, reason: String, spans: RefusedSpans) {
        tracing::warn!(
            stream = self.stream.definition.name,
            lines,
            reason,
            "the destination of a replication stream refused points"
        );

        let cursor = match &self.progress.repeat {
            Some(repeat) => repeat.cursor,
            None => self.progress.cursor,
        };
        let refusals = self.progress.refusals.get_or_insert(Refusals {
            lines: 0,
            cursor,
            reason: String::new(),
            spans: Some(RefusedSpans::default()),
        });
        refusals.lines += lines;
        refusals.cursor = refusals.cursor.min(cursor);
        refusals.reason = reason;
        if let Some(earlier) = &mut refusals.spans {
            earlier.append(spans);
        }
    }

    /// Shows and perhaps stores the progress.
    fn publish(&mut self) {
        let key = (self.stream.id, self.stream.revision);
        self.service
            .running
            .progress
            .lock()
            .insert(key, self.progress.clone());

        if self.service.is_leader()
            && self.is_store_due()
            && let Err(error) = self.store()
        {
            tracing::debug!(%error, "cannot store the progress of a replication stream");
        }
    }

    fn is_store_due(&self) -> bool {
        let current = &self.progress;
        let stored = &self.stream.progress;
        if current == stored {
            return false;
        }

        // An update that follows the first refusal must find it.
        let is_first_refusal = current.refusals.is_some() && stored.refusals.is_none();
        // Retention waits for the count.
        let has_given_up = current.expired_points != stored.expired_points;
        let has_changed = || {
            current.pass != stored.pass
                || current.error != stored.error
                || current.refusals != stored.refusals
                || current.repeat != stored.repeat
                || self.unsent_bytes(stored.cursor) > 0
        };
        let elapsed = self.stored_at.elapsed();
        is_first_refusal
            || has_given_up
            || elapsed >= IDLE_STORE_INTERVAL
            || elapsed >= STORE_INTERVAL && has_changed()
    }

    fn store(&mut self) -> Result<(), Failure> {
        self.stored_at = Instant::now();
        let change = StreamChange::Progress {
            id: self.stream.id,
            revision: self.stream.revision,
            progress: Box::new(self.progress.clone()),
        };
        self.service
            .changes
            .apply(&SchemaChange::Stream(change), &Actor::Node)?;
        self.stream.progress.clone_from(&self.progress);
        Ok(())
    }
}
