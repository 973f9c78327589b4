//! What a continuous query or a task has yet to compute again, and what it could not. The engine only stores this.
//!
//! A job's **own times** are the intervals of a continuous query, or the scheduled times of a task's runs. All times are
//! nanoseconds since 1970.

use std::collections::BTreeMap;
use std::sync::Arc;

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::record::ContinuousQuery;
use super::written_times::WrittenTimes;
use super::{Catalog, CatalogTransaction, decode};
use crate::clock::Version;
use crate::error::Result;

/// Identifies a job, also after its database was renamed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobId {
    Query { name: String, created: Version },
    Task(u64),
}

impl From<&ContinuousQuery> for JobId {
    fn from(query: &ContinuousQuery) -> Self {
        Self::Query {
            name: query.name.clone(),
            created: query.created,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobLedger {
    /// The late points that wait for a pass.
    pub waiting: WrittenTimes,
    /// The own times whose runs were left out, and wait for a pass.
    pub missed: Vec<TimeSpan>,
    pub pass: Option<PassProgress>,
    pub backfilled: Vec<Backfilled>,
    pub outdated: Vec<Outdated>,
}

/// A walk through the stale ranges of a job, from the oldest to the newest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassProgress {
    /// The late points.
    pub points: WrittenTimes,
    /// Own times that are stale whatever their points are.
    pub whole: Option<TimeSpan>,
    /// True if the runs of `whole` were never made.
    pub is_missed: bool,
    /// The own time up to which the pass has come; `None` before its first step.
    pub reached_ns: Option<i64>,
    /// What its steps have written.
    pub results: WrittenTimes,
}

/// The intervals that a backfill has computed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backfilled {
    pub times: TimeSpan,
    /// When it began to read.
    pub at_ns: i64,
    /// The measurements whose oldest point came later than the start of `times`, with the start of that point's interval.
    #[serde(default)]
    pub later_starts: BTreeMap<String, i64>,
}

/// Own times whose results may differ from their sources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outdated {
    pub times: TimeSpan,
    /// `None` if it may concern all results.
    pub measurement: Option<String>,
    pub reason: OutdatedReason,
    pub error: Option<String>,
    /// When the last of their source points expires.
    pub until_ns: i64,
    /// For an outdated source, the jobs with which that began, and their own times. The entry lasts only as long as theirs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<(JobId, TimeSpan)>,
}

/// Why results were not computed again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutdatedReason {
    SourceExpired,
    SourceDeleted,
    /// They are older than the node's log of deletes.
    DeletesUnknown,
    /// The job did not exist, was inactive, or had another script.
    NotComputed,
    /// A correction or a delete has changed the results themselves.
    ResultChanged,
    ReadsOwnResults,
    /// New results would get other times or tags than the old ones.
    WouldNotOverwrite,
    /// They were computed from the outdated results of another job.
    SourceOutdated,
    /// The computation has failed, and is tried again.
    Failing,
    /// The computation has failed in a way that a retry would not change.
    Failed,
}

/// What the jobs of all members must know.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RollUpChange {
    /// Replaces a ledger.
    Ledger { job: JobId, ledger: Box<JobLedger> },
    /// A correction has written values at these times.
    Corrected {
        values: WrittenTimes,
        /// False for a rename or a move, after which new results would stand beside the old ones.
        makes_stale: bool,
    },
}

pub(crate) type JobLedgers = BTreeMap<JobId, Arc<JobLedger>>;

fn ledger_key(job: &JobId) -> Vec<u8> {
    let id = match job {
        JobId::Query { name, created } => format!("q{:016x}{name}", created.0),
        JobId::Task(id) => format!("t{id:016x}"),
    };
    [&RecordKind::JobLedger.key(), id.as_bytes()].concat()
}

impl Catalog {
    pub(crate) fn job_ledgers(&self) -> Result<JobLedgers> {
        let mut ledgers = JobLedgers::new();
        self.kv
            .scan_prefix(&RecordKind::JobLedger.key(), |_, value| {
                let (job, ledger) = decode("the ledger of a job", value)?;
                ledgers.insert(job, Arc::new(ledger));
                Ok(())
            })?;
        Ok(ledgers)
    }
}

impl CatalogTransaction {
    pub(crate) fn put_job_ledger(&mut self, job: &JobId, ledger: &JobLedger) {
        self.put(ledger_key(job), &(job, ledger));
    }

    pub(crate) fn remove_job_ledger(&mut self, job: &JobId) {
        self.batch.delete(ledger_key(job));
    }
}
