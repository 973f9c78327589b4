//! The intervals that a continuous query has left out, because their runs were due too long ago.
//!
//! They become stale ranges, so they survive a restart, and do not hold up the regular runs.

use std::ops::Range;

use storage::{Engine, Result, RunGaps};

use super::QueryJob;
use super::repeats::to_span;
use super::sources::{SourceRetention, SourceTables};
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

    /// Reports the skipped intervals whose points have expired, and makes the others stale.
    pub(super) fn handle_skipped(
        &mut self,
        skipped: Range<i64>,
        context: &JobContext,
    ) -> Result<()> {
        let engine = &context.engine;
        let schedule = &self.definition.schedule;
        let mut gaps = self.gaps(engine)?;

        let start = gaps.replaced_run_ns.map_or(skipped.start, |time| {
            let end = schedule.interval_start(time).min(skipped.end);
            self.end_of_results(skipped.start..end, engine)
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
            .take_if(|times| self.stale.add_missed(to_span(times), context));
        if begun.is_some() {
            self.record_gaps(&gaps, &context.engine)?;
        }
        Ok(())
    }
}
