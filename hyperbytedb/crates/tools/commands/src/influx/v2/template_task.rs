//! Converts between a template's task and a node's. A template has the name and the schedule beside the query, whereas a node takes them from
//! `option task`.

use std::ops::Range;

use api_types::{Task, TaskBody};
use dashboards::Resource;
use flux_syntax::{ExprKind, Script, Statement};
use serde_json::{Value, json};
use task_script::{OptionError, OptionPatch, TaskOption};

/// The members of `option task` that a template has beside the query.
const TEMPLATE_OPTIONS: [&str; 4] = ["name", "every", "cron", "offset"];

/// The query with its `option task`, which follows the imports.
pub(super) fn script(task: &Resource) -> Result<String, OptionError> {
    let mut script = member(task, "query").unwrap_or_default();
    let parsed = flux_syntax::parse(&script)?;
    if parsed.option("task").is_none() {
        match parsed.imports.last() {
            Some(import) => script.insert_str(import.span.range().end, "\n\noption task = {}\n"),
            None => script.insert_str(0, "option task = {}\n\n"),
        }
    }

    let patch = OptionPatch {
        name: Some(task.name().to_string()),
        every: member(task, "every"),
        cron: member(task, "cron"),
        offset: member(task, "offset"),
    };
    patch.apply(&script)
}

pub(super) fn body(task: &Resource, script: String) -> TaskBody {
    TaskBody {
        flux: Some(script),
        description: member(task, "description"),
        status: member(task, "status").map(|status| status.to_lowercase()),
        ..TaskBody::default()
    }
}

/// A member as a text, unless it is missing or empty. Whoever reads it refuses a value of another type.
fn member(task: &Resource, name: &str) -> Option<String> {
    let value = task.spec.get(name).filter(|value| !value.is_null())?;
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), |text| text.trim().to_string());
    (!text.is_empty()).then_some(text)
}

/// Returns true if two scripts differ at most in their layout. A migrated task that InfluxDB has made of the same template
/// must not be created a second time.
pub(super) fn are_equal(first: &str, second: &str) -> bool {
    essence(first).is_some_and(|first| Some(first) == essence(second))
}

/// The option of a script, and the words around its statement, which a template does not keep in its place.
fn essence(script: &str) -> Option<(TaskOption, Vec<&str>)> {
    let statement = option_place(&flux_syntax::parse(script).ok()?)?;
    let words = script[..statement.start]
        .split_whitespace()
        .chain(script[statement.end..].split_whitespace());
    Some((TaskOption::parse(script).ok()?, words.collect()))
}

fn option_place(script: &Script) -> Option<Range<usize>> {
    script
        .statements
        .iter()
        .rev()
        .find_map(|statement| match statement {
            Statement::Option {
                span,
                package: None,
                name,
                value,
            } if &*name.text == "task" => Some(span.range().start..value.span.range().end),
            _ => None,
        })
}

/// The `spec` of a task in a template.
pub(super) fn to_spec(task: &Task) -> Value {
    let query = without_option(&task.flux).unwrap_or_else(|| task.flux.clone());
    let mut spec = json!({"name": task.name, "status": task.status, "query": query});

    let members = [
        ("description", &task.description),
        ("every", &task.every),
        ("cron", &task.cron),
        ("offset", &task.offset),
    ];
    for (member, value) in members {
        if let Some(value) = value {
            spec[member] = json!(value);
        }
    }
    spec
}

/// What to say if the task's query in a template keeps its option, since InfluxDB refuses a script with two.
pub(super) fn export_warning(task: &Task) -> Option<String> {
    without_option(&task.flux).is_none().then(|| {
        format!(
            "InfluxDB refuses this template until you remove `option task` from the query of the task {:?}; it was kept \
             because a template has no other place for options such as concurrency and retry",
            task.name
        )
    })
}

/// InfluxDB adds an option of its own to the query. Returns `None` if the script's option has members that would be lost.
fn without_option(script: &str) -> Option<String> {
    let parsed = flux_syntax::parse(script).ok()?;
    let ExprKind::Record { properties, .. } = &parsed.option("task")?.kind else {
        return None;
    };
    if !properties
        .iter()
        .all(|member| TEMPLATE_OPTIONS.contains(&&*member.name.text))
    {
        return None;
    }

    let statement = option_place(&parsed)?;
    let before = script[..statement.start].trim_end();
    let after = &script[statement.end..];
    let after = after.strip_prefix("\n\n").unwrap_or(after);
    Some(format!("{before}\n{after}").trim().to_string())
}
