//! Copies and verifies one range of a retention policy.

use std::time::Instant;

use client::connection::Connection;
use client::output::Failed;
use client::progress::Progress;
use migration_protocol::{Digest, PolicyStatus, RecordRequest};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use storage::Version;
use storage::migration::{Outcome, Scope, VerifiedRange};

use super::losses::{EXPIRED_BY_CLIENT, EXPIRED_HERE, Losses};
use super::node_api::NodeApi;
use super::ranges::ShardRange;
use super::reading::{Window, read};
use super::run::now;
use super::sending::{TableSink, discard, pipe, write};
use super::source::{OpenShard, Source};
use super::verification::{Findings, SourceDigests, verify};

/// The header of writes that copy the history of another database.
const IMPORT: (&str, &str) = ("x-hyperbytedb-import", "true");
/// Points that expire this soon are not compared, in nanoseconds; less in short policies.
const EXPIRING_NS: i64 = 3_600_000_000_000;

/// A range of a policy, with what is known about it on both sides.
pub struct Job {
    pub source_database: String,
    /// The names and times on the node.
    pub scope: Scope,
    pub range: ShardRange,
    /// Whether the source has all of the policy.
    pub is_complete: bool,
    pub source_duration_ns: i64,
    pub target: JobTarget,
}

pub enum JobTarget {
    Policy(PolicyStatus),
    /// The node lacks the policy, so all values have this outcome.
    Absent(Outcome),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct JobResult {
    pub digest: Digest,
    pub findings: Findings,
    pub losses: Losses,
    /// An earlier run has verified the same contents.
    #[serde(skip)]
    pub is_unchanged: bool,
    #[serde(skip)]
    pub seconds: f64,
}

impl Job {
    fn window(&self) -> Window {
        let since = |duration_ns| {
            if duration_ns == 0 {
                i64::MIN
            } else {
                now().saturating_sub(duration_ns)
            }
        };
        let policy = match self.target {
            JobTarget::Policy(policy) => policy,
            JobTarget::Absent(_) => PolicyStatus {
                duration_ns: self.source_duration_ns,
                has_client_duration: false,
            },
        };
        let (kept_since, (first, last)) = (since(policy.duration_ns), self.scope.time);
        let is_shorter =
            policy.duration_ns < self.source_duration_ns || self.source_duration_ns == 0;
        Window {
            first,
            last,
            kept_since,
            source_kept_since: if is_shorter {
                since(self.source_duration_ns)
            } else {
                kept_since
            },
            shortened: if policy.has_client_duration {
                EXPIRED_BY_CLIENT
            } else {
                EXPIRED_HERE
            },
            compared_since: first.max(kept_since + EXPIRING_NS.min(policy.duration_ns / 10)),
        }
    }

    /// Identifies what a run would copy.
    fn fingerprint(&self, shards: &[OpenShard<'_>]) -> Option<String> {
        let JobTarget::Policy(policy) = self.target else {
            return None;
        };
        let shards: Option<Vec<String>> = shards.iter().map(OpenShard::fingerprint).collect();
        Some(format!(
            "{} {} {}",
            policy.duration_ns,
            self.source_duration_ns,
            shards?.join(" ")
        ))
    }

    pub fn bytes(&self) -> u64 {
        self.range.shards.iter().map(|shard| shard.bytes).sum()
    }
}

pub struct Worker<'a> {
    source: &'a Source,
    api: NodeApi,
    progress: &'a Mutex<Progress>,
    /// The version of the run; `None` if nothing is written.
    run: Option<Version>,
}

impl<'a> Worker<'a> {
    pub fn new(
        source: &'a Source,
        node: &Connection,
        progress: &'a Mutex<Progress>,
        run: Option<Version>,
    ) -> Result<Self, Failed> {
        let api = NodeApi::new(&node.clone().with_header(IMPORT.0, IMPORT.1))?;
        Ok(Self {
            source,
            api,
            progress,
            run,
        })
    }

    pub fn process(&mut self, job: &Job) -> Result<JobResult, Failed> {
        let (started, shards) = (Instant::now(), self.open(job));
        let fingerprint = job
            .fingerprint(&shards)
            .zip(self.run)
            .filter(|_| job.is_complete);
        let mut result =
            match self.earlier_result(job, fingerprint.as_ref().map(|(text, _)| text))? {
                Some(result) => result,
                None => self.copy_and_verify(job, shards)?,
            };
        let is_verified = !result.losses.is_serious() && !result.findings.has_faults();
        if let Some((fingerprint, run)) =
            fingerprint.filter(|_| is_verified && !result.is_unchanged)
        {
            let summary = serde_json::to_string(&result)?;
            let request = RecordRequest {
                database: job.scope.database.clone(),
                policy: job.scope.policy.clone(),
                range: VerifiedRange {
                    time: job.scope.time,
                    run,
                    fingerprint,
                    summary,
                },
            };
            self.api.call::<()>("record", &request)?;
        }
        self.progress.lock().add(job.bytes());
        result.seconds = started.elapsed().as_secs_f64();
        Ok(result)
    }

    fn open(&self, job: &Job) -> Vec<OpenShard<'a>> {
        job.range
            .shards
            .iter()
            .map(|shard| self.source.open_shard(shard))
            .collect()
    }

    fn earlier_result(
        &mut self,
        job: &Job,
        fingerprint: Option<&String>,
    ) -> Result<Option<JobResult>, Failed> {
        let Some(fingerprint) = fingerprint else {
            return Ok(None);
        };
        let recorded: Option<VerifiedRange> = self.api.call("recorded", &job.scope)?;
        let recorded = recorded.filter(|range| range.fingerprint == *fingerprint);
        let result =
            recorded.and_then(|range| serde_json::from_str::<JobResult>(&range.summary).ok());
        Ok(result.map(|result| JobResult {
            is_unchanged: true,
            ..result
        }))
    }

    fn copy_and_verify(
        &mut self,
        job: &Job,
        shards: Vec<OpenShard<'_>>,
    ) -> Result<JobResult, Failed> {
        let (window, progress) = (job.window(), self.progress);
        let compared = Scope {
            time: (window.compared_since, window.last),
            ..job.scope.clone()
        };
        let mut digests = SourceDigests::default();
        let read_source = |sink: TableSink<'_>| {
            read(shards, window, &mut |table| {
                digests.add(table, compared.time);
                progress
                    .lock()
                    .add_values((table.rows() * table.fields.len()) as u64);
                sink(table)
            })
        };
        let run = self
            .run
            .filter(|_| matches!(job.target, JobTarget::Policy(_)));
        let mut rejected = Losses::default();
        let mut losses = match run {
            Some(run) => pipe(read_source, |body| {
                write(
                    &mut self.api.session,
                    (&job.scope, run),
                    &body,
                    &mut rejected,
                )
            })?,
            None => discard(read_source)?,
        };
        losses.extend(&rejected);
        // What could not be read now may have been copied before, and must stay.
        let is_whole = job.is_complete && !losses.is_serious();
        if run.is_some() && is_whole {
            self.api.call::<()>("replace", &job.scope)?;
        }
        let mut findings = Findings::default();
        match job.target {
            JobTarget::Absent(outcome) => {
                let name = format!("all of {}.{}", job.scope.database, job.scope.policy);
                findings.add(&name, outcome, digests.total().values);
            }
            JobTarget::Policy(_) if compared.time.0 > compared.time.1 => {}
            JobTarget::Policy(_) => {
                let source = self.source;
                findings = verify(&mut self.api, &compared, &digests, |sink| {
                    let shards = job
                        .range
                        .shards
                        .iter()
                        .map(|shard| source.open_shard(shard));
                    read(shards.collect(), window, sink).map(drop)
                })?;
            }
        }
        if !is_whole {
            findings.totals.remove(&Outcome::Surplus);
            findings
                .examples
                .retain(|finding| finding.outcome != Outcome::Surplus);
        }
        Ok(JobResult {
            digest: digests.total(),
            findings,
            losses,
            ..JobResult::default()
        })
    }
}
