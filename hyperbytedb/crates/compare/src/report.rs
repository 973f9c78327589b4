//! The findings of an examination, for people and as JSON.

use std::fmt::Write;

use serde::Serialize;
use serde_json::Value;

use crate::examine::{Finding, Stage};
use crate::rules::Rule;
use crate::verdict::Verdict;

/// Differences that are printed. JSON has all.
const SHOWN: usize = 20;
/// Differences that are printed of one answer.
const SHOWN_OF_ONE: usize = 3;
/// The longest printed value.
const VALUE_LETTERS: usize = 160;

/// The versions of the servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Versions {
    /// Empty without an old server.
    pub old: String,
    pub new: String,
}

/// How many questions had which answers.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Counts {
    pub same: usize,
    pub harmless: usize,
    pub different: usize,
    /// The old server disagrees with itself.
    pub unstable: usize,
    pub failed: usize,
    /// The median and the 95th percentile of the old server in milliseconds.
    pub old_ms: Option<[f64; 2]>,
    pub new_ms: Option<[f64; 2]>,
}

/// The result of an examination.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub versions: Versions,
    /// Three lines: how many answers are the same, what to do first, and how fast both are.
    pub verdict: [String; 3],
    pub total: Counts,
    pub stages: Vec<(Stage, Counts)>,
    pub findings: Vec<Finding>,
    /// Skipped checks, with the reasons.
    pub notes: Vec<String>,
    /// False if the user stopped the examination.
    pub is_complete: bool,
}

impl Counts {
    fn of<'a>(findings: impl Iterator<Item = &'a Finding> + Clone) -> Self {
        let count = |is_such: fn(&Verdict) -> bool| {
            findings.clone().filter(|one| is_such(&one.verdict)).count()
        };
        let times = |time: fn(&Finding) -> Option<f64>| {
            let mut times: Vec<f64> = findings.clone().filter_map(time).collect();
            times.sort_by(f64::total_cmp);
            let at = |part: usize| {
                times.get((times.len() * part / 100).min(times.len().saturating_sub(1)))
            };
            Some([*at(50)?, *at(95)?])
        };
        Self {
            same: count(|verdict| *verdict == Verdict::Same),
            harmless: count(|verdict| matches!(verdict, Verdict::Harmless(_))),
            different: count(|verdict| matches!(verdict, Verdict::Differs(_))),
            unstable: count(|verdict| *verdict == Verdict::Unstable),
            failed: count(|verdict| *verdict == Verdict::BothFailed),
            old_ms: times(|finding| finding.old_ms),
            new_ms: times(|finding| finding.new_ms),
        }
    }

    fn questions(&self) -> usize {
        self.same + self.harmless + self.different + self.unstable + self.failed
    }
}

impl Report {
    #[must_use]
    pub fn new(
        versions: Versions,
        findings: Vec<Finding>,
        notes: Vec<String>,
        is_complete: bool,
    ) -> Self {
        let total = Counts::of(findings.iter());
        let stages = Stage::ALL.into_iter().filter_map(|stage| {
            let counts = Counts::of(findings.iter().filter(|finding| finding.stage == stage));
            (counts.questions() > 0).then_some((stage, counts))
        });
        let stages = stages.collect();
        let verdict = [
            outcome(&total, &findings),
            first_step(&findings, !versions.old.is_empty(), is_complete),
            speed(&total),
        ];
        Self {
            versions,
            verdict,
            total,
            stages,
            findings,
            notes,
            is_complete,
        }
    }

    /// True if nothing that was asked differs but by a rule.
    #[must_use]
    pub fn may_switch(&self) -> bool {
        self.total.different == 0
    }

    /// The report for people.
    #[must_use]
    pub fn text(&self) -> String {
        let mut out = String::new();
        // Writing to a string never fails.
        let _written = self.write(&mut out);
        out
    }

    fn write(&self, out: &mut String) -> std::fmt::Result {
        if !self.versions.old.is_empty() {
            writeln!(out, "old: {}", self.versions.old)?;
        }
        writeln!(out, "new: {}\n", self.versions.new)?;
        writeln!(
            out,
            "{:<11}{:>6}{:>10}{:>11}{:>10}{:>8}{:>19}{:>19}",
            "",
            "SAME",
            "HARMLESS",
            "DIFFERENT",
            "UNSTABLE",
            "FAILED",
            "OLD p50, p95 ms",
            "NEW p50, p95 ms"
        )?;
        for (stage, counts) in &self.stages {
            let times = |times: Option<[f64; 2]>| {
                times.map_or("-".to_string(), |[half, most]| {
                    format!("{half:.1}, {most:.1}")
                })
            };
            writeln!(
                out,
                "{:<11}{:>6}{:>10}{:>11}{:>10}{:>8}{:>19}{:>19}",
                stage.name(),
                counts.same,
                counts.harmless,
                counts.different,
                counts.unstable,
                counts.failed,
                times(counts.old_ms),
                times(counts.new_ms)
            )?;
        }
        let different = self
            .findings
            .iter()
            .filter(|finding| matches!(finding.verdict, Verdict::Differs(_)));
        for finding in different.clone().take(SHOWN) {
            write_difference(out, finding)?;
        }
        let more = different.count().saturating_sub(SHOWN);
        if more > 0 {
            writeln!(out, "\n{more} more differences are in the report as JSON.")?;
        }
        let unsteady = self
            .findings
            .iter()
            .filter(|finding| finding.verdict == Verdict::Unstable);
        for finding in unsteady.take(SHOWN) {
            let (name, question) = (on_a_line(&finding.name), on_a_line(&finding.question));
            writeln!(
                out,
                "\nno steady answer of the old server: {name}\n  {}",
                cut(&question, VALUE_LETTERS)
            )?;
        }
        self.write_rules(out)?;
        for (at, note) in self.notes.iter().enumerate() {
            writeln!(
                out,
                "{}note: {}",
                if at == 0 { "\n" } else { "" },
                on_a_line(note)
            )?;
        }
        writeln!(out, "\n{}", self.verdict.join("\n"))
    }

    fn write_rules(&self, out: &mut String) -> std::fmt::Result {
        let mut rules: Vec<(&Rule, usize)> = Vec::new();
        for finding in &self.findings {
            let Verdict::Harmless(found) = &finding.verdict else {
                continue;
            };
            for rule in found {
                match rules.iter_mut().find(|(known, _)| known == rule) {
                    Some((_, count)) => *count += 1,
                    None => rules.push((rule, 1)),
                }
            }
        }
        for (at, (rule, count)) in rules.iter().enumerate() {
            let before = if at == 0 { "\nharmless:\n" } else { "" };
            writeln!(
                out,
                "{before}  {count} × {} ({})",
                rule.sentence,
                rule.link()
            )?;
        }
        Ok(())
    }
}

fn write_difference(out: &mut String, finding: &Finding) -> std::fmt::Result {
    let Verdict::Differs(differences) = &finding.verdict else {
        return Ok(());
    };
    let time = |time: Option<f64>| time.map_or("-".to_string(), |time| format!("{time:.1} ms"));
    writeln!(
        out,
        "\n{}: {}",
        finding.stage.name(),
        on_a_line(&finding.name)
    )?;
    writeln!(
        out,
        "  {}",
        cut(&on_a_line(&finding.question), 4 * VALUE_LETTERS)
    )?;
    for difference in differences.iter().take(SHOWN_OF_ONE) {
        writeln!(
            out,
            "  {}: {}",
            on_a_line(&difference.path),
            difference.sentence
        )?;
        writeln!(out, "    old: {}", shown(&difference.old))?;
        writeln!(out, "    new: {}", shown(&difference.new))?;
    }
    if differences.len() > SHOWN_OF_ONE {
        writeln!(out, "  and {} more", differences.len() - SHOWN_OF_ONE)?;
    }
    let advice = format!("{} {}", finding.meaning, finding.advice);
    writeln!(
        out,
        "  {} ({}, {})",
        advice.trim(),
        time(finding.old_ms),
        time(finding.new_ms)
    )
}

fn shown(value: &Value) -> String {
    match value {
        Value::Null => "-".to_string(),
        other => cut(&other.to_string(), VALUE_LETTERS),
    }
}

fn cut(text: &str, letters: usize) -> String {
    match text.char_indices().nth(letters) {
        None => text.to_string(),
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}

/// Names and statements may have several lines.
fn on_a_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn outcome(total: &Counts, findings: &[Finding]) -> String {
    let rules = findings
        .iter()
        .filter_map(|finding| match &finding.verdict {
            Verdict::Harmless(rules) => Some(rules),
            _ => None,
        });
    let mut rules: Vec<&str> = rules.flatten().map(|rule| rule.id).collect();
    rules.sort_unstable();
    rules.dedup();
    let mut line = format!(
        "{} questions: {} answered the same, {} with harmless differences ({} rules), {} differently",
        total.questions(),
        total.same,
        total.harmless,
        rules.len(),
        total.different
    );
    for (count, what) in [
        (
            total.unstable,
            "to which the old server has no steady answer",
        ),
        (total.failed, "that no server answered"),
    ] {
        if count > 0 {
            line.push_str(&format!(", {count} {what}"));
        }
    }
    line + "."
}

fn first_step(findings: &[Finding], has_old: bool, is_complete: bool) -> String {
    let mut different = findings
        .iter()
        .filter(|finding| matches!(finding.verdict, Verdict::Differs(_)));
    let Some(first) = different.next() else {
        return match has_old {
            _ if !is_complete => "Stopped before the end: run it again to know.".to_string(),
            true => "You can switch: give your clients the new address.".to_string(),
            false => {
                "Clients find what they expect. Compare with your old server, too: --against URL."
                    .to_string()
            }
        };
    };
    let advice = match first.advice.is_empty() {
        true => {
            "Look at the differences above; if no setting explains one, report it with both answers."
        }
        false => &first.advice,
    };
    format!("First: {advice} ({})", on_a_line(&first.name))
}

fn speed(total: &Counts) -> String {
    let times = |[half, most]: [f64; 2]| format!("{half:.1} ms, {most:.1} ms");
    match (total.old_ms, total.new_ms) {
        (Some(old), Some(new)) => format!(
            "Times (median, 95 of 100 below): old {}; new {}.",
            times(old),
            times(new)
        ),
        (_, Some(new)) => format!("Times (median, 95 of 100 below): {}.", times(new)),
        _ => "No times were measured.".to_string(),
    }
}
