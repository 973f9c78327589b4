//! The intervals that a continuous query has left out, because their runs were due too long ago.
//!
//! A backfill computes them. It is stored, so it survives a restart, and it does not hold up the regular runs.

use std::ops::Range;

use change_log::Actor;
use services::statements::backfills;
use storage::{BackfillRange, BackfillState, BackfillStep, Engine};

use super::sources::{SourceRetention, SourceTables, target_writers};
use super::{ContinuousQueryId, QueryJob};
use crate::backfill::ranges_with_results;
use crate::job::JobContext;

impl QueryJob {
    /// Reports the skipped intervals whose points have expired, and backfills the others.
    pub(super) fn handle_skipped(&mut self, skipped: Range<i64>, context: &JobContext) {
        let schedule = &self.definition.schedule;
        let retention = SourceRetention::new(&self.definition, &context.engine);
        // While runs are repeated for another member's points, the earlier intervals have their results.
        let highest = self
            .highest_checkpoint
            .filter(|time| *time <= context.engine.now_ns());
        let recorded = self.recorded_run(&context.engine).max(highest);
        let start = recorded.map_or(skipped.start, |time| schedule.interval_start(time));
        let start = start.clamp(skipped.start, skipped.end);
        let start = self.end_of_results(start..skipped.end, &context.engine);
        let readable_from = schedule.first_complete_from(retention.retained_since);
        let readable_from = readable_from.clamp(start, skipped.end);

        if readable_from < skipped.end {
            let earlier = self.unfilled.take();
            self.unfilled = Some(earlier.map_or(readable_from, |times| times.start)..skipped.end);
            self.fill_outage(context);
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
    }

    /// The time after the last result within `skipped`, or its start. Such results mean that a wrong clock has set the
    /// checkpoint back. They must stay, because their points may have been deleted or corrected since.
    fn end_of_results(&self, skipped: Range<i64>, engine: &Engine) -> i64 {
        let definition = &self.definition;
        // The first interval may have a preliminary result, and another query may have filled its own outage already.
        let later = definition.schedule.interval_end(skipped.start)..skipped.end;
        if later.is_empty() || target_writers(definition, engine).len() > 1 {
            return skipped.start;
        }

        let tables = SourceTables::new(definition, engine).target_tables(definition);
        match ranges_with_results(&tables, engine, &definition.schedule, later) {
            Ok(ranges) => ranges.last().map_or(skipped.start, |times| times.end),
            Err(error) => {
                tracing::warn!(
                    database = self.id.database,
                    query = self.id.query.name,
                    %error,
                    "cannot tell which intervals a continuous query has missed; repair its target, and then backfill it"
                );
                skipped.end
            }
        }
    }

    pub(super) fn fill_outage(&mut self, context: &JobContext) {
        self.unfilled
            .take_if(|times| start_backfill(&self.id, times, context));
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
