//! `task log`, `task run` and `task retry-failed`.

use std::collections::HashSet;

use api_types::{LogEvent, LogList, Run, RunBody, RunList, TaskList};
use client::output::{format_count, print};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{Command, Flag, LIST};
use super::output::{Layout, optional_cell};
use super::tasks::{TASK_WORD, TASKS};

const TASK_FLAG: Flag = Flag::value("task-id", "ID", "the task");
const RUN_FLAG: Flag = Flag::value("run-id", "ID", "only this run");
const AFTER_FLAG: Flag = Flag::value(
    "after",
    "TIME",
    "only runs scheduled for a later time, in RFC 3339",
);
const BEFORE_FLAG: Flag = Flag::value(
    "before",
    "TIME",
    "only runs scheduled for an earlier time, in RFC 3339",
);

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[TASK_WORD, &["log"], LIST],
        help: "List the starts, ends and errors of a task's runs",
        operands: None,
        flags: &[TASK_FLAG, RUN_FLAG],
        run: list_logs,
    },
    Command {
        words: &[TASK_WORD, &["run"], LIST],
        help: "List the runs of a task, newest first",
        operands: None,
        flags: &[TASK_FLAG, RUN_FLAG, AFTER_FLAG, BEFORE_FLAG, Flag::value("limit", "NUMBER", "list at most so many")],
        run: list_runs,
    },
    Command {
        words: &[TASK_WORD, &["run"], &["retry"]],
        help: "Request a run for the same time as an earlier one",
        operands: None,
        flags: &[TASK_FLAG.or(&["i"]), Flag::value("run-id", "ID", "the earlier run").or(&["r"])],
        run: |call| retry(call, call.required("task-id")?, call.required("run-id")?),
    },
    Command {
        words: &[TASK_WORD, &["retry-failed", "rtf"]],
        help: "Request the failed runs of tasks again, and those with undelivered requests. Each sends all its requests again",
        operands: None,
        flags: &[
            Flag::id("only this task"),
            AFTER_FLAG,
            BEFORE_FLAG,
            Flag::switch("dry-run", "list the runs, and request none"),
            Flag::value("task-limit", "NUMBER", "look at no more than so many tasks"),
            Flag::value("run-limit", "NUMBER", "look at no more than so many of each task's newest runs"),
        ],
        run: retry_failed,
    },
];

const LOG: Layout<LogEvent> = Layout {
    headers: &["RunID", "Time", "Message"],
    cells: |event| {
        vec![
            event.run_id.clone(),
            event.time.clone(),
            event.message.clone(),
        ]
    },
    sorts_keys: true,
};

#[rustfmt::skip]
const RUN: Layout<Run> = Layout {
    headers: &["ID", "TaskID", "Status", "ScheduledFor", "StartedAt", "FinishedAt", "RequestedAt"],
    cells: |run| vec![
        run.id.clone(),
        run.task_id.clone(),
        run.status.clone(),
        run.scheduled_for.clone(),
        optional_cell(run.started_at.as_ref()),
        optional_cell(run.finished_at.as_ref()),
        optional_cell(run.requested_at.as_ref()),
    ],
    sorts_keys: true,
};

/// The path of a task, or of one of its runs.
fn path(task: &str, run: Option<&str>) -> Result<String> {
    let task_path = format!("{TASKS}/{}", checked_id(task)?);
    Ok(match run {
        Some(run) => format!("{task_path}/runs/{}", checked_id(run)?),
        None => task_path,
    })
}

fn list_logs(call: &Call<'_>) -> Result {
    let path = path(call.required("task-id")?, call.flags.get("run-id"))?;
    LOG.print_list(call, &call.list::<LogList>(&format!("{path}/logs"))?)
}

/// The runs between `--after` and `--before`, at most as many as the flag `limit_flag` says.
fn select_runs(call: &Call<'_>, task: &str, limit_flag: &str) -> Result<Vec<Run>> {
    let parameters = [
        ("afterTime", call.flags.get("after")),
        ("beforeTime", call.flags.get("before")),
        ("limit", call.flags.get(limit_flag)),
    ];
    let path = format!("{}/runs", path(task, None)?);
    call.list::<RunList>(&with_query(&path, &parameters))
}

fn list_runs(call: &Call<'_>) -> Result {
    let task = call.required("task-id")?;
    let runs = match call.flags.get("run-id") {
        Some(run) => vec![call.get(&path(task, Some(run))?)?],
        None => select_runs(call, task, "limit")?,
    };
    RUN.print_list(call, &runs)
}

fn retry(call: &Call<'_>, task: &str, run: &str) -> Result {
    let requested: Run = call.post(
        &format!("{}/retry", path(task, Some(run))?),
        &RunBody::default(),
    )?;
    let new_run = requested.id;
    print(&format!(
        "the run {run} of the task {task} will be repeated as {new_run}\n"
    ));
    Ok(())
}

fn select_tasks(call: &Call<'_>) -> Result<Vec<String>> {
    // An unset shell variable must not widen the retry to all tasks.
    if call.flags.is_blank("id") {
        return Err("the id is empty: leave the flag out to retry the runs of all tasks".into());
    }
    if let Some(id) = call.flags.get("id") {
        return Ok(vec![id.to_string()]);
    }

    let limit = call.flags.parsed("task-limit", "a number")?;
    let tasks = call.list::<TaskList>(TASKS)?;
    let ids = tasks.into_iter().map(|task| task.id);
    Ok(ids.take(limit.unwrap_or(usize::MAX)).collect())
}

/// The runs that `retry-failed` repeats, among those of one task. Both lists begin with the newest.
fn runs_to_repeat(runs: &[Run]) -> Vec<&Run> {
    // Only the newest run for a time tells what is still undelivered, and one retry for that time sends it.
    let mut settled_times: HashSet<&str> = runs
        .iter()
        .filter(|run| run.status == "failed")
        .map(|run| run.scheduled_for.as_str())
        .collect();

    let mut repeated = Vec::new();
    for run in runs.iter().filter(|run| run.status != "canceled") {
        let decides_its_time = settled_times.insert(&run.scheduled_for);
        if run.status == "failed" || (decides_its_time && run.undelivered_requests.is_some()) {
            repeated.push(run);
        }
    }
    repeated
}

fn retry_failed(call: &Call<'_>) -> Result {
    let is_dry_run = call.flags.is_set("dry-run");
    let mut failed_count = 0;
    for task in select_tasks(call)? {
        let listed = select_runs(call, &task, "run-limit")?;
        let runs = runs_to_repeat(&listed);
        failed_count += runs.len() as u64;

        // A finished retry pushes the oldest run out of the node's list, so that one is requested first.
        for run in runs.iter().rev().map(|run| &run.id) {
            if is_dry_run {
                print(&format!(
                    "the run {run} of the task {task} would be repeated\n"
                ));
            } else {
                retry(call, &task, run)?;
            }
        }
    }

    if is_dry_run {
        print(&format!(
            "dry run: {}, and none was requested\n",
            format_count(failed_count, "failed run")
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The positions of the repeated runs. Each run is a scheduled time and an outcome, and the newest comes first.
    fn repeated(history: &[(&str, &str)]) -> Vec<String> {
        let runs: Vec<Run> = history
            .iter()
            .enumerate()
            .map(|(position, (time, outcome))| Run {
                id: position.to_string(),
                scheduled_for: (*time).to_string(),
                status: outcome.replace("refused", "success"),
                undelivered_requests: (*outcome == "refused").then_some(1),
                ..Run::default()
            })
            .collect();
        runs_to_repeat(&runs)
            .into_iter()
            .map(|run| run.id.clone())
            .collect()
    }

    #[test]
    fn undelivered_requests_get_one_retry_unless_another_run_for_their_time_sends_them() {
        assert_eq!(repeated(&[("b", "success"), ("a", "refused")]), ["1"]);
        assert_eq!(repeated(&[("a", "refused"), ("a", "success")]), ["0"]);
        assert_eq!(repeated(&[("a", "refused"), ("a", "refused")]), ["0"]);
        assert_eq!(repeated(&[("a", "canceled"), ("a", "refused")]), ["1"]);
        assert_eq!(repeated(&[("a", "refused"), ("a", "failed")]), ["1"]);
        assert!(repeated(&[("a", "success"), ("a", "refused")]).is_empty());
        assert!(repeated(&[("a", "scheduled"), ("a", "refused")]).is_empty());
    }

    #[test]
    fn every_failed_run_is_repeated_whatever_followed_it() {
        let history = [("a", "success"), ("a", "failed"), ("a", "failed")];
        assert_eq!(repeated(&history), ["1", "2"]);
    }
}
