//! The report as text. Long lists are truncated here; the JSON report has everything.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde_json::Value;

use super::{Report, format_query_count};
use crate::examine::Finding;
use crate::verdict::Verdict;

/// The number of queries with differences that are printed.
const MAX_PRINTED_QUERIES: usize = 20;
/// The number of differences that are printed for one query.
const MAX_PRINTED_DIFFERENCES: usize = 3;
/// The number of reasons for not comparing that are printed, and of queries for each.
const MAX_PRINTED_REASONS: usize = 50;
const MAX_PRINTED_EXAMPLES: usize = 10;
/// The longest printed value, in characters.
const MAX_VALUE_CHARS: usize = 160;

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
            writeln!(out, "note: {}", collapse_whitespace(note))?;
        }
        writeln!(out, "\n{}", self.verdict.join("\n"))
    }
}

impl Report {
    fn write_table(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut write_row = |stage: &str, cells: [String; 8], times: [String; 2]| {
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
        write_row("", columns.map(String::from), times.map(String::from))?;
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
            write_row(stage.name(), cells.map(|count| count.to_string()), times)?;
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
        for (finding, differences) in different.take(MAX_PRINTED_QUERIES) {
            writeln!(out, "\n{}", heading(finding))?;
            writeln!(
                out,
                "  {}",
                truncated(&collapse_whitespace(&finding.query), 4 * MAX_VALUE_CHARS)
            )?;
            for difference in differences.iter().take(MAX_PRINTED_DIFFERENCES) {
                writeln!(
                    out,
                    "  {}: {}",
                    collapse_whitespace(&difference.path),
                    difference.description
                )?;
                writeln!(out, "    old: {}", format_value(&difference.old))?;
                writeln!(out, "    new: {}", format_value(&difference.new))?;
            }
            write_remainder(out, "  ", differences.len(), MAX_PRINTED_DIFFERENCES)?;
            let advice = format!("{} {}", finding.impact, finding.advice);
            writeln!(out, "  {}", advice.trim())?;
        }
        write_remainder(out, "\n", self.total.different, MAX_PRINTED_QUERIES)
    }

    /// Lists the queries that could not be compared, grouped by the reason. Failures come first.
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
        groups.sort_by_key(|((label, reason), findings)| {
            let fails = *label != "skipped" || crate::skipped::predicts_failure(reason);
            std::cmp::Reverse((fails, findings.len()))
        });

        for ((label, reason), findings) in groups.iter().take(MAX_PRINTED_REASONS) {
            let reason = truncated(&collapse_whitespace(reason), 4 * MAX_VALUE_CHARS);
            writeln!(
                out,
                "\n{label} ({}): {reason}",
                format_query_count(findings.len())
            )?;
            for finding in findings.iter().take(MAX_PRINTED_EXAMPLES) {
                writeln!(out, "  {}", heading(finding))?;
                if !finding.query.is_empty() {
                    writeln!(
                        out,
                        "    {}",
                        truncated(&collapse_whitespace(&finding.query), MAX_VALUE_CHARS)
                    )?;
                }
            }
            write_remainder(out, "  ", findings.len(), MAX_PRINTED_EXAMPLES)?;
        }

        write_remainder(out, "\n", groups.len(), MAX_PRINTED_REASONS)
    }

    fn write_rules(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut counts: BTreeMap<(String, &str), usize> = BTreeMap::new();
        for finding in &self.findings {
            if let Verdict::Harmless(rules) = &finding.verdict {
                for rule in rules {
                    *counts.entry((rule.link(), rule.description)).or_default() += 1;
                }
            }
        }
        if !counts.is_empty() {
            writeln!(out, "\nharmless differences:")?;
        }
        for ((link, description), count) in counts {
            writeln!(out, "  {count} × {description} ({link})")?;
        }
        Ok(())
    }
}

fn write_remainder(
    out: &mut Formatter<'_>,
    prefix: &str,
    count: usize,
    limit: usize,
) -> fmt::Result {
    match count.saturating_sub(limit) {
        0 => Ok(()),
        omitted => writeln!(out, "{prefix}and {omitted} more, which --json lists"),
    }
}

fn heading(finding: &Finding) -> String {
    format!(
        "{}: {}",
        finding.stage.name(),
        collapse_whitespace(&finding.name)
    )
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => "-".to_string(),
        other => truncated(&other.to_string(), MAX_VALUE_CHARS),
    }
}

fn truncated(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        None => text.to_string(),
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}

/// Collapses each run of whitespace to one space, because names and statements may span several lines.
pub fn collapse_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
