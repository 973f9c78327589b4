//! Tasks, their runs and their logs.

use serde::{Deserialize, Serialize};

use crate::{Label, Links, List, Status};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Task {
    pub links: Links,
    pub labels: Vec<Label>,
    pub id: String,
    #[serde(rename = "orgID")]
    pub org_id: String,
    pub org: String,
    #[serde(rename = "ownerID", skip_serializing_if = "Option::is_none")]
    pub owner_id: Option<String>,
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub status: Status,
    pub flux: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<String>,
    pub latest_completed: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run_status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run_error: Option<String>,
    /// InfluxDB lacks this member and those up to `created_at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_run_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run_warning: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undelivered_requests: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_undelivered_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_undelivered_error: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outdated_runs: Vec<serde_json::Value>,
    pub created_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TaskList {
    pub links: Links,
    pub tasks: Vec<Task>,
}

impl List for TaskList {
    type Item = Task;

    fn into_page(self) -> (Vec<Task>, Option<String>) {
        (self.tasks, self.links.next)
    }
}

/// The origins that tasks may send to.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OriginList {
    pub origins: Vec<String>,
}

/// Creates or changes a task.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TaskBody {
    pub flux: Option<String>,
    pub name: Option<String>,
    pub every: Option<String>,
    pub cron: Option<String>,
    pub offset: Option<String>,
    pub description: Option<String>,
    pub status: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Run {
    pub links: Links,
    pub id: String,
    #[serde(rename = "taskID")]
    pub task_id: String,
    /// `scheduled`, `success`, `failed` or `canceled`.
    pub status: String,
    pub scheduled_for: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<String>,
    pub log: Vec<LogEvent>,
    /// InfluxDB lacks this member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undelivered_requests: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RunList {
    pub links: Links,
    pub runs: Vec<Run>,
}

impl List for RunList {
    type Item = Run;

    fn into_page(self) -> (Vec<Run>, Option<String>) {
        (self.runs, self.links.next)
    }
}

/// Requests a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunBody {
    pub scheduled_for: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogEvent {
    #[serde(rename = "runID")]
    pub run_id: String,
    pub time: String,
    pub message: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogList {
    pub events: Vec<LogEvent>,
}

impl List for LogList {
    type Item = LogEvent;

    fn into_page(self) -> (Vec<LogEvent>, Option<String>) {
        (self.events, None)
    }
}
