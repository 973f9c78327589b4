//! The intervals that a continuous query has left out, because their runs were due too long ago.
//!
//! A backfill computes them. It is stored, so it survives a restart, and it does not hold up the regular runs.

use std::ops::Range;

use change_log::Actor;
use services::statements::backfills;
use storage::{BackfillRange, BackfillState, BackfillStep};

use super::sources::SourceRetention;
use super::{ContinuousQueryId, QueryJob};
use crate::job::JobContext;

impl QueryJob {
    /// Reports the skipped intervals whose points have expired, and backfills the others.
    pub(super) fn handle_skipped(&mut self, skipped: Range<i64>, context: &JobContext) {
        let schedule = &self.definition.schedule;
        let retention = SourceRetention::new(&self.definition, &context.engine);
        // While runs are repeated for another member's points, the earlier intervals have their results.
        let recorded = self.recorded_run(&context.engine);
        let start = recorded.map_or(skipped.start, |time| schedule.interval_start(time));
        let start = start.clamp(skipped.start, skipped.end);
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
