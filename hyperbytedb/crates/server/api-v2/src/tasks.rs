//! `/api/v2/tasks`: Flux tasks, their runs and their logs.
//!
//! These handlers only translate between JSON and [`TaskService`], which checks scripts and the rights on their
//! buckets. Logs are not stored: they are derived from the runs that a task's record keeps.

mod json;

use api_types::{Links, LogList, OriginList, RunBody, RunList, TaskBody, TaskList};
use scheduler::{TaskError, TaskPatch, TaskService};
use serde::Deserialize;
use services::statements::FluxError;
use storage::{Action, ResourceId, ResourceType, Task};
use task_script::OptionPatch;

use self::json::{RunView, owner_id, runs, task_json};
use crate::request::check_length;
use crate::{ApiError, ApiRequest, ApiResponse, ErrorCode, Page};

type Result<T> = std::result::Result<T, ApiError>;

/// Matches only `{}`, with which a client takes a task over. A body whose members are merely unknown or empty must not
/// do that.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyBody {}

/// A task as the sender of a request may see it. Every response with finished runs must begin with this, or with
/// [`TaskService::visible_to`].
fn visible_task(service: &TaskService, request: &ApiRequest, id: ResourceId) -> Result<Task> {
    Ok(service.visible_to(&request.identity, service.get(id.0)?))
}

pub(crate) fn get(
    service: &TaskService,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let task = visible_task(service, request, id)?;
    Ok(ApiResponse::ok(task_json(&service.engine, &task)))
}

pub(crate) fn update(
    service: &TaskService,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let task = service.get(id.0)?;
    let patch = TaskPatch {
        takes_over: request.json::<EmptyBody>().is_ok(),
        ..parse_patch(request)?
    };
    let task = service.update(&request.actor(), task, patch)?;
    let task = service.visible_to(&request.identity, task);
    Ok(ApiResponse::ok(task_json(&service.engine, &task)))
}

pub(crate) fn delete(
    service: &TaskService,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    service.delete(&request.actor(), service.get(id.0)?.id)?;
    Ok(ApiResponse::no_content())
}

/// The events of one run, or of all runs that the task keeps, oldest first.
pub(crate) fn logs(
    service: &TaskService,
    request: &ApiRequest,
    id: ResourceId,
    run: Option<ResourceId>,
) -> Result<ApiResponse> {
    let task = visible_task(service, request, id)?;
    let events = match run {
        Some(run) => find_run(&task, run)?.log(),
        None => runs(&task).iter().rev().flat_map(RunView::log).collect(),
    };
    Ok(ApiResponse::ok(LogList { events }))
}

pub(crate) fn get_run(
    service: &TaskService,
    request: &ApiRequest,
    task_id: ResourceId,
    run_id: ResourceId,
) -> Result<ApiResponse> {
    let task = visible_task(service, request, task_id)?;
    Ok(ApiResponse::ok(find_run(&task, run_id)?.to_json()))
}

/// Requests a new run for the same scheduled time.
pub(crate) fn retry_run(
    service: &TaskService,
    request: &ApiRequest,
    task_id: ResourceId,
    run_id: ResourceId,
) -> Result<ApiResponse> {
    let task = service.get(task_id.0)?;
    let time_ns = find_run(&task, run_id)?.scheduled_for_ns;
    let run = service.request_run(&request.actor(), &task, Some(time_ns))?;
    Ok(ApiResponse::ok(RunView::requested(&task, &run).to_json()))
}

/// Only a requested run that has not ended can be canceled.
pub(crate) fn cancel_run(
    service: &TaskService,
    request: &ApiRequest,
    task_id: ResourceId,
    run_id: ResourceId,
) -> Result<ApiResponse> {
    let task = service.get(task_id.0)?;
    find_run(&task, run_id)?;
    let run = task.requested.iter().find(|run| run.id == run_id.0);
    let run = run.ok_or_else(|| ApiError::new(ErrorCode::Conflict, "the run has already ended"))?;
    service.cancel_run(&request.actor(), task.id, run)?;
    get_run(service, request, task_id, run_id)
}

pub(crate) fn create(service: &TaskService, request: &ApiRequest) -> Result<ApiResponse> {
    let patch = TaskPatch {
        // Some clients repeat the option's values beside the script, and InfluxDB ignores them.
        option: OptionPatch::default(),
        ..parse_patch(request)?
    };
    let task = service.create(&request.actor(), patch)?;
    Ok(ApiResponse::created(task_json(&service.engine, &task)))
}

pub(crate) fn list(service: &TaskService, request: &ApiRequest) -> Result<ApiResponse> {
    let name = request.parameter("name");
    let is_active = request.parameter("status").map(parse_status).transpose()?;
    let user = request.id_parameter("user")?;
    let is_selected = |task: &&Task| {
        let id = Some(ResourceId(task.id));
        request
            .identity
            .can_manage(Action::Read, ResourceType::Tasks, id)
            && name.is_none_or(|name| name == task.definition.name)
            && is_active.is_none_or(|is_active| is_active == task.definition.is_active)
    };
    let page = Page::parse(request)?;
    let (tasks, links) = service.engine.with_schema(|schema| {
        let selected = schema.organization.tasks.values().filter(is_selected);
        let selected = selected
            .filter(|task| user.is_none() || user == owner_id(&task.definition.owner, schema));
        let (tasks, links) = page.select(selected, |task| ResourceId(task.id));
        (tasks.into_iter().cloned().collect::<Vec<Task>>(), links)
    });
    let is_basic = request.parameter("type") == Some("basic");
    let tasks = tasks.into_iter().map(|task| {
        let mut task = service.visible_to(&request.identity, task);
        if is_basic {
            task.definition.flux.clear();
        }
        task_json(&service.engine, &task)
    });
    Ok(ApiResponse::ok(TaskList {
        links,
        tasks: tasks.collect(),
    }))
}

/// The name of a host can be a key, so only those who could send to the origins may see them.
pub(crate) fn list_origins(service: &TaskService, request: &ApiRequest) -> Result<ApiResponse> {
    request.require(Action::Write, ResourceType::Tasks, None)?;
    let origins = service.notifications.allowed_origins.iter();
    Ok(ApiResponse::ok(OriginList {
        origins: origins.map(|origin| origin.ascii_serialization()).collect(),
    }))
}

pub(crate) fn request_run(
    service: &TaskService,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let task = &service.get(id.0)?;
    let body: RunBody = if request.body.is_empty() {
        RunBody::default()
    } else {
        request.json()?
    };
    let time_ns = parse_time("scheduledFor", body.scheduled_for.as_deref())?;
    let run = service.request_run(&request.actor(), task, time_ns)?;
    Ok(ApiResponse::created(
        RunView::requested(task, &run).to_json(),
    ))
}

/// Lists the runs newest first, so `after` selects those that follow a run in that order.
pub(crate) fn list_runs(
    service: &TaskService,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let task = &visible_task(service, request, id)?;
    let time = |name| parse_time(name, request.parameter(name));
    let after_ns = time("afterTime")?;
    let before_ns = time("beforeTime")?;
    let mut runs = runs(task);
    if let Some(after) = request.id_parameter("after")? {
        let index = runs.iter().position(|run| run.id == after);
        runs.drain(..index.map_or(runs.len(), |index| index + 1));
    }
    runs.retain(|run| {
        after_ns.is_none_or(|ns| ns < run.scheduled_for_ns)
            && before_ns.is_none_or(|ns| run.scheduled_for_ns < ns)
    });
    if let Some(limit) = request.parameter("limit") {
        runs.truncate(
            limit
                .parse()
                .map_err(|_| ApiError::invalid("limit must be a whole number"))?,
        );
    }
    let path = json::task_path(task.id);
    let runs = runs.iter().map(RunView::to_json).collect();
    let links = Links {
        own: format!("{path}/runs"),
        task: Some(path),
        ..Links::default()
    };
    Ok(ApiResponse::ok(RunList { links, runs }))
}

fn find_run(task: &Task, id: ResourceId) -> Result<RunView<'_>> {
    let run = runs(task).into_iter().find(|run| run.id == id);
    run.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "run not found"))
}

/// Clients send empty texts for what they leave as it is.
fn parse_patch(request: &ApiRequest) -> Result<TaskPatch> {
    let body: TaskBody = request.json()?;
    check_length("description", body.description.as_ref())?;
    let non_empty = |text: Option<String>| text.filter(|text| !text.is_empty());
    Ok(TaskPatch {
        flux: non_empty(body.flux),
        option: OptionPatch {
            name: non_empty(body.name),
            every: non_empty(body.every),
            cron: non_empty(body.cron),
            offset: non_empty(body.offset),
        },
        description: body.description,
        is_active: non_empty(body.status)
            .as_deref()
            .map(parse_status)
            .transpose()?,
        takes_over: false,
    })
}

fn parse_status(text: &str) -> Result<bool> {
    match text {
        "active" => Ok(true),
        "inactive" => Ok(false),
        _ => Err(ApiError::invalid(format!(
            "status must be active or inactive, not {text:?}"
        ))),
    }
}

fn parse_time(name: &str, text: Option<&str>) -> Result<Option<i64>> {
    let invalid = || {
        ApiError::invalid(format!(
            "{name} must be a time such as 2026-01-31T12:00:00Z"
        ))
    };
    let time = text
        .filter(|text| !text.is_empty())
        .map(flux_syntax::parse_time);
    time.map(|time| time.ok_or_else(invalid)).transpose()
}

impl From<TaskError> for ApiError {
    fn from(error: TaskError) -> Self {
        let code = match error {
            TaskError::Change(error) => return error.into(),
            TaskError::NotFound | TaskError::Bucket(FluxError::BucketNotFound(_)) => {
                ErrorCode::NotFound
            }
            TaskError::Bucket(_) | TaskError::UnknownBuckets | TaskError::OnlyOwner => {
                ErrorCode::Forbidden
            }
            TaskError::NoOwner => ErrorCode::Unauthorized,
            TaskError::Disabled => ErrorCode::NotImplemented,
            TaskError::Script(_)
            | TaskError::Inactive
            | TaskError::LatestRunExpired(_)
            | TaskError::NoOrigins => ErrorCode::Invalid,
        };
        Self::new(code, error.to_string())
    }
}
