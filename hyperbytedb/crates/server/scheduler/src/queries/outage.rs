//! The intervals that a continuous query has left out, because their runs were due too long ago.
//!
//! A backfill computes them. It is stored, so it survives a restart, and it does not hold up the regular runs.

use std::ops::Range;

use change_log::Actor;
use services::statements::backfills;
use storage::{BackfillRange, BackfillState, BackfillStep};

use super::ContinuousQueryId;
use crate::job::JobContext;

/// Returns false if it must be tried again later, as while another backfill of the query is running.
pub fn start_backfill(id: &ContinuousQueryId, times: &Range<i64>, context: &JobContext) -> bool {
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
