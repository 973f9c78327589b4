//! The report as text. Long lists are truncated here; the JSON report has everything.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde_json::Value;

use super::{Report, queries};
use crate::examine::Finding;
use crate::verdict::Verdict;

/// The number of queries with differences that are printed.
const DIFFERENT_MAX: usize = 20;
/// The number of differences that are printed for one query.
const DIFFERENCES_MAX: usize = 3;
/// The number of reasons for not comparing that are printed, and of queries for each.
const REASONS_MAX: usize = 50;
const EXAMPLES_MAX: usize = 10;
/// The longest printed value, in characters.
const VALUE_LENGTH_MAX: usize = 160;

impl Display for Report {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        if !self.versions.old.is_empty() {
            writeln!(out, "old: {}", self.versions.old)?;
        }
        writeln!(out, "new: {}\n", self.versions.new)?;
        self.write_table(out)?;
        self.write_differences(out)?;
        self.write_unverified(out)?;
        self.write_rules(out)?;
        if !self.notes.is_empty() {
            writeln!(out)?;
        }
        for note in &self.notes {
            writeln!(out, "note: {}", on_one_line(note))?;
        }
        writeln!(out, "\n{}", self.verdict.join("\n"))
    }
}

impl Report {
    fn write_table(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut row = |stage: &str, cells: [String; 8], times: [String; 2]| {
            write!(out, "{stage:<10}")?;
            for (cell, width) in cells.iter().zip([7, 10, 11, 7, 9, 9, 10, 8]) {
                write!(out, "{cell:>width$}")?;
            }
            writeln!(out, "{:>17}{:>17}", times[0], times[1])
        };
        let columns = [
            "EQUAL",
            "HARMLESS",
            "DIFFERENT",
            "EMPTY",
            "REFUSED",
            "SKIPPED",
            "UNSTABLE",
            "FAILED",
        ];
        let times = ["OLD p50, p95 ms", "NEW p50, p95 ms"];
        row("", columns.map(String::from), times.map(String::from))?;
        for (stage, counts) in &self.stages {
            let cells = [
                counts.same,
                counts.harmless,
                counts.different,
                counts.empty,
                counts.refused,
                counts.skipped,
                counts.unstable,
                counts.failed,
            ];
            let times = [counts.old_ms, counts.new_ms].map(|times| match times {
                Some([median, p95]) => format!("{median:.1}, {p95:.1}"),
                None => "-".to_string(),
            });
            row(stage.name(), cells.map(|count| count.to_string()), times)?;
        }
        Ok(())
    }

    fn write_differences(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let different = self
            .findings
            .iter()
            .filter_map(|finding| match &finding.verdict {
                Verdict::Differs(differences) => Some((finding, differences)),
                _ => None,
            });
        for (finding, differences) in different.take(DIFFERENT_MAX) {
            writeln!(out, "\n{}", heading(finding))?;
            writeln!(
                out,
                "  {}",
                truncated(&on_one_line(&finding.question), 4 * VALUE_LENGTH_MAX)
            )?;
            for difference in differences.iter().take(DIFFERENCES_MAX) {
                writeln!(
                    out,
                    "  {}: {}",
                    on_one_line(&difference.path),
                    difference.sentence
                )?;
                writeln!(out, "    old: {}", format_value(&difference.old))?;
                writeln!(out, "    new: {}", format_value(&difference.new))?;
            }
            write_remainder(out, "  ", differences.len(), DIFFERENCES_MAX)?;
            let advice = format!("{} {}", finding.meaning, finding.advice);
            writeln!(out, "  {}", advice.trim())?;
        }
        write_remainder(out, "\n", self.total.different, DIFFERENT_MAX)
    }

    /// Lists the queries that could not be compared, grouped by the reason.
    fn write_unverified(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut groups: BTreeMap<(&str, &str), Vec<&Finding>> = BTreeMap::new();
        for finding in &self.findings {
            let key = match &finding.verdict {
                Verdict::Refused(reason) => ("refused", reason.as_str()),
                Verdict::Skipped(reason) => ("skipped", reason.as_str()),
                Verdict::Unstable => (
                    "unstable",
                    "the old server gave no response, or a different one each time",
                ),
                Verdict::BothFailed => (
                    "failed",
                    "both responses were too slow, too large, or interrupted",
                ),
                _ => continue,
            };
            groups.entry(key).or_default().push(finding);
        }
        let mut groups: Vec<_> = groups.into_iter().collect();
        groups.sort_by_key(|(_, findings)| std::cmp::Reverse(findings.len()));
        for ((label, reason), findings) in groups.iter().take(REASONS_MAX) {
            let reason = truncated(&on_one_line(reason), 4 * VALUE_LENGTH_MAX);
            writeln!(out, "\n{label} ({}): {reason}", queries(findings.len()))?;
            for finding in findings.iter().take(EXAMPLES_MAX) {
                writeln!(out, "  {}", heading(finding))?;
                if !finding.question.is_empty() {
                    writeln!(
                        out,
                        "    {}",
                        truncated(&on_one_line(&finding.question), VALUE_LENGTH_MAX)
                    )?;
                }
            }
            write_remainder(out, "  ", findings.len(), EXAMPLES_MAX)?;
        }
        write_remainder(out, "\n", groups.len(), REASONS_MAX)
    }

    fn write_rules(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut counts: BTreeMap<(String, &str), usize> = BTreeMap::new();
        for finding in &self.findings {
            if let Verdict::Harmless(rules) = &finding.verdict {
                for rule in rules {
                    *counts.entry((rule.link(), rule.sentence)).or_default() += 1;
                }
            }
        }
        if !counts.is_empty() {
            writeln!(out, "\nharmless differences:")?;
        }
        for ((link, sentence), count) in counts {
            writeln!(out, "  {count} × {sentence} ({link})")?;
        }
        Ok(())
    }
}

fn write_remainder(
    out: &mut Formatter<'_>,
    prefix: &str,
    count: usize,
    printed: usize,
) -> fmt::Result {
    match count.saturating_sub(printed) {
        0 => Ok(()),
        more => writeln!(out, "{prefix}and {more} more, which --json lists"),
    }
}

fn heading(finding: &Finding) -> String {
    format!("{}: {}", finding.stage.name(), on_one_line(&finding.name))
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => "-".to_string(),
        other => truncated(&other.to_string(), VALUE_LENGTH_MAX),
    }
}

fn truncated(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        None => text.to_string(),
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}

/// Names and statements may have several lines.
pub fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
