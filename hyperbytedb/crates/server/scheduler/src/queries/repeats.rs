//! Finds the intervals of a continuous query that late writes have changed, and that can safely be computed again.

use std::ops::Range;
use std::sync::Arc;

use influxql::ast::{Expr, Field, Measurement, MeasurementName, SelectStatement};
use query::error::QueryError;
use query::expression::compile_regex;
use query::plan::READING_DELAY_NS;
use query::scan_budget::RepeatedTimes;
use services::statements::SelectionOrigin;
use storage::{Engine, PastDelete, TimeSpan, WrittenTimes};

use super::batches::build_batches;
use super::definition::QueryDefinition;
use super::join::can_combine_runs;
use super::runner::EarlierResults;
use super::schedule::Schedule;
use super::sources::{SourceRetention, SourceTables, target_writers};
use crate::backfill::{scheduled_runs, writable_since};
use crate::late_writes::LateWrites;

/// One run repeats at most this many intervals, if each needs a statement of its own.
const MAX_SEPARATE_INTERVALS: i64 = 1000;

/// The repeat for some late writes, which may take several runs.
pub struct Repeat {
    pub writes: LateWrites,
    /// Earlier intervals are too old, or have been repeated.
    pub from: i64,
}

/// The intervals that one run of a repeat computes.
pub struct RepeatRun {
    /// Sorted and disjoint, and at least one.
    pub ranges: Vec<Range<i64>>,
}

/// The part of some writes that concerns the intervals within `finished`.
pub fn late_part(
    definition: &QueryDefinition,
    writes: &WrittenTimes,
    finished: &Range<i64>,
    engine: &Engine,
) -> WrittenTimes {
    let schedule = &definition.schedule;
    let last = finished.end.saturating_add(reading_delay_ns(schedule));
    let passed = TimeSpan::new(i64::MIN, last.saturating_sub(1));
    let is_late = |span: &TimeSpan| {
        span.overlaps(passed)
            && !within(dependent_intervals(definition, *span), finished).is_empty()
    };
    // Almost always all writes are punctual, and looking up the sources is not needed.
    let mut late = WrittenTimes::default();
    if !writes.spans().any(|span| is_late(&span)) {
        return late;
    }

    let sources = SourceTables::new(definition, engine);
    if sources.includes_target(definition) {
        return late;
    }
    for name in sources.table_names() {
        let spans = writes.spans_of(&name).iter().copied().filter(is_late);
        late.add(&name, spans.map(|span| span.intersect(passed)));
    }
    late
}

impl Repeat {
    /// The next run; `None` if nothing is left before `finished_until`.
    pub fn next_run(
        &self,
        definition: &QueryDefinition,
        finished_until: i64,
        engine: &Engine,
    ) -> Option<RepeatRun> {
        let schedule = &definition.schedule;
        let retention = SourceRetention::new(definition, engine);
        let writable_since = writable_since(definition, engine, engine.now_ns());
        let from = self
            .from
            .max(schedule.first_complete_from(retention.retained_since))
            .max(retention.intact_from(schedule))
            .max(schedule.first_start_from(writable_since));

        let sources = definition.sources();
        let mut deletes = engine.past_deletes();
        deletes.retain(|delete| sources.iter().any(|source| concerns(delete, source)));

        let spans = self.writes.times.spans();
        let mut ranges = ranges_to_repeat(definition, spans, &deletes, &(from..finished_until));
        let start = ranges.first()?.start;
        if !can_combine_runs(definition.statement(), schedule) {
            let limit = start..schedule.advance(start, MAX_SEPARATE_INTERVALS);
            ranges = ranges
                .into_iter()
                .map(|range| within(range, &limit))
                .collect();
            ranges.retain(|range| !range.is_empty());
        }
        Some(RepeatRun { ranges })
    }
}

impl RepeatRun {
    /// The end of the last interval.
    pub fn end(&self) -> i64 {
        self.ranges.last().map_or(i64::MAX, |range| range.end)
    }

    /// The batches of statements, which are those of a backfill.
    ///
    /// # Errors
    /// When the query is invalid, or only a file can tell a type and cannot be read.
    pub fn batches(
        &self,
        definition: &QueryDefinition,
        engine: &Engine,
    ) -> Result<Vec<Vec<SelectStatement>>, QueryError> {
        let schedule = &definition.schedule;
        let sources = SourceTables::new(definition, engine);

        let mut batches = Vec::new();
        for times in &self.ranges {
            let runs = if can_combine_runs(definition.statement(), schedule) {
                vec![times.clone()]
            } else {
                scheduled_runs(schedule, times)
            };
            let parts = sources.split_by_types(schedule, times.clone(), engine)?;
            batches.extend(build_batches(definition, &runs, &parts, engine.now_ns())?);
        }
        Ok(batches)
    }

    pub fn earlier_results(&self, definition: &QueryDefinition, engine: &Engine) -> EarlierResults {
        let retention = SourceRetention::new(definition, engine);
        let repeated_times = if retention.endangers_totals(&definition.schedule) {
            RepeatedTimes::new(self.ranges.clone())
        } else {
            RepeatedTimes::default()
        };
        let is_replaced = definition.selects_points() && !shares_results(definition, engine);
        EarlierResults {
            repeated_times,
            replaced_selection: is_replaced.then(|| selection_origin(definition, engine)),
        }
    }
}

fn selection_origin(definition: &QueryDefinition, engine: &Engine) -> SelectionOrigin {
    if definition.has_subquery() {
        return SelectionOrigin::Subquery;
    }

    let sources = SourceTables::new(definition, engine);
    SelectionOrigin::Points(sources.table_names().map(Arc::unwrap_or_clone).collect())
}

/// Returns true if another query writes one of this query's fields. Its values could not be told from superseded ones.
fn shares_results(definition: &QueryDefinition, engine: &Engine) -> bool {
    let has_pattern = |field: &Field| {
        field
            .expr
            .any(|expr| matches!(expr, Expr::Wildcard(_) | Expr::Regex(_)))
    };
    let may_be_own = |field: &Field| {
        let mut own_fields = definition.statement().fields.iter();
        has_pattern(field) || own_fields.any(|own| has_pattern(own) || own.name() == field.name())
    };

    let mut writers = target_writers(definition, engine);
    writers.retain(|query| query.statement().fields.iter().any(may_be_own));
    writers.len() > 1
}

fn within(range: Range<i64>, limit: &Range<i64>) -> Range<i64> {
    range.start.max(limit.start)..range.end.min(limit.end)
}

fn reading_delay_ns(schedule: &Schedule) -> i64 {
    schedule.following.map_or(0, |_| READING_DELAY_NS)
}

/// The intervals whose statements must run again if the points in `times` change.
fn dependent_intervals(definition: &QueryDefinition, times: TimeSpan) -> Range<i64> {
    let schedule = &definition.schedule;
    // The bounds of a delete without a time range have no interval.
    let first = times.first.max(i64::MIN / 2);
    let last = times.last.min(i64::MAX / 2);

    let start = schedule.interval_start(first - reading_delay_ns(schedule));
    if schedule.following.is_some() {
        // The next change of a meter is counted from this reading, however much later it comes.
        return start..i64::MAX;
    }
    if schedule.covers_earlier_intervals() && !can_combine_runs(definition.statement(), schedule) {
        // Each run overwrites a part of the one before with other values, so all later ones must follow.
        return schedule.covered_start(start)..i64::MAX;
    }

    let later_intervals = schedule.previous_intervals + u32::from(definition.has_subquery());
    start..(0..=later_intervals).fold(last, |time, _| schedule.interval_end(time))
}

/// The intervals within `allowed` that depend on the `written` times, without those that have lost points since their run.
fn ranges_to_repeat(
    definition: &QueryDefinition,
    written: impl Iterator<Item = TimeSpan>,
    deletes: &[PastDelete],
    allowed: &Range<i64>,
) -> Vec<Range<i64>> {
    let schedule = &definition.schedule;
    let changed = written.map(|times| within(dependent_intervals(definition, times), allowed));
    let damaged = deletes.iter().map(|delete| {
        let finished = allowed.start..schedule.interval_start(delete.at_ns);
        within(dependent_intervals(definition, delete.times), &finished)
    });

    let holes = disjoint_spans(damaged);
    disjoint_spans(changed)
        .into_iter()
        .flat_map(|span| span.subtract(&holes))
        .map(|span| span.first..span.last + 1)
        .collect()
}

fn disjoint_spans(ranges: impl Iterator<Item = Range<i64>>) -> Vec<TimeSpan> {
    let mut spans: Vec<TimeSpan> = ranges
        .filter(|range| !range.is_empty())
        .map(|range| TimeSpan::new(range.start, range.end - 1))
        .collect();
    spans.sort_unstable();
    spans.dedup_by(|later, earlier| {
        let is_joined = later.first <= earlier.last + 1;
        if is_joined {
            *earlier = earlier.hull(*later);
        }
        is_joined
    });
    spans
}

/// Returns true if a delete may have taken points from a source. Stored queries name the database and the policy.
fn concerns(delete: &PastDelete, source: &Measurement) -> bool {
    let database = source.database.as_deref().unwrap_or_default();
    let policy = source.retention_policy.as_deref().unwrap_or_default();
    match &source.name {
        MeasurementName::Name(name) => delete.concerns(database, policy, Some(name)),
        MeasurementName::Regex(pattern) => {
            let is_match =
                |name: &String| compile_regex(pattern).is_ok_and(|pattern| pattern.is_match(name));
            delete.concerns(database, policy, None)
                && delete.measurement.as_ref().is_none_or(is_match)
        }
        MeasurementName::BackReference => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// The seconds that a query of ten-second intervals repeats for points at 25 and 60, if it has run until 100. A delete is
    /// the second of its point, and that at which it took place.
    fn repeated(select: &str, deletes: &[(i64, i64)]) -> Vec<(i64, i64)> {
        let text = format!(
            "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT {select} INTO o FROM m GROUP BY time(10s) END"
        );
        let definition = QueryDefinition::parse(&text, 0).unwrap().unwrap();
        let instant = |second: i64| TimeSpan::new(second * SECOND, second * SECOND);
        let delete = |(second, at): &(i64, i64)| PastDelete {
            database: "d".into(),
            policy: None,
            measurement: None,
            times: instant(*second),
            at_ns: at * SECOND,
        };
        let deletes: Vec<_> = deletes.iter().map(delete).collect();

        let written = [25, 60].into_iter().map(instant);
        let ranges = ranges_to_repeat(&definition, written, &deletes, &(0..100 * SECOND));
        let seconds = |range: Range<i64>| (range.start / SECOND, range.end / SECOND);
        ranges.into_iter().map(seconds).collect()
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
