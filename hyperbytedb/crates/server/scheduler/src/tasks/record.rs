//! Turns the end of a run into its record, and stores and logs that.

use change_log::Actor;
use storage::{AlertReport, FinishedRun, ResourceId, RunReport, TaskChange};

use super::runner::{Execution, PlannedRun, RunCause};
use super::service::apply;
use crate::job::JobContext;

/// A run's error and warning are truncated to this length, because they are stored in the task's record.
const MAX_MESSAGE_BYTES: usize = 1024;

fn truncate(message: &str) -> String {
    message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].to_string()
}

/// The record of a run that has just ended.
pub fn describe(
    run: &PlannedRun,
    execution: &Execution,
    started_ns: i64,
    is_sender: bool,
    alert: Option<AlertReport>,
    context: &JobContext,
) -> FinishedRun {
    let deliveries = &execution.deliveries;
    let error = execution
        .result
        .as_ref()
        .err()
        .map(|failure| &failure.message);
    let is_news = |warning: &&str| error.is_none_or(|error| !error.contains(warning));
    let warnings: Vec<&str> = execution
        .warnings()
        .chain(deliveries.redirect.as_deref())
        .filter(is_news)
        .collect();
    let request = match &run.cause {
        RunCause::Request(request) => Some(request),
        _ => None,
    };
    let is_retried = request.is_none() && execution.may_succeed_later();

    let report = RunReport {
        points_written: execution.points_written,
        // The script may have been replaced during the run.
        requests: (is_sender || deliveries.counts.total() > 0).then_some(deliveries.counts),
        warning: (!warnings.is_empty()).then(|| truncate(&warnings.join("; "))),
        is_retried,
        alert,
    };
    FinishedRun {
        id: request.map_or_else(|| auth::generate_id().0, |request| request.id),
        scheduled_for_ns: run.scheduled_for_ns,
        requested_ns: request.map(|request| request.requested_ns),
        started_ns,
        finished_ns: context.engine.now_ns(),
        skipped: match run.cause {
            // The retry skips the same runs.
            RunCause::Schedule { skipped } if !is_retried => skipped,
            _ => 0,
        },
        stale_requests: (deliveries.stale > 0).then_some(deliveries.stale),
        error: error.map(|error| truncate(error)),
        report: Some(report),
    }
}

/// Stores a run, and advances the task's schedule past it if `completes` is set. Returns false if that fails.
pub fn save(task: ResourceId, mut run: FinishedRun, completes: bool, context: &JobContext) -> bool {
    if completes {
        count_vanished_requests(task, &mut run, context);
    }
    log(task, &run, context);

    let change = TaskChange::FinishRuns {
        completed_ns: completes.then_some(run.scheduled_for_ns),
        runs: vec![run],
    };
    let saved = apply(
        task.0,
        change,
        &context.engine,
        &context.changes,
        &Actor::Node,
    );
    saved
        .inspect_err(|error| tracing::warn!(%task, %error, "cannot save the run of a task; it may be repeated"))
        .is_ok()
}

/// Counts as not sent what earlier attempts have left to this one, and it has not found again. A script goes on after a
/// failed request, so its own writes may hide the row from the retry.
fn count_vanished_requests(task: ResourceId, run: &mut FinishedRun, context: &JobContext) {
    let scheduled_for_ns = run.scheduled_for_ns;
    let postponed = context.engine.with_schema(|schema| {
        let stored = schema.organization.tasks.get(&task.0)?;
        postponed_requests(&stored.finished, scheduled_for_ns)
    });

    if let Some(postponed) = postponed
        && let Some(report) = &mut run.report
    {
        let requests = report.requests.get_or_insert_default();
        let vanished = postponed.saturating_sub(requests.total());
        requests.not_sent += vanished;
    }
}

/// The most requests that an attempt at a scheduled run has left to its retry; `None` unless a sender was retried.
fn postponed_requests(finished: &[FinishedRun], scheduled_for_ns: i64) -> Option<u64> {
    finished
        .iter()
        .filter(|run| run.scheduled_for_ns == scheduled_for_ns)
        .filter_map(|run| run.report.as_ref())
        .filter(|report| report.is_retried)
        .filter_map(|report| report.requests)
        .map(|requests| requests.not_sent)
        .max()
}

fn log(task: ResourceId, run: &FinishedRun, context: &JobContext) {
    let statistics = &context.statistics.tasks;
    statistics.runs.add(1);
    if let Some(error) = &run.error {
        statistics.failed.add(1);
        tracing::warn!(%task, error, "task failed");
    }
    if run.skipped > 0 {
        statistics.skipped.add(run.skipped);
        tracing::warn!(%task, runs = run.skipped, "task skipped runs that are too old");
    }

    let requests = run.report.as_ref().and_then(|report| report.requests);
    if let Some(requests) = requests.filter(|_| run.lost_requests() > 0) {
        let cause = run
            .stale_requests
            .map(|_| "later than notifications.max_delay");
        tracing::warn!(%task, %requests, cause, "task has not delivered all its notifications");
    }
}
