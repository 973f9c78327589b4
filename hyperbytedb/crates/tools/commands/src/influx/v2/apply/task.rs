//! The script of a template's task. A template has the name and the schedule beside the query, whereas a node takes them from
//! `option task`.

use api_types::TaskBody;
use dashboards::Resource;
use task_script::{OptionError, OptionPatch, TaskOption};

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

/// The option of a script, and the words around its record.
fn essence(script: &str) -> Option<(TaskOption, Vec<&str>)> {
    let record = flux_syntax::parse(script)
        .ok()?
        .option("task")?
        .span
        .range();
    let words = script[..record.start]
        .split_whitespace()
        .chain(script[record.end..].split_whitespace());
    Some((TaskOption::parse(script).ok()?, words.collect()))
}
