//! `apply`: installs the dashboards, buckets and tasks of templates. It only ever adds, and changes none of those that exist.

mod files;
mod plan;
mod remote;

use std::io::{self, IsTerminal};

use api_types::{Bucket, BucketList, Task, TaskList};
use client::connection::ConnectionError;
use client::output::{CommandError, escape_line, format_count, print, print_json, warn};
use dashboards::{Dashboard, Export, ImportOutcome, Resource, to_template};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::plan::{Plan, PlannedBucket};
use super::Result;
use super::buckets::BUCKETS;
use super::call::{Call, with_query};
use super::command::{Command, Flag, Word};
use super::dashboards::DASHBOARDS;
use super::tasks::TASKS;
use super::template_task as task;

pub(super) const APPLY_WORD: Word = &["apply"];

const NO_EFFECT: &str = "has no effect";

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[Command {
    words: &[APPLY_WORD],
    help: "Install the dashboards, buckets and tasks of templates",
    operands: None,
    flags: &[
        Flag::value("file", "PATH", "a template, its URL, or a directory of templates; may be repeated (default: standard input)").or(&["f"]),
        Flag::value("template-url", "URL", "the URL of a template; may be repeated").or(&["u"]),
        Flag::switch("recurse", "also read the directories within a directory").or(&["R"]),
        Flag::value("force", "yes", "do not ask for confirmation"),
        Flag::value("filter", "kind=KIND|resource=KIND:NAME", "leave out these resources; may be repeated"),
        Flag::value("env-ref", "KEY=VALUE", "the value of an envRef in the templates; may be repeated"),
        Flag::switch("quiet", "print only errors and what is left out").or(&["q"]),
        Flag::value("encoding", "FORMAT", "has no effect; YAML and JSON are recognized by their content").or(&["e"]),
        Flag::switch("disable-color", NO_EFFECT),
        Flag::switch("disable-table-borders", NO_EFFECT),
        Flag::refused("stack-id", "the node has no stacks; applying a template again adds only what is missing"),
        Flag::refused("secret", "store secrets with `hyperbytedb influx secret update`"),
    ],
    run: apply,
}];

/// What has happened to a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Outcome {
    Created,
    Unchanged,
    Beside,
    Replaced,
    LeftOut,
    Failed,
}

/// A line of the report.
#[derive(Serialize)]
struct Applied {
    kind: String,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    outcome: Outcome,
    /// Continues a sentence that begins with the kind and the name.
    message: String,
}

impl Applied {
    fn new(kind: &str, name: &str, outcome: Outcome, message: impl Into<String>) -> Self {
        Self {
            kind: kind.to_string(),
            name: name.to_string(),
            id: None,
            outcome,
            message: message.into(),
        }
    }

    fn failed(kind: &str, name: &str, cause: &dyn std::fmt::Display) -> Self {
        let message = format!("was not created: {}", cause.to_string().trim_end());
        Self::new(kind, name, Outcome::Failed, message)
    }

    fn with_id(self, id: &str) -> Self {
        Self {
            id: Some(id.to_string()),
            ..self
        }
    }

    fn print(&self, call: &Call<'_>) {
        let id = self.id.as_ref().map(|id| format!(" ({id})"));
        let line = format!(
            "{} {:?}{} {}",
            self.kind,
            self.name,
            id.unwrap_or_default(),
            self.message
        );
        if matches!(self.outcome, Outcome::Failed | Outcome::LeftOut) {
            warn(&line);
        } else if !call.is_on("quiet") && !call.is_on("json") {
            print(&format!("{}\n", escape_line(&line)));
        }
    }
}

fn apply(call: &Call<'_>) -> Result {
    let plan = Plan::new(call, files::read_templates(call)?)?;
    plan.notes
        .iter()
        .for_each(|note| warn(&format!("note: {note}")));
    confirm(call, &plan)?;

    let mut report = Vec::new();
    let mut record = |applied: Applied| {
        applied.print(call);
        report.push(applied);
    };
    // These come first, so that a token without the right to store them changes nothing.
    for dashboard in &plan.dashboards {
        record(apply_dashboard(call, dashboard)?);
    }
    for variable in &plan.variables {
        let applied = apply_variable(call, variable);
        record(applied.unwrap_or_else(|error| report_unstored(&plan, variable, &error)));
    }
    for bucket in &plan.buckets {
        let applied = apply_bucket(call, bucket);
        record(applied.unwrap_or_else(|error| Applied::failed("Bucket", &bucket.name, &error)));
    }
    for task in &plan.tasks {
        let applied = apply_task(call, task);
        record(applied.unwrap_or_else(|error| Applied::failed("Task", task.name(), &error)));
    }
    for (resource, reason) in &plan.left_out {
        let message = format!("is left out, because {reason}");
        record(Applied::new(
            &resource.kind_name,
            resource.name(),
            Outcome::LeftOut,
            message,
        ));
    }

    if call.is_on("json") {
        print_json(&json!({"resources": report}));
    }
    match report.iter().filter(|applied| applied.outcome == Outcome::Failed).count() {
        0 => Ok(()),
        count => Err(format!(
            "{} could not be created, and the rest was applied. Correct the file and apply it again, which adds only what is missing",
            format_count(count as u64, "resource")
        )
        .into()),
    }
}

/// Asks at a terminal, as InfluxData's program does. A task runs with the rights of whoever applies it.
fn confirm(call: &Call<'_>, plan: &Plan) -> Result {
    let is_forced = call
        .flags
        .get("force")
        .is_some_and(|value| !["false", "no"].contains(&value));
    if is_forced || !io::stdin().is_terminal() {
        return Ok(());
    }

    let dashboards = plan
        .dashboards
        .iter()
        .map(|it| ("Dashboard", it.name.as_str()));
    let variables = plan
        .variables
        .iter()
        .map(|it| ("Variable", variable_name(it)));
    let buckets = plan.buckets.iter().map(|it| ("Bucket", it.name.as_str()));
    let tasks = plan.tasks.iter().map(|it| ("Task", it.name()));
    for (kind, name) in dashboards.chain(variables).chain(buckets).chain(tasks) {
        warn(&format!("{kind} {name:?}"));
    }
    warn("Create those of these that are missing? (y/n)");

    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    if ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        return Ok(());
    }
    Err("nothing was applied".into())
}

/// What the node has done with a dashboard or a variable.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Imported {
    #[serde(default)]
    id: String,
    outcome: ImportOutcome,
    #[serde(default)]
    undefined_variables: Vec<String>,
}

impl Imported {
    fn report(&self, kind: &str, name: &str) -> Applied {
        let (outcome, message) = match self.outcome {
            ImportOutcome::Created => (Outcome::Created, "was created"),
            ImportOutcome::Unchanged => (Outcome::Unchanged, "exists already"),
            ImportOutcome::Beside => (
                Outcome::Beside,
                "was created beside a different dashboard of that name",
            ),
            ImportOutcome::Replaced => (
                Outcome::Replaced,
                "has replaced the stored variable of that name; existing dashboards keep their own",
            ),
        };
        Applied::new(kind, name, outcome, message)
    }
}

fn import<T: DeserializeOwned>(call: &Call<'_>, resources: &[Value]) -> Result<T> {
    let path = with_query(
        &format!("{DASHBOARDS}/import"),
        &[("org", call.organization()?.as_deref())],
    );
    call.post(&path, &resources)
}

fn apply_dashboard(call: &Call<'_>, dashboard: &Dashboard) -> Result<Applied> {
    #[derive(Deserialize)]
    struct Response {
        dashboards: [Imported; 1],
    }

    let name = &dashboard.name;
    let Response {
        dashboards: [imported],
    } = import(call, &to_template(dashboard))
        .map_err(|error| format!("cannot store the dashboard {name:?}: {error}"))?;

    for variable in &imported.undefined_variables {
        warn(&format!(
            "warning: the dashboard {name:?} uses the variable {variable:?}, which is not defined. Apply the template that defines it, \
             then apply this one again, and delete the older dashboard in the console"
        ));
    }
    Ok(imported.report("Dashboard", name).with_id(&imported.id))
}

fn variable_name(variable: &Value) -> &str {
    variable["name"].as_str().unwrap_or_default()
}

fn apply_variable(call: &Call<'_>, variable: &Value) -> Result<Applied> {
    #[derive(Deserialize)]
    struct Response {
        variables: [Imported; 1],
    }

    let mut template = Export::default();
    template.add("Variable", variable);
    let Response {
        variables: [imported],
    } = import(call, &template.resources)?;

    Ok(imported.report("Variable", variable_name(variable)))
}

/// An unused variable that the node rejects does not fail a command whose purpose is something else, since a token for buckets
/// may store none.
fn report_unstored(plan: &Plan, variable: &Value, error: &CommandError) -> Applied {
    let name = variable_name(variable);
    let cause = error.to_string();

    let has_only_variables =
        plan.dashboards.is_empty() && plan.buckets.is_empty() && plan.tasks.is_empty();
    if has_only_variables || !matches!(error.downcast_ref(), Some(ConnectionError::Rejected(_))) {
        return Applied::failed("Variable", name, &cause);
    }

    let message = format!(
        "is left out, because no dashboard of this command uses it, and it cannot be stored: {}",
        cause.trim_end()
    );
    Applied::new("Variable", name, Outcome::LeftOut, message)
}

fn apply_bucket(call: &Call<'_>, bucket: &PlannedBucket) -> Result<Applied> {
    let name = &bucket.name;
    // The name of a database stands for its default policy, which is listed as `database/policy`.
    let is_same =
        |other: &Bucket| other.name == *name || other.name.split('/').next() == Some(name);
    let path = with_query(BUCKETS, &[("org", call.organization()?.as_deref())]);
    if call.list::<BucketList>(&path)?.iter().any(is_same) {
        let message = "exists already, and keeps its retention";
        return Ok(Applied::new("Bucket", name, Outcome::Unchanged, message));
    }

    let created: Bucket = call.post(BUCKETS, &bucket.body())?;
    let message = match bucket.retention_seconds {
        0 => "was created, and keeps its points forever".to_string(),
        seconds => format!(
            "was created, and keeps its points for {}",
            format_retention(seconds)
        ),
    };
    Ok(Applied::new("Bucket", name, Outcome::Created, message).with_id(&created.id))
}

/// In the largest unit that is exact.
fn format_retention(seconds: u64) -> String {
    let (length, unit) = [(86_400, "day"), (3600, "hour")]
        .into_iter()
        .find(|(length, _)| seconds.is_multiple_of(*length))
        .unwrap_or((1, "second"));
    format_count(seconds / length, unit)
}

fn apply_task(call: &Call<'_>, resource: &Resource) -> Result<Applied> {
    let name = resource.name();
    let script = task::script(resource)?;
    let namesakes = call.list::<TaskList>(&with_query(TASKS, &[("name", Some(name))]))?;
    if let Some(equal) = namesakes
        .iter()
        .find(|other| task::are_equal(&other.flux, &script))
    {
        return Ok(
            Applied::new("Task", name, Outcome::Unchanged, "exists already").with_id(&equal.id),
        );
    }

    let created: Task = call.post(TASKS, &task::body(resource, script))?;
    let applied = match namesakes.first() {
        None => Applied::new("Task", name, Outcome::Created, "was created"),
        Some(other) => {
            let message = format!(
                "was created beside a different task of that name; if that one is outdated, run `hyperbytedb influx task delete --id {}`",
                other.id
            );
            Applied::new("Task", name, Outcome::Beside, message)
        }
    };
    Ok(applied.with_id(&created.id))
}
