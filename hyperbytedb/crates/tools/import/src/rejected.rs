//! Collects rejected lines: their count, reasons and positions.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Write};

use client::output::{format_count, warn};

/// The number of reasons to print.
const MAX_PRINTED_REASONS: usize = 10;
/// The number of distinct reasons to track.
const MAX_REASONS: usize = 1000;
/// The maximum number of requests that are split and retried to locate rejected lines.
const MAX_BISECTIONS: u32 = 2000;

/// Stands for the line of a point whose place in its file is unknown.
const UNLOCATED: u64 = u64::MAX;

/// Statistics on the lines that were rejected for one reason.
struct ReasonStats {
    /// The first such line, or [`UNLOCATED`].
    first_line: u64,
    line_count: u64,
}

/// All rejected lines.
#[derive(Default)]
pub struct RejectedLines {
    /// The `--rejected` file, to which the lines are written.
    file: Option<File>,
    reasons: HashMap<String, ReasonStats>,
    line_count: u64,
    bisections: u32,
}

impl RejectedLines {
    pub fn new(file: Option<File>) -> Self {
        Self {
            file,
            ..Self::default()
        }
    }

    /// Returns true if a request should be split to find its rejected lines. That is only worthwhile as long as another
    /// rejection would still be printed or saved.
    pub fn should_bisect(&mut self) -> bool {
        let is_reported = self.file.is_some() || self.reasons.len() < MAX_PRINTED_REASONS;
        self.bisections += u32::from(is_reported);
        is_reported && self.bisections <= MAX_BISECTIONS
    }

    /// Records `line_count` rejected lines with the same reason. `text` starts at line `line_number` of the file.
    ///
    /// # Errors
    /// When the lines cannot be saved.
    pub fn record(
        &mut self,
        reason: &str,
        line_number: u64,
        line_count: u64,
        text: &[u8],
    ) -> io::Result<()> {
        self.count_reason(reason, line_number, line_count);
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        writeln!(file, "# line {line_number}: {}", reason.replace('\n', " "))?;
        file.write_all(text)
    }

    /// Records points that were sent as columns, and so have no line.
    pub fn record_unlocated(&mut self, reason: &str, count: u64) {
        self.count_reason(reason, UNLOCATED, count);
    }

    fn count_reason(&mut self, reason: &str, line_number: u64, line_count: u64) {
        self.line_count += line_count;
        if let Some(stats) = self.reasons.get_mut(reason) {
            stats.first_line = stats.first_line.min(line_number);
            stats.line_count += line_count;
        } else if self.reasons.len() < MAX_REASONS {
            let first_line = line_number;
            self.reasons.insert(
                reason.to_string(),
                ReasonStats {
                    first_line,
                    line_count,
                },
            );
        }
    }

    /// Returns the reasons that occur earliest in the file, each as `(first line, line count, message)`.
    pub fn first_reasons(&self) -> Vec<(u64, u64, String)> {
        let reasons = self.reasons.iter();
        let mut reasons: Vec<_> = reasons
            .map(|(message, stats)| (stats.first_line, stats.line_count, message.clone()))
            .collect();
        reasons.sort();
        reasons.truncate(MAX_PRINTED_REASONS);
        reasons
    }

    /// The number of rejected lines.
    pub fn count(&self) -> u64 {
        self.line_count
    }

    /// Prints the first reasons. Returns the number of rejected lines. `option` is the one that names the file.
    pub fn print_reasons(&self, option: &str) -> u64 {
        for (line, line_count, reason) in self.first_reasons() {
            if line == UNLOCATED {
                warn(&format!("{}: {reason}", format_count(line_count, "point")));
                continue;
            }
            let suffix = match line_count {
                1 => String::new(),
                line_count => format!(" (and {})", format_count(line_count - 1, "other")),
            };
            warn(&format!("line {line}: {reason}{suffix}"));
        }
        if self.reasons.contains_key("invalid UTF-8") {
            warn("use --encoding to set the character encoding of the file, such as windows-1252");
        }
        if self.reasons.len() > MAX_PRINTED_REASONS {
            warn(&format!(
                "and other reasons; use {option} FILE to save all rejected lines"
            ));
        }
        self.line_count
    }
}
