//! The counts and the conclusion of an examination. The report serialises to JSON; `text.rs` formats it as text.

mod text;

use serde::Serialize;

use crate::examine::{Finding, Stage};
use crate::verdict::Verdict;

/// The versions of the servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ServerVersions {
    /// Empty without an old server.
    pub old: String,
    pub new: String,
}

/// The number of queries by outcome.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct OutcomeCounts {
    /// The sum of `same`, `harmless` and `different`.
    pub compared: usize,
    pub same: usize,
    pub harmless: usize,
    pub different: usize,
    pub empty: usize,
    pub refused: usize,
    pub skipped: usize,
    /// The old server gave no response, or a different one each time.
    pub unstable: usize,
    /// Neither server gave a response.
    pub failed: usize,
    /// The median and the 95th percentile of the old server's response times, in milliseconds.
    pub old_ms: Option<[f64; 2]>,
    pub new_ms: Option<[f64; 2]>,
}

/// Whether clients can switch to the new server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Conclusion {
    /// Data was compared, nothing differs, and nothing was left out.
    Passed,
    Different,
    /// Nothing differs, but something that should have been compared was not.
    Inconclusive,
}

/// What an examination collected.
pub struct ExaminationResults {
    pub versions: ServerVersions,
    pub has_old: bool,
    pub findings: Vec<Finding>,
    pub notes: Vec<String>,
    pub coverage_gaps: Vec<String>,
    pub is_complete: bool,
}

/// The result of an examination.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub versions: ServerVersions,
    pub conclusion: Conclusion,
    /// Three lines: the counts, the conclusion, and the response times.
    pub verdict: [String; 3],
    pub total: OutcomeCounts,
    pub stages: Vec<(Stage, OutcomeCounts)>,
    pub findings: Vec<Finding>,
    /// Remarks that do not affect the conclusion.
    pub notes: Vec<String>,
    /// False if the user interrupted the examination.
    pub is_complete: bool,
}

impl OutcomeCounts {
    fn new<'a>(findings: impl Iterator<Item = &'a Finding> + Clone) -> Self {
        let mut counts = Self {
            old_ms: percentiles(findings.clone().filter_map(|finding| finding.old_ms)),
            new_ms: percentiles(findings.clone().filter_map(|finding| finding.new_ms)),
            ..Self::default()
        };
        for finding in findings {
            counts.compared += usize::from(finding.verdict.is_compared());
            *match finding.verdict {
                Verdict::Same => &mut counts.same,
                Verdict::Harmless(_) => &mut counts.harmless,
                Verdict::Differs(_) => &mut counts.different,
                Verdict::Empty => &mut counts.empty,
                Verdict::Refused(_) => &mut counts.refused,
                Verdict::Skipped(_) => &mut counts.skipped,
                Verdict::Unstable => &mut counts.unstable,
                Verdict::BothFailed => &mut counts.failed,
            } += 1;
        }
        counts
    }

    /// The queries for which it is unknown whether they work on the new server.
    fn unverified(&self) -> usize {
        self.refused + self.skipped + self.unstable + self.failed
    }

    fn query_count(&self) -> usize {
        self.compared + self.empty + self.unverified()
    }
}

/// The median and the 95th percentile.
fn percentiles(times: impl Iterator<Item = f64>) -> Option<[f64; 2]> {
    let mut times: Vec<f64> = times.collect();
    times.sort_by(f64::total_cmp);
    let percentile = |percent: usize| times.get(times.len() * percent / 100).copied();
    Some([percentile(50)?, percentile(95)?])
}

impl Report {
    #[must_use]
    pub fn new(results: ExaminationResults) -> Self {
        let findings = &results.findings;
        let total = OutcomeCounts::new(findings.iter());
        let stages = Stage::ALL.into_iter().filter_map(|stage| {
            let counts =
                OutcomeCounts::new(findings.iter().filter(|finding| finding.stage == stage));
            (counts.query_count() > 0).then_some((stage, counts))
        });
        let (conclusion, message) = conclude(&results, &total);
        Self {
            conclusion,
            verdict: [summary(&total), message, response_times(&total)],
            total,
            stages: stages.collect(),
            versions: results.versions,
            findings: results.findings,
            notes: results.notes,
            is_complete: results.is_complete,
        }
    }
}

fn format_query_count(count: usize) -> String {
    format!("{count} {}", if count == 1 { "query" } else { "queries" })
}

fn summary(total: &OutcomeCounts) -> String {
    let mut line = format!(
        "{}: {} compared ({} equal, {} with harmless differences, {} different), {} empty, {} refused, {} skipped",
        format_query_count(total.query_count()),
        total.compared,
        total.same,
        total.harmless,
        total.different,
        total.empty,
        total.refused,
        total.skipped
    );
    for (count, label) in [(total.unstable, "unstable"), (total.failed, "failed")] {
        if count > 0 {
            line.push_str(&format!(", {count} {label}"));
        }
    }
    line + "."
}

fn conclude(results: &ExaminationResults, total: &OutcomeCounts) -> (Conclusion, String) {
    let is_different = |finding: &&Finding| matches!(finding.verdict, Verdict::Differs(_));
    if let Some(first) = results.findings.iter().find(is_different) {
        let advice = match first.advice.as_str() {
            "" => "If no setting explains it, report it with both responses.",
            advice => advice,
        };
        let name = text::collapse_whitespace(&first.name);
        let message = format!("Do not switch yet. The first difference is in \"{name}\". {advice}");
        return (Conclusion::Different, message);
    }
    let mut reasons = results.coverage_gaps.clone();
    if total.unverified() > 0 {
        reasons.push(format!(
            "{} could not be compared (see above)",
            format_query_count(total.unverified())
        ));
    }
    if !results.is_complete {
        reasons = vec!["the run was interrupted".to_string()];
    }
    if !reasons.is_empty() {
        let message = format!(
            "Inconclusive: no difference was found, but {}.",
            reasons.join(", and ")
        );
        return (Conclusion::Inconclusive, message);
    }
    let message = if results.has_old {
        "You can switch: point your clients at the new server."
    } else {
        "The node responds as clients expect. To compare it with InfluxDB, add --from URL."
    };
    (Conclusion::Passed, message.to_string())
}

fn response_times(total: &OutcomeCounts) -> String {
    let format = |[median, p95]: [f64; 2]| format!("{median:.1} ms, {p95:.1} ms");
    let times = match (total.old_ms, total.new_ms) {
        (Some(old), Some(new)) => format!("old {}; new {}", format(old), format(new)),
        (_, Some(new)) => format(new),
        _ => "none measured".to_string(),
    };
    format!("Response times (median, 95th percentile): {times}.")
}
