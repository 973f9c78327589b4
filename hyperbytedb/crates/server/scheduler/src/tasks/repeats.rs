//! Which runs of a task are repeated for late points. Times are in nanoseconds since 1970.
//!
//! A script does not state its ranges, so the runs are tried one by one, from the first that can have missed a point.
//! Ranges move forward with `now()`. Once a run has no use for the late points, the search therefore leaps to the next of
//! them.
//!
//! Several runs may write the same point, such as today's total. A run is therefore also repeated if the repeat of an
//! earlier one has overwritten its results, and the newest run is always tried.

use services::statements::Footprint;
use storage::{Engine, TableName, TimeSpan, WrittenTimes};

use crate::late_points::{self, Arrivals};
use crate::late_writes::LateWrites;

/// The runs that were due after `after_ns` may have missed points.
#[derive(Clone)]
pub struct RunsToRepeat {
    pub after_ns: i64,
    /// The points that other members have delivered late; any points for `None`.
    pub arrivals: Option<Arrivals>,
    pub writes: LateWrites,
    /// What the repeats have written so far.
    pub overwritten: WrittenTimes,
}

impl RunsToRepeat {
    pub fn new(after_ns: i64, arrivals: Option<Arrivals>, writes: LateWrites) -> Self {
        Self {
            after_ns,
            arrivals,
            writes,
            overwritten: WrittenTimes::default(),
        }
    }

    /// Merges these runs into `runs`, so that it covers both.
    pub fn add_to(self, runs: &mut Option<Self>) {
        let Some(runs) = runs else {
            *runs = Some(self);
            return;
        };
        runs.after_ns = runs.after_ns.min(self.after_ns);
        runs.writes.merge(&self.writes);
        match (&mut runs.arrivals, &self.arrivals) {
            (Some(all), Some(arrivals)) => late_points::merge(all, arrivals),
            (all, _) => *all = None,
        }
    }

    /// Returns true if the cause is not only the writes of clients.
    pub fn has_arrivals(&self) -> bool {
        (self.arrivals.as_ref()).is_none_or(|arrivals| !arrivals.is_empty())
    }

    fn late_times(&self) -> impl Iterator<Item = (&TableName, TimeSpan)> {
        let arrivals = self.arrivals.iter().flatten();
        let written = self.writes.times.tables();
        arrivals
            .map(|(table, arrival)| (table.as_ref(), arrival.times))
            .chain(written.flat_map(|(table, spans)| spans.iter().map(move |span| (table, *span))))
    }

    /// Returns true if a run reads some of the late points, or an earlier repeat has overwritten its results.
    pub fn concerns(&self, run: &Footprint) -> bool {
        let is_read = |(table, late)| run.read_times(table).any(|times| times.overlaps(late));
        let is_overwritten = |(table, times): (&TableName, &TimeSpan)| {
            let spans = self.overwritten.spans_of(table);
            spans.iter().any(|span| span.overlaps(*times))
        };
        self.arrivals.is_none() && run.has_reads()
            || self.late_times().any(is_read)
            || run.writes.iter().any(is_overwritten)
    }

    /// The `now()` after which the search goes on, once it has come to a run that it does not concern. `newest_ns` is that of
    /// the newest run.
    pub fn leap_ns(&self, run: &Footprint, newest_ns: i64) -> i64 {
        let Some(read_from_ns) = run.read_from_ns().filter(|_| self.arrivals.is_some()) else {
            return i64::MIN;
        };

        let end_ns = if self.overwritten.is_empty() {
            newest_ns
        } else if run.writes.is_empty() {
            // A run without results does not show whether the next one shares a point with the repeats.
            return i64::MIN;
        } else {
            newest_ns.saturating_sub(1)
        };
        self.late_times()
            .filter(|(_, times)| times.last >= read_from_ns)
            .fold(end_ns, |next_ns, (_, times)| next_ns.min(times.first))
    }
}

/// Returns true if a run can be repeated without harm. One that reads its own results would apply itself twice. One whose
/// sources have expired, or lost points to a delete, would replace a complete result with a partial one.
///
/// A delete that only a later run would notice counts too, because that run could not restore a point that both write.
pub fn is_safe_to_repeat(run: &Footprint, due_ns: i64, engine: &Engine) -> bool {
    let now_ns = engine.now_ns();
    let has_lost_points = || {
        let deletes = engine.past_deletes();
        (deletes.iter()).any(|delete| delete.at_ns > due_ns && run.is_at_or_before(delete))
    };
    !run.reads_its_results()
        && !engine.with_schema(|schema| run.reads_expired_points(schema, now_ns))
        && !has_lost_points()
}
