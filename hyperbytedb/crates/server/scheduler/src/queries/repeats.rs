//! The steps in which a continuous query computes its stale ranges. Its own times are those of its intervals.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use influxql::ast::{Expr, Field, SelectStatement};
use query::error::QueryError;
use query::scan_budget::RepeatedTimes;
use services::statements::{DeleteWatch, SelectionOrigin};
use storage::{Engine, JobId, Outdated, OutdatedReason, PastDelete, TableName, TimeSpan};

use super::ContinuousQueryId;
use super::batches::build_batches;
use super::definition::QueryDefinition;
use super::dependence::{QueryDependence, dependent_intervals, spares_results};
use super::join::can_combine_runs;
use super::runner::EarlierResults;
use super::sources::{SourceRetention, SourceTables, result_times, target_writers};
use crate::backfill::{next_step, scheduled_runs, writable_since};
use crate::stale::decision::{self, Dependence, History, disjoint, intersect};
use crate::stale::ledger::Finding;
use crate::stale::{Lane, Pass, StepEnd};

/// One step computes at most this many intervals, if each needs a statement of its own.
const MAX_SEPARATE_INTERVALS: i64 = 1000;

/// What a step is planned from.
pub struct StepPlanner<'a> {
    pub id: &'a ContinuousQueryId,
    pub definition: &'a QueryDefinition,
    pub engine: &'a Engine,
    /// The intervals of which the query has, or may have, final results.
    pub finished: Range<i64>,
}

pub struct RepeatStep {
    pub lane: Lane,
    /// Empty if the pass has nothing left to compute.
    pub parts: Vec<StepPart>,
    /// The number of intervals.
    pub size: i64,
    is_missed: bool,
    /// The deletes of which the decision has known.
    deletes: Vec<PastDelete>,
    /// Has what the step refuses.
    end: StepEnd,
}

/// The intervals that one statement can compute.
pub struct StepPart {
    /// The query, with only the sources that are stale.
    definition: QueryDefinition,
    /// Those of its [`Subject`]s.
    measurements: Vec<Option<String>>,
    times: Vec<TimeSpan>,
}

/// The results that are decided on together: those for one measurement if the target is `:MEASUREMENT`, or else all.
struct Subject {
    measurement: Option<String>,
    tables: Vec<TableName>,
    allowed: Vec<TimeSpan>,
    refused: Vec<(TimeSpan, OutdatedReason)>,
}

pub fn to_range(times: TimeSpan) -> Range<i64> {
    times.first..times.last.saturating_add(1)
}

pub fn to_span(range: &Range<i64>) -> TimeSpan {
    TimeSpan::new(range.start, range.end.saturating_sub(1))
}

impl StepPlanner<'_> {
    /// Plans the next step of a pass, which computes up to `size` intervals.
    pub fn plan(&self, lane: Lane, pass: &Pass, size: i64) -> RepeatStep {
        let definition = self.definition;
        let schedule = &definition.schedule;
        let sources = SourceTables::new(definition, self.engine);
        let writable_ns = writable_since(definition, self.engine, self.engine.now_ns());
        let floor = self
            .finished
            .start
            .max(schedule.first_start_from(writable_ns));
        let from = pass
            .progress
            .reached_ns
            .map_or(floor, |reached| reached.max(floor));

        let stale_times = to_span(&(self.overlap_start(from).max(floor)..self.finished.end));
        let mut subjects = self.subjects(&sources);
        let deletes = self.engine.past_deletes();
        self.decide(&mut subjects, pass, stale_times, &deletes, &sources);

        let allowed = disjoint(subjects.iter().flat_map(|subject| subject.allowed.clone()));
        let (windows, size) = self.windows(&allowed, from, size, &sources);
        let reached_ns = windows.last().map(|last| last.last + 1);
        let passed = to_span(&(from..reached_ns.unwrap_or(i64::MAX)));

        let mut end = StepEnd {
            reached_ns,
            ..StepEnd::default()
        };
        for subject in &subjects {
            self.add_refusals(subject, passed, &mut end);
        }
        RepeatStep {
            lane,
            parts: self.parts(subjects, &windows),
            size,
            is_missed: pass.progress.is_missed,
            deletes,
            end,
        }
    }

    /// Where a statement for the interval at `start` must begin to give the values of a regular run.
    fn overlap_start(&self, start: i64) -> i64 {
        let schedule = &self.definition.schedule;
        if can_combine_runs(self.definition.statement(), schedule) {
            start
        } else {
            schedule.covered_start(start)
        }
    }

    fn subjects(&self, sources: &SourceTables) -> Vec<Subject> {
        let mut tables: BTreeMap<Option<String>, Vec<TableName>> = BTreeMap::new();
        let is_separate = self.definition.keeps_measurements_apart();
        for table in sources.table_names().map(Arc::unwrap_or_clone) {
            let measurement = is_separate.then(|| table.measurement.clone());
            tables.entry(measurement).or_default().push(table);
        }

        let subject = |(measurement, tables)| Subject {
            measurement,
            tables,
            allowed: Vec::new(),
            refused: Vec::new(),
        };
        tables.into_iter().map(subject).collect()
    }

    /// Divides the stale intervals of each subject within `limit`.
    fn decide(
        &self,
        subjects: &mut [Subject],
        pass: &Pass,
        limit: TimeSpan,
        deletes: &[PastDelete],
        sources: &SourceTables,
    ) {
        let (definition, engine) = (self.definition, self.engine);
        let schedule = &definition.schedule;
        let retention = SourceRetention::new(definition, engine);
        let ledger = engine.job_ledger(&JobId::from(&self.id.query));
        let progress = &pass.progress;

        // Intervals that were missed have no results to protect.
        let mut history = History::after_expiry(retention.repeatable_from(schedule));
        if !progress.is_missed {
            history.add_log(deletes, engine);
            history.computed_from = schedule.interval_start(self.id.created_ns());
            history.flaw = sources
                .includes_target(definition)
                .then_some(OutdatedReason::ReadsOwnResults);
        }

        for subject in subjects {
            let written = subject
                .tables
                .iter()
                .flat_map(|table| progress.points.spans_of(table));
            let stale = written
                .map(|times| dependent_intervals(definition, *times))
                .chain(progress.whole)
                .map(|times| times.intersect(limit));
            let stale = disjoint(stale);
            if stale.is_empty() {
                continue;
            }

            let measurement = subject.measurement.as_deref();
            history.backfills = decision::backfills(&ledger, measurement);
            // A backfill that has read the late points leaves nothing to report.
            let backfilled = history.backfilled_since(pass.cause.until_ns);
            let job = QueryDependence {
                definition,
                measurement,
            };
            for stale_times in stale {
                let mut history = history.clone();
                history.deletes.retain(|delete| {
                    let is_concerned = job
                        .reading(delete)
                        .or_else(|| job.writing(delete))
                        .is_some();
                    is_concerned
                        && !spares_results(delete, definition, &subject.tables, stale_times, engine)
                });

                for (times, reason) in history.decide(&[stale_times], &job) {
                    match reason {
                        Some(reason) => subject.refused.extend(
                            times
                                .subtract(&backfilled)
                                .into_iter()
                                .map(|times| (times, reason)),
                        ),
                        None => subject.allowed.push(times),
                    }
                }
            }
        }
    }

    /// The first allowed intervals from `from` on that may have points, up to `size` of them, and their number.
    fn windows(
        &self,
        allowed: &[TimeSpan],
        from: i64,
        size: i64,
        sources: &SourceTables,
    ) -> (Vec<TimeSpan>, i64) {
        let schedule = &self.definition.schedule;
        let size = if can_combine_runs(self.definition.statement(), schedule) {
            size
        } else {
            size.min(MAX_SEPARATE_INTERVALS)
        };

        let mut windows = Vec::new();
        let mut count = 0;
        for times in allowed {
            let next_point = |time| sources.next_time(time);
            if count < size
                && let Some(window) =
                    next_step(schedule, &to_range(*times), from, next_point, size - count)
            {
                let is_partial = window.end <= times.last;
                count += self.definition.interval_count(&window).max(1).cast_signed();
                windows.push(to_span(&(self.overlap_start(window.start)..window.end)));
                if is_partial {
                    break;
                }
            }
        }
        (disjoint(windows), count)
    }

    fn add_refusals(&self, subject: &Subject, passed: TimeSpan, end: &mut StepEnd) {
        for (times, reason) in &subject.refused {
            let times = times.intersect(passed);
            if !times.is_empty() {
                let definition = self.definition_for(&[subject]);
                let outdated = outdated(
                    &definition,
                    times,
                    subject.measurement.clone(),
                    *reason,
                    self.engine,
                );
                end.findings.push(Finding::Outdated(outdated));
                end.outdated_results.merge(&result_times(
                    &definition,
                    &[to_range(times)],
                    self.engine,
                ));
            }
        }
    }

    /// Subjects whose times are equal share their statements.
    fn parts(&self, subjects: Vec<Subject>, windows: &[TimeSpan]) -> Vec<StepPart> {
        let mut by_times: BTreeMap<Vec<TimeSpan>, Vec<&Subject>> = BTreeMap::new();
        for subject in &subjects {
            let times = disjoint(intersect(&subject.allowed, windows));
            if !times.is_empty() {
                by_times.entry(times).or_default().push(subject);
            }
        }

        let part = |(times, own): (Vec<TimeSpan>, Vec<&Subject>)| {
            if own.len() == subjects.len() {
                return StepPart {
                    definition: self.definition.clone(),
                    measurements: vec![None],
                    times,
                };
            }
            StepPart {
                definition: self.definition_for(&own),
                measurements: own
                    .iter()
                    .map(|subject| subject.measurement.clone())
                    .collect(),
                times,
            }
        };
        by_times.into_iter().map(part).collect()
    }

    fn definition_for(&self, subjects: &[&Subject]) -> QueryDefinition {
        if !self.definition.keeps_measurements_apart() {
            return self.definition.clone();
        }
        self.definition
            .with_sources(subjects.iter().flat_map(|subject| &subject.tables))
    }
}

/// An entry of the ledger, which ends when the last point of its intervals expires.
pub fn outdated(
    definition: &QueryDefinition,
    times: TimeSpan,
    measurement: Option<String>,
    reason: OutdatedReason,
    engine: &Engine,
) -> Outdated {
    let duration_ns = SourceRetention::new(definition, engine).duration_ns;
    Outdated {
        times,
        measurement,
        reason,
        error: None,
        causes: Vec::new(),
        until_ns: times.last.saturating_add(duration_ns),
    }
}

impl StepPart {
    fn ranges(&self) -> Vec<Range<i64>> {
        self.times.iter().copied().map(to_range).collect()
    }
}

impl RepeatStep {
    /// The batches of statements, which are those of a backfill.
    ///
    /// # Errors
    /// When the query is invalid, or only a file can tell a type and cannot be read.
    pub fn batches(&self, engine: &Engine) -> Result<Vec<Vec<SelectStatement>>, QueryError> {
        let mut batches = Vec::new();
        for part in &self.parts {
            let definition = &part.definition;
            let schedule = &definition.schedule;
            let sources = SourceTables::new(definition, engine);
            for times in part.ranges() {
                let runs = if can_combine_runs(definition.statement(), schedule) {
                    vec![times.clone()]
                } else {
                    scheduled_runs(schedule, &times)
                };
                let typed = sources.split_by_types(schedule, times, engine)?;
                batches.extend(build_batches(definition, &runs, &typed, engine.now_ns())?);
            }
        }
        Ok(batches)
    }

    pub fn earlier_results(&self, definition: &QueryDefinition, engine: &Engine) -> EarlierResults {
        if self.is_missed {
            return RepeatedTimes::default().into();
        }

        let retention = SourceRetention::new(definition, engine);
        let times = disjoint(self.parts.iter().flat_map(|part| part.times.clone()));
        let repeated_times = if retention.endangers_totals(&definition.schedule) {
            RepeatedTimes::new(times.iter().copied().map(to_range).collect::<Vec<_>>())
        } else {
            RepeatedTimes::default()
        };
        let is_replaced = definition.selects_points() && !shares_results(definition, engine);
        EarlierResults {
            repeated_times,
            replaced_selection: is_replaced.then(|| selection_origin(definition, engine)),
            delete_watch: Some(Arc::new(self.delete_watch(definition.clone(), times))),
        }
    }

    fn delete_watch(&self, definition: QueryDefinition, times: Vec<TimeSpan>) -> DeleteWatch {
        DeleteWatch::new(self.deletes.clone(), move |delete| {
            let job = QueryDependence {
                definition: &definition,
                measurement: None,
            };
            job.reading(delete)
                .is_some_and(|lost| times.iter().any(|own| own.overlaps(lost)))
        })
    }

    /// What the step has done, if its statements have ended with `failure`.
    pub fn end(mut self, failure: Option<(OutdatedReason, &str)>, engine: &Engine) -> StepEnd {
        for part in &self.parts {
            let results = result_times(&part.definition, &part.ranges(), engine);
            self.end.results.merge(&results);
            if failure.is_some() {
                self.end.outdated_results.merge(&results);
            }

            for (measurement, times) in part
                .measurements
                .iter()
                .flat_map(|name| part.times.iter().map(move |times| (name.clone(), *times)))
            {
                self.end.findings.push(match failure {
                    None => Finding::Computed(times, measurement),
                    Some((reason, error)) => Finding::Outdated(Outdated {
                        error: Some(error.to_string()),
                        ..outdated(&part.definition, times, measurement, reason, engine)
                    }),
                });
            }
        }
        self.end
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
