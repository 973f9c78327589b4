//! `task`.

use api_types::{Task, TaskBody, TaskList, json_name};

use super::Result;
use super::call::{Call, with_query};
use super::command::{CREATE, Command, DELETE, Flag, LIST, UPDATE, Word};
use super::output::{Layout, optional_cell};

pub(super) const TASKS: &str = "/api/v2/tasks";
pub(super) const TASK_WORD: Word = &["task"];

const OPTION_ADVICE: &str = "set it in `option task` of the script";
const SCRIPT_ADVICE: &str = "the node stores no scripts besides tasks; pass the Flux itself";

const FILE_FLAG: Flag = Flag::value("file", "FILE", "read the script from this file").or(&["f"]);
const SCRIPT_ID_FLAG: Flag = Flag::refused("script-id", SCRIPT_ADVICE);
const SCRIPT_PARAMETERS_FLAG: Flag = Flag::refused("script-params", SCRIPT_ADVICE);

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[TASK_WORD, CREATE],
        help: "Create a task from a Flux script",
        operands: Some("[SCRIPT | @FILE | -]"),
        flags: &[
            FILE_FLAG,
            Flag::refused("name", OPTION_ADVICE).or(&["n"]),
            Flag::refused("every", OPTION_ADVICE).or(&["e"]),
            Flag::refused("cron", OPTION_ADVICE).or(&["r"]),
            SCRIPT_ID_FLAG,
            SCRIPT_PARAMETERS_FLAG,
        ],
        run: create,
    },
    Command {
        words: &[TASK_WORD, LIST],
        help: "List tasks",
        operands: None,
        flags: &[
            Flag::id("only this task"),
            Flag::value("user-id", "ID", "only those of this user").or(&["n"]),
            Flag::value("limit", "NUMBER", "list at most so many"),
            SCRIPT_ID_FLAG,
        ],
        run: list,
    },
    Command {
        words: &[TASK_WORD, UPDATE],
        help: "Change the script or the status of a task",
        operands: Some("[SCRIPT | @FILE | -]"),
        flags: &[
            Flag::id("the task"),
            Flag::value("status", "active|inactive", "whether it runs"),
            FILE_FLAG,
            SCRIPT_ID_FLAG,
            SCRIPT_PARAMETERS_FLAG,
        ],
        run: update,
    },
    Command {
        words: &[TASK_WORD, DELETE],
        help: "Delete a task",
        operands: None,
        flags: &[Flag::id("the task")],
        run: delete,
    },
];

const TASK: Layout<Task> = Layout {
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
    cells: |task| {
        vec![
            task.id.clone(),
            task.name.clone(),
            task.org_id.clone(),
            task.org.clone(),
            json_name(task.status),
            optional_cell(task.every.as_ref()),
            optional_cell(task.cron.as_ref()),
            String::new(),
        ]
    },
    sorts_keys: true,
};

fn create(call: &Call<'_>) -> Result {
    let body = TaskBody {
        flux: Some(call.script()?),
        ..TaskBody::default()
    };
    TASK.print(call, &call.post(TASKS, &body)?)
}

fn list(call: &Call<'_>) -> Result {
    let tasks = match call.flags.get("id") {
        Some(_) => vec![call.get(&call.item_path(TASKS)?)?],
        None => {
            call.list::<TaskList>(&with_query(TASKS, &[("user", call.flags.get("user-id"))]))?
        }
    };
    TASK.print_list(call, &call.select(tasks)?)
}

fn update(call: &Call<'_>) -> Result {
    let path = call.item_path(TASKS)?;
    let status = call.text("status");
    let has_script = status.is_none() || call.flags.is_set("file") || call.operand()?.is_some();
    let script = has_script.then(|| call.script()).transpose()?;
    // The route takes an empty script for none.
    if script
        .as_ref()
        .is_some_and(|script| script.trim().is_empty())
    {
        return Err("the script is empty".into());
    }
    let body = TaskBody {
        flux: script,
        status,
        ..TaskBody::default()
    };
    TASK.print(call, &call.patch(&path, &body)?)
}

fn delete(call: &Call<'_>) -> Result {
    let path = call.item_path(TASKS)?;
    let task = call.get(&path)?;
    call.delete(&path)?;
    TASK.print(call, &task)
}
