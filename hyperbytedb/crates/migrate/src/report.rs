//! The report of a run or a verification, and its verdict.

use std::collections::BTreeMap;

use client::connection::ConnectionError;
use client::output::{Failed, Partly, aligned, bytes, count, on_a_line, print, print_json, time};
use observability::secrets::redact_urls_in;
use storage::migration::Outcome;

use super::losses::Losses;
use super::run::now;
use super::state::{CopiedShard, Difference, PolicyReport, Report, Step};
use super::verification::is_fault;
use super::worker::{Job, JobResult};

/// The number of differences that are printed.
const SHOWN: usize = 20;
/// The number of differences that are kept for each policy.
const KEPT: usize = 100;

/// Builds the report entries for the given jobs.
pub fn steps(
    jobs: &[Job],
    results: &[JobResult],
    notes: Vec<String>,
    problems: Vec<String>,
) -> Vec<Step> {
    let mut steps: Vec<Step> = notes.into_iter().map(Step::Noted).collect();
    steps.extend(problems.into_iter().map(Step::Failed));
    let mut policies: BTreeMap<_, PolicyReport> = BTreeMap::new();
    for (job, result) in jobs.iter().zip(results) {
        let (database, name) = (&job.source_database, &job.scope.policy);
        let shard = job.range.shards.first().map_or(0, |shard| shard.id);
        let policy = policies.entry((database, name)).or_default();
        (policy.database, policy.policy) = (database.clone(), name.clone());
        add_result(policy, job, result, shard);
        steps.push(Step::Copied(CopiedShard {
            database: database.clone(),
            policy: name.clone(),
            shard,
            bytes: job.bytes(),
            at: now(),
            seconds: result.seconds,
            first: job.scope.time.0,
            last: job.scope.time.1,
            digest: result.digest,
            lost: result.losses.clone(),
        }));
    }
    steps.extend(policies.into_values().map(Step::Verified));
    steps
}

fn add_result(policy: &mut PolicyReport, job: &Job, result: &JobResult, shard: u64) {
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
            let (there, here) = match finding.outcome {
                Outcome::Missing | Outcome::DeletedByClient => (finding.values, 0),
                Outcome::Different | Outcome::ChangedByClient => (finding.values, finding.values),
                Outcome::Surplus | Outcome::AddedByClient | Outcome::LaterCopy => {
                    (0, finding.values)
                }
            };
            Difference {
                shard,
                what: finding.field.clone(),
                outcome: Some(finding.outcome),
                values_there: there,
                values_here: here,
            }
        }));
    policy
        .differences
        .sort_by_key(|difference| difference.outcome);
    policy.differences.truncate(KEPT);
}

fn describe(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Missing => "missing",
        Outcome::Different => "different",
        Outcome::Surplus => "no longer in InfluxDB",
        Outcome::ChangedByClient => "changed on the node by a client",
        Outcome::DeletedByClient => "deleted on the node by a client",
        Outcome::AddedByClient => "added on the node",
        Outcome::LaterCopy => "forwarded by InfluxDB after the source snapshot",
    }
}

/// Decides success or failure from the totals, which include the differences that are not printed.
///
/// # Errors
/// When the node lacks something, or not everything was compared.
pub fn verdict(report: &Report, allows_client_changes: bool) -> Result<(), Failed> {
    let outcomes = || {
        report
            .policies
            .iter()
            .flat_map(|policy| policy.totals.keys().copied())
    };
    let different = |message: &str| Err(ConnectionError::Different(message.to_string()).into());
    if outcomes().any(is_fault) {
        return different("the node's data differs from InfluxDB's: see above");
    }
    if !report.problems.is_empty() || report.policies.iter().any(|policy| policy.is_incomplete) {
        return Err(Partly(
            "some InfluxDB data could not be read or stored: see above".to_string(),
        )
        .into());
    }
    let is_client_change =
        |outcome| matches!(outcome, Outcome::ChangedByClient | Outcome::DeletedByClient);
    if !allows_client_changes && outcomes().any(is_client_change) {
        return different(
            "clients have changed or deleted values on the node; use --allow-client-changes to accept this",
        );
    }
    Ok(())
}

fn summary(policy: &PolicyReport) -> String {
    let totals = policy
        .totals
        .iter()
        .map(|(outcome, values)| format!("{values} {}", describe(*outcome)));
    let mut parts: Vec<String> = totals.collect();
    if policy.is_incomplete {
        parts.insert(0, "incomplete".to_string());
    }
    match (parts.is_empty(), policy.differences.len()) {
        (true, 0) => "equal".to_string(),
        (true, differences) => count(differences as u64, "difference"),
        (false, _) => parts.join(", "),
    }
}

pub fn show(report: &Report, as_json: bool) {
    if as_json {
        let mut json = serde_json::json!(report);
        // The destinations of subscriptions may contain passwords.
        json["postponed"] = report
            .postponed
            .iter()
            .map(|text| redact_urls_in(text))
            .collect();
        return print_json(&json);
    }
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
        let (shards, values) = (policy.shards.to_string(), policy.values.to_string());
        vec![
            policy.database.clone(),
            policy.policy.clone(),
            shards,
            values,
            bytes(policy.bytes),
            summary(policy),
        ]
    }));
    let lines = details(report);
    print(
        &lines
            .iter()
            .fold(aligned(&rows), |text, line| text + &on_a_line(line) + "\n"),
    );
}

fn details(report: &Report) -> Vec<String> {
    let mut differences: Vec<_> = report
        .policies
        .iter()
        .flat_map(|policy| &policy.differences)
        .collect();
    differences.sort_by_key(|difference| difference.outcome);
    let lines = differences.iter().take(SHOWN).map(|difference| {
        let Difference {
            shard,
            what,
            values_there,
            values_here,
            ..
        } = difference;
        let outcome = difference
            .outcome
            .map_or("values in total, with differences", describe);
        format!(
            "shard {shard}: {what}: {} {outcome}",
            values_there.max(values_here)
        )
    });
    let mut lines: Vec<String> = lines.collect();
    if differences.len() > SHOWN {
        lines.push("more differences are counted in the table".to_string());
    }
    let mut losses = Losses::default();
    report
        .shards
        .iter()
        .for_each(|shard| losses.extend(&shard.lost));
    let losses = losses.0.iter();
    lines.extend(losses.map(|(reason, loss)| {
        format!(
            "not copied: {} × {reason}; first: {}",
            loss.count, loss.location
        )
    }));
    lines.extend(
        report
            .problems
            .iter()
            .map(|problem| format!("error: {problem}")),
    );
    lines.extend(report.notes.iter().map(|note| format!("note: {note}")));
    let unchanged: usize = report
        .policies
        .iter()
        .map(|policy| policy.unchanged_shards)
        .sum();
    if unchanged > 0 {
        let unchanged = count(unchanged as u64, "shard");
        lines.push(format!(
            "{unchanged} unchanged in InfluxDB since the last verification, and skipped"
        ));
    }
    match (&report.begun, report.finished) {
        (_, Some(at)) => lines.push(format!("finished at {}", time(at))),
        (Some(_), None) if report.policies.is_empty() => {
            lines.push("the last run did not verify any data".to_string())
        }
        (Some(_), None) => lines.push(
            "after stopping InfluxDB and completing a final run, use: hyperbytedb migrate finish"
                .to_string(),
        ),
        (None, None) => {}
    }
    lines
}
