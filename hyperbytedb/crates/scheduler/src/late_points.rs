//! Repeats the runs that have missed points because those were still on another node of the cluster.
//!
//! A run never waits long for a silent member, or one dead node would stop all roll-ups. Instead, when points arrive
//! that were written before a run was due, the job is moved back in memory, and catches up from there as after downtime.
//! Results thus become what they would be had every point been written to this node. Points that a client itself writes
//! late are still left out, as in InfluxDB. What a repeated run writes is late in turn for the runs that read it.
//!
//! A new leader cannot tell which points its predecessor had. The leader therefore publishes the time up to which runs
//! are *settled*: all earlier writes have been replicated, and no run that missed them remains to be repeated. A node
//! that takes over repeats the runs after that time.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{Arrival, Engine, TableName, TimeSpan};

use crate::job::{Job, Round};
use crate::table::JobTable;

/// The settled time advances in steps of at least this many nanoseconds, because every node stores each step.
const SETTLE_STEP_NS: i64 = 10_000_000_000;

pub type Arrivals = HashMap<Arc<TableName>, Arrival>;

pub fn merge(into: &mut Arrivals, arrivals: &Arrivals) {
    for (table, arrival) in arrivals {
        let merged = into.entry(table.clone()).or_insert(*arrival);
        merged.written_ns = merged.written_ns.min(arrival.written_ns);
        merged.times = merged.times.hull(arrival.times);
    }
}

/// Hands the arrivals to every kind of job, by the name of the kind.
#[derive(Default)]
pub struct LatePoints(Mutex<BTreeMap<&'static str, Inbox>>);

struct Inbox {
    arrivals: Arrivals,
    /// The time up to which the runs of the kind are settled; `None` if it has no jobs.
    settled_ns: Option<i64>,
}

impl LatePoints {
    /// Nothing is settled until the kind has said so.
    pub(crate) fn register(&self, kind: &'static str) {
        let (arrivals, settled_ns) = (Arrivals::new(), Some(i64::MIN));
        self.0.lock().insert(
            kind,
            Inbox {
                arrivals,
                settled_ns,
            },
        );
    }

    /// Discards the arrivals of a kind while this node is not the leader.
    pub(crate) fn leave(&self, kind: &'static str, engine: &Engine) {
        drop(self.take(kind, engine));
        self.register(kind);
    }

    /// Reports what a repeated run has written, which was due at `due_ns`. Only later runs are repeated because of it, so
    /// jobs that read each other's results come to an end.
    pub(crate) fn pass_on<J: Job>(
        &self,
        writes: impl Iterator<Item = (TableName, TimeSpan)>,
        due_ns: i64,
    ) {
        let written_ns = due_ns;
        let arrivals = writes
            .map(|(table, times)| (Arc::new(table), Arrival { times, written_ns }))
            .collect();
        for (kind, inbox) in self.0.lock().iter_mut() {
            if *kind != J::NAME || !J::FOLLOWS_WRITERS {
                merge(&mut inbox.arrivals, &arrivals);
            }
        }
    }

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

    /// Returns the time up to which the runs of all kinds are settled; `None` if there are no jobs.
    fn settle(&self, kind: &str, settled_ns: Option<i64>) -> Option<i64> {
        let mut inboxes = self.0.lock();
        inboxes.get_mut(kind)?.settled_ns = settled_ns;
        inboxes.values().filter_map(Inbox::earliest_ns).min()
    }
}

impl Inbox {
    fn earliest_ns(&self) -> Option<i64> {
        let written = self.arrivals.values().map(|arrival| arrival.written_ns);
        Some(written.fold(self.settled_ns?, i64::min))
    }
}

/// Marks the runs that must be repeated, and advances the settled time. All writes before `replicated_ns` have arrived.
pub fn track<J: Job>(
    jobs: &mut JobTable<J>,
    round: &Round<'_>,
    replicated_ns: i64,
    is_new_leader: bool,
) {
    let (engine, late_points) = (&round.context.engine, &round.context.late_points);
    let (arrivals, settled_ns) = (late_points.take(J::NAME, engine), engine.runs_settled_ns());
    // Going back further would report runs as skipped that were never missed.
    let limit_ns = round.now_ns.saturating_sub(round.catch_up_ns / 2);
    let takeover_ns = (is_new_leader && settled_ns != 0).then(|| limit_ns.max(settled_ns));
    let mut missed: Vec<Option<i64>> = (jobs.entries.iter())
        .map(|entry| takeover_ns.or_else(|| entry.job.missed_since(&arrivals, engine)))
        .collect();
    while missed.iter().any(Option::is_some) {
        for (entry, written_ns) in jobs.entries.iter_mut().zip(&missed) {
            if let Some(written_ns) = written_ns {
                entry
                    .job
                    .rewind(*written_ns, takeover_ns.is_none().then_some(&arrivals));
            }
        }
        if !J::FOLLOWS_WRITERS {
            break;
        }
        missed = jobs.order.min_over_writers(&missed);
    }
    let unsettled = jobs
        .entries
        .iter()
        .filter_map(|entry| entry.job.unsettled_ns());
    let until_ns = (!jobs.entries.is_empty()).then(|| unsettled.fold(replicated_ns, i64::min));
    let next_settled_ns = match late_points.settle(J::NAME, until_ns) {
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
