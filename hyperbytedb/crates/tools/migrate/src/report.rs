//! The report of a run or a verification, and its verdict.

use std::collections::{BTreeMap, BTreeSet};

use client::connection::ConnectionError;
use client::output::{
    CommandError, PartialFailure, escape_line, format_bytes, format_count, format_table, print_json,
};
use observability::secrets::redact_urls_in;
use storage::migration::ValueOutcome;

use super::output::RunOutput;
use super::run::now_ns;
use super::state::{CopiedShard, MigrationReport, PolicyReport, ReportEntry, ValueDifference};
use super::verification::is_fault;
use super::worker::{JobResult, JobTarget, MigrationJob};

/// The number of differences that are printed.
const MAX_PRINTED_DIFFERENCES: usize = 20;
/// The number of differences that are kept for each policy.
const MAX_STORED_DIFFERENCES: usize = 100;

/// The advice for somebody who has dropped databases in order to copy them again.
pub const START_OVER: &str = "to start over, run `hyperbytedb migrate cancel` first";

/// A cancellation turns the copied points into the node's own, which no later run corrects.
pub const AFTER_CANCELLATION: &str = "Between `hyperbytedb migrate cancel` and a new attempt, you must drop the databases \
    that the cancelled attempt has copied to the node, or they keep values that InfluxDB has changed or deleted. Dropping \
    them loses what clients have written to them on the node.\n";

/// Notes on the databases and policies that stay empty because a client has dropped them.
pub fn explain_dropped_targets(jobs: &[MigrationJob]) -> BTreeSet<String> {
    let dropped = jobs
        .iter()
        .filter(|job| matches!(job.target, JobTarget::Absent(ValueOutcome::DeletedByClient)));
    let describe = |job: &MigrationJob| {
        format!(
            "{}.{} was dropped on the node, so this migration copies nothing into it; {START_OVER}",
            job.scope.database, job.scope.policy
        )
    };
    dropped.map(describe).collect()
}

/// Notes on differences that no run can remove: after a change of the shard duration, InfluxDB may hold a point twice.
pub fn explain_overlaps(jobs: &[MigrationJob], results: &[JobResult]) -> Vec<String> {
    let overlapping = jobs.iter().zip(results).filter(|(job, result)| {
        job.range.shards.len() > 1
            && result
                .findings
                .totals
                .contains_key(&ValueOutcome::Different)
    });
    let describe = |(job, _): (&MigrationJob, _)| {
        let ids: Vec<u64> = job.range.shards.iter().map(|shard| shard.id).collect();
        format!(
            "the shards {ids:?} of {} overlap. If a point was written to two of them, InfluxDB returns both values, and \
             the node keeps one",
            job.source_database
        )
    };
    overlapping.map(describe).collect()
}

/// Builds the report entries for the given jobs.
pub fn build_entries(
    jobs: &[MigrationJob],
    results: &[JobResult],
    notes: Vec<String>,
    problems: Vec<String>,
) -> Vec<ReportEntry> {
    let mut entries: Vec<ReportEntry> = notes.into_iter().map(ReportEntry::Note).collect();
    entries.extend(problems.into_iter().map(ReportEntry::Failed));
    let mut policies: BTreeMap<_, PolicyReport> = BTreeMap::new();
    for (job, result) in jobs.iter().zip(results) {
        let database = &job.source_database;
        let name = &job.scope.policy;
        let shard = job.range.shards.first().map_or(0, |shard| shard.id);
        let policy = policies.entry((database, name)).or_default();
        policy.database = database.clone();
        policy.policy = name.clone();
        add_result(policy, job, result, shard);
        entries.push(ReportEntry::Copied(CopiedShard {
            database: database.clone(),
            policy: name.clone(),
            shard,
            bytes: job.bytes(),
            copied_at_ns: now_ns(),
            seconds: result.seconds,
            first: job.scope.time.first,
            last: job.scope.time.last,
            digest: result.digest,
            losses: result.losses.clone(),
        }));
    }
    entries.extend(policies.into_values().map(ReportEntry::Verified));
    entries
}

fn add_result(policy: &mut PolicyReport, job: &MigrationJob, result: &JobResult, shard: u64) {
    policy.shards += job.range.shards.len();
    policy.unchanged_shards += if result.is_unchanged {
        job.range.shards.len()
    } else {
        0
    };
    policy.values += result.digest.values;
    policy.bytes += job.bytes();
    policy.is_incomplete |= !job.is_complete || result.losses.is_serious();
    for (outcome, values) in &result.findings.totals {
        *policy.totals.entry(*outcome).or_default() += values;
    }
    policy
        .differences
        .extend(result.findings.examples.iter().map(|finding| {
            let (source_values, node_values) = match finding.outcome {
                ValueOutcome::Missing | ValueOutcome::DeletedByClient => (finding.values, 0),
                ValueOutcome::Different | ValueOutcome::ChangedByClient => {
                    (finding.values, finding.values)
                }
                ValueOutcome::Surplus | ValueOutcome::AddedByClient | ValueOutcome::LaterCopy => {
                    (0, finding.values)
                }
            };
            ValueDifference {
                shard,
                subject: finding.field.clone(),
                outcome: Some(finding.outcome),
                source_values,
                node_values,
            }
        }));
    policy
        .differences
        .sort_by_key(|difference| difference.outcome);
    policy.differences.truncate(MAX_STORED_DIFFERENCES);
}

fn describe_outcome(outcome: ValueOutcome) -> &'static str {
    match outcome {
        ValueOutcome::Missing => "missing",
        ValueOutcome::Different => "different",
        ValueOutcome::Surplus => "no longer in InfluxDB",
        ValueOutcome::ChangedByClient => "changed on the node by a client",
        ValueOutcome::DeletedByClient => "deleted on the node by a client",
        ValueOutcome::AddedByClient => "added on the node",
        ValueOutcome::LaterCopy => "forwarded by InfluxDB after the source snapshot",
    }
}

/// The number of values with this outcome in all policies.
pub fn total(report: &MigrationReport, outcome: ValueOutcome) -> u64 {
    let policies = report.policies.iter();
    policies
        .filter_map(|policy| policy.totals.get(&outcome))
        .sum()
}

/// Decides success or failure from the totals, which include the differences that are not printed.
///
/// # Errors
/// When the node's data differs from the source, or the comparison was incomplete.
pub fn check_outcome(
    report: &MigrationReport,
    allows_client_changes: bool,
) -> Result<(), CommandError> {
    let outcomes = || {
        report
            .policies
            .iter()
            .flat_map(|policy| policy.totals.keys().copied())
    };
    let mismatch = |message: &str| Err(ConnectionError::DataMismatch(message.to_string()).into());
    if outcomes().any(is_fault) {
        return mismatch("the node's data differs from InfluxDB's: see above");
    }
    if !report.problems.is_empty() || report.policies.iter().any(|policy| policy.is_incomplete) {
        return Err(PartialFailure(
            "some InfluxDB data could not be read or stored: see above".to_string(),
        )
        .into());
    }
    let is_client_change = |outcome| {
        matches!(
            outcome,
            ValueOutcome::ChangedByClient | ValueOutcome::DeletedByClient
        )
    };
    if !allows_client_changes && outcomes().any(is_client_change) {
        return mismatch(
            "clients have changed or deleted values on the node; use --allow-client-changes to accept this",
        );
    }
    Ok(())
}

fn format_comparison(policy: &PolicyReport) -> String {
    let totals = policy
        .totals
        .iter()
        .map(|(outcome, values)| format!("{values} {}", describe_outcome(*outcome)));
    let mut parts: Vec<String> = totals.collect();
    if policy.is_incomplete {
        parts.insert(0, "incomplete".to_string());
    }
    match (parts.is_empty(), policy.differences.len()) {
        (true, 0) => "equal".to_string(),
        (true, differences) => format_count(differences as u64, "difference"),
        (false, _) => parts.join(", "),
    }
}

pub fn print_as_json(report: &MigrationReport) {
    let mut json = serde_json::json!(report);
    // The destinations of subscriptions may contain passwords.
    json["postponed"] = report
        .postponed
        .iter()
        .map(|text| redact_urls_in(text))
        .collect();
    print_json(&json);
}

pub fn print_report(report: &MigrationReport, output: &RunOutput) {
    let header = [
        "DATABASE",
        "POLICY",
        "SHARDS",
        "VALUES",
        "SIZE",
        "COMPARISON",
    ];
    let mut rows = vec![header.map(str::to_string).to_vec()];
    rows.extend(report.policies.iter().map(|policy| {
        let shards = policy.shards.to_string();
        let values = policy.values.to_string();
        vec![
            policy.database.clone(),
            policy.policy.clone(),
            shards,
            values,
            format_bytes(policy.bytes),
            format_comparison(policy),
        ]
    }));
    output.print(&format_table(&rows));

    let print_line = |line: &String| output.print(&format!("{}\n", escape_line(line)));
    fault_lines(report).iter().for_each(print_line);
    report.notes.iter().for_each(|note| output.note(note));
    closing_lines(report).iter().for_each(print_line);
}

fn fault_lines(report: &MigrationReport) -> Vec<String> {
    let mut differences: Vec<_> = report
        .policies
        .iter()
        .flat_map(|policy| &policy.differences)
        .collect();
    differences.sort_by_key(|difference| difference.outcome);
    let lines = differences
        .iter()
        .take(MAX_PRINTED_DIFFERENCES)
        .map(|difference| {
            let ValueDifference {
                shard,
                subject,
                source_values,
                node_values,
                ..
            } = difference;
            let outcome = difference
                .outcome
                .map_or("values in total, with differences", describe_outcome);
            format!(
                "shard {shard}: {subject}: {} {outcome}",
                source_values.max(node_values)
            )
        });
    let mut lines: Vec<String> = lines.collect();
    if differences.len() > MAX_PRINTED_DIFFERENCES {
        lines.push("more differences are counted in the table".to_string());
    }

    lines.extend(report.total_losses().report_lines());

    lines.extend(
        report
            .problems
            .iter()
            .map(|problem| format!("error: {problem}")),
    );
    lines
}

fn closing_lines(report: &MigrationReport) -> Vec<String> {
    let mut lines = Vec::new();
    let unchanged: usize = report
        .policies
        .iter()
        .map(|policy| policy.unchanged_shards)
        .sum();
    if unchanged > 0 {
        let unchanged = format_count(unchanged as u64, "shard");
        lines.push(format!(
            "{unchanged} unchanged: compared, but not copied again"
        ));
    }

    if let Some(endpoints) = &report.endpoints {
        let files = report.saved.iter();
        lines.extend(files.flat_map(|file| file.report_lines(&endpoints.to)));
    }
    lines
}
