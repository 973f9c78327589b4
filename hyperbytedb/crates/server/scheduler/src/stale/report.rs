//! Tells the owner which results are outdated, why, and what to do about them.

use influxql::quote_ident;
use points::calendar::rfc3339;
use serde_json::{Value, json};
use storage::{Engine, JobId, Outdated, OutdatedReason, Task};

use super::ledger::is_current;

/// The entries of a job that have not ended, oldest first.
fn current(job: &JobId, engine: &Engine) -> Vec<Outdated> {
    let mut outdated = engine.job_ledger(job).outdated.clone();
    outdated.retain(|outdated| is_current(outdated, engine));
    outdated
}

pub fn has_outdated_results(job: &JobId, engine: &Engine) -> bool {
    !current(job, engine).is_empty()
}

/// The member `outdated` of a continuous query's status. Each `to` is exclusive.
pub fn outdated_intervals(job: &JobId, database: &str, name: &str, engine: &Engine) -> Vec<Value> {
    let describe = |outdated: &Outdated| {
        let from = rfc3339(outdated.times.first);
        let to = rfc3339(outdated.times.last.saturating_add(1));
        let statement = format!(
            "BACKFILL CONTINUOUS QUERY {} ON {} WHERE time >= '{from}' AND time < '{to}'",
            quote_ident(name),
            quote_ident(database)
        );

        let mut entry = entry(outdated, &from, &to, &format!("run {statement}"));
        entry["statement"] = json!(statement);
        entry
    };
    current(job, engine).iter().map(describe).collect()
}

/// The member `outdatedRuns` of a task. Each entry has the scheduled times of its first and its last run.
#[must_use]
pub fn outdated_runs(task: &Task, engine: &Engine) -> Vec<Value> {
    let schedule = task_script::RunTimes::parse(&task.definition.schedule).ok();
    let describe = |outdated: &Outdated| {
        let last_ns = schedule
            .as_ref()
            .and_then(|times| times.latest(outdated.times.last));
        let from = rfc3339(outdated.times.first);
        let to = rfc3339(last_ns.unwrap_or(i64::MIN).max(outdated.times.first));
        entry(
            outdated,
            &from,
            &to,
            "request these runs, with their times as scheduledFor",
        )
    };
    current(&JobId::Task(task.id), engine)
        .iter()
        .map(describe)
        .collect()
}

fn entry(outdated: &Outdated, from: &str, to: &str, action: &str) -> Value {
    let mut message = explanation(outdated.reason).to_string();
    if let Some(error) = &outdated.error {
        message += &format!(" The error is: {error}.");
    }
    if let Some(condition) = condition(outdated.reason) {
        message += &format!(" {condition}, {action}. That uses only the raw points that remain.");
    }

    json!({
        "from": from,
        "to": to,
        "measurement": outdated.measurement,
        "reason": outdated.reason,
        "message": message,
    })
}

fn explanation(reason: OutdatedReason) -> &'static str {
    match reason {
        OutdatedReason::SourceExpired => {
            "Their source has changed, but its first points have expired, so new results would count only a part."
        }
        OutdatedReason::SourceDeleted => {
            "Their source has changed, but it has also lost points to a delete, so new results might count only a part."
        }
        OutdatedReason::DeletesUnknown => {
            "Their source has changed, but this node does not know whether points were deleted since they were computed."
        }
        OutdatedReason::NotComputed => {
            "Their source has changed, but the job did not exist at their time, was inactive, or had another script."
        }
        OutdatedReason::ResultChanged => {
            "Their source has changed, but new results would undo a correction or a delete of the stored ones."
        }
        OutdatedReason::ReadsOwnResults => {
            "Their source has changed, but the job reads its own results, and would count them again."
        }
        OutdatedReason::WouldNotOverwrite => {
            "Their source has changed, but new results could get other times or tags, and stand beside the old ones. Take \
             the times from windows or now(), and no tag from a value."
        }
        OutdatedReason::SourceOutdated => {
            "They are computed from outdated results of another job, and follow when those are brought up to date."
        }
        OutdatedReason::Failing => "Computing them again has failed, and the node keeps trying.",
        OutdatedReason::Failed => "Computing them again has failed.",
    }
}

/// When the owner should have the results computed; `None` if that would not help.
fn condition(reason: OutdatedReason) -> Option<&'static str> {
    match reason {
        OutdatedReason::SourceExpired
        | OutdatedReason::SourceOutdated
        | OutdatedReason::Failing => None,
        OutdatedReason::SourceDeleted
        | OutdatedReason::DeletesUnknown
        | OutdatedReason::NotComputed
        | OutdatedReason::ResultChanged => Some("To replace them all the same"),
        OutdatedReason::ReadsOwnResults | OutdatedReason::WouldNotOverwrite => {
            Some("If you have deleted the old results")
        }
        OutdatedReason::Failed => Some("When you have removed the cause"),
    }
}
