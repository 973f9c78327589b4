//! Compares one range of a retention policy with the node, and copies it if they differ.

use std::time::Instant;

use client::connection::{Connection, ConnectionError};
use client::output::CommandError;
use client::point_pipeline::{TableSink, encode_and_send};
use client::progress::ProgressDisplay;
use migration_protocol::{Digest, PolicyStatus, Removal, RemovalCause};
use parking_lot::Mutex;
use points::calendar::HOUR_NS;
use storage::migration::{ValueOutcome, VerifyScope};
use storage::{TimeSpan, Version};

use super::losses::{EXPIRED_BY_CLIENT, EXPIRED_ON_NODE, LossSummary};
use super::node_api::NodeApi;
use super::ranges::ShardRange;
use super::reading::{CopyWindow, read_shards};
use super::removal::PointRemover;
use super::run::now_ns;
use super::sending::write_body;
use super::source::MigrationSource;
use super::verification::{
    Findings, SourceDigests, StoredDigests, compare_digests, stored_digests, verify,
};

/// The header that marks a write as an import of historical data.
const IMPORT_HEADER: (&str, &str) = ("x-hyperbytedb-import", "true");
/// Points that expire within this many nanoseconds are not compared. Short policies use a smaller margin.
const EXPIRY_MARGIN_NS: i64 = HOUR_NS;

/// One time range of a retention policy to copy and verify.
pub struct MigrationJob {
    pub source_database: String,
    /// The database, policy and time range on the node. In a run, its source version is that of the run.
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

#[derive(Debug, Clone, Default)]
pub struct JobResult {
    pub digest: Digest,
    pub findings: Findings,
    pub losses: LossSummary,
    /// True if the node already had the source's values, so that nothing was copied.
    pub is_unchanged: bool,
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
                ..PolicyStatus::default()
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

    pub fn bytes(&self) -> u64 {
        self.range.shards.iter().map(|shard| shard.bytes).sum()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobMode {
    /// Writes nothing.
    Verify,
    Copy,
    /// Copies, and reports a forwarded value only if the source lacks it.
    Final,
}

pub struct MigrationWorker<'a> {
    source: &'a MigrationSource,
    api: NodeApi,
    remover: &'a PointRemover,
    progress: &'a Mutex<ProgressDisplay>,
    mode: JobMode,
}

/// The source's side of a job. Its time bounds are fixed, so that every reading yields the same points.
struct RangeReader<'a> {
    source: &'a MigrationSource,
    progress: &'a Mutex<ProgressDisplay>,
    job: &'a MigrationJob,
    window: CopyWindow,
    /// The job's scope, without the points that are about to expire.
    compared: VerifyScope,
}

impl RangeReader<'_> {
    fn read(&self, sink: TableSink<'_>) -> Result<LossSummary, CommandError> {
        let shards = self.job.range.shards.iter();
        let shards = shards.map(|shard| self.source.open_shard(shard));
        read_shards(shards.collect(), self.window, sink)
    }

    fn digest(&self, sink: TableSink<'_>) -> Result<(SourceDigests, LossSummary), CommandError> {
        let mut digests = SourceDigests::default();
        let losses = self.read(&mut |table| {
            digests.add(&table, self.compared.time);
            let values = table.rows() * table.fields.len();
            self.progress.lock().add_values(values as u64);
            sink(table)
        })?;
        Ok((digests, losses))
    }

    /// Data that is unreadable now may have been copied by an earlier run, and must not count as surplus.
    fn is_complete(&self, losses: &LossSummary) -> bool {
        self.job.is_complete && !losses.is_serious()
    }

    /// The compared scope, in which the migration's values up to `version` count as part of the source.
    fn compared_up_to(&self, version: Version) -> VerifyScope {
        VerifyScope {
            source: Some(version),
            ..self.compared.clone()
        }
    }
}

/// What a job has read from the source.
struct RangeSummary {
    digests: SourceDigests,
    losses: LossSummary,
    /// The result of the comparison, if it has shown that there is nothing to copy.
    findings: Option<Findings>,
}

impl<'a> MigrationWorker<'a> {
    pub fn new(
        source: &'a MigrationSource,
        node: &Connection,
        remover: &'a PointRemover,
        progress: &'a Mutex<ProgressDisplay>,
        mode: JobMode,
    ) -> Result<Self, CommandError> {
        let api = NodeApi::new(&node.clone().with_header(IMPORT_HEADER.0, IMPORT_HEADER.1))?;
        Ok(Self {
            source,
            api,
            remover,
            progress,
            mode,
        })
    }

    pub fn process(&mut self, job: &MigrationJob) -> Result<JobResult, CommandError> {
        let started = Instant::now();
        let window = job.window();
        let reader = RangeReader {
            source: self.source,
            progress: self.progress,
            job,
            window,
            compared: VerifyScope {
                time: TimeSpan::new(window.compared_since, window.last),
                ..job.scope.clone()
            },
        };

        let RangeSummary {
            digests,
            losses,
            findings,
        } = match (&job.target, job.scope.source) {
            (JobTarget::Policy(_), Some(run)) if self.mode != JobMode::Verify => {
                self.copy_if_different(&reader, run)?
            }
            _ => {
                let (digests, losses) = reader.digest(&mut |_| Ok(()))?;
                RangeSummary {
                    digests,
                    losses,
                    findings: None,
                }
            }
        };

        let is_unchanged = findings.is_some();
        let mut findings = match (&job.target, findings) {
            (_, Some(findings)) => findings,
            (JobTarget::Policy(_), None) => self.verify(&reader, &reader.compared, &digests)?,
            (JobTarget::Absent(outcome), None) => {
                let mut findings = Findings::default();
                let name = format!("all of {}.{}", job.scope.database, job.scope.policy);
                findings.add(&name, *outcome, digests.total().values);
                findings
            }
        };

        if !reader.is_complete(&losses) {
            findings.remove(ValueOutcome::Surplus);
        }
        if self.mode == JobMode::Final && findings.totals.contains_key(&ValueOutcome::LaterCopy) {
            self.recount_forwarded(&reader, &digests, &mut findings)?;
        }

        self.progress.lock().add(job.bytes());
        Ok(JobResult {
            digest: digests.total(),
            findings,
            losses,
            is_unchanged,
            seconds: started.elapsed().as_secs_f64(),
        })
    }

    fn verify(
        &mut self,
        reader: &RangeReader<'_>,
        scope: &VerifyScope,
        digests: &SourceDigests,
    ) -> Result<Findings, CommandError> {
        verify(&mut self.api, scope, digests, |sink| {
            reader.read(sink).map(drop)
        })
    }

    fn copy_if_different(
        &mut self,
        reader: &RangeReader<'_>,
        run: Version,
    ) -> Result<RangeSummary, CommandError> {
        let stored = match stored_digests(&mut self.api, &reader.compared) {
            Ok(stored) => Some(stored),
            // The node cannot read the range, for example because a file is corrupt. Replacing the range may repair it.
            // If it does not, the verification reports the same error.
            Err(error) if matches!(error.downcast_ref(), Some(ConnectionError::Rejected(_))) => {
                None
            }
            Err(error) => return Err(error),
        };

        let earlier_copy = stored.as_ref().filter(|stored| has_copied_values(stored));
        if let Some(stored) = earlier_copy {
            let (digests, losses) = reader.digest(&mut |_| Ok(()))?;
            let (findings, differing) = compare_digests(stored, &digests);
            if differing.is_empty() && !digests.has_uncompared_points {
                let findings = Some(findings);
                return Ok(RangeSummary {
                    digests,
                    losses,
                    findings,
                });
            }
        }

        let scope = &reader.job.scope;
        let mut rejected = LossSummary::default();
        let (digests, mut losses) = encode_and_send(
            |sink| reader.digest(sink),
            |body| {
                self.api.send_points(body, &mut |api, bytes| {
                    write_body(&mut api.session, scope, run, bytes, &mut rejected)
                })
            },
        )?;
        losses.extend(&rejected);

        // Replace only if necessary. A node that is behind learns of the replacement before it gets the new points, and
        // shows the range as empty in between.
        if reader.is_complete(&losses)
            && (stored.is_none() || earlier_copy.is_some() && self.has_leftovers(reader, run)?)
        {
            self.remove_leftovers(scope, run)?;
        }

        Ok(RangeSummary {
            digests,
            losses,
            findings: None,
        })
    }

    fn remove_leftovers(&mut self, scope: &VerifyScope, run: Version) -> Result<(), CommandError> {
        let leftovers = Removal {
            scope: VerifyScope {
                source: Some(version_before(run)),
                ..scope.clone()
            },
            cause: RemovalCause::Deleted,
        };
        self.remover
            .save_and_remove(&mut self.api, &[leftovers], |api| {
                api.call("replace", scope)
            })
    }

    /// Returns true if the node has values from before the run. The run has written all of the source's values again, so
    /// these are exactly the ones that the source no longer has.
    fn has_leftovers(
        &mut self,
        reader: &RangeReader<'_>,
        run: Version,
    ) -> Result<bool, CommandError> {
        let before_run = reader.compared_up_to(version_before(run));
        let stored = stored_digests(&mut self.api, &before_run)?;
        Ok(stored.values().any(|digests| digests.migrated.values > 0))
    }

    /// InfluxDB forwards a write after storing it, so the last writes of a source always arrive after its last change.
    /// Compares the forwarded values with the source, and keeps only those in `findings` that it lacks.
    fn recount_forwarded(
        &mut self,
        reader: &RangeReader<'_>,
        digests: &SourceDigests,
        findings: &mut Findings,
    ) -> Result<(), CommandError> {
        let all = self.verify(reader, &reader.compared_up_to(Version(u64::MAX)), digests)?;
        let lacking = |findings: &Findings| -> u64 {
            let outcomes = [ValueOutcome::Surplus, ValueOutcome::Different];
            outcomes
                .iter()
                .filter_map(|outcome| findings.totals.get(outcome))
                .sum()
        };
        let values = lacking(&all).saturating_sub(lacking(findings));
        let name = format!("{}.{}", reader.compared.database, reader.compared.policy);
        findings.remove(ValueOutcome::LaterCopy);
        findings.add(&name, ValueOutcome::LaterCopy, values);
        Ok(())
    }
}

fn version_before(run: Version) -> Version {
    Version(run.0.saturating_sub(1))
}

fn has_copied_values(stored: &StoredDigests) -> bool {
    let mut digests = stored.values();
    digests.any(|digests| digests.migrated.values + digests.later_copies.values > 0)
}
