//! Which intervals of a continuous query depend on which points.

use std::ops::Range;

use influxql::ast::{Measurement, MeasurementName};
use query::expression::compile_regex;
use query::plan::READING_DELAY_NS;
use storage::{Engine, PastDelete, TableName, TimeSpan, WrittenTimes};

use super::definition::QueryDefinition;
use super::join::can_combine_runs;
use super::schedule::Schedule;
use super::sources::SourceTables;
use crate::stale::decision::Dependence;

/// The bounds of a delete without a time range have no interval.
const TIMES_WITH_INTERVALS: TimeSpan = TimeSpan::new(i64::MIN / 2, i64::MAX / 2);

pub struct QueryDependence<'a> {
    pub definition: &'a QueryDefinition,
    /// If set, only the results for this measurement count.
    pub measurement: Option<&'a str>,
}

impl QueryDependence<'_> {
    /// Returns true if a delete may have taken points from a place. Stored queries name the database and the policy.
    fn concerns(&self, delete: &PastDelete, place: &Measurement, name: &MeasurementName) -> bool {
        let database = place.database.as_deref().unwrap_or_default();
        let policy = place.retention_policy.as_deref().unwrap_or_default();
        let is_named = |deleted: &String| match name {
            MeasurementName::Name(name) => name == deleted,
            MeasurementName::Regex(pattern) => {
                compile_regex(pattern).is_ok_and(|pattern| pattern.is_match(deleted))
            }
            MeasurementName::BackReference => false,
        };

        delete.concerns(database, policy, self.measurement)
            && delete.measurement.as_ref().is_none_or(is_named)
    }
}

impl Dependence for QueryDependence<'_> {
    fn reading(&self, delete: &PastDelete) -> Option<TimeSpan> {
        let sources = self.definition.sources();
        let is_read = sources
            .iter()
            .any(|source| self.concerns(delete, source, &source.name));
        is_read.then(|| dependent_intervals(self.definition, delete.times))
    }

    fn writing(&self, delete: &PastDelete) -> Option<TimeSpan> {
        let target = self.definition.target()?;
        let is_written = if target.name == MeasurementName::BackReference {
            let sources = self.definition.sources();
            sources
                .iter()
                .any(|source| self.concerns(delete, target, &source.name))
        } else {
            self.concerns(delete, target, &target.name)
        };

        let schedule = &self.definition.schedule;
        let times = delete.times.intersect(TIMES_WITH_INTERVALS);
        (is_written && !times.is_empty()).then(|| {
            TimeSpan::new(
                schedule.interval_start(times.first),
                schedule.interval_end(times.last) - 1,
            )
        })
    }

    fn last_due_before(&self, time_ns: i64) -> i64 {
        let time_ns = time_ns.clamp(TIMES_WITH_INTERVALS.first, TIMES_WITH_INTERVALS.last);
        self.definition.schedule.interval_start(time_ns) - 1
    }
}

/// Returns true if a delete has removed whole series that share no result with others, and if they have no points in
/// `times` that could replace those results. `tables` are the sources in question.
pub fn spares_results(
    delete: &PastDelete,
    definition: &QueryDefinition,
    tables: &[TableName],
    times: TimeSpan,
    engine: &Engine,
) -> bool {
    let Some(series) = &delete.series else {
        return false;
    };

    let schedule = &definition.schedule;
    let first = schedule
        .first_unread(times.first)
        .saturating_sub(schedule.hold_limit_ns());
    let last = times
        .last
        .saturating_add(reading_delay_ns(schedule))
        .min(delete.at_ns);
    let read = TimeSpan::new(first, last);
    // A file that cannot be read may have such points.
    let lacks_points = |table| {
        read.is_empty()
            || engine
                .has_points_of(table, series, read)
                .is_ok_and(|has| !has)
    };
    series.tests_only(&|key| definition.groups_by(key)) && tables.iter().all(lacks_points)
}

/// The part of some writes that concerns the intervals within `finished`.
pub fn late_part(
    definition: &QueryDefinition,
    writes: &WrittenTimes,
    finished: &Range<i64>,
    engine: &Engine,
) -> WrittenTimes {
    let schedule = &definition.schedule;
    // A reading from long before all results, as from a meter without a clock, would otherwise make them all stale.
    let first = schedule
        .first_unread(finished.start.saturating_sub(1))
        .saturating_sub(schedule.hold_limit_ns());
    let last = finished.end.saturating_add(reading_delay_ns(schedule));
    let passed = TimeSpan::new(first, last.saturating_sub(1));
    let finished = TimeSpan::new(finished.start, finished.end.saturating_sub(1));
    let is_late = |span: &TimeSpan| {
        span.overlaps(passed)
            && !dependent_intervals(definition, *span)
                .intersect(finished)
                .is_empty()
    };
    // Almost always all writes are punctual, and looking up the sources is not needed.
    let mut late = WrittenTimes::default();
    if !writes.spans().any(|span| is_late(&span)) {
        return late;
    }

    for name in SourceTables::new(definition, engine).table_names() {
        let spans = writes.spans_of(&name).iter().copied().filter(is_late);
        late.add(&name, spans.map(|span| span.intersect(passed)));
    }
    late
}

fn reading_delay_ns(schedule: &Schedule) -> i64 {
    schedule.following.map_or(0, |_| READING_DELAY_NS)
}

/// The intervals whose statements must run again if the points in `times` change.
pub fn dependent_intervals(definition: &QueryDefinition, times: TimeSpan) -> TimeSpan {
    let schedule = &definition.schedule;
    let clamp = |time: i64| time.clamp(TIMES_WITH_INTERVALS.first, TIMES_WITH_INTERVALS.last);

    let start = schedule.interval_start(clamp(times.first) - reading_delay_ns(schedule));
    if schedule.following.is_some() {
        // The next change of a meter is counted from this reading, however much later it comes.
        return TimeSpan::new(start, i64::MAX);
    }
    if schedule.covers_earlier_intervals() && !can_combine_runs(definition.statement(), schedule) {
        // Each run overwrites a part of the one before with other values, so all later ones must follow.
        return TimeSpan::new(schedule.covered_start(start), i64::MAX);
    }

    let later_intervals = schedule.previous_intervals + u32::from(definition.has_subquery());
    let end = (0..=later_intervals).fold(clamp(times.last), |time, _| schedule.interval_end(time));
    TimeSpan::new(start, end - 1)
}

#[cfg(test)]
mod tests {
    use storage::DeleteKind;

    use super::*;
    use crate::stale::decision::{History, disjoint};

    const SECOND: i64 = 1_000_000_000;

    /// The seconds that a query of ten-second intervals repeats for points at 25 and 60, if it has run until 100. A delete is
    /// the second of its point, and that at which it took place.
    fn repeated(select: &str, deletes: &[(i64, i64)]) -> Vec<(i64, i64)> {
        let text = format!(
            "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT {select} INTO d.p.o FROM d.p.m GROUP BY time(10s) END"
        );
        let definition = &QueryDefinition::parse(&text, 0).unwrap().unwrap();
        let instant = |second: i64| TimeSpan::new(second * SECOND, second * SECOND);
        let delete = |(second, at): &(i64, i64)| PastDelete {
            database: "d".into(),
            policy: None,
            measurement: Some("m".into()),
            times: instant(*second),
            at_ns: at * SECOND,
            kind: DeleteKind::Delete,
            series: None,
        };
        let deletes: Vec<_> = deletes.iter().map(delete).collect();
        let history = History {
            deletes: deletes.iter().collect(),
            ..History::after_expiry(0)
        };

        let finished = TimeSpan::new(0, 100 * SECOND - 1);
        let stale =
            disjoint([25, 60].map(|second| {
                dependent_intervals(definition, instant(second)).intersect(finished)
            }));
        let parts = history.decide(
            &stale,
            &QueryDependence {
                definition,
                measurement: None,
            },
        );
        let allowed = parts.into_iter().filter(|(_, reason)| reason.is_none());
        allowed
            .map(|(times, _)| (times.first / SECOND, (times.last + 1) / SECOND))
            .collect()
    }

    #[test]
    fn repeat_covers_only_the_intervals_that_depend_on_a_late_point() {
        assert_eq!(repeated("sum(v)", &[]), [(20, 30), (60, 70)]);
        assert_eq!(repeated("derivative(sum(v))", &[]), [(20, 40), (60, 80)]);
        assert_eq!(repeated("increase(v)", &[]), [(20, 100)]);
    }

    #[test]
    fn repeat_skips_an_interval_that_has_lost_points_after_its_run_but_not_before() {
        assert_eq!(repeated("sum(v)", &[(21, 35), (61, 65)]), [(60, 70)]);
        assert_eq!(
            repeated("derivative(sum(v))", &[(15, 90)]),
            [(30, 40), (60, 80)]
        );
        assert_eq!(repeated("increase(v)", &[(5, 55)]), [(50, 100)]);
    }
}
