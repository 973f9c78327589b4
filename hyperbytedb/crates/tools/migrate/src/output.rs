//! Where the messages of a run go: to this process's own output, or to a program that has started the run.

use std::fmt;
use std::sync::Arc;

use client::output::{escape_line, print, warn};
use client::progress::ProgressDisplay;

/// What a line of output is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineKind {
    Report,
    /// Something that the owner should know, although the run goes on.
    Note,
    /// It has nothing but amounts.
    Progress,
}

type LineReceiver = dyn Fn(LineKind, &str) + Send + Sync;

#[derive(Clone, Default)]
pub enum RunOutput {
    /// Standard output and standard error, with a progress bar on a terminal.
    #[default]
    Own,
    Lines(Arc<LineReceiver>),
}

impl fmt::Debug for RunOutput {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Own => "Own",
            Self::Lines(_) => "Lines",
        })
    }
}

impl RunOutput {
    /// `text` is whole lines.
    pub fn print(&self, text: &str) {
        match self {
            Self::Own => print(text),
            Self::Lines(on_line) => text
                .lines()
                .for_each(|line| on_line(LineKind::Report, line)),
        }
    }

    pub fn warn(&self, text: &str) {
        match self {
            Self::Own => warn(text),
            Self::Lines(_) => self.print(text),
        }
    }

    pub fn note(&self, note: &str) {
        let line = format!("note: {}", escape_line(note));
        match self {
            Self::Own => print(&format!("{line}\n")),
            Self::Lines(on_line) => on_line(LineKind::Note, &line),
        }
    }

    pub(crate) fn progress_display(&self, total_bytes: Option<u64>) -> ProgressDisplay {
        let display = ProgressDisplay::new(total_bytes);
        match self.clone() {
            Self::Own => display,
            Self::Lines(on_line) => {
                display.with_lines_to(move |line| on_line(LineKind::Progress, line))
            }
        }
    }
}
