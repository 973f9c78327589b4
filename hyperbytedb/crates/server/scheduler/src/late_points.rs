//! Repeats the runs that have missed points because those were still on another node of the cluster.
//!
//! A run never waits long for a silent member, or one dead node would stop all roll-ups. Instead, when points arrive
//! that were written before a run was due, the job begins a pass from that run on, without gathering them first. Results
//! thus become what they would be had every point been written to this node. What a repeated run of a task writes is late
//! in turn for the checks and alerts that read it.
//!
//! A new leader cannot tell which points its predecessor had. The leader therefore publishes the time up to which runs
//! are *settled*: all earlier writes have been replicated, and no run that missed them remains to be repeated. A node
//! that takes over repeats the runs after that time.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{Arrival, Engine, TableName, TimeSpan, WrittenTimes};

use crate::job::{Job, PlanningRound};
use crate::table::JobTable;

/// The settled time advances in steps of at least this many nanoseconds, because every node stores each step.
const SETTLE_STEP_NS: i64 = 10_000_000_000;

/// The points that have arrived from other nodes, summarized by table.
pub type Arrivals = HashMap<Arc<TableName>, Arrival>;

pub fn times(arrivals: &Arrivals) -> WrittenTimes {
    let mut times = WrittenTimes::default();
    for (table, arrival) in arrivals {
        times.add(table, [arrival.times]);
    }
    times
}

/// Keeps the earliest write time of each table, and a time span that covers both.
fn merge(into: &mut Arrivals, arrivals: &Arrivals) {
    for (table, arrival) in arrivals {
        let merged = into.entry(table.clone()).or_insert(*arrival);
        merged.written_ns = merged.written_ns.min(arrival.written_ns);
        merged.times = merged.times.hull(arrival.times);
    }
}

/// An inbox of arrivals for each kind of job, by [`Job::NAME`]. The storage engine hands out each arrival only once, so
/// the kind that takes it copies it into all inboxes.
#[derive(Default)]
pub struct LatePoints(Mutex<BTreeMap<&'static str, Inbox>>);

/// The arrivals that one kind of job has not examined yet.
struct Inbox {
    arrivals: Arrivals,
    /// The time up to which the runs of the kind are settled; `None` if it has no jobs.
    settled_ns: Option<i64>,
}

impl LatePoints {
    /// Gives a kind an empty inbox. The settled time cannot advance until the kind has reported its own.
    pub(crate) fn register(&self, kind: &'static str) {
        let arrivals = Arrivals::new();
        let settled_ns = Some(i64::MIN);
        self.0.lock().insert(
            kind,
            Inbox {
                arrivals,
                settled_ns,
            },
        );
    }

    /// Discards the arrivals of a kind while this node is not the leader.
    pub(crate) fn reset(&self, kind: &'static str, engine: &Engine) {
        drop(self.take(kind, engine));
        self.register(kind);
    }

    /// Reports the writes of a repeated run as arrivals that were written at `due_ns`, the time at which the run was
    /// due. Only later runs are repeated because of them, so jobs that read each other's results come to an end.
    pub(crate) fn report_writes(
        &self,
        writes: impl Iterator<Item = (TableName, TimeSpan)>,
        due_ns: i64,
    ) {
        let written_ns = due_ns;
        let arrivals = writes
            .map(|(table, times)| (Arc::new(table), Arrival { times, written_ns }))
            .collect();
        for inbox in self.0.lock().values_mut() {
            merge(&mut inbox.arrivals, &arrivals);
        }
    }

    /// Distributes the engine's new arrivals, and empties the inbox of `kind`. The kind's settled time moves back to
    /// the earliest of its arrivals, so that no other kind publishes a later one before they have been examined.
    fn take(&self, kind: &str, engine: &Engine) -> Arrivals {
        let mut inboxes = self.0.lock();
        let arrivals = engine.take_arrivals();
        for inbox in inboxes.values_mut() {
            merge(&mut inbox.arrivals, &arrivals);
        }
        inboxes.get_mut(kind).map_or_else(Arrivals::new, |inbox| {
            inbox.settled_ns = inbox.earliest_ns();
            std::mem::take(&mut inbox.arrivals)
        })
    }

    /// Sets the settled time of a kind. Returns the time up to which the runs of all kinds are settled; `None` if there
    /// are no jobs.
    fn set_settled_time(&self, kind: &str, settled_ns: Option<i64>) -> Option<i64> {
        let mut inboxes = self.0.lock();
        inboxes.get_mut(kind)?.settled_ns = settled_ns;
        inboxes.values().filter_map(Inbox::earliest_ns).min()
    }
}

impl Inbox {
    /// The settled time of the kind, or the write time of an arrival in its inbox if that is earlier.
    fn earliest_ns(&self) -> Option<i64> {
        let written = self.arrivals.values().map(|arrival| arrival.written_ns);
        Some(written.fold(self.settled_ns?, i64::min))
    }
}

/// Marks the runs that must be repeated, and advances the settled time. All writes before `replicated_ns` have arrived.
pub fn schedule_repeats<J: Job>(
    jobs: &mut JobTable<J>,
    round: &PlanningRound<'_>,
    replicated_ns: i64,
    is_new_leader: bool,
) {
    let engine = &round.context.engine;
    let late_points = &round.context.late_points;
    let arrivals = late_points.take(J::NAME, engine);
    let settled_ns = engine.runs_settled_ns();

    // A member that cannot deliver for days would otherwise have each new leader repeat all runs of those days.
    let limit_ns = round.now_ns.saturating_sub(round.catch_up_ns / 2);
    let takeover_ns = (is_new_leader && settled_ns != 0).then(|| limit_ns.max(settled_ns));
    if takeover_ns.is_some() && settled_ns < limit_ns && !jobs.entries.is_empty() {
        tracing::warn!(
            jobs = J::NAME,
            unsettled_secs = round.now_ns.saturating_sub(settled_ns) / 1_000_000_000,
            "this new leader repeats runs only as far back as half of continuous_queries.catch_up_max. If a member \
             could not deliver its points for longer, backfill the earlier results, which may lack those points"
        );
    }

    for entry in &mut jobs.entries {
        if let Some(written_ns) = takeover_ns {
            entry.job.rewind(written_ns, None);
        } else if let Some(written_ns) = entry.job.missed_since(&arrivals, engine) {
            entry.job.rewind(written_ns, Some(&arrivals));
        }
    }

    let unsettled = jobs
        .entries
        .iter()
        .filter_map(|entry| entry.job.repeat_from_ns());
    let unsettled = unsettled.chain(round.context.write_inboxes.earliest_ns());
    let until_ns = (!jobs.entries.is_empty()).then(|| unsettled.fold(replicated_ns, i64::min));
    let next_settled_ns = match late_points.set_settled_time(J::NAME, until_ns) {
        // Nothing is known about earlier runs, which may be those of an earlier release.
        _ if settled_ns == 0 && until_ns.is_some() => round.now_ns,
        Some(all_until_ns) => all_until_ns,
        None => return,
    };

    if next_settled_ns >= settled_ns.saturating_add(SETTLE_STEP_NS)
        && let Err(error) = engine.settle_runs(next_settled_ns)
    {
        tracing::error!(%error, "cannot save the progress of continuous queries and tasks");
    }
}
