//! Remembers from when an alert has run without points that have arrived since.
//!
//! An alert waits only briefly for a member that cannot deliver, or one such member would silence all alerts. Its runs
//! cannot be repeated either, because they would send old news. So its next run of the schedule looks back instead.

use storage::WrittenTimes;

/// Due times, in nanoseconds since 1970.
#[derive(Default)]
pub(super) struct UnseenRuns {
    /// The runs that were due after this time may have lacked points.
    waiting_ns: Option<i64>,
    /// The same, for the run in progress, which looks back at them.
    running_ns: Option<i64>,
    /// The late writes of clients, by which a restarted node finds these runs again.
    writes: WrittenTimes,
}

impl UnseenRuns {
    pub fn add(&mut self, after_ns: i64) {
        self.waiting_ns = Some(self.waiting_ns.map_or(after_ns, |ns| ns.min(after_ns)));
    }

    pub fn add_writes(&mut self, writes: &WrittenTimes) {
        self.writes.merge(writes);
    }

    pub fn writes(&self) -> &WrittenTimes {
        &self.writes
    }

    pub fn earliest_ns(&self) -> Option<i64> {
        self.waiting_ns.into_iter().chain(self.running_ns).min()
    }

    /// Forgets the runs before `oldest_ns`, which no look back will reach.
    pub fn forget_before(&mut self, oldest_ns: i64) {
        self.waiting_ns = self.waiting_ns.map(|ns| ns.max(oldest_ns));
    }

    /// Hands them to a run that starts.
    pub fn begin_run(&mut self) -> Option<i64> {
        self.running_ns = self.earliest_ns();
        self.waiting_ns = None;
        self.running_ns
    }

    /// Unless the run has `looked`, the next one does.
    pub fn end_run(&mut self, has_looked: bool) {
        if let Some(after_ns) = self.running_ns.take().filter(|_| !has_looked) {
            self.add(after_ns);
        }
        if self.waiting_ns.is_none() {
            self.writes = WrittenTimes::default();
        }
    }
}
