//! Parses the input of a listener, and decides when its points are written.
//!
//! A batch is due when it is full or its first point has waited for the timeout. While the writer is busy, the batches
//! that become due stay in one builder and are then written together, as in a group commit. The storage engine has a
//! cost for each measurement in a write, and Graphite without templates makes a measurement of every name, so larger
//! writes are several times cheaper exactly when the listener is behind.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use daemon::throttle::{CauseThrottle, WarningThrottle};
use listener_formats::{BatchBuilder, InputErrorKind, Parser, SenderRows};
use points::Batch;
use services::clients::Problem;
use services::monitor::ListenerStatistics;
use services::write::{REPAIR_WARNING, warn_of_time_fields};
use storage::Engine;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;

use crate::ListenerSettings;
use crate::senders::Senders;
use crate::writer::WriteJob;

/// A batch is full once it takes this much memory, even if it has few points.
const MAX_BATCH_BYTES: usize = 4 << 20;
/// Batches are combined up to this size.
const MAX_WRITE_BYTES: usize = 12 << 20;

/// Batches that will be written together.
#[derive(Default)]
struct BatchGroup {
    builder: BatchBuilder,
    full_batches: usize,
    /// The size of the builder when the last batch became full.
    full_points: usize,
    full_bytes: usize,
    /// When the group is due without a full batch; `None` while it is empty.
    deadline: Option<Instant>,
}

/// A group that takes no more points, without the indexes of its builder.
struct ClosedGroup {
    batch: Batch,
    sender_rows: Vec<SenderRows>,
    full_batches: usize,
}

impl BatchGroup {
    fn close(mut self) -> ClosedGroup {
        let (batch, sender_rows) = self.builder.take_with_senders();
        ClosedGroup {
            batch,
            sender_rows,
            full_batches: self.full_batches,
        }
    }
}

pub struct Batcher {
    parser: Box<dyn Parser>,
    /// For warnings.
    database: String,
    batch_points: usize,
    batch_timeout: Duration,
    max_pending_batches: usize,
    open_group: BatchGroup,
    /// Groups that have reached their maximum size, oldest first.
    closed_groups: VecDeque<ClosedGroup>,
    /// The number of full batches in all groups.
    pending_batches: usize,
    /// The source of the time for points without a timestamp.
    engine: Arc<Engine>,
    jobs: mpsc::UnboundedSender<WriteJob>,
    /// Has a permit while the writer is idle, which bounds `jobs`.
    idle_writer: Arc<Semaphore>,
    statistics: Arc<ListenerStatistics>,
    senders: Arc<Senders>,
    rejection_warnings: CauseThrottle<InputErrorKind>,
    repair_warnings: WarningThrottle,
    overflow_warnings: WarningThrottle,
}

impl Batcher {
    pub fn new(
        settings: &ListenerSettings,
        parser: Box<dyn Parser>,
        engine: Arc<Engine>,
        jobs: mpsc::UnboundedSender<WriteJob>,
        statistics: &Arc<ListenerStatistics>,
        senders: Arc<Senders>,
    ) -> Self {
        Self {
            parser,
            database: settings.destination.database.clone(),
            batch_points: settings.batch_points,
            batch_timeout: settings.batch_timeout,
            max_pending_batches: settings.max_pending_batches,
            open_group: BatchGroup::default(),
            closed_groups: VecDeque::new(),
            pending_batches: 0,
            engine,
            jobs,
            idle_writer: Arc::new(Semaphore::new(1)),
            statistics: statistics.clone(),
            senders,
            rejection_warnings: CauseThrottle::default(),
            repair_warnings: WarningThrottle::default(),
            overflow_warnings: WarningThrottle::default(),
        }
    }

    /// Returns false while the maximum number of batches is waiting.
    pub fn has_room(&self) -> bool {
        self.pending_batches < self.max_pending_batches
    }

    /// Parses a datagram or whole lines. Invalid input is counted and skipped. Without room, so are the points.
    pub fn add(&mut self, input: &[u8], sender: IpAddr) {
        if !self.has_room() {
            return self.discard(input, sender);
        }
        let mut group = std::mem::take(&mut self.open_group);
        if self.parse(input, sender, &mut group.builder) > 0 {
            let timeout = self.batch_timeout;
            group
                .deadline
                .get_or_insert_with(|| Instant::now() + timeout);
        }
        let points = group.builder.points();
        let bytes = group.builder.bytes();
        if points - group.full_points >= self.batch_points
            || bytes.saturating_sub(group.full_bytes) >= MAX_BATCH_BYTES
        {
            group.full_points = points;
            group.full_bytes = bytes;
            group.full_batches += 1;
            self.set_pending_batches(self.pending_batches + 1);
        }
        if bytes >= MAX_WRITE_BYTES {
            self.closed_groups.push_back(group.close());
        } else {
            self.open_group = group;
        }
    }

    /// Waits until points are due and the writer is idle, and passes them on. It is safe to cancel.
    pub async fn write_when_due(&mut self) {
        if self.closed_groups.is_empty() && self.open_group.full_batches == 0 {
            match self.open_group.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        }
        self.write_oldest().await;
    }

    /// Passes all remaining points to the writer.
    pub async fn finish(mut self) {
        while !self.closed_groups.is_empty() || self.open_group.builder.points() > 0 {
            self.write_oldest().await;
        }
    }

    async fn write_oldest(&mut self) {
        let permit = self.idle_writer.clone().acquire_owned().await;
        let ClosedGroup {
            batch,
            sender_rows,
            full_batches,
        } = self
            .closed_groups
            .pop_front()
            .unwrap_or_else(|| std::mem::take(&mut self.open_group).close());
        self.set_pending_batches(self.pending_batches - full_batches);

        let points = batch.rows() as u64;
        let sent = permit.map(|permit| {
            self.jobs.send(WriteJob {
                batch,
                sender_rows,
                permit,
            })
        });
        if !matches!(sent, Ok(Ok(()))) {
            // Only a panic ends the writer early.
            self.statistics.lose_points(points);
        }
    }

    fn set_pending_batches(&mut self, batches: usize) {
        self.pending_batches = batches;
        self.statistics.batches_waiting.set(batches as u64);
    }

    fn discard(&mut self, input: &[u8], sender: IpAddr) {
        let points = self.parse(input, sender, &mut BatchBuilder::default());
        if points > 0 {
            self.senders
                .record_refusal(sender, Problem::ListenerBehind, points as usize);
        }

        let listener = &self.statistics;
        listener.lose_points(points);
        if points > 0 && self.overflow_warnings.is_due() {
            tracing::warn!(
                %listener,
                "dropping points, because storage is behind; raise batch_pending to absorb bursts"
            );
        }
    }

    /// Returns the number of points added to `builder`.
    fn parse(&mut self, input: &[u8], sender: IpAddr, builder: &mut BatchBuilder) -> u64 {
        builder.set_sender(sender);
        let points_before = builder.points();
        let report = self.parser.parse(input, self.engine.now_ns(), builder);
        let points = (builder.points() - points_before) as u64;
        self.senders.record_losses(sender, &report);

        let listener = &self.statistics;
        let invalid_points = report.dropped_points as u64;
        listener.points_received.add(points + invalid_points);
        listener.points_invalid.add(invalid_points);
        listener.points_dropped.add(invalid_points);
        listener.parse_failed.add(report.rejected as u64);
        listener.losses.add(report.losses() as u64);
        for error in &report.errors {
            if self.rejection_warnings.is_due(error.kind) {
                tracing::warn!(%listener, reason = error.reason, "input skipped; SHOW STATS counts it");
            }
        }

        listener.lines_repaired.add(report.repaired_lines as u64);
        if report.repaired_lines > 0 && self.repair_warnings.is_due() {
            tracing::warn!(%listener, lines = report.repaired_lines, "{REPAIR_WARNING}");
        }
        warn_of_time_fields(&self.database, &report.time_fields);
        points
    }
}
