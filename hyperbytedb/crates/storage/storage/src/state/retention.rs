//! The state of retention enforcement. It is the only source of the time used to expire data.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use points::TimeSpan;
use points::calendar::DAY_NS;

use super::EngineState;
use crate::catalog::CatalogTransaction;
use crate::catalog::database::Policy;
use crate::catalog::permission::ResourceId;
use crate::catalog::record::TableName;
use crate::catalog::stream::{Stream, StreamProgress};
use crate::clock::Version;
use crate::clock::trust::{ClockReading, ClockRecord, ClockTrust};
use crate::error::Result;
use crate::worker::WorkerSignal;

/// Expired points stay at most this much longer for the first run of an interval, even if its query keeps failing.
pub const MAX_KEPT_FOR_RUNS_NS: i64 = 2 * DAY_NS;

#[derive(Default)]
pub(crate) struct RetentionState {
    pub signal: WorkerSignal,
    /// Held during each retention pass over all files.
    pub running: Mutex<()>,
    clock: Mutex<ClockMonitor>,
    is_suspended: AtomicBool,
    /// By the id of a stream that this node does not send: its progress after a low disk has made the node give up
    /// points. It lapses when the cursor moves, since another node has then sent them.
    pub local_expiries: Mutex<HashMap<ResourceId, StreamProgress>>,
    /// By the kind of job.
    first_run_starts: Mutex<HashMap<&'static str, FirstRunStarts>>,
}

/// By the creation and the name of a policy, the earliest time that a job has yet to read.
type FirstRunStarts = HashMap<(Version, String), i64>;

#[derive(Default)]
struct ClockMonitor {
    trust: ClockTrust,
    /// The record in the catalog.
    stored: Option<ClockRecord>,
}

impl RetentionState {
    /// Returns true while a suspect clock keeps data from expiring.
    pub fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Relaxed)
    }

    /// See [`crate::Engine::keep_for_first_runs`].
    pub fn keep_for_first_runs(&self, kind: &'static str, needs: &[(Policy, i64)]) {
        let mut starts = HashMap::new();
        for (policy, start_ns) in needs {
            let key = (policy.created, policy.name.clone());
            let earliest_ns = starts.entry(key).or_insert(*start_ns);
            *earliest_ns = (*start_ns).min(*earliest_ns);
        }
        self.first_run_starts.lock().insert(kind, starts);
    }

    /// The stored progress of a stream, with what only this node has given up.
    pub fn local_progress(&self, stream: &Stream) -> StreamProgress {
        let mut progress = stream.progress.clone();
        let recency = |progress: &StreamProgress| {
            let changed_ns = progress.retention.map(|seen| seen.changed_ns);
            (changed_ns, progress.first_time_ns)
        };
        if let Some(local) = self.local_expiries.lock().get(&stream.id)
            && local.cursor == progress.cursor
            && recency(local) > recency(&progress)
        {
            progress.first_time_ns = local.first_time_ns;
            progress.retention = local.retention;
            progress.expired_points = progress.expired_points.max(local.expired_points);
        }
        progress
    }
}

impl EngineState {
    /// Like [`Policy::retained_since`], but with the partitions that are kept for the first run of an interval.
    pub fn kept_since(&self, policy: &Policy, now_ns: i64) -> i64 {
        let retained_at = |time_ns| policy.retained_since(time_ns, self.config.layout.partition_ns);
        let key = (policy.created, policy.name.clone());
        let kinds = self.retention.first_run_starts.lock();
        let Some(start_ns) = kinds.values().filter_map(|starts| starts.get(&key)).min() else {
            return retained_at(now_ns);
        };

        let expires_ns = start_ns.saturating_add(policy.duration_ns);
        retained_at(expires_ns.clamp(now_ns.saturating_sub(MAX_KEPT_FOR_RUNS_NS), now_ns))
    }

    /// Loads the clock record and checks the clock before the first write. Catalogs of earlier versions and restored
    /// catalogs have no record; the time of the newest write is used instead.
    pub fn resume_clock(&self) -> Result<()> {
        let stored = self.catalog.clock()?;
        let record = stored.clone().unwrap_or_else(|| {
            let tables = self.tables();
            let versions = tables.iter().map(|table| table.read().max_version());
            // The versions of migrated points are not timestamps.
            let migration_version = self
                .schema
                .read()
                .migration
                .as_ref()
                .map(|migration| migration.opened);
            let versions = versions
                .filter(|version| !version.is_migrated())
                .chain(migration_version);
            ClockRecord {
                trusted_ns: versions.max().unwrap_or_default().time_ns(),
                ..ClockRecord::default()
            }
        });
        let trust = ClockTrust::resume(record, self.monotonic.now());
        *self.retention.clock.lock() = ClockMonitor { trust, stored };
        self.check_clock();
        Ok(())
    }

    /// Compares the wall clock with the expected time, and stores the outcome.
    pub fn check_clock(&self) {
        self.check_clock_locked(&mut self.retention.clock.lock());
    }

    /// Like [`Self::check_clock`], and returns false while the clock is suspect.
    pub fn is_clock_trusted(&self) -> bool {
        self.check_clock_locked(&mut self.retention.clock.lock())
            .is_some()
    }

    /// Accepts the current time of the wall clock as correct.
    pub fn confirm_clock(&self) {
        let mut clock = self.retention.clock.lock();
        clock.trust.confirm(self.read_clocks());
        self.check_clock_locked(&mut clock);
    }

    /// The current time for expiring data that lasts for `duration_ns`, in nanoseconds since 1970; `None` while the clock
    /// is suspect. After a jump that nobody has confirmed, it is earlier than the wall clock's.
    pub fn expiry_time_ns(&self, duration_ns: i64) -> Option<i64> {
        let mut clock = self.retention.clock.lock();
        let trusted_ns = self.check_clock_locked(&mut clock);
        if trusted_ns.is_none() && !self.retention.is_suspended.swap(true, Ordering::Relaxed) {
            tracing::error!(
                hours = clock.trust.hours_ahead(self.read_clocks()),
                "the wall clock is too far ahead of the expected time: correct it, or confirm it if it is right. \
                 Until then, the points that have expired only by that clock stay on the disk"
            );
        }
        trusted_ns.map(|wall_ns| clock.trust.expiry_time_ns(wall_ns, duration_ns))
    }

    /// How many nanoseconds [`Self::expiry_time_ns`] is behind the wall clock.
    pub fn expiry_delay_ns(&self, duration_ns: i64) -> i64 {
        let wall_ns = self.clock.now_ns();
        let clock = self.retention.clock.lock();
        wall_ns.saturating_sub(clock.trust.expiry_time_ns(wall_ns, duration_ns))
    }

    /// A time at or before all points of a table that a stream has neither sent nor given up; `None` if there are none.
    pub(super) fn oldest_unsent_ns(
        &self,
        name: &TableName,
        policy: &Policy,
        progress: impl Fn(&Stream) -> StreamProgress,
    ) -> Option<i64> {
        let schema = self.schema.read();
        let table = schema.stored_table(name)?;
        let oldest_ns = |stream: &Stream| {
            let progress = progress(stream);
            let kept = TimeSpan::new(progress.first_time_under(policy), i64::MAX);
            let oldest_within = |cursor, times: TimeSpan| {
                let sources = table.sources_from(cursor).into_iter();
                sources
                    .map(|source| source.times.intersect(times).intersect(kept))
                    .filter(|times| !times.is_empty())
                    .map(|times| times.first)
                    .min()
            };

            // Refused points that wait for their repeat lie below the cursor.
            let measurement = &table.stored_name.measurement;
            let repeated = progress.repeat.iter().flat_map(|repeat| {
                let spans = repeat.spans.as_slice().iter();
                spans
                    .filter(|span| {
                        span.measurement
                            .as_ref()
                            .is_none_or(|name| name == measurement)
                    })
                    .filter_map(|span| oldest_within(repeat.cursor, span.times))
            });
            repeated
                .chain(oldest_within(progress.cursor, TimeSpan::ALL))
                .min()
        };
        schema.streams_for_table(name).filter_map(oldest_ns).min()
    }

    fn read_clocks(&self) -> ClockReading {
        ClockReading {
            wall_ns: self.clock.now_ns(),
            monotonic: self.monotonic.now(),
        }
    }

    /// Returns the time if it is trusted.
    fn check_clock_locked(&self, clock: &mut ClockMonitor) -> Option<i64> {
        let now = self.read_clocks();
        let is_trusted = clock.trust.check(now);
        if is_trusted && self.retention.is_suspended.swap(false, Ordering::Relaxed) {
            tracing::warn!(
                "the wall clock is no longer suspect. If it was neither corrected nor confirmed, the points from \
                 before its jump expire as if it had not jumped"
            );
        }
        if let Some(record) = clock.trust.record(now.monotonic)
            && clock
                .stored
                .as_ref()
                .is_none_or(|stored| record.supersedes(stored))
        {
            let mut changes = CatalogTransaction::default();
            changes.put_clock(&record);
            // A node with a full disk must still start and expire files, so a failure is only logged. The older record
            // stays on disk, and the write is retried the next time the record changes.
            if let Err(error) = self.catalog.commit(changes) {
                tracing::warn!(%error, "cannot store the state of the wall clock");
            }
            clock.stored = Some(record);
        }
        is_trusted.then_some(now.wall_ns)
    }
}
