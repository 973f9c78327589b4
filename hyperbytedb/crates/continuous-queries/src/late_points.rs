//! Repeats the runs that have missed points because those were still on another node of the cluster.
//!
//! A run never waits for a silent member, or one dead node would stop all roll-ups. Instead, when points arrive that
//! were written before a run was due, the query's last run is moved back in memory, and the planner catches up from
//! there as after downtime. Results thus become what they would be had every point been written to this node. Points
//! that a client itself writes late are still left out, as in InfluxDB.
//!
//! A new leader cannot tell which points its predecessor had. The leader therefore publishes the time up to which runs
//! are *settled*: all earlier writes have been replicated, and no run that missed them remains to be repeated. A node
//! that takes over repeats the runs after that time.

use std::collections::HashMap;
use std::sync::Arc;

use replication::Cluster;
use storage::{Arrival, Engine, TableName};

use super::queries::{QueryRegistry, TrackedQuery};
use super::schedule::Schedule;
use super::sources::SourceTables;

/// The settled time advances in steps of at least this many nanoseconds, because every node stores each step.
const SETTLE_STEP_NS: i64 = 10_000_000_000;

/// Marks the runs that must be repeated, and advances the settled time. `takeover_from_ns` is set if this node has
/// just become the leader, and limits how far back it goes.
pub fn track(cluster: &Cluster, queries: &mut QueryRegistry, takeover_from_ns: Option<i64>) {
    let engine = &cluster.engine;
    // This is read before the arrivals are taken, so that they include all points that it vouches for.
    let replicated_until_ns = cluster.replicated_until_ns();
    let arrivals = engine.take_arrivals();
    if queries.runnable.is_empty() {
        return;
    }
    let (now_ns, settled_ns) = (engine.now_ns(), engine.runs_settled_ns());
    let unsettled_from = takeover_from_ns
        .filter(|_| settled_ns != 0)
        .map(|limit_ns| limit_ns.max(settled_ns));
    let mut missed: Vec<Option<i64>> = (queries.runnable.iter())
        .map(|tracked| unsettled_from.or_else(|| earliest_missed(tracked, &arrivals, engine)))
        .collect();
    // A query that reads the results of a repeated one must be repeated as well.
    while missed.iter().any(Option::is_some) {
        let inherited = queries.order.min_over_writers(&missed);
        for (tracked, written_ns) in queries.runnable.iter_mut().zip(missed) {
            tracked.missed_since = tracked.missed_since.into_iter().chain(written_ns).min();
        }
        missed = inherited;
    }
    for tracked in &mut queries.runnable {
        tracked.rewind_if_idle();
    }
    let pending = queries.runnable.iter().filter_map(TrackedQuery::unsettled);
    let next_settled_ns = match replicated_until_ns {
        // Nothing is known about earlier runs, which may be those of an earlier release.
        _ if settled_ns == 0 => now_ns,
        Some(until_ns) => pending.fold(until_ns, i64::min),
        None => return,
    };
    if next_settled_ns >= settled_ns.saturating_add(SETTLE_STEP_NS)
        && let Err(error) = engine.settle_runs(next_settled_ns)
    {
        tracing::error!(%error, "cannot save the progress of continuous queries");
    }
}

/// When the first point was written that has arrived after a run of the query should have read it.
fn earliest_missed(
    tracked: &TrackedQuery,
    arrivals: &HashMap<Arc<TableName>, Arrival>,
    engine: &Engine,
) -> Option<i64> {
    let (schedule, now_ns) = (&tracked.definition.schedule, engine.now_ns());
    let is_late = |arrival: &&Arrival| is_late(schedule, arrival, now_ns);
    // Almost always no run was due while the points were on their way, and looking up the sources is not needed.
    let oldest_ns = arrivals.values().map(|arrival| arrival.written_ns).min()?;
    if first_due_after(schedule, oldest_ns) > now_ns {
        return None;
    }
    let sources = SourceTables::new(&tracked.definition, engine);
    let of_sources = sources.table_names().filter_map(|name| arrivals.get(&name));
    of_sources
        .filter(is_late)
        .map(|arrival| arrival.written_ns)
        .min()
}

fn first_due_after(schedule: &Schedule, time_ns: i64) -> i64 {
    schedule.next_due(schedule.checkpoint_for(time_ns))
}

/// Returns true if a run that was due between the write and now reads the timestamps of the points.
fn is_late(schedule: &Schedule, arrival: &Arrival, now_ns: i64) -> bool {
    let due = first_due_after(schedule, arrival.written_ns);
    let computed = schedule.run_range(due, now_ns).filter(|_| due <= now_ns);
    computed.is_some_and(|computed| {
        let last_affected = (0..schedule.previous_intervals)
            .fold(arrival.times.last, |time, _| schedule.interval_end(time));
        arrival.times.first < computed.end && last_affected >= computed.start
    })
}

#[cfg(test)]
mod tests {
    use influxql::Period;
    use storage::TimeSpan;

    use super::*;

    #[test]
    fn points_are_late_only_if_a_run_that_reads_them_was_due_on_their_way() {
        let every_ten = |previous_intervals| Schedule {
            interval: Period::Fixed(10),
            offset: 0,
            resample_every: None,
            resample_for: None,
            zone: None,
            previous_intervals,
        };
        let arrival = |time, written_ns| Arrival {
            times: TimeSpan::new(time, time),
            written_ns,
        };
        let late = |time, written, now| is_late(&every_ten(0), &arrival(time, written), now);
        assert!(late(105, 105, 110));
        assert!(late(105, 105, 170));
        assert!(!late(105, 105, 109), "no run was due");
        assert!(!late(105, 111, 170), "the client wrote it after its run");
        assert!(!late(125, 105, 115), "its interval has not ended");
        assert!(
            is_late(&every_ten(1), &arrival(105, 111), 170),
            "derivative"
        );
    }
}
