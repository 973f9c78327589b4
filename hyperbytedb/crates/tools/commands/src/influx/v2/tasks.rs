//! `task`.

use serde_json::json;

use super::Result;
use super::call::{Call, with_query};
use super::output::{Layout, cells};

const TASKS: &str = "/api/v2/tasks";

const TASK: Layout = Layout {
    headers: &[
        "ID",
        "Name",
        "Organization ID",
        "Organization",
        "Status",
        "Every",
        "Cron",
        "ScriptID",
    ],
    cells: |item| {
        cells(
            item,
            &[
                "id", "name", "orgID", "org", "status", "every", "cron", "scriptID",
            ],
        )
    },
    sorts_keys: true,
};

pub(super) fn create(call: &Call<'_>) -> Result {
    TASK.print(call, call.post(TASKS, &json!({ "flux": call.script()? }))?)
}

pub(super) fn list(call: &Call<'_>) -> Result {
    let tasks = match call.flags.get("id") {
        Some(_) => vec![call.get(&call.item_path(TASKS)?)?],
        None => call.list(
            &with_query(TASKS, &[("user", call.flags.get("user-id"))]),
            "tasks",
        )?,
    };
    TASK.print_list(call, call.select(tasks)?)
}

pub(super) fn update(call: &Call<'_>) -> Result {
    let (path, status) = (call.item_path(TASKS)?, call.flags.get("status"));
    let has_script = status.is_none() || call.flags.is_set("file") || call.operand()?.is_some();
    let script = has_script.then(|| call.script()).transpose()?;
    // The route takes an empty script for none.
    if script
        .as_ref()
        .is_some_and(|script| script.trim().is_empty())
    {
        return Err("the script is empty".into());
    }
    TASK.print(
        call,
        call.patch(&path, &json!({ "flux": script, "status": status }))?,
    )
}

pub(super) fn delete(call: &Call<'_>) -> Result {
    let path = call.item_path(TASKS)?;
    let task = call.get(&path)?;
    call.delete(&path)?;
    TASK.print(call, task)
}
