//! `/api/v2/tasks`: Flux tasks, their runs and their logs.

mod json;

use hyper::Method;
use scheduler::{TaskError, TaskPatch, TaskService};
use serde::Deserialize;
use serde_json::{Value, json};
use services::statements::FluxError;
use storage::{Action, ResourceId, ResourceType, Task};
use task_script::OptionPatch;

use self::json::{Run, owner_id, runs, task_json};
use crate::request::check_length;
use crate::{ApiError, ApiRequest, ApiResponse, ErrorCode, Page, parse_id};

type Result<T> = std::result::Result<T, ApiError>;

/// The body of a request that creates or changes a task. Clients send empty texts for what they leave as it is.
#[derive(Deserialize)]
struct TaskBody {
    flux: Option<String>,
    name: Option<String>,
    every: Option<String>,
    cron: Option<String>,
    offset: Option<String>,
    description: Option<String>,
    status: Option<String>,
}

/// `{}`. A body whose members are merely unknown or empty must not take a task over.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyBody {}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RunBody {
    scheduled_for: Option<String>,
}

/// Answers a request whose path has these segments after `tasks`.
pub(crate) fn handle(
    service: &TaskService,
    request: &ApiRequest,
    segments: &[&str],
) -> Result<ApiResponse> {
    let Some((id, rest)) = segments.split_first() else {
        return match request.method {
            Method::POST => create(service, request),
            _ => list(service, request),
        };
    };
    let id = parse_id(id)?;
    let action = if request.method == Method::GET {
        Action::Read
    } else {
        Action::Write
    };
    request.require(action, ResourceType::Tasks, Some(id))?;
    let task = service.get(id.0)?;
    let body = match (request.method.as_str(), rest) {
        ("GET", []) => task_json(&service.engine, &task),
        ("PATCH", []) => {
            let patch = TaskPatch {
                takes_over: request.json::<EmptyBody>().is_ok(),
                ..request.json::<TaskBody>()?.into_patch()?
            };
            task_json(
                &service.engine,
                &service.update(&request.identity, task, patch)?,
            )
        }
        ("DELETE", []) => {
            service.delete(task.id)?;
            return Ok(ApiResponse::no_content());
        }
        ("POST", ["runs"]) => return request_run(service, request, &task),
        ("GET", ["runs"]) => list_runs(request, &task)?,
        ("GET", ["runs", run]) => find_run(&task, run)?.to_json(),
        ("GET", ["runs", run, "logs"]) => json!({"events": find_run(&task, run)?.log()}),
        ("GET", ["logs"]) => {
            let events: Vec<Value> = runs(&task).iter().rev().flat_map(Run::log).collect();
            json!({"events": events})
        }
        (_, [] | ["runs" | "logs"] | ["runs", _] | ["runs", _, "logs"]) => {
            return Err(ApiError::new(
                ErrorCode::MethodNotAllowed,
                "method not allowed",
            ));
        }
        _ => return Err(ApiError::new(ErrorCode::NotFound, "path not found")),
    };
    Ok(ApiResponse::ok(body))
}

fn create(service: &TaskService, request: &ApiRequest) -> Result<ApiResponse> {
    request.require(Action::Write, ResourceType::Tasks, None)?;
    let patch = TaskPatch {
        // Some clients repeat the option's values beside the script, and InfluxDB ignores them.
        option: OptionPatch::default(),
        ..request.json::<TaskBody>()?.into_patch()?
    };
    let task = service.create(&request.identity, patch)?;
    Ok(ApiResponse::created(task_json(&service.engine, &task)))
}

fn list(service: &TaskService, request: &ApiRequest) -> Result<ApiResponse> {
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
    let tasks = tasks.into_iter().map(|mut task| {
        if is_basic {
            task.definition.flux.clear();
        }
        task_json(&service.engine, &task)
    });
    Ok(ApiResponse::ok(
        json!({"links": links, "tasks": tasks.collect::<Vec<_>>()}),
    ))
}

fn request_run(service: &TaskService, request: &ApiRequest, task: &Task) -> Result<ApiResponse> {
    let body: RunBody = if request.body.is_empty() {
        RunBody::default()
    } else {
        request.json()?
    };
    let time_ns = parse_time("scheduledFor", body.scheduled_for.as_deref())?;
    let run = service.request_run(&request.identity, task, time_ns)?;
    Ok(ApiResponse::created(Run::requested(task, &run).to_json()))
}

fn list_runs(request: &ApiRequest, task: &Task) -> Result<Value> {
    let time = |name| parse_time(name, request.parameter(name));
    let (after_ns, before_ns) = (time("afterTime")?, time("beforeTime")?);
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
    let runs: Vec<Value> = runs.iter().map(Run::to_json).collect();
    Ok(json!({"links": {"self": format!("{path}/runs"), "task": path}, "runs": runs}))
}

fn find_run<'a>(task: &'a Task, id: &str) -> Result<Run<'a>> {
    let id = parse_id(id)?;
    let run = runs(task).into_iter().find(|run| run.id == id);
    run.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "run not found"))
}

impl TaskBody {
    fn into_patch(self) -> Result<TaskPatch> {
        check_length("description", self.description.as_ref())?;
        let given = |text: Option<String>| text.filter(|text| !text.is_empty());
        Ok(TaskPatch {
            flux: given(self.flux),
            option: OptionPatch {
                name: given(self.name),
                every: given(self.every),
                cron: given(self.cron),
                offset: given(self.offset),
            },
            description: self.description,
            is_active: given(self.status)
                .as_deref()
                .map(parse_status)
                .transpose()?,
            takes_over: false,
        })
    }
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
    let refusal = || {
        ApiError::invalid(format!(
            "{name} must be a time such as 2026-01-31T12:00:00Z"
        ))
    };
    let time = text
        .filter(|text| !text.is_empty())
        .map(flux_syntax::parse_time);
    time.map(|time| time.ok_or_else(refusal)).transpose()
}

impl From<TaskError> for ApiError {
    fn from(error: TaskError) -> Self {
        let code = match error {
            TaskError::Change(error) => return error.into(),
            TaskError::NotFound | TaskError::Bucket(FluxError::BucketNotFound(_)) => {
                ErrorCode::NotFound
            }
            TaskError::Bucket(_) | TaskError::UnknownBuckets => ErrorCode::Forbidden,
            TaskError::NoOwner => ErrorCode::Unauthorized,
            TaskError::Disabled => ErrorCode::NotImplemented,
            TaskError::Script(_) | TaskError::Inactive => ErrorCode::Invalid,
        };
        Self::new(code, error.to_string())
    }
}
