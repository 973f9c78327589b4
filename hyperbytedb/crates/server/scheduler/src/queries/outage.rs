//! The intervals that a continuous query has left out, because their runs were due too long ago.
//!
//! A backfill computes them. It is stored, so it survives a restart, and it does not hold up the regular runs.

use std::ops::Range;

use change_log::Actor;
use services::statements::backfills;
use storage::{BackfillRange, BackfillState, BackfillStep, Engine, Result, RunGaps};

use super::sources::{SourceRetention, SourceTables};
use super::{ContinuousQueryId, QueryJob};
use crate::backfill::ranges_with_results;
use crate::job::JobContext;

impl QueryJob {
    pub(super) fn gaps(&self, engine: &Engine) -> Result<RunGaps> {
        engine.run_gaps(&self.id.database, &self.id.query.name)
    }

    fn record_gaps(&self, gaps: &RunGaps, engine: &Engine) -> Result<()> {
        engine.record_run_gaps(&self.id.database, &self.id.query.name, gaps)
    }

    /// Remembers the recorded last run if `checkpoint` is about to set it back. Nobody knows yet whether the clock is
    /// behind now, or was ahead then.
    pub(super) fn note_replaced_run(&self, checkpoint: i64, engine: &Engine) -> Result<()> {
        let recorded = self.recorded_run(engine);
        if recorded <= Some(checkpoint) {
            return Ok(());
        }

        let mut gaps = self.gaps(engine)?;
        gaps.replaced_run_ns = gaps.replaced_run_ns.max(recorded);
        self.record_gaps(&gaps, engine)
    }

    /// Reports the skipped intervals whose points have expired, and backfills the others.
    pub(super) fn handle_skipped(
        &mut self,
        skipped: Range<i64>,
        context: &JobContext,
    ) -> Result<()> {
        let engine = &context.engine;
        let schedule = &self.definition.schedule;
        let mut gaps = self.gaps(engine)?;

        // While runs are repeated for another member's points, the earlier intervals have their results.
        let recorded = self.recorded_run(engine);
        let start = recorded.map_or(skipped.start, |time| schedule.interval_start(time));
        let start = start.clamp(skipped.start, skipped.end);
        let start = gaps.replaced_run_ns.map_or(start, |time| {
            let end = schedule.interval_start(time).min(skipped.end);
            self.end_of_results(start..end, engine)
        });
        let retention = SourceRetention::new(&self.definition, engine);
        let readable_from = schedule.first_complete_from(retention.retained_since);
        let readable_from = readable_from.clamp(start, skipped.end);

        if readable_from < skipped.end {
            let earlier = gaps.unfilled.unwrap_or(readable_from..skipped.end);
            gaps.unfilled = Some(earlier.start.min(readable_from)..earlier.end.max(skipped.end));
            self.record_gaps(&gaps, engine)?;
            self.fill_outage(context)?;
        }

        let expired = start..readable_from;
        if !expired.is_empty() {
            let intervals = self.definition.interval_count(&expired);
            context.statistics.continuous_skipped.add(intervals);
            tracing::warn!(
                database = self.id.database,
                query = self.id.query.name,
                intervals,
                "continuous query skipped intervals whose points have expired; GET /api/v1/continuous_queries lists \
                 their times"
            );
            self.skipped = Some(expired);
        }
        Ok(())
    }

    /// The time after the last result within `times`, or its start. The query had passed `times` before the clock was set
    /// back. Results show that it was right to, and must stay, because their points may have been deleted or corrected since.
    fn end_of_results(&self, times: Range<i64>, engine: &Engine) -> i64 {
        let definition = &self.definition;
        // The first interval may have a preliminary result.
        let later = definition.schedule.interval_end(times.start)..times.end;
        if later.is_empty() {
            return times.start;
        }

        let tables = SourceTables::new(definition, engine).target_tables(definition);
        match ranges_with_results(&tables, engine, &definition.schedule, later) {
            Ok(ranges) => ranges.last().map_or(times.start, |last| last.end),
            Err(error) => {
                tracing::warn!(
                    database = self.id.database,
                    query = self.id.query.name,
                    %error,
                    "cannot tell which intervals a continuous query has missed; repair its target, and then backfill it"
                );
                times.end
            }
        }
    }

    pub(super) fn fill_outage(&self, context: &JobContext) -> Result<()> {
        let mut gaps = self.gaps(&context.engine)?;
        let begun = gaps
            .unfilled
            .take_if(|times| start_backfill(&self.id, times, context));
        if begun.is_some() {
            self.record_gaps(&gaps, &context.engine)?;
        }
        Ok(())
    }
}

/// Returns false if it must be tried again later, as while another backfill of the query is running.
fn start_backfill(id: &ContinuousQueryId, times: &Range<i64>, context: &JobContext) -> bool {
    let database = &id.database;
    let query = &id.query.name;
    let is_busy = context.engine.with_schema(|schema| {
        let backfills = backfills::by_query(schema);
        let latest = backfills.get(&(database.as_str(), query.as_str()));
        latest.is_some_and(|backfill| backfill.progress.state == BackfillState::Running)
    });
    if is_busy {
        return false;
    }

    let step = BackfillStep::Start {
        range: BackfillRange {
            from_ns: Some(times.start),
            to_ns: times.end,
        },
        if_never_run: false,
    };
    backfills::apply_step(database, query, step, &context.changes, &Actor::Node)
        .inspect_err(|error| tracing::warn!(database, query, %error, "cannot start the backfill of missed intervals"))
        .is_ok()
}
