//! Runs one stream on a thread that may block.
//!
//! Each second, a *pass* notes a version as its end, sends the bucket's values from the cursor on, and moves the cursor to
//! that end. Values above the end are sent too, or a point that is rewritten every second would never be.

use std::time::{Duration, Instant};

use storage::{
    Engine, Refusals, Remote, SchemaChange, StorageError, Stream, StreamChange, StreamPass,
    StreamProgress, StreamReader, TimeSpan, Unsent, Version,
};
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::StreamService;
use crate::destination::{Answer, Destination, SendError};
use crate::outbox::Outbox;

const PASS_INTERVAL: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);
/// The progress is a schema change, so it is stored only this often, and more rarely while nothing is sent.
const STORE_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_STORE_INTERVAL: Duration = Duration::from_secs(300);
/// An idle stream asks this often what its destination feeds, or it would take a later chain for a ring.
const IDLE_PROBE_INTERVAL: Duration = Duration::from_secs(60);
/// Counting expired points reads them, so it is done in steps of at least this many nanoseconds.
const EXPIRY_STEP_NS: i64 = 10_000_000_000;
/// A larger backlog waits for a [`Doubt`] to end, instead of being sent twice.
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

/// A request without an answer, or one of an earlier sender, can land after a newer one and bring back old values. So the
/// values that may be newer are sent again once that request can no longer take effect.
#[derive(Clone, Copy)]
struct Doubt {
    /// The cursor stays at or below this until then.
    newer_from: Version,
    until: Instant,
}

/// The way to the destination.
struct Link {
    service: StreamService,
    destination: Option<Destination>,
    /// Closed when the sender must stop.
    stop: watch::Receiver<()>,
    /// The status of the last answer.
    status: Option<u16>,
    /// What the last successful answer said that the destination feeds, and when.
    feeds: Option<(Vec<String>, Instant)>,
}

impl Link {
    /// Waits for `work`, unless the sender must stop.
    fn wait<T>(
        stop: &mut watch::Receiver<()>,
        work: impl Future<Output = T>,
    ) -> Result<T, SendError> {
        Handle::current().block_on(async {
            tokio::select! {
                biased;
                _closed = stop.changed() => Err(SendError::Stopped),
                result = work => Ok(result),
            }
        })
    }

    fn is_unheard_for(&self, duration: Duration) -> bool {
        self.feeds
            .as_ref()
            .is_none_or(|(_, answered)| answered.elapsed() >= duration)
    }

    fn send(&mut self, lines: &[u8]) -> Result<Answer, SendError> {
        let destination = self
            .destination
            .as_mut()
            .filter(|_| self.service.is_leader())
            .ok_or(SendError::Stopped)?;
        let answer = Self::wait(&mut self.stop, destination.send(lines))?;
        self.status = answer.as_ref().ok().map(|answer| answer.status.as_u16());
        let answer = answer?;
        if answer.status.is_success() {
            self.feeds = Some((answer.feeds.clone(), Instant::now()));
        }
        Ok(answer)
    }
}

pub(crate) struct Sender {
    service: StreamService,
    /// With the progress as it is stored.
    stream: Stream,
    remote: Remote,
    stored_at: Instant,
    /// Its position is only moved while the outbox is empty.
    progress: StreamProgress,
    reader: StreamReader,
    /// Whether the reader has reached the end of the pass.
    has_read_all: bool,
    outbox: Outbox,
    link: Link,
    doubt: Option<Doubt>,
    /// See [`whole_round`], at the last step.
    whole_round: Option<u64>,
}

/// `None` while this node lacks points. If it is the same number at two moments, the node lacked none in between.
fn whole_round(engine: &Engine) -> Option<u64> {
    let round = engine.syncing_round();
    (!engine.is_syncing()).then_some(round)
}

impl Sender {
    /// Requests of an earlier sender may take effect for the time `doubt`.
    pub fn new(
        service: StreamService,
        (stream, remote): (Stream, Remote),
        doubt: Duration,
        stop: watch::Receiver<()>,
    ) -> Self {
        let progress = stream.progress.clone();
        let mut reader = StreamReader::default();
        reader.position = progress
            .pass
            .as_ref()
            .and_then(|pass| pass.position.clone());
        // A stream stores its first answer before it sends points.
        let may_have_sent = progress.status.is_some() || progress.error.is_some();
        let newer_from = progress
            .pass
            .as_ref()
            .map_or(progress.cursor, |pass| pass.end);
        Self {
            link: Link {
                service: service.clone(),
                destination: None,
                stop,
                status: progress.status,
                feeds: None,
            },
            doubt: may_have_sent.then(|| Doubt {
                newer_from,
                until: Instant::now() + doubt,
            }),
            whole_round: whole_round(&service.engine),
            service,
            stream,
            remote,
            progress,
            reader,
            stored_at: Instant::now(),
            has_read_all: false,
            outbox: Outbox::default(),
        }
    }

    pub fn run(mut self) {
        let mut backoff = PASS_INTERVAL;
        loop {
            let outcome = self.count_expired().and_then(|()| self.step());
            let pause = match &outcome {
                Ok(has_more) => {
                    backoff = PASS_INTERVAL;
                    if *has_more {
                        Duration::ZERO
                    } else {
                        PASS_INTERVAL
                    }
                }
                Err(Failure::Send(SendError::Status(answer))) if answer.retry_after.is_some() => {
                    answer
                        .retry_after
                        .unwrap_or_default()
                        .clamp(PASS_INTERVAL, MAX_RETRY_AFTER)
                }
                Err(_) => {
                    let pause = backoff;
                    backoff = (backoff * 2).min(MAX_BACKOFF);
                    pause
                }
            };
            self.record(outcome.err());
            if Link::wait(&mut self.link.stop, async {
                tokio::time::sleep(pause).await
            })
            .is_err()
            {
                return;
            }
        }
    }

    fn unsent(&self, times: TimeSpan) -> Unsent {
        Unsent {
            bucket: self.stream.definition.bucket,
            cursor: self.progress.cursor,
            times,
        }
    }

    fn has_unsent(&self, cursor: Version, bytes: u64) -> bool {
        self.service
            .engine
            .unsent_bytes(self.stream.definition.bucket, cursor)
            > bytes
    }

    /// Works on the pass for a while. Returns true if it has not ended.
    fn step(&mut self) -> Result<bool, Failure> {
        if self.link.is_unheard_for(IDLE_PROBE_INTERVAL) {
            self.prepare()?;
        }
        let Some(end) = self
            .progress
            .pass
            .as_ref()
            .map(|pass| pass.end)
            .or_else(|| self.begin_pass())
        else {
            return Ok(false);
        };
        self.flush()?;
        if !self.has_read_all {
            self.read()?;
            self.flush()?;
        }
        let end = self.certain_end(end);
        if std::mem::take(&mut self.has_read_all) {
            self.progress.advance(end);
            return Ok(false);
        }
        self.progress.pass = Some(StreamPass {
            end,
            position: self.reader.position.clone(),
        });
        Ok(true)
    }

    /// The version below which a pass that began with `end` can vouch for what it has sent.
    fn certain_end(&mut self, end: Version) -> Version {
        let before = std::mem::replace(&mut self.whole_round, whole_round(&self.service.engine));
        if before.is_none() || before != self.whole_round {
            return self.progress.cursor;
        }
        self.doubt
            .map_or(end, |doubt| doubt.newer_from.min(end))
            .max(self.progress.cursor)
    }

    /// Returns its end, or `None` if it must wait.
    fn begin_pass(&mut self) -> Option<Version> {
        match self.doubt {
            Some(doubt) if Instant::now() >= doubt.until => {
                (self.doubt, self.reader) = (None, StreamReader::default())
            }
            Some(_) if self.has_unsent(self.progress.cursor, MAX_REPEATED_BYTES) => return None,
            _ => {}
        }
        // Everything below the end must have arrived before the reader looks.
        let replicated = self
            .service
            .cluster
            .as_ref()
            .map(|cluster| cluster.replicated_below().unwrap_or_default());
        let (_, written) = self.service.engine.write_position();
        let end = replicated.map_or(written, |replicated| replicated.min(written));
        let end = self.certain_end(end);
        self.progress.pass = Some(StreamPass {
            end,
            position: None,
        });
        Some(end)
    }

    /// Reads and sends until the end of the pass, or until it is time to store the progress.
    fn read(&mut self) -> Result<(), Failure> {
        let unsent = self.unsent(TimeSpan::new(self.progress.first_time_ns, i64::MAX));
        let (engine, deadline) = (self.service.engine.clone(), Instant::now() + STORE_INTERVAL);
        let (mut reader, mut outcome) = (std::mem::take(&mut self.reader), Ok(()));
        let has_read_all = reader.read(&engine, unsent, &mut |points| {
            for row in 0..points.times.len() {
                if self.outbox.is_full() {
                    outcome = self.flush();
                    if outcome.is_err() || Instant::now() >= deadline {
                        return row;
                    }
                }
                self.outbox.push(points, row);
            }
            points.times.len()
        });
        self.reader = reader;
        self.has_read_all = has_read_all?;
        outcome
    }

    fn flush(&mut self) -> Result<(), Failure> {
        if self.outbox.is_empty() {
            return Ok(());
        }
        self.prepare()?;
        Ok(self.outbox.flush(&mut |lines| self.link.send(lines))?)
    }

    /// Makes sure that the destination takes writes, and that what it feeds is stored. After a write without points has
    /// succeeded, a refusal can only be the fault of the lines.
    fn prepare(&mut self) -> Result<(), Failure> {
        if self.link.destination.is_none() {
            self.link.destination = Some(Destination::new(
                &self.service,
                &self.remote,
                &self.stream.definition,
            )?);
        }
        if self.link.is_unheard_for(STORE_INTERVAL) {
            self.link.send(&[])?.into_success()?;
        }
        if let Some((feeds, _)) = &self.link.feeds {
            self.progress.feeds.clone_from(feeds);
        }
        self.progress.status = self.link.status;
        if self.progress.feeds != self.stream.progress.feeds
            || self.stream.progress.status.is_none()
        {
            self.progress.error = None;
            self.store()?;
        }
        Ok(())
    }

    /// Gives up the points that have waited too long after their expiry, which the storage engine is about to remove.
    fn count_expired(&mut self) -> Result<(), Failure> {
        let (engine, definition) = (&self.service.engine, &self.stream.definition);
        let (now_ns, waiting_since_ns) = (engine.now_ns(), self.progress.waiting_since_ns);
        // A stream that keeps up loses nothing, even if the disk is filling up.
        let is_behind = now_ns.saturating_sub(waiting_since_ns) > EXPIRY_STEP_NS;
        let give_up_ns = now_ns.saturating_sub(if is_behind && engine.is_low_on_space() {
            0
        } else {
            definition.age_ns_max
        });
        let first_time_ns = engine.with_schema(|schema| {
            Some(
                schema
                    .bucket_by_id(definition.bucket)?
                    .policy
                    .cutoff(give_up_ns),
            )
        });
        let is_due = |time_ns: &i64| {
            give_up_ns > waiting_since_ns
                && *time_ns > self.progress.first_time_ns.saturating_add(EXPIRY_STEP_NS)
        };
        let Some(first_time_ns) = first_time_ns.filter(is_due) else {
            return Ok(());
        };
        let mut expired = 0;
        StreamReader::default().read(
            engine,
            self.unsent(TimeSpan::new(
                self.progress.first_time_ns,
                first_time_ns - 1,
            )),
            &mut |points| {
                expired += points.times.len() as u64;
                points.times.len()
            },
        )?;
        self.progress.first_time_ns = first_time_ns;
        self.progress.expired_points += expired;
        self.service.statistics.streams.expired.add(expired);
        if expired > 0 {
            tracing::warn!(
                stream = definition.name,
                expired,
                "points expired before a replication stream could send them"
            );
        }
        Ok(())
    }

    /// Updates, shows and perhaps stores the progress after a step.
    fn record(&mut self, failure: Option<Failure>) {
        let (counts, statistics) = (self.outbox.take_counts(), &self.service.statistics.streams);
        statistics.sent.add(counts.sent);
        statistics.refused.add(counts.refused);
        self.add_refusals(counts.refused, counts.reason);
        let may_land = match &failure {
            Some(Failure::Send(SendError::Unanswered(_))) => true,
            // A proxy may have given up while the server still holds the request.
            Some(Failure::Send(SendError::Status(answer))) => {
                matches!(answer.status.as_u16(), 500 | 502 | 504)
            }
            _ => false,
        };
        if may_land && !self.outbox.is_empty() {
            let end = self
                .progress
                .pass
                .as_ref()
                .map_or(Version(u64::MAX), |pass| pass.end);
            let newer_from = self.doubt.map_or(end, |doubt| doubt.newer_from.min(end));
            self.doubt = Some(Doubt {
                newer_from,
                until: Instant::now() + self.service.settings.timeout,
            });
        }
        if failure.is_some() {
            self.link.feeds = None;
        }
        if matches!(failure, Some(Failure::Send(SendError::Stopped))) {
            return;
        }
        let name = &self.stream.definition.name;
        let error = failure.map(|failure| failure.to_string());
        match (&self.progress.error, &error) {
            (None, Some(error)) => tracing::warn!(
                stream = name,
                error,
                "a replication stream cannot send; it keeps trying"
            ),
            (Some(_), None) => tracing::info!(stream = name, "a replication stream sends again"),
            _ => {}
        }
        (self.progress.error, self.progress.status) = (error, self.link.status);
        self.service.running.0.lock().insert(
            (self.stream.id, self.stream.revision),
            self.progress.clone(),
        );
        if self.is_store_due()
            && let Err(error) = self.store()
        {
            tracing::debug!(%error, "cannot store the progress of a replication stream");
        }
    }

    fn add_refusals(&mut self, lines: u64, reason: String) {
        if lines == 0 {
            return;
        }
        tracing::warn!(
            stream = self.stream.definition.name,
            lines,
            reason,
            "the destination of a replication stream refused points"
        );
        // The cursor in memory may have passed them already.
        let first = Refusals {
            lines: 0,
            cursor: self.stream.progress.cursor,
            reason: String::new(),
        };
        let refusals = self.progress.refusals.get_or_insert(first);
        refusals.lines += lines;
        refusals.reason = reason;
    }

    fn is_store_due(&self) -> bool {
        let (now, stored, elapsed) = (
            &self.progress,
            &self.stream.progress,
            self.stored_at.elapsed(),
        );
        let is_news = || {
            (&now.pass, &now.error, now.expired_points)
                != (&stored.pass, &stored.error, stored.expired_points)
                || self.has_unsent(stored.cursor, 0)
        };
        // An update that follows the first refusal must find it.
        now != stored
            && (now.refusals.is_some() != stored.refusals.is_some()
                || elapsed >= IDLE_STORE_INTERVAL
                || elapsed >= STORE_INTERVAL && is_news())
    }

    fn store(&mut self) -> Result<(), Failure> {
        self.stored_at = Instant::now();
        let (id, revision, progress) = (
            self.stream.id,
            self.stream.revision,
            Box::new(self.progress.clone()),
        );
        self.service
            .changes
            .apply(&SchemaChange::Stream(StreamChange::Progress {
                id,
                revision,
                progress,
            }))?;
        self.stream.progress.clone_from(&self.progress);
        Ok(())
    }
}
