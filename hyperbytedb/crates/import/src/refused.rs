//! Collects rejected lines: their number, reasons and positions.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Write};

use client::output::{count, warn};

/// The number of reasons to print.
const SHOWN: usize = 10;
/// The number of distinct reasons to track.
const REASONS_MAX: usize = 1000;
/// The number of requests that are split and retried to locate rejected lines.
const SEARCHES_MAX: u32 = 2000;

/// The lines that were rejected for a reason.
struct Reason {
    /// The first such line.
    line: u64,
    lines: u64,
}

/// All rejected lines.
#[derive(Default)]
pub struct Refused {
    /// The file that collects them.
    file: Option<File>,
    reasons: HashMap<String, Reason>,
    lines: u64,
    searches: u32,
}

impl Refused {
    pub fn new(file: Option<File>) -> Self {
        Self {
            file,
            ..Self::default()
        }
    }

    /// Returns true if a rejected line should be located within its request. This is only worthwhile while its reason
    /// would still be shown.
    pub fn is_sought(&mut self) -> bool {
        let is_read = self.file.is_some() || self.reasons.len() < SHOWN;
        self.searches += u32::from(is_read);
        is_read && self.searches <= SEARCHES_MAX
    }

    /// Records `lines` rejected lines with the same reason. `text` starts at line `number` of the file.
    ///
    /// # Errors
    /// When the lines cannot be saved.
    pub fn take(&mut self, reason: &str, number: u64, lines: u64, text: &[u8]) -> io::Result<()> {
        self.lines += lines;
        if let Some(known) = self.reasons.get_mut(reason) {
            known.line = known.line.min(number);
            known.lines += lines;
        } else if self.reasons.len() < REASONS_MAX {
            let line = number;
            self.reasons
                .insert(reason.to_string(), Reason { line, lines });
        }
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        writeln!(file, "# line {number}: {}", reason.replace('\n', " "))?;
        file.write_all(text)
    }

    /// The first reasons, each with its first line and the number of its lines.
    pub fn first(&self) -> Vec<(u64, u64, String)> {
        let reasons = self.reasons.iter();
        let mut reasons: Vec<_> = reasons
            .map(|(text, reason)| (reason.line, reason.lines, text.clone()))
            .collect();
        reasons.sort();
        reasons.truncate(SHOWN);
        reasons
    }

    /// The number of rejected lines.
    pub fn lines(&self) -> u64 {
        self.lines
    }

    /// Prints the first reasons. Returns the number of rejected lines.
    pub fn show(&self) -> u64 {
        for (line, lines, text) in self.first() {
            let more = match lines {
                1 => String::new(),
                lines => format!(" (and {})", count(lines - 1, "other")),
            };
            warn(&format!("line {line}: {text}{more}"));
        }
        if self.reasons.contains_key("invalid UTF-8") {
            warn("use --encoding to set the character encoding of the file, such as windows-1252");
        }
        if self.reasons.len() > SHOWN {
            warn("and other reasons; use --rejected FILE to save all rejected lines");
        }
        self.lines
    }
}
