//! Tasks and runs as InfluxDB's JSON.

use serde_json::{Value, json};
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

pub fn task_json(engine: &Engine, task: &Task) -> Value {
    let (definition, path) = (&task.definition, task_path(task.id));
    let (organization_id, organization, owner) = engine.with_schema(|schema| {
        let organization = &schema.organization;
        let owner = owner_id(&definition.owner, schema);
        (organization.id(), organization.name().to_string(), owner)
    });
    let (every, cron) = match &definition.schedule {
        TaskSchedule::Every(text) => (Some(text), None),
        TaskSchedule::Cron(text) => (None, Some(text)),
    };
    let (error, last_run) = (last_error(task), task.finished.last());
    let has_status = error.is_some() || last_run.is_some();
    let next_run_ns = next_run_ns(task).map(|ns| ns.saturating_add(definition.offset_ns));
    without_nulls(json!({
        "links": {"self": path, "runs": format!("{path}/runs"), "logs": format!("{path}/logs")},
        "labels": [],
        "id": ResourceId(task.id),
        "orgID": organization_id,
        "org": organization,
        "ownerID": owner,
        "name": definition.name,
        "description": Some(&definition.description).filter(|text| !text.is_empty()),
        "status": if definition.is_active { "active" } else { "inactive" },
        "flux": definition.flux,
        "every": every,
        "cron": cron,
        "offset": (definition.offset_ns != 0).then(|| format_offset(definition.offset_ns)),
        "latestCompleted": format_time(task.latest_completed_ns),
        "lastRunStatus": has_status.then(|| run_status(error.as_deref())),
        "lastRunError": error,
        "lastRunAt": last_run.map(|run| format_time(run.finished_ns)),
        "nextRunAt": next_run_ns.map(format_time),
        "createdAt": format_time(task.created_ns),
        "updatedAt": task.updated_ns.map(format_time),
    }))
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

    pub fn to_json(&self) -> Value {
        let task = task_path(self.task_id);
        let path = format!("{task}/runs/{}", self.id);
        without_nulls(json!({
            "links": {"self": path, "task": task, "logs": format!("{path}/logs")},
            "id": self.id,
            "taskID": ResourceId(self.task_id),
            "status": self.finished.map_or("scheduled", |run| run_status(run.error.as_deref())),
            "scheduledFor": format_time(self.scheduled_for_ns),
            "requestedAt": self.requested_ns.map(format_time),
            "startedAt": self.finished.map(|run| format_time(run.started_ns)),
            "finishedAt": self.finished.map(|run| format_time(run.finished_ns)),
            "log": self.log(),
        }))
    }

    /// The events of the run, oldest first. A run has none until it has ended.
    pub fn log(&self) -> Vec<Value> {
        let Some(run) = self.finished else {
            return Vec::new();
        };
        let skipped = format!(
            "Skipped {} earlier runs that were older than continuous_queries.catch_up_max",
            run.skipped
        );
        let events = [
            (run.started_ns, (run.skipped > 0).then_some(skipped)),
            (run.started_ns, Some("Started task".to_string())),
            (run.finished_ns, run.error.clone()),
            (
                run.finished_ns,
                Some(format!("Completed({})", run_status(run.error.as_deref()))),
            ),
        ];
        let event = |(time_ns, message): (i64, Option<String>)| {
            let message = message?;
            Some(json!({"runID": self.id, "time": format_time(time_ns), "message": message}))
        };
        events.into_iter().filter_map(event).collect()
    }
}

/// InfluxDB's status for a run that has ended.
fn run_status(error: Option<&str>) -> &'static str {
    match error {
        None => "success",
        Some(scheduler::CANCELED) => "canceled",
        Some(_) => "failed",
    }
}

fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}
