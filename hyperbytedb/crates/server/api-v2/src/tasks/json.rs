//! Tasks and runs as InfluxDB's JSON.

use api_types::{Links, LogEvent, Run, Status};
use storage::{
    Engine, FinishedRun, RequestedRun, ResourceId, Schema, Task, TaskOwner, TaskSchedule,
};
use task_script::{format_offset, last_error, next_run_ns};

use crate::format_time;

/// A finished or a requested run, in the one form that the API has for both. A run of the schedule appears only when it
/// has ended.
pub struct RunView<'a> {
    task_id: u64,
    pub id: ResourceId,
    pub scheduled_for_ns: i64,
    requested_ns: Option<i64>,
    finished: Option<&'a FinishedRun>,
}

pub fn task_path(id: u64) -> String {
    format!("/api/v2/tasks/{}", ResourceId(id))
}

pub fn task_json(engine: &Engine, task: &Task) -> api_types::Task {
    let definition = &task.definition;
    let path = task_path(task.id);
    let (organization_id, organization, owner) = engine.with_schema(|schema| {
        let organization = &schema.organization;
        let owner = owner_id(&definition.owner, schema);
        (organization.id(), organization.name().to_string(), owner)
    });

    let (every, cron) = match &definition.schedule {
        TaskSchedule::Every(text) => (Some(text.clone()), None),
        TaskSchedule::Cron(text) => (None, Some(text.clone())),
    };

    let error = last_error(task);
    let last_run = task.finished.last();
    let last_loss = task.last_run_with_lost_requests();
    let has_status = error.is_some() || last_run.is_some();
    let next_run_ns = next_run_ns(task).map(|ns| ns.saturating_add(definition.offset_ns));

    api_types::Task {
        links: Links {
            runs: Some(format!("{path}/runs")),
            logs: Some(format!("{path}/logs")),
            ..Links::new(path)
        },
        labels: Vec::new(),
        id: ResourceId(task.id).to_string(),
        org_id: organization_id.to_string(),
        org: organization,
        owner_id: owner.map(|id| id.to_string()),
        name: definition.name.clone(),
        description: Some(definition.description.clone()).filter(|text| !text.is_empty()),
        status: Status::new(definition.is_active),
        flux: definition.flux.clone(),
        every,
        cron,
        offset: (definition.offset_ns != 0).then(|| format_offset(definition.offset_ns)),
        latest_completed: format_time(task.latest_completed_ns),
        last_run_status: has_status.then(|| run_status(error.as_deref()).to_string()),
        last_run_error: error,
        last_run_at: last_run.map(|run| format_time(run.finished_ns)),
        next_run_at: next_run_ns.map(format_time),
        last_run_warning: last_run.and_then(|run| run.report.as_ref()?.warning.clone()),
        undelivered_requests: task.lost_requests,
        last_undelivered_at: last_loss.map(|run| format_time(run.finished_ns)),
        last_undelivered_error: last_loss.map(|run| {
            let messages = request_messages(run).chain(run.error.clone());
            messages.collect::<Vec<_>>().join(". ")
        }),
        outdated_runs: scheduler::outdated_runs(task, engine),
        created_at: format_time(task.created_ns),
        updated_at: task.updated_ns.map(format_time),
    }
}

/// The user whose rights a task has, or to whom its token belongs.
pub fn owner_id(owner: &TaskOwner, schema: &Schema) -> Option<ResourceId> {
    let user = match owner {
        TaskOwner::Server => None,
        TaskOwner::User { name, created } => schema
            .user(name)
            .ok()
            .filter(|user| user.created == *created),
        TaskOwner::Token(id) => schema
            .user(&schema.organization.token(ResourceId(*id))?.user)
            .ok(),
    };
    Some(user?.id())
}

/// The runs of a task, newest first.
pub fn runs(task: &Task) -> Vec<RunView<'_>> {
    let finished = task.finished.iter().map(|run| RunView {
        task_id: task.id,
        id: ResourceId(run.id),
        scheduled_for_ns: run.scheduled_for_ns,
        requested_ns: run.requested_ns,
        finished: Some(run),
    });
    let requested = task
        .requested
        .iter()
        .map(|run| RunView::requested(task, run));
    finished.chain(requested).rev().collect()
}

impl RunView<'_> {
    pub fn requested(task: &Task, run: &RequestedRun) -> Self {
        Self {
            task_id: task.id,
            id: ResourceId(run.id),
            scheduled_for_ns: run.scheduled_for_ns,
            requested_ns: Some(run.requested_ns),
            finished: None,
        }
    }

    pub fn to_json(&self) -> Run {
        let task = task_path(self.task_id);
        let path = format!("{task}/runs/{}", self.id);
        let status = self
            .finished
            .map_or("scheduled", |run| run_status(run.error.as_deref()));
        Run {
            links: Links {
                task: Some(task),
                logs: Some(format!("{path}/logs")),
                retry: Some(format!("{path}/retry")),
                ..Links::new(path)
            },
            id: self.id.to_string(),
            task_id: ResourceId(self.task_id).to_string(),
            status: status.to_string(),
            scheduled_for: format_time(self.scheduled_for_ns),
            requested_at: self.requested_ns.map(format_time),
            started_at: self.finished.map(|run| format_time(run.started_ns)),
            finished_at: self.finished.map(|run| format_time(run.finished_ns)),
            log: self.log(),
            undelivered_requests: self
                .finished
                .map(FinishedRun::lost_requests)
                .filter(|count| *count > 0),
        }
    }

    /// The events of the run, oldest first. A run has none until it has ended.
    pub fn log(&self) -> Vec<LogEvent> {
        let Some(run) = self.finished else {
            return Vec::new();
        };
        let mut opening = Vec::new();
        if run.skipped > 0 {
            let is_alert = run
                .report
                .as_ref()
                .is_some_and(|report| report.alert.is_some());
            let limit = if is_alert {
                "notifications.max_delay or continuous_queries.catch_up_max"
            } else {
                "continuous_queries.catch_up_max"
            };
            opening.push(format!(
                "Skipped {} earlier runs that were older than {limit}",
                run.skipped
            ));
        }
        opening.push("Started task".to_string());

        let mut closing: Vec<String> = request_messages(run).collect();
        if let Some(report) = &run.report {
            closing.push(format!("Points written: {}", report.points_written));
            closing.extend(
                report
                    .warning
                    .iter()
                    .map(|warning| format!("Warning: {warning}")),
            );
        }
        // Clients look for the error just before the last line.
        closing.extend(run.error.clone());
        closing.push(format!("Completed({})", run_status(run.error.as_deref())));

        let event = |time_ns, message| LogEvent {
            run_id: self.id.to_string(),
            time: format_time(time_ns),
            message,
        };
        let opening = opening
            .into_iter()
            .map(|message| event(run.started_ns, message));
        let closing = closing
            .into_iter()
            .map(|message| event(run.finished_ns, message));
        opening.chain(closing).collect()
    }
}

/// What the log of a run says about its requests.
fn request_messages(run: &FinishedRun) -> impl Iterator<Item = String> {
    let requests = run.report.as_ref().and_then(|report| report.requests);
    let counts = requests.map(|requests| format!("Requests: {requests}"));
    let stale = run.stale_requests.map(|count| {
        format!(
            "Did not send {count} requests, because the run was later than notifications.max_delay"
        )
    });
    counts.into_iter().chain(stale)
}

/// InfluxDB's status for a run that has ended.
fn run_status(error: Option<&str>) -> &'static str {
    match error {
        None => "success",
        Some(scheduler::CANCELED) => "canceled",
        Some(_) => "failed",
    }
}
