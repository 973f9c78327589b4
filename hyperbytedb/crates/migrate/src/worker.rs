//! Copies and verifies one range of a retention policy.

use std::time::Instant;

use client::connection::Connection;
use client::output::CommandError;
use client::progress::ProgressDisplay;
use migration_protocol::{Digest, PolicyStatus, RecordRequest};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use storage::migration::{ValueOutcome, VerifiedRange, VerifyScope};
use storage::{TimeSpan, Version};

use super::losses::{EXPIRED_BY_CLIENT, EXPIRED_ON_NODE, LossSummary};
use super::node_api::NodeApi;
use super::ranges::ShardRange;
use super::reading::{CopyWindow, read_shards};
use super::run::now_ns;
use super::sending::{TableSink, discard, encode_and_send, write_body};
use super::source::{MigrationSource, OpenShard};
use super::verification::{Findings, SourceDigests, verify};

/// The header that marks a write as an import of historical data.
const IMPORT_HEADER: (&str, &str) = ("x-hyperbytedb-import", "true");
/// Points that expire within this many nanoseconds are not compared. Short policies use a smaller margin.
const EXPIRY_MARGIN_NS: i64 = 3_600_000_000_000;

/// One time range of a retention policy to copy and verify.
pub struct MigrationJob {
    pub source_database: String,
    /// The database, policy and time range on the node.
    pub scope: VerifyScope,
    pub range: ShardRange,
    /// Whether the source has all shards of the policy.
    pub is_complete: bool,
    pub source_duration_ns: i64,
    pub target: JobTarget,
}

pub enum JobTarget {
    Policy(PolicyStatus),
    /// The policy does not exist on the node, so all source values are reported with this outcome.
    Absent(ValueOutcome),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct JobResult {
    pub digest: Digest,
    pub findings: Findings,
    pub losses: LossSummary,
    /// True if an earlier run verified the same contents.
    #[serde(skip)]
    pub is_unchanged: bool,
    #[serde(skip)]
    pub seconds: f64,
}

impl MigrationJob {
    fn window(&self) -> CopyWindow {
        let retention_cutoff = |duration_ns| {
            if duration_ns == 0 {
                i64::MIN
            } else {
                now_ns().saturating_sub(duration_ns)
            }
        };
        let policy = match self.target {
            JobTarget::Policy(policy) => policy,
            JobTarget::Absent(_) => PolicyStatus {
                duration_ns: self.source_duration_ns,
                has_client_duration: false,
            },
        };
        let retained_since = retention_cutoff(policy.duration_ns);
        let TimeSpan { first, last } = self.scope.time;
        let is_shorter =
            policy.duration_ns < self.source_duration_ns || self.source_duration_ns == 0;
        CopyWindow {
            first,
            last,
            retained_since,
            source_retained_since: if is_shorter {
                retention_cutoff(self.source_duration_ns)
            } else {
                retained_since
            },
            expiry_reason: if policy.has_client_duration {
                EXPIRED_BY_CLIENT
            } else {
                EXPIRED_ON_NODE
            },
            compared_since: first
                .max(retained_since + EXPIRY_MARGIN_NS.min(policy.duration_ns / 10)),
        }
    }

    /// Returns a fingerprint of the data that this job would copy, so that an unchanged range can be skipped.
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

pub struct MigrationWorker<'a> {
    source: &'a MigrationSource,
    api: NodeApi,
    progress: &'a Mutex<ProgressDisplay>,
    /// The version of the run; `None` if nothing is written.
    run: Option<Version>,
}

impl<'a> MigrationWorker<'a> {
    pub fn new(
        source: &'a MigrationSource,
        node: &Connection,
        progress: &'a Mutex<ProgressDisplay>,
        run: Option<Version>,
    ) -> Result<Self, CommandError> {
        let api = NodeApi::new(&node.clone().with_header(IMPORT_HEADER.0, IMPORT_HEADER.1))?;
        Ok(Self {
            source,
            api,
            progress,
            run,
        })
    }

    pub fn process(&mut self, job: &MigrationJob) -> Result<JobResult, CommandError> {
        let (started, shards) = (Instant::now(), self.open_shards(job));
        let fingerprint = job
            .fingerprint(&shards)
            .zip(self.run)
            .filter(|_| job.is_complete);
        let mut result =
            match self.recorded_result(job, fingerprint.as_ref().map(|(text, _)| text))? {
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

    fn open_shards(&self, job: &MigrationJob) -> Vec<OpenShard<'a>> {
        job.range
            .shards
            .iter()
            .map(|shard| self.source.open_shard(shard))
            .collect()
    }

    fn recorded_result(
        &mut self,
        job: &MigrationJob,
        fingerprint: Option<&String>,
    ) -> Result<Option<JobResult>, CommandError> {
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
        job: &MigrationJob,
        shards: Vec<OpenShard<'_>>,
    ) -> Result<JobResult, CommandError> {
        let (window, progress) = (job.window(), self.progress);
        let compared_scope = VerifyScope {
            time: TimeSpan::new(window.compared_since, window.last),
            ..job.scope.clone()
        };
        let mut digests = SourceDigests::default();
        let read_source = |sink: TableSink<'_>| {
            read_shards(shards, window, &mut |table| {
                digests.add(table, compared_scope.time);
                progress
                    .lock()
                    .add_values((table.rows() * table.fields.len()) as u64);
                sink(table)
            })
        };
        let run = self
            .run
            .filter(|_| matches!(job.target, JobTarget::Policy(_)));
        let mut rejected = LossSummary::default();
        let mut losses = match run {
            Some(run) => encode_and_send(read_source, |body| {
                write_body(
                    &mut self.api.session,
                    (&job.scope, run),
                    &body,
                    &mut rejected,
                )
            })?,
            None => discard(read_source)?,
        };
        losses.extend(&rejected);
        // Data that is unreadable now may have been copied by an earlier run, and must not be removed.
        let is_complete = job.is_complete && !losses.is_serious();
        if run.is_some() && is_complete {
            self.api.call::<()>("replace", &job.scope)?;
        }
        let mut findings = Findings::default();
        match job.target {
            JobTarget::Absent(outcome) => {
                let name = format!("all of {}.{}", job.scope.database, job.scope.policy);
                findings.add(&name, outcome, digests.total().values);
            }
            JobTarget::Policy(_) if compared_scope.time.is_empty() => {}
            JobTarget::Policy(_) => {
                let source = self.source;
                findings = verify(&mut self.api, &compared_scope, &digests, |sink| {
                    let shards = job
                        .range
                        .shards
                        .iter()
                        .map(|shard| source.open_shard(shard));
                    read_shards(shards.collect(), window, sink).map(drop)
                })?;
            }
        }
        if !is_complete {
            findings.totals.remove(&ValueOutcome::Surplus);
            findings
                .examples
                .retain(|finding| finding.outcome != ValueOutcome::Surplus);
        }
        Ok(JobResult {
            digest: digests.total(),
            findings,
            losses,
            ..JobResult::default()
        })
    }
}
