//! Finds the late points that the runs of a continuous query have missed.

use storage::{Arrival, Engine};

use super::definition::QueryDefinition;
use super::schedule::Schedule;
use super::sources::SourceTables;
use crate::late_points::Arrivals;

/// The earliest write time of the points that have arrived after a run of the query should have read them.
pub fn earliest_missed(
    definition: &QueryDefinition,
    arrivals: &Arrivals,
    engine: &Engine,
) -> Option<i64> {
    let schedule = &definition.schedule;
    let now_ns = engine.now_ns();
    let is_late = |arrival: &&Arrival| is_late(schedule, arrival, now_ns);
    // Almost always no run was due while the points were on their way, and looking up the sources is not needed.
    let oldest_ns = arrivals.values().map(|arrival| arrival.written_ns).min()?;
    if first_due_after(schedule, oldest_ns) > now_ns {
        return None;
    }
    let sources = SourceTables::new(definition, engine);
    let source_arrivals = sources.table_names().filter_map(|name| arrivals.get(&name));
    source_arrivals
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
    if due > now_ns {
        return false;
    }
    let computed = schedule.run_range(due, now_ns);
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
            following: None,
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
