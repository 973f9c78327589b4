//! The records of Flux tasks and their changes. The engine only stores them; a higher layer runs them.
//!
//! The end of every run is a change too. All nodes of a cluster can therefore list the runs, and the next leader
//! continues exactly where the previous one stopped.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::clock::Version;
use crate::error::{Result, StorageError, TaskRefusal};

/// The maximum number of tasks.
pub const MAX_TASKS: usize = 1000;
/// The number of finished runs that a task keeps.
pub const MAX_FINISHED_RUNS: usize = 20;
/// The maximum number of runs of a task that were requested and have not finished.
pub const MAX_REQUESTED_RUNS: usize = 100;

/// A Flux script that the server runs periodically. Times are in nanoseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub id: u64,
    pub definition: TaskDefinition,
    pub created_ns: i64,
    pub updated_ns: Option<i64>,
    /// The number of updates.
    pub revision: u64,
    /// Only runs that are scheduled for a later time remain to be done.
    pub latest_completed_ns: i64,
    /// The runs that clients have requested, oldest first.
    pub requested: Vec<RequestedRun>,
    /// The latest runs, in the order in which they ended. The last one that lost requests and the last one that skipped
    /// others stay, however old they are.
    pub finished: Vec<FinishedRun>,
    /// The requests that all runs have lost. It is absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_requests: Option<u64>,
}

/// The part of a task that clients set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskDefinition {
    /// The script. `name`, `schedule` and `offset_ns` repeat what its `option task` says.
    pub flux: String,
    pub name: String,
    pub schedule: TaskSchedule,
    /// The delay of each run.
    pub offset_ns: i64,
    pub description: String,
    pub is_active: bool,
    pub owner: TaskOwner,
}

/// When a task runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskSchedule {
    /// A duration of Flux, such as `1h30m`.
    Every(String),
    Cron(String),
}

/// Whoever created a task, gave it its script or took it over. Each run has the rights that the owner has at that time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskOwner {
    /// Authentication was off.
    Server,
    /// `created` distinguishes the user from a later one with the same name.
    User { name: String, created: Version },
    /// The id of a token.
    Token(u64),
}

/// A run outside the schedule that has not finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestedRun {
    pub id: u64,
    pub scheduled_for_ns: i64,
    pub requested_ns: i64,
    /// The run has only the rights that this and the task's owner share. It is absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requester: Option<TaskOwner>,
}

/// A run that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedRun {
    pub id: u64,
    /// The value of `now()`.
    pub scheduled_for_ns: i64,
    /// `None` for a run of the schedule.
    pub requested_ns: Option<i64>,
    pub started_ns: i64,
    pub finished_ns: i64,
    /// The earlier runs that were left out because they were too old.
    pub skipped: u64,
    /// The notifications that were not sent, because the run was too late. It is absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_requests: Option<u64>,
    /// `None` after a success.
    pub error: Option<String>,
    /// `None` for a canceled run. It is absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<RunReport>,
}

/// What a run has done.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunReport {
    pub points_written: u64,
    /// `None` unless the task is a sender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<RequestCounts>,
    /// Why an endpoint could not send, if it had a row.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// True if the run is made again, so that its requests are not lost yet.
    pub is_retried: bool,
    /// `None` unless the task is an alert. It is absent in older records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<AlertReport>,
}

/// What a restarted node or a new leader must know of an alert, even if it lacks the points with its state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AlertReport {
    /// The number of the alert's latest state. A snapshot with a lower one is out of date.
    pub sequence: i64,
    /// True if the receiver has last heard that the alert is in trouble.
    pub is_trouble_reported: bool,
}

/// What has become of the requests of a run. Each counts once, however often it was repeated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestCounts {
    /// Answered with a 2xx status.
    pub delivered: u64,
    /// Answered with another status.
    pub refused: u64,
    /// They have left the node, and may have arrived.
    pub unanswered: u64,
    pub not_sent: u64,
    /// The status of the last refused request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_refusal: Option<u16>,
}

impl RequestCounts {
    /// The requests that have left the node.
    #[must_use]
    pub fn sent(&self) -> u64 {
        self.delivered + self.refused + self.unanswered
    }

    #[must_use]
    pub fn undelivered(&self) -> u64 {
        self.refused + self.unanswered + self.not_sent
    }

    #[must_use]
    pub fn total(&self) -> u64 {
        self.sent() + self.not_sent
    }
}

impl fmt::Display for RequestCounts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} delivered, {} refused",
            self.delivered, self.refused
        )?;
        if let Some(status) = self.last_refusal {
            write!(out, " (last status {status})")?;
        }
        write!(
            out,
            ", {} unanswered, {} not sent",
            self.unanswered, self.not_sent
        )
    }
}

impl FinishedRun {
    /// The requests that were not delivered, and that no retry will send.
    #[must_use]
    pub fn lost_requests(&self) -> u64 {
        let report = self.report.as_ref().filter(|report| !report.is_retried);
        let requests = report.and_then(|report| report.requests);
        requests.map_or(0, |requests| requests.undelivered())
    }
}

/// A change of the task with a given id.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskChange {
    Create {
        definition: TaskDefinition,
        created_ns: i64,
        latest_completed_ns: i64,
    },
    /// Rejected if the task has been updated since the client read `revision`.
    Update {
        definition: TaskDefinition,
        revision: u64,
        updated_ns: i64,
    },
    Drop,
    RequestRun(RequestedRun),
    /// Ignored if the task was dropped.
    FinishRuns {
        runs: Vec<FinishedRun>,
        /// The new `latest_completed_ns`, unless that is already later and does not lie in the future.
        completed_ns: Option<i64>,
    },
}

impl TaskChange {
    /// Returns the task with the id `id` after the change, or `None` if there is none. `task_count` is the number of
    /// tasks before the change.
    ///
    /// # Errors
    /// When the task is missing, exists already or was updated meanwhile, or a limit is reached.
    pub fn apply(&self, id: u64, current: Option<Task>, task_count: usize) -> Result<Option<Task>> {
        let refused = |refusal| Err(StorageError::Task(refusal));
        let Some(mut task) = current else {
            return match self {
                Self::Create { .. } if task_count >= MAX_TASKS => {
                    refused(TaskRefusal::TooMany(MAX_TASKS))
                }
                Self::Create {
                    definition,
                    created_ns,
                    latest_completed_ns,
                } => Ok(Some(Task {
                    id,
                    definition: definition.clone(),
                    created_ns: *created_ns,
                    updated_ns: None,
                    revision: 0,
                    latest_completed_ns: *latest_completed_ns,
                    requested: Vec::new(),
                    finished: Vec::new(),
                    lost_requests: None,
                })),
                Self::FinishRuns { .. } => Ok(None),
                _ => refused(TaskRefusal::NotFound),
            };
        };

        match self {
            Self::Create { .. } => return refused(TaskRefusal::Exists),
            Self::Update { revision, .. } if *revision != task.revision => {
                return refused(TaskRefusal::ChangedMeanwhile);
            }
            Self::Update {
                definition,
                updated_ns,
                ..
            } => task.update(definition, *updated_ns),
            Self::Drop => return Ok(None),
            Self::RequestRun(_) if task.requested.len() >= MAX_REQUESTED_RUNS => {
                return refused(TaskRefusal::TooManyRuns(MAX_REQUESTED_RUNS));
            }
            Self::RequestRun(run) => task.requested.push(run.clone()),
            Self::FinishRuns { runs, completed_ns } => task.finish_runs(runs, *completed_ns),
        }

        Ok(Some(task))
    }
}

impl Task {
    #[must_use]
    pub fn last_run_with_lost_requests(&self) -> Option<&FinishedRun> {
        self.finished.iter().rfind(|run| run.lost_requests() > 0)
    }

    /// What the latest run that was not canceled says about the task's alert.
    #[must_use]
    pub fn latest_alert_report(&self) -> Option<AlertReport> {
        let report = self
            .finished
            .iter()
            .rev()
            .find_map(|run| run.report.as_ref())?;
        report.alert
    }

    /// The runs that stay listed however old they are:
    ///
    /// - the last one that skipped others, which the runs that catch up would push out at once;
    /// - the last one with lost requests, so that it can be retried;
    /// - the last successful one for the same time as that, which tells whether a retry has delivered them.
    fn kept_run_ids(&self) -> Vec<u64> {
        let skipping = self.finished.iter().rfind(|run| run.skipped > 0);
        let lossy = self.last_run_with_lost_requests();
        let retry = lossy.and_then(|lossy| {
            self.finished
                .iter()
                .rfind(|run| run.scheduled_for_ns == lossy.scheduled_for_ns && run.error.is_none())
        });

        [skipping, lossy, retry]
            .into_iter()
            .flatten()
            .map(|run| run.id)
            .collect()
    }

    fn update(&mut self, definition: &TaskDefinition, updated_ns: i64) {
        // The runs that an inactive task or another schedule left out were not missed.
        if !self.definition.is_active || definition.schedule != self.definition.schedule {
            self.latest_completed_ns = self.latest_completed_ns.max(updated_ns);
        }
        self.definition = definition.clone();
        self.updated_ns = Some(updated_ns);
        self.revision += 1;
    }

    fn finish_runs(&mut self, runs: &[FinishedRun], completed_ns: Option<i64>) {
        for run in runs {
            self.requested.retain(|requested| requested.id != run.id);
            self.finished.retain(|finished| finished.id != run.id);
            self.finished.push(run.clone());
            if run.lost_requests() > 0 {
                *self.lost_requests.get_or_insert(0) += run.lost_requests();
            }
        }

        let kept_ids = self.kept_run_ids();
        while self.finished.len() > MAX_FINISHED_RUNS {
            let oldest = self
                .finished
                .iter()
                .position(|run| !kept_ids.contains(&run.id));
            self.finished.remove(oldest.unwrap_or(0));
        }

        if let Some(completed_ns) = completed_ns {
            // A time in the future comes from a wrong clock, and would stop the task until then.
            let due_ns = (self.latest_completed_ns).saturating_add(self.definition.offset_ns);
            let is_future = runs.iter().any(|run| run.finished_ns < due_ns);
            if is_future || self.latest_completed_ns < completed_ns {
                self.latest_completed_ns = completed_ns;
            }
        }
    }
}
